"""Shortens a failing schedule by removing actions.

A shorter schedule is *simpler*; among schedules of equal length, the one found first wins. The method is delta
debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002): remove chunks, halves
first, then ever smaller ones, until no single event can be removed. The result is called *1-minimal*.

The caller defines what an event is and how to replay a candidate. A replay should be tolerant: it skips events that
have become impossible, such as the delivery of a message that is no longer sent. One removal can then shorten the
schedule by several events. A candidate fails only if it violates the *same property*.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Generic, TypeAlias, TypeVar

from attrs import field, frozen, mutable

E = TypeVar("E")
Attempt: TypeAlias = Callable[[Sequence[E]], "tuple[E, ...] | None"]


@frozen
class Minimised(Generic[E]):
    """The result of minimising: `events` still fail. Unless *stop* ended the search, no single event can be removed."""

    events: tuple[E, ...]
    before: int  # how many events there were
    replays: int  # how many runs were tried
    is_minimal: bool = True  # no *stop* has ended the search

    def __str__(self) -> str:
        shrunk = f"{self.before} steps to {len(self.events)} ({self.replays} replays)"
        return f"{shrunk}, 1-minimal: no single step can be removed" if self.is_minimal else shrunk


@mutable
class _Search(Generic[E]):
    """The state of one search. Every candidate goes through `consider`, which remembers it and keeps the best."""

    attempt: Attempt[E]
    best: tuple[E, ...]
    stop: Callable[[], bool]
    seen: set[tuple[E, ...]] = field(factory=set)

    def consider(self, candidate: tuple[E, ...]) -> bool:
        """Replay *candidate*.

        If it fails and is shorter than the best, keep the events that took effect, and return True.
        """
        if candidate in self.seen:
            return False
        self.seen.add(candidate)
        failing = self.attempt(candidate)
        if failing is None or len(failing) >= len(self.best):
            return False
        self.best = failing
        return True

    def without_chunks_of(self, size: int) -> bool:
        """Try to remove each chunk of *size* events, beginning at the end. Return True if one could be removed."""
        shorter, end = False, len(self.best)
        while end > 0 and not self.stop():
            start = max(0, end - size)
            shorter |= self.consider(self.best[:start] + self.best[end:])
            end = min(start, len(self.best))
        return shorter


def _never() -> bool:
    return False


def minimise(events: Sequence[E], attempt: Attempt[E], stop: Callable[[], bool] = _never) -> Minimised[E]:
    """Shrink the failing run *events*, by removing events for as long as it still fails.

    attempt(candidate) replays a candidate. It returns the events that took effect up to the failure, or None if the
    candidate does not fail. It must be deterministic. When *stop* returns True, the search ends with the best schedule
    so far. Raise ValueError if *events* themselves do not fail.
    """
    failing = attempt(tuple(events))
    if failing is None:
        raise ValueError("there is nothing to minimise: the run does not fail when it is replayed")
    search: _Search[E] = _Search(attempt, failing, stop)
    size = max(1, len(search.best) // 2)
    while True:
        shorter = search.without_chunks_of(size)
        if size == 1 and not shorter:
            return Minimised(search.best, len(events), len(search.seen), not stop())
        size = max(1, size // 2)
