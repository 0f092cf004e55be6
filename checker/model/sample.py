"""Chooses the distinct steps that are tested, because testing all of them would take longer than the search."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

FIRST: Final = 50  # steps of each kind that are tested
FIRST_ALIKE: Final = 5  # the same, if the kind says what the test compares: then there are many kinds
EVERY: Final = 8  # of the later ones, one in so many
SPARSER: Final = 64  # after so many times EVERY, the distance between two tests grows with the number of steps


class Sample:
    """The steps that are tested: the first of each kind, and some of the later ones. With *every*, it has all.

    An error in one step of a hundred is found by a few hundred tests, however many steps there are. So the number of
    tests grows only with the logarithm of the number of steps.

    The sample has the first *least* steps, of whatever kind.
    """

    derives_images: bool | None = None  # whether a sample of the images under symmetry is enough, once that is known

    def __init__(self, *, every: bool = False, least: int = 0) -> None:
        self.every, self._least = every, least
        self._met: dict[Hashable, int] = {}
        self._last: dict[Hashable, int] = {}  # that was chosen
        self.has_all = True  # so far

    def has_next(self, kind: Hashable, *, cost: int = 1, first: int | None = None) -> bool:
        """Count a step of *kind*, and check whether it is in the sample. Its test takes *cost* runs of the code."""
        met = self._met[kind] = self._met.get(kind, 0) + 1
        gap = met - self._last.get(kind, 0)
        if self._least:
            self._least -= 1
        elif (gap < cost * EVERY or gap < cost * (met // SPARSER)) and met > (first or FIRST) and not self.every:
            self.has_all = False
            return False
        self._last[kind] = met
        return True

    def has_next_step(self, event: str, difference: Hashable = None) -> bool:
        """Count a step on *event*, and check whether it is in the sample.

        If there is a *difference* between the two states that its test begins with, this is a kind of its own.
        """
        if difference is None:
            return self.has_next(event)
        return self.has_next((event, difference), cost=2, first=FIRST_ALIKE)
