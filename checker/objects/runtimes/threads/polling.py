"""Finds out whether a thread that keeps looking at locks, events, queues or the clock gets anywhere.

A count would not do: a loop over a thousand entries takes a lock a thousand times, and then ends. So the node is
compared with itself. If the thread comes back to the same place and nothing has changed, it would do so for ever.
"""

from __future__ import annotations

import enum
import sys
import types
from collections.abc import Callable, Hashable
from typing import Any, Final, TypeAlias

from checker.objects.ground.values import ATOMS
from checker.objects.runtimes.threads.stacks import frames_from, offset_of, read_stack

MAX_POLLS: Final = 100  # without a wait between them; then the thread is watched
MOST_POLLS: Final = 5_000  # of a watched thread that keeps changing something; then the step goes on without it
MOST_COMPARISONS: Final = 16  # with one sample
POLLS_WITHIN_LOCK: Final = 64  # after so many, a thread is taken never to let go of its locks

Fingerprint: TypeAlias = Callable[[Any, list[Any]], Hashable]  # of the node of a scheduler and a stack, or None


class PollVerdict(enum.Enum):
    """The fate of a thread that polls."""

    GOES_ON = enum.auto()
    WAITS_FOR_OTHERS = enum.auto()
    WAITS_FOR_TIME = enum.auto()
    ENDLESS = enum.auto()


class PollWatch:
    """Compares the polls of one thread with a sample. Samples get ever rarer, as in Brent's search for a cycle."""

    def __init__(self, fingerprint: Fingerprint, *, has_dozed: bool = False) -> None:
        self._fingerprint, self._has_dozed = fingerprint, has_dozed
        self.is_idle_since_doze = False
        self._polls = self._within_lock = self._next_sample = self._samples = self._comparisons = self._clock_reads = 0
        self._place: object = None
        self._atoms: list[Any] = []
        self._key: Hashable = None

    @property
    def is_undecided(self) -> bool:
        """Check whether the thread has dozed, and may yet turn out to have done nothing since."""
        return self._has_dozed and self._samples == 1

    def judge(self, scheduler: Any, clock_reads: int, *, holds_lock: bool) -> PollVerdict:
        """Look at one poll of the running thread. It should not doze while it *holds_lock*: others may need that."""
        self._polls += 1
        self._within_lock = self._within_lock + 1 if holds_lock else 0
        is_awkward = 0 < self._within_lock < POLLS_WITHIN_LOCK and not (self._has_dozed and self._polls == 1)
        if is_awkward and self._place_of(sys._getframe(1)) != self._place:
            return PollVerdict.GOES_ON
        reads_clock = clock_reads > self._clock_reads
        if self._polls > MOST_POLLS:
            return PollVerdict.WAITS_FOR_TIME if reads_clock else PollVerdict.ENDLESS
        if self._polls > self._next_sample:
            self._samples, self._comparisons, self._clock_reads = self._samples + 1, 0, clock_reads
            self._next_sample, self._place = 2 * self._polls + MOST_COMPARISONS, self._place_of(sys._getframe(1))
            self._atoms, self._key = self._look(scheduler, None)
        elif self._comparisons < MOST_COMPARISONS and self._place_of(sys._getframe(1)) == self._place:
            self._comparisons += 1
            key = self._look(scheduler, self._atoms)[1]
            if key is not None and key == self._key:
                self.is_idle_since_doze = self.is_undecided
                return PollVerdict.WAITS_FOR_TIME if reads_clock else PollVerdict.WAITS_FOR_OTHERS
            if self.is_undecided:  # it has seen what has changed, and may be idle from now on
                self._next_sample = self._polls if self._comparisons > 1 else self._next_sample
        return PollVerdict.GOES_ON

    def _place_of(self, frame: types.FrameType) -> list[int]:
        return [offset_of(one) for one in frames_from(frame)][2:]  # without those of the scheduler, which differ

    def _look(self, scheduler: Any, wanted: list[Any] | None) -> tuple[list[Any], Hashable]:
        """Return the simple values on the stack, and the whole state if these are the *wanted* ones."""
        parts, is_complete = read_stack(sys._getframe(2))
        atoms = [part for part in parts if type(part) in ATOMS]
        is_worthwhile = is_complete and (wanted is None or atoms == wanted)
        return atoms, self._fingerprint(scheduler, parts) if is_worthwhile else None
