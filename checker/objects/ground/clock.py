"""Virtual time: it stands still during a step, unless the step sleeps."""

from __future__ import annotations

import math
import zlib
from collections.abc import Hashable
from typing import Any, ClassVar

START = 1_000_000_000.0  # of the wall clock, in 2001: old enough for code that compares with file times
NEVER_S = 10 * 366 * 86_400.0  # no wait that long ends
_ROUNDING_S = math.ulp(START) / 2  # the most by which one sleep can be off
_NOISE_S = 2e-6  # and a few dozen sleeps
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
        if not isinstance(other, Instant):
            return Instant(distance)
        rounded = round(distance, 5)  # a float as large as the clock has made 0.2999999523 of `sleep(0.3)`
        return rounded if 0 < distance < rounded < distance + _NOISE_S else distance

    @property
    def distance_from_now(self) -> float:
        """Return how many seconds it is until this moment. Traces show that, since states are told apart by it."""
        return min(float(self) - Instant.now, float(self) - Instant.monotonic_now, key=abs)

    @property
    def clock_name(self) -> str:
        """Return the clock that this moment comes from. A comparison of moments from both is a bug."""
        if Instant.now == Instant.monotonic_now:
            return ""
        return "wall clock" if self.distance_from_now == float(self) - Instant.now else "monotonic clock"

    def __reduce__(self) -> Any:
        return Instant, (float(self),)


class LateInstant(Instant):
    """A reading of the clock by a thread, plus `offset_s`. After `sleep(d)`, it shows more than d, as a real one does.

    The clock itself is exact, or periodic timers would drift apart and never repeat a state. So only the ties are
    broken: a deadline that the clock has reached has passed, and two readings are a little further apart.
    """

    __slots__ = ("offset_s",)
    __hash__ = Instant.__hash__

    def __init__(self, _seconds: float) -> None:
        self.offset_s = 0.0

    def __add__(self, seconds: float) -> LateInstant:
        moment = LateInstant(float(self) + seconds)
        moment.offset_s = self.offset_s + float(seconds)
        return moment

    __radd__ = __add__

    def __sub__(self, other: float) -> float:
        if type(other) is not LateInstant:
            return super().__sub__(other) if isinstance(other, Instant) else self + -other
        distance = float(self) - float(other)
        if self.offset_s or other.offset_s or not distance:
            return self._lead_in_tie(other) or distance
        elapsed, rounded = abs(distance), round(abs(distance), 5)
        least = rounded if elapsed <= rounded < elapsed + _NOISE_S else elapsed + _ROUNDING_S
        return math.copysign(math.nextafter(least, math.inf), distance)

    def _lead_in_tie(self, other: object) -> float:
        """Return a tiny lead of the later reading if only one side has an offset, and both are equal. Else return 0."""
        if type(other) is not LateInstant or bool(self.offset_s) == bool(other.offset_s):
            return 0.0
        is_tie = abs(float(self) - float(other)) < min(_NOISE_S, abs(self.offset_s + other.offset_s) / 2)
        return math.copysign(1e-9, other.offset_s - self.offset_s) if is_tie else 0.0

    def __lt__(self, other: float) -> bool:
        return lead < 0 if (lead := self._lead_in_tie(other)) else super().__lt__(other)

    def __le__(self, other: float) -> bool:
        return lead < 0 if (lead := self._lead_in_tie(other)) else super().__le__(other)

    def __gt__(self, other: float) -> bool:
        return lead > 0 if (lead := self._lead_in_tie(other)) else super().__gt__(other)

    def __ge__(self, other: float) -> bool:
        return lead > 0 if (lead := self._lead_in_tie(other)) else super().__ge__(other)


INSTANTS = frozenset({Instant, LateInstant})
