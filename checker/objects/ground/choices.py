"""Explores what an object chooses: its step is run again for each option, each time from the same state."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from typing import Final, TypeAlias, TypeVar

from attrs import frozen

from checker.errors import UsageError
from checker.model.description import describe, shorten
from checker.model.step_runner import MAX_OUTCOMES
from checker.model.system import Event

MAX_CHOICES: Final = 100  # in one step: a loop that chooses until it is content would never end
MAX_TEXT: Final = 40  # characters of an option in a trace

T = TypeVar("T")
Taken: TypeAlias = tuple[tuple[int, int], ...]  # of each choice: the number of the option, and how many there were


@frozen
class Chosen:
    """An event, and the numbers of the options that the node takes in it. In further choices it takes the first one."""

    event: Event
    options: tuple[int, ...]


NodeEvent: TypeAlias = Event | Chosen


def without_options(event: NodeEvent) -> Event:
    """Return what happens to the node, whatever it chooses."""
    return event.event if isinstance(event, Chosen) else event


def next_choice(event: Event, taken: Taken) -> Chosen | None:
    """Return *event* with the options that follow those *taken*, or None after the last ones."""
    while taken:
        *before, (number, count) = taken
        if number + 1 < count:
            return Chosen(event, (*(one for one, _ in before), number + 1))
        taken = tuple(before)
    return None


class Choices:
    """The choices of a node in one step. `texts` has the chosen options, and `taken` their numbers."""

    def __init__(self) -> None:
        self.end()

    def end(self) -> None:
        """Forget everything. Until `begin`, nothing can be chosen: an object is made or read."""
        self.is_open = False
        self.texts: tuple[str, ...] = ()
        self.taken: Taken = ()
        self._planned: tuple[int, ...] = ()

    def begin(self, event: NodeEvent) -> None:
        """Take the options that belong to *event*."""
        self.is_open, self.texts, self.taken = True, (), ()
        self._planned = event.options if isinstance(event, Chosen) else ()

    def choose(self, options: Iterable[T]) -> T:
        """Return one of *options*. They are numbered in the order of their texts, since they may come from a set."""
        if not self.is_open:
            raise UsageError("node.choose() works while a node handles an event, not in make and not in a property")
        given = list(itertools.islice(options, MAX_OUTCOMES + 1))
        place = len(self.taken)
        if not given:
            raise UsageError("node.choose() got no options: return False if the event is impossible now")
        if len(given) > MAX_OUTCOMES or place >= MAX_CHOICES:
            raise too_many_choices()
        texts = _distinct([shorten(describe(option).text, MAX_TEXT) for option in given])
        order = sorted(range(len(given)), key=texts.__getitem__)
        number = min(self._planned[place], len(given) - 1) if place < len(self._planned) else 0
        self.taken += ((number, len(given)),)
        self.texts += (texts[order[number]],)
        return given[order[number]]

    def decide(self, text: str) -> bool:
        """Return False, and True in another outcome of the step, which alone has *text* as its choice."""
        place = len(self.taken)
        is_true = place < len(self._planned) and self._planned[place] == 1
        if self.is_open:
            self.taken += ((int(is_true), 2),)
            self.texts += (text,) if is_true else ()
        return is_true

    def retract(self, place: int) -> None:
        """Leave out the other outcome of the decision at *place* of `taken`: the step has shown that it is no use."""
        self.taken = (*self.taken[:place], (0, 1), *self.taken[place + 1 :])


def too_many_choices() -> UsageError:
    """Return the error for a step with more outcomes than can be explored."""
    return UsageError(
        f"a step can have {MAX_OUTCOMES} outcomes and {MAX_CHOICES} choices at most: choose from fewer options, or "
        f"in several events"
    )


def _distinct(texts: list[str]) -> list[str]:
    """Return *texts* with a number behind those that occurred before."""
    earlier = [texts[:place].count(text) for place, text in enumerate(texts)]
    return [f"{text} #{count + 1}" if count else text for text, count in zip(texts, earlier, strict=True)]
