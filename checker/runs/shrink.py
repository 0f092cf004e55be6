"""Removes the moves that a failing run does not need. The caller replays each candidate, and judges it."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Final

from checker.runs.moves import CUT, HEAL, HOLD, LOCAL, RELEASE, Move
from checker.traces.minimise import Attempt, minimise, remove_large_chunks

NEAR: Final = 6  # moves that are removed in pairs are at most so far apart; all pairs would take too long
SMALLEST_CHUNK: Final = 4  # of idle moves; single ones are tried later in any case
SHORT: Final = 20  # moves, of which all pairs are tried


class MoveShrinker:
    """Shrinks the failing *moves* until *is_over*. `best` has the shortest failing run so far.

    attempt: replays moves. It returns those that took effect up to the failure, or None if the run does not fail.
    find_idle: returns the numbers of the moves that seem to change nothing.
    """

    def __init__(
        self,
        moves: Sequence[Move],
        attempt: Attempt[Move],
        is_over: Callable[[], bool],
        find_idle: Callable[[Sequence[Move]], Sequence[int]],
    ) -> None:
        self.best, self._attempt, self._is_over, self._find_idle = tuple(moves), attempt, is_over, find_idle
        self._passing: set[tuple[tuple[int, str], ...]] = set()

    def remove_large_parts(self) -> None:
        """Take the few attempts that can remove most. Each later one takes as long as the run that is left."""
        self._remove([move.number for move in self.best if move.verb in (CUT, HEAL, HOLD, RELEASE)])
        if len(self.best) > SHORT:
            remove_large_chunks(self.best, self._consider, self._is_over)
        if len(self.best) > SHORT:
            self._remove_groups(lambda move: move.kind.partition(" ")[0] or None)
            self._remove_groups(lambda move: move.actor)

    def remove_moves(self) -> None:
        """Remove moves until none can go."""
        length = math.inf
        while len(self.best) < length and not self._is_over():
            length = len(self.best)
            self._remove_each(move for move in self.best if move.verb == LOCAL)
            if not self._is_over():
                self._remove_halves(self._find_idle(self.best))
            minimise(self.best, self._consider, self._is_over)
            if len(self.best) == length:
                self._remove_each(self.best)
                self._remove_a_pair()

    def _consider(self, moves: Sequence[Move]) -> tuple[Move, ...] | None:
        """Return the result of an attempt at *moves*, and keep it if it is shorter."""
        if len(moves) >= len(self.best):
            return self.best
        key = tuple((move.number, move.kind) for move in moves)
        if key in self._passing or self._is_over():
            return None
        taken = self._attempt(moves)
        if taken is None or len(taken) >= len(self.best):
            self._passing.add(key)
            return None
        self.best = taken
        return taken

    def _remove(self, numbers: Collection[int]) -> bool:
        """Try to remove the moves *numbers*, with the arrivals of all messages that go back to them."""
        gone = set(numbers)
        for move in self.best:
            if move.has_message and move.cause in gone:
                gone.add(move.number)
        return self._consider([move for move in self.best if move.number not in gone]) is not None

    def _remove_each(self, moves: Iterable[Move]) -> None:
        for move in reversed(list(moves)):
            self._remove([move.number])

    def _remove_groups(self, group_of: Callable[[Move], object]) -> None:
        for group in dict.fromkeys(map(group_of, self.best)):
            if group is not None:
                self._remove([move.number for move in self.best if group_of(move) == group])

    def _remove_halves(self, numbers: Sequence[int]) -> None:
        if not self._remove(numbers) and len(numbers) > SMALLEST_CHUNK:
            self._remove_halves(numbers[len(numbers) // 2 :])
            self._remove_halves(numbers[: len(numbers) // 2])

    def _remove_a_pair(self) -> None:
        for moves in _without_pairs(self.best):
            if self._is_over() or self._consider(moves) is not None:
                return


def _without_pairs(moves: Sequence[Move]) -> Iterator[tuple[Move, ...]]:
    """Yield *moves* without two that need each other, such as a crash and its restart."""
    reach = len(moves) if len(moves) <= SHORT else NEAR
    for first in range(len(moves)):
        for second in range(first + 1, min(len(moves), first + reach)):
            yield (*moves[:first], *moves[first + 1 : second], *moves[second + 1 :])
