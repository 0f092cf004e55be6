"""Virtual time: it stands still during a step, unless the step sleeps."""

from __future__ import annotations

import zlib
from collections.abc import Hashable
from typing import Any, ClassVar

START = 1_000_000_000.0  # of the wall clock, in 2001: old enough for code that compares with file times
NEVER_S = 10 * 366 * 86_400.0  # no wait that long ends
_EARLIEST_MONOTONIC, _MONOTONIC_RANGE = 600_000_000, 80_000_000


def monotonic_start(name: Hashable) -> float:
    """Return where the monotonic clock of a node begins: elsewhere for each node, and over NEVER_S before START.

    The result is between the same powers of two as START, so both clocks round alike.
    """
    return float(_EARLIEST_MONOTONIC + zlib.crc32(repr(name).encode(errors="replace")) % _MONOTONIC_RANGE)


class Instant(float):
    """A moment of virtual time. Adding seconds to it gives another one; the distance of two is a plain number.

    So moments are recognised wherever an object keeps them, and compared by their distance from now.
    """

    __slots__ = ()
    now: ClassVar[float] = START  # of the node whose object runs or is read
    monotonic_now: ClassVar[float] = START  # on its other clock

    def __add__(self, seconds: float) -> Instant:
        return Instant(float(self) + seconds)

    __radd__ = __add__

    def __sub__(self, other: float) -> float:
        distance = float(self) - other
        return distance if isinstance(other, Instant) else Instant(distance)

    @property
    def distance_from_now(self) -> float:
        """Return how many seconds it is until this moment. Traces show that, since states are told apart by it."""
        return min(float(self) - Instant.now, float(self) - Instant.monotonic_now, key=abs)

    def __reduce__(self) -> Any:
        return Instant, (float(self),)
