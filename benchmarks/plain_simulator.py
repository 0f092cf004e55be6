"""The baseline of the search without bounds: the random simulator that a team would write for its own Raft.

A run draws its kinds of events with their weights, and its rates of delay and disorder. After each event it delivers
all messages, or a few. It knows only that commands go to a leader, and that a cluster without one needs a timeout. It
runs on the search's nodes, with its properties and its test of recovery, so that only the choice of events differs.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final
from unittest.mock import patch

from checker.raft.unbounded.guide import RaftGuide
from checker.raft.unbounded.hints import RaftHints
from checker.raft.view import LEADER
from checker.runs.run import SampledRun
from checker.search.phases.phase import MOST_OLD, Style

ALWAYS: Final = ("timeouts", "heartbeats", "commands")
AT_LEADERS: Final = ("heartbeats", "commands", "transfers", "changes", "reports")
LINKS, OLD_MESSAGES = "links", "old messages"


class PlainStyle(Style):
    """The habits of one run of the plain simulator."""

    guide: RaftHints

    def __init__(self, guide: RaftHints, run: SampledRun) -> None:
        super().__init__(guide, run)
        random = self.random
        names = [LINKS, OLD_MESSAGES, *(name for name in self.names if name in ALWAYS or random.random() < 0.4)]
        self._bag = [name for name in names for _ in range(random.choice((1, 2, 4)))]
        self._repeats = random.random() < 1 / 3

    def draw_storms(self) -> Sequence[int]:
        """Return the length of the run. Recovery is tested at its end."""
        return (self.random.choice((15, 30, 60)),)

    def take_phases(self, count: int) -> None:
        """Take *count* events, each with its messages."""
        for _ in range(count):
            self._take_event()
            self.spread()

    def pick_victim(self) -> int:
        """Return a leader as often as any other server."""
        return self.random.choice(self.random.choice((self._leaders() or self.actors, self.actors)))

    def _leaders(self) -> list[int]:
        return [one for one in self.actors if self.guide.view(self.run.states[one]).role == LEADER]

    def _take_event(self) -> None:
        run, random, leaders = self.run, self.random, self._leaders()
        name = random.choice(self._bag) if leaders or random.random() < 1 / 3 else "timeouts"
        if name == LINKS:
            self.change_links()
        elif name == OLD_MESSAGES:
            share = random.choice((0.1, 0.5, 1.0))
            for packet in (*run.flight, *([*run.arrived][-MOST_OLD:] if self._repeats else ())):
                if random.random() < share and run.deliver(packet):
                    self.work(packet.target)
        elif self.budgets[name]:
            is_aimed = leaders and (name in AT_LEADERS or random.random() < 0.25)
            self.begin_at(random.choice(leaders if is_aimed else self.actors), random.choice(self.budgets[name]))
        elif len(self.actors) > 1:
            run.disconnect(*random.sample(self.actors, 2))


@contextmanager
def plain_simulator() -> Iterator[None]:
    """Let the searches of this process draw their runs of Raft as the plain simulator does."""
    with patch.object(RaftGuide, "style", lambda guide, run: PlainStyle(guide, run)):
        yield
