"""Counts the events and marks that a search saw. Steps that were run only to prove a reduction correct do not count."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from attrs import Factory, define


@define
class Coverage:
    """The distinct steps of a search, by event and by mark."""

    _steps: dict[tuple[str, tuple[str, ...] | None], int] = Factory(dict)  # by event and marks, which often repeat
    first_depth: dict[str, int] = Factory(dict)  # of each enabled event and each mark: the level that first met it

    def note(self, event: str, marks: Collection[str] | None, depth: int | None = None) -> None:
        """Count a step on *event* that set *marks*. *marks* is None if the event was not enabled.

        *depth* is the level of the search, if the search has levels.
        """
        key = event, None if marks is None else tuple(marks)
        count = self._steps[key] = self._steps.get(key, 0) + 1
        if count == 1 and marks is not None and depth is not None:
            for name in (event, *marks):
                self.first_depth.setdefault(name, depth)

    @property
    def events(self) -> Counter[str]:
        """The number of steps on each event."""
        found = Counter[str]()
        for (event, _marks), count in self._steps.items():
            found[event] += count
        return found

    @property
    def marks(self) -> Counter[str]:
        """The number of times that steps set each mark."""
        found = Counter[str]()
        for (_event, marks), count in self._steps.items():
            for mark in marks or ():
                found[mark] += count
        return found

    @property
    def enabled(self) -> set[str]:
        """The events that were possible somewhere."""
        return {event for event, marks in self._steps if marks is not None}
