"""Guesses when a lease ends whose code only polls a clock.

Within `max_delay_s`, a wrong lease has two holders only just after its end. A random wait nearly always misses that
window, and no timer points to it. So a wait ends a millisecond after a deadline that a node stores. A deadline in a
database, or the sum of a stored time and a constant, is not visible. For those, a run guesses one round length.
"""

from __future__ import annotations

import math
from typing import Final

from checker.model.abilities import state_reader
from checker.objects.ground.clock import INSTANTS, Instant
from checker.objects.steps.waiters import numbers_in
from checker.runs.delays import DelayBound
from checker.runs.run import Run

ROUND_LENGTHS_S: Final = (0.01, 0.05, 0.1, 0.2, 0.5, 1, 2, 3, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1800, 3600)
MOST_LENGTHS: Final = 8  # above the bound; a lease that is far longer is also far from its limit
STORED_RATE: Final = 0.5  # of the runs: they wait for a stored deadline if there is one


class ExpiryGuesses:
    """The guesses of *run*, whose shared time is *delays*."""

    def __init__(self, run: Run, delays: DelayBound) -> None:
        self._run, self._delays = run, delays
        lengths_ms = [round(1000 * one) for one in ROUND_LENGTHS_S if 1000 * one > delays.most_ms][:MOST_LENGTHS]
        self._length_ms = run.random.choice(lengths_ms or [2 * delays.most_ms])
        self._reads_nodes = run.random.random() < STORED_RATE

    def wait_ms(self) -> int:
        """Return the time until a lease may just have ended."""
        run, now_ms = self._run, self._delays.now_ms
        read, nodes = state_reader(run.rules.system), run.rules.nodes if self._reads_nodes else ()
        stored: list[int] = [one for node in nodes for one in read(run.states[node], _deadlines_ms)]
        guessed = [begin_ms + self._length_ms - now_ms for begin_ms in (*self._delays.earlier_ms, now_ms)]
        return 1 + run.random.choice(stored or [one for one in guessed if one >= 0])


def _deadlines_ms(thing: object) -> list[int]:
    distances = (one.distance_from_now for one in numbers_in(thing, (*INSTANTS,)) if isinstance(one, Instant))
    return sorted({math.ceil(round(1000 * one, 2)) for one in distances if 0 < one <= ROUND_LENGTHS_S[-1]})
