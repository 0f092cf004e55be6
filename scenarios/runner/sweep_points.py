"""Enumerates the fault points of a scenario's `sweep` lines. Each combination of points is one run."""

from __future__ import annotations

from attrs import define, field


@define(eq=False)
class SweepPoints:
    """The write that each `sweep` of a run aims at, in the order of execution.

    The number of writes is not known in advance. A sweep tries 1, 2 and so on, until its block has no such write.
    """

    points: list[int] = field(factory=list)
    taken: int = 0  # by the sweeps of this run

    def take(self) -> int:
        """Return the point of the next sweep."""
        if self.taken == len(self.points):
            self.points.append(1)
        self.taken += 1
        return self.points[self.taken - 1]

    def following(self, *, has_missed: bool) -> SweepPoints | None:
        """Return the points of the next run, or None after the last one. *has_missed* is about the latest sweep."""
        hit = self.points[: self.taken - has_missed]
        return SweepPoints([*hit[:-1], hit[-1] + 1]) if hit else None
