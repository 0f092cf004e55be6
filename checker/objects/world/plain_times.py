"""Finds times that are no `Instant`: in numbers, dates, texts, and the bytes of files and databases.

States are compared by how far their instants are from now. A plain time does not move with the clock, so a state that
has one differs from the same state at a later time. The search for plain times is a guess: a number is taken for a time
if it is near one of the node's clocks. A wrong guess costs states, and a time jump does not depend on it.
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, NamedTuple

from checker.objects.ground.clock import START
from checker.objects.memory.key_parts import ValuesWord

DAY_S: Final = 86_400.0
_EARLIEST, _LATEST = START / 2, START * 1.5  # all clocks of all nodes are between these
_UNITS: Final = (1, 10**3, 10**6, 10**9)  # in a second
_NUMBER: Final = re.compile(r"\d{9,19}(?:\.\d+)?")
_DATE: Final = re.compile(r"20\d\d-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?")
_ZEROS: Final = re.compile(rb"\0{9,}")
_MOST_BINARY_BYTES: Final = 1 << 14  # beside zeros; of more, only the text is read


class PlainTime(NamedTuple):
    """A possible time, and how far from a clock it may be. Any bytes look like a number, so theirs must be nearer."""

    seconds: float
    reach_s: float = 400 * DAY_S

    def is_near(self, begun: float, now: float) -> bool:
        """Check whether it may come from a clock that has run from *begun* to *now*."""
        return begun - self.reach_s <= self.seconds <= now + self.reach_s


def times_in(thing: Any) -> Iterable[PlainTime]:
    """Return the possible times in a number, a date, a text or bytes."""
    if type(thing) in (int, float):
        return [PlainTime(thing / unit) for unit in _UNITS if _EARLIEST * unit <= thing <= _LATEST * unit]
    if isinstance(thing, datetime.date):
        return _times_in_text(thing.isoformat())
    if isinstance(thing, str) and len(thing) >= len("600000000"):
        return _times_in_text(thing)
    return _times_in_bytes(bytes(thing)) if isinstance(thing, bytes | bytearray) else ()


def _times_in_text(text: str) -> list[PlainTime]:
    found = [time for number in _NUMBER.findall(text) for time in times_in(float(number))]
    for written in _DATE.findall(text):
        with suppress(ValueError):
            date = datetime.datetime.fromisoformat(written)
            found += map(PlainTime, [date.timestamp(), date.replace(tzinfo=date.tzinfo or datetime.UTC).timestamp()])
    return found


@lru_cache(maxsize=1 << 8)
def _times_in_bytes(data: bytes) -> list[PlainTime]:
    """Return the times in the text of *data*, and in its floats and integers of either byte order."""
    data = _ZEROS.sub(bytes(8), data)
    found = _times_in_text(data.decode("latin-1"))
    if len(data) <= _MOST_BINARY_BYTES and not data.isascii():
        numbers = [int.from_bytes(data[place : place + 6]) for place in range(len(data) - 5)]  # SQLite has these
        for view in (memoryview(data), memoryview(data[::-1])):
            for code, size in (("d", 8), ("Q", 8), ("I", 4)):
                for start in range(min(size, len(view))):
                    numbers += view[start : len(view) - (len(view) - start) % size].cast(code)  # type: ignore[call-overload]  # a code in a variable
        found += [PlainTime(time.seconds, 7 * DAY_S) for number in set(numbers) for time in times_in(number)]
    return found


class TimesInKeys:
    """Finds the plain times in the keys of snapshots. Most words of a key have been seen before."""

    def __init__(self) -> None:
        self._timeless: set[Any] = set()
        self._times: dict[Any, list[PlainTime]] = {}

    def find(self, key: tuple[Any, ...]) -> Iterator[PlainTime]:
        """Yield the possible times in all that a snapshot has."""
        for word in set(key) - self._timeless:
            times = self._times.get(word) or list(_times_in_word(word))
            if times:
                self._times[word] = times
                yield from times
            else:
                self._timeless.add(word)


def _times_in_word(word: Any) -> Iterator[PlainTime]:
    if type(word) is ValuesWord or type(word) is tuple:
        for part in word if type(word) is tuple else word.values:  # type: ignore[union-attr]  # it is no tuple
            yield from _times_in_word(part)
    else:
        yield from times_in(word)
