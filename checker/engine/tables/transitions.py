"""The steps of actors in numbers: as objects for Python, and as arrays for the kernel."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import NamedTuple

import numpy as np

from checker.engine.layout import ALARM, MORE, SEEN
from checker.engine.tables.arrays import Column
from checker.engine.tables.zobrist import WORD, zobrist_key
from checker.model.system import Mark


class InternedStep(NamedTuple):
    """One step of an actor, as numbers of local states, messages and observations.

    `sends` are in the order of sending.
    """

    before: int
    after: int
    sends: tuple[int, ...]
    observed: tuple[int, ...]  # by monitor, -1 if the step does not concern it
    marks: tuple[Mark, ...]
    outputs: tuple[Hashable, ...]
    choice: str
    disconnects: bool  # `sends` then has the notices to all peers, on a network with connections
    left: int  # the number of further outcomes of the same event, which are the next transitions
    final: int = 0  # so many of `sends` are `FinalSend`s; the notices follow them


class Sent(NamedTuple):
    """A sent message as the kernel sees it. `word` is its share of the fingerprint."""

    slot: int
    place: int  # within its channel
    word: int


class TransitionArrays:
    """All transitions by number, in the arrays of `checker.engine.layout.Lookup`."""

    def __init__(self, monitors: int) -> None:
        self.next_state = Column(np.int32)
        self.change = Column(np.uint64)
        self.flags = Column(np.uint8)
        self.observed = Column(np.int32, width=monitors)
        self.send_start = Column(np.int32, [0])
        self.send_slot = Column(np.int32)
        self.send_index = Column(np.int32)

    @property
    def size(self) -> int:
        """Return the number of transitions."""
        return self.next_state.size

    def append(self, step: InternedStep, sent: Sequence[Sent], *, alarm: bool) -> None:
        """Append a step. *alarm* means that it has violations to report."""
        self.next_state.append(step.after)
        self.observed.append(step.observed)
        seen = max(step.observed, default=-1) >= 0
        self.flags.append((ALARM if alarm else 0) | (SEEN if seen else 0) | (MORE if step.left else 0))
        for send in sent:
            self.send_slot.append(send.slot)
            self.send_index.append(send.place)
        self.send_start.append(self.send_slot.size)
        change = zobrist_key("state", step.after) - zobrist_key("state", step.before) + sum(send.word for send in sent)
        self.change.append(change & WORD)

    def mute_alarm(self, number: int) -> None:
        """Stop reporting the violations of a transition."""
        self.flags[number] = self.flags.item(number) & ~ALARM
