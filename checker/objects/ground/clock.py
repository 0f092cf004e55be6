"""Virtual time: it stands still during a step, unless the step sleeps."""

from __future__ import annotations

from typing import Any, ClassVar

START = 1_000_000_000.0  # 2001: old enough for code that compares with file times, and larger than any uptime


class Instant(float):
    """A moment of virtual time. Adding seconds to it gives another one; the distance of two is a plain number.

    So moments are recognised wherever an object keeps them, and compared by their distance from now.
    """

    __slots__ = ()
    now: ClassVar[float] = START  # of the node whose object runs or is read

    def __add__(self, seconds: float) -> Instant:
        return Instant(float(self) + seconds)

    __radd__ = __add__

    def __sub__(self, other: float) -> float:
        distance = float(self) - float(other)
        return distance if isinstance(other, Instant) else Instant(distance)

    @property
    def distance_from_now(self) -> float:
        """Return how many seconds it is until this moment. Traces show that, since states are told apart by it."""
        return float(self) - Instant.now

    def __reduce__(self) -> Any:
        return Instant, (float(self),)
