"""Matches a step of a saved counterexample to code that has changed. Every tolerant replay ranks by these rules.

A line that applies as it is written needs no matcher. For any other line:

1. The message has the same type, sender and receiver, and as many of the saved words as possible. So
   `deliver ask ann -> bob key=x version=1` takes `ask key=x version=2`, and not `ask key=y version=2`.
2. The outcome has the most similar text. So `(thread 1 is held at hall.py:14)` survives a moved line.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from typing import Final, Literal, Protocol, TypeAlias, TypeVar

from attrs import frozen

from checker.model.describing.message_text import describe_message, kind_of
from checker.model.system import Message, System

EVENT, DELIVER, DROP, DUPLICATE, DISCONNECT = "event", "deliver", "drop", "duplicate", "disconnect"
MESSAGE_VERBS: Final = (DELIVER, DROP, DUPLICATE)

SavedBounds: TypeAlias = Mapping[str, int] | Literal["saved"]
"""The bounds of the search that found a counterexample. A budget that they do not name had no bound.

"saved" stands for restrictions that no number expresses, such as blocked links or a state constraint. The runs near
the counterexample then keep to its links and its local events.
"""


class _HasMessage(Protocol):
    @property
    def message(self) -> Message: ...


Candidate = TypeVar("Candidate", bound=_HasMessage)
"""A packet of a run, or an action of a state space."""


@frozen
class SavedStep:
    """One line of a counterexample. A local event has its actor as both `source` and `target`.

    `kind` names the local event, or the type of the message. It is empty for a message without a type.
    """

    verb: str
    source: str
    target: str
    kind: str = ""
    words: tuple[str, ...] = ()
    nth: int = 1
    choice: str = ""


class StepMatcher:
    """Compares saved steps with the messages of *system*, as traces describe them."""

    def __init__(self, system: System) -> None:
        self._system = system

    def type_of(self, message: Message) -> str:
        """Return the type of *message*, or an empty string."""
        return kind_of(describe_message(self._system, message))

    def shared_words(self, step: SavedStep, message: Message) -> int:
        """Count the words of *step* that describe *message*."""
        return len({*step.words} & {*describe_message(self._system, message).split()})

    def has_type(self, step: SavedStep, message: Message) -> bool:
        """Check whether *message* has the type of *step*."""
        return not step.kind or step.kind == self.type_of(message)

    def rank(self, step: SavedStep, channel: Sequence[Candidate]) -> list[Candidate]:
        """Return the candidates in *channel* that *step* can mean, best first. Equally good ones keep their order."""
        scores = {
            index: self.shared_words(step, candidate.message)
            for index, candidate in enumerate(channel)
            if self.has_type(step, candidate.message)
        }
        ranked = sorted(scores, key=lambda index: -scores[index])
        if ties := sum(score == scores[ranked[0]] for score in scores.values()):
            ranked.insert(0, ranked.pop(max(1, min(step.nth, ties)) - 1))
        return [channel[index] for index in ranked]


def rank_choices(saved: str, choices: Sequence[str]) -> list[str]:
    """Return the *choices* of an event that the *saved* one can mean, best first. If none is similar, all can."""
    if saved in choices:
        return [saved]
    return get_close_matches(saved, choices, n=len(choices) or 1) or sorted(choices, key=bool)
