"""Guesses when a lease ends whose code only polls a clock.

Within `max_delay_s`, a wrong lease has two holders only just after its end. A random wait nearly always misses that
window, and no timer points to it. So a wait ends a millisecond after a deadline that a node stores. A deadline in a
database, or the sum of a stored time and a constant, is not visible. For those, a run guesses one length: mostly a
number that the program has, as seconds or milliseconds, and otherwise a round one.
"""

from __future__ import annotations

import dis
import math
from collections.abc import Callable
from functools import lru_cache
from types import CodeType
from typing import Any, Final

from checker.model.abilities import abilities_of, innermost_system, state_reader
from checker.model.introspection import codes_in
from checker.objects.ground.clock import INSTANTS, Instant
from checker.objects.steps.waiters import numbers_in
from checker.runs.delays import DelayBound
from checker.runs.run import Run

ROUND_LENGTHS_S: Final = (0.01, 0.05, 0.1, 0.2, 0.5, 1, 2, 3, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1800, 3600)
MOST_LENGTHS: Final = 8  # above the bound; a lease that is far longer is also far from its limit
STORED_RATE: Final = 0.75  # of the runs: they take the times that the nodes store, if there are any
OWN_LENGTH_RATE: Final = 0.75  # of the runs: they take a number of the program, if one fits
_LONGEST_MS: Final = 1000 * ROUND_LENGTHS_S[-1]


class ExpiryGuesses:
    """The guesses of *run*, whose shared time is *delays*."""

    def __init__(self, run: Run, delays: DelayBound) -> None:
        self._run, self._delays = run, delays
        is_own = run.random.random() < OWN_LENGTH_RATE
        own = [*self._read_nodes(_plain_numbers), *numbers_in_code(run)] if is_own else []
        lengths_ms = self._fitting([*own, *(1000 * one for one in own)])
        lengths_ms = lengths_ms or self._fitting([1000 * one for one in ROUND_LENGTHS_S])
        self._length_ms = run.random.choice(lengths_ms or [2 * delays.most_ms])
        self._reads_nodes = run.random.random() < STORED_RATE

    def _fitting(self, lengths_ms: list[float]) -> list[int]:
        return sorted({round(one) for one in lengths_ms if self._delays.most_ms < one <= _LONGEST_MS})[:MOST_LENGTHS]

    def _read_nodes(self, question: Callable[[object], Any]) -> list[Any]:
        read = state_reader(self._run.rules.system)
        return [one for node in self._run.rules.nodes for one in read(self._run.states[node], question)]

    def wait_ms(self) -> int:
        """Return the time until a lease may just have ended."""
        stored: list[int] = self._read_nodes(_times_ms) if self._reads_nodes else []
        passed = [one - self._delays.now_ms for one in (*self._delays.earlier_ms, self._delays.now_ms)]
        deadlines = [one for one in stored if one > 0]
        return 1 + self._run.random.choice(deadlines or self._ends_ms(stored) or self._ends_ms(passed))

    def _ends_ms(self, begins_ms: list[int]) -> list[int]:
        return [one + self._length_ms for one in begins_ms if one + self._length_ms >= 0]


def numbers_in_code(run: Run) -> list[float]:
    """Return the numbers in the code of the nodes, and in the global variables that it names."""
    runner: Any = abilities_of(innermost_system(run.rules.system)).runner
    if runner is None:
        return []
    finder = runner.control.finder
    spaces = (place.first for place in finder.places if place.holder is None)
    found: list[Any] = [one for code in finder.code.initial for one in _constants(code)]
    found += (value for space in spaces for name, value in space.items() if name in finder.names)
    return [one for one in found if type(one) in (int, float)]


@lru_cache(maxsize=4096)
def _constants(function: CodeType) -> tuple[object, ...]:
    """Return the constants of *function*. A small integer is part of its instruction."""
    instructions = (one for code in codes_in(function) for one in dis.get_instructions(code))
    return tuple(one.argval for one in instructions if one.opname in ("LOAD_CONST", "LOAD_SMALL_INT"))


def _plain_numbers(thing: object) -> tuple[object, ...]:
    return numbers_in(thing, (int, float))


def _times_ms(thing: object) -> list[int]:
    """Return the stored times of a node, counted from now."""
    distances = (1000 * one.distance_from_now for one in numbers_in(thing, (*INSTANTS,)) if isinstance(one, Instant))
    return sorted({math.ceil(round(one, 2)) for one in distances if abs(one) <= _LONGEST_MS})
