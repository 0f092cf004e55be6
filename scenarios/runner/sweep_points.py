"""Enumerates the fault points of a scenario's `sweep` lines. Each combination of points is one run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from attrs import define, field

from scenarios.runner.cluster.write_faults import WriteFault


@define(eq=False)
class SweepPoints:
    """The write that each `sweep` of a run aims at, in the order of execution.

    The number of writes is not known in advance. A sweep tries 1, 2 and so on, until its block has no such write.
    A power failure takes a further point, for what the disk loses. The number of those is known.
    """

    points: list[int] = field(factory=list)
    taken: int = 0  # by the sweeps of this run
    _counts: dict[int, int] = field(factory=dict, init=False)  # by the place of a point

    def take(self, count: int | None = None) -> int:
        """Return the next point. It is at most *count*."""
        if count is not None:
            self._counts[self.taken] = count
        if self.taken == len(self.points):
            self.points.append(1)
        self.taken += 1
        return self.points[self.taken - 1]

    def following(self, *, has_missed: bool) -> SweepPoints | None:
        """Return the points of the next run, or None after the last one. *has_missed* is about the latest sweep."""
        hit = self.points[: self.taken - has_missed]
        while hit and hit[-1] == self._counts.get(len(hit) - 1):
            hit.pop()
        return SweepPoints([*hit[:-1], hit[-1] + 1]) if hit else None


@define(eq=False)
class PointNames:
    """Names the points of all runs of a scenario, so that a write to another file changes no name."""

    _points: dict[tuple[str, ...], list[int]] = field(factory=dict)  # by the earlier points of the run and the write

    def of(self, faults: Sequence[WriteFault]) -> Iterator[str]:
        """Yield a name such as `sync of log #2` for each of the *faults* of a run. It is empty if that never came."""
        earlier: list[str] = []
        for fault in faults:
            alike = self._points.setdefault((*earlier, fault.write), [])
            if fault.point not in alike:
                alike.append(fault.point)
            number = alike.index(fault.point) + 1
            earlier.append(f"{fault.write} #{number}" if fault.write and number > 1 else fault.write)
            yield earlier[-1]
