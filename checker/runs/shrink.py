"""Removes the moves that a failing run does not need. The caller replays each candidate, and judges it.

An attempt costs as much as the run is long. So the passes that can remove most come first: `remove_large_parts`, then
`remove_moves`. The last pass, `polish`, needs many attempts for a rare gain.

Shrinking edits the failing run, and samples no new ones, because short random runs seldom have its signature.
"""

from __future__ import annotations

import math
import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Final, NamedTuple

from checker.model.environment import elapse_kind, elapsed_ms
from checker.model.network import DISCONNECTS, DUPLICATES, FAULT_EVENTS
from checker.model.system import ActorId, Local
from checker.runs.moves import DISCONNECT, DUPLICATE, ENVIRONMENT, LOCAL, Move

NEAR: Final = 6  # moves that are removed in pairs are at most so far apart; all pairs would take too long
SMALLEST_CHUNK: Final = 4  # of idle moves; single ones are tried later in any case
SHORT: Final = 20  # moves, of which all pairs are tried
LONG: Final = 2 * SHORT


class AttemptResult(NamedTuple):
    """The `moves` of a candidate that took effect, up to the failure if it `fails`."""

    moves: tuple[Move, ...]
    fails: bool


class MoveShrinker:
    """Shrinks the failing *moves* until *is_over*. `best` has the shortest failing run so far.

    attempt: replays moves, and skips those that have become impossible.
    find_idle: returns the numbers of the moves that seem to change nothing.
    """

    def __init__(
        self,
        moves: Sequence[Move],
        attempt: Callable[[Sequence[Move]], AttemptResult],
        is_over: Callable[[], bool],
        find_idle: Callable[[Sequence[Move]], Sequence[int]],
    ) -> None:
        self.best, self._attempt, self._is_over, self._find_idle = tuple(moves), attempt, is_over, find_idle
        self._replayed = 0  # moves
        self._passing: dict[tuple[tuple[int, str], ...], frozenset[int]] = {}  # with the moves that took effect

    def remove_tail(self) -> None:
        """Bisect for the first phase after which the run fails. That helps if the verdict comes after the moves."""
        moves = self.best
        bisect_left(_phase_starts(moves), True, key=lambda start: self._consider(moves[:start]))

    def remove_concurrent_moves(self) -> None:
        """Try to keep only the moves that happen before the last one, in the sense of Lamport."""
        actors, causes, kept = {move.actor for move in self.best[-1:]}, set[int](), []
        for move in reversed(self.best):
            ends = {move.actor} if move.is_step else {move.actor, move.peer}
            if move.verb == ENVIRONMENT:
                kept.append(move)
            elif move.number in causes or ends & actors:
                kept.append(move)
                actors |= ends
                causes.add(move.cause)
        self._consider(kept[::-1])

    def remove_waits(self) -> None:
        """Try the run without any `elapse`."""
        self._consider([move for move in self.best if elapsed_ms(move.kind) is None])

    def remove_large_parts(self) -> None:
        """Remove idle moves, all moves of a client or a server, and all events of a kind."""
        if len(self.best) > LONG and not self._is_over():
            idle = self._find_idle(self.best)
            self._remove_halves(idle, max(SMALLEST_CHUNK, len(idle) // 3))
        self._remove_groups(lambda move: move.actor)
        self._remove_groups(lambda move: move.kind.partition(" ")[0] or None)

    def remove_moves(self) -> None:
        """Remove local events with all that they cause, idle moves, and moves whose messages nobody gets."""
        self._remove_local_events()
        if not self._is_over():
            self._remove_halves(self._find_idle(self.best), SMALLEST_CHUNK)
        self._remove_leaves()

    def polish(self, patience: float) -> bool:
        """Remove single moves until none can go. Then try pairs and chunks, until *patience* moves gain nothing.

        Return False if candidates are left untried.
        """
        length = math.inf
        while len(self.best) < length:
            length = len(self.best)
            self._remove_local_events()
            self._remove_single_moves()
            if len(self.best) == length and not self._try_combinations(patience):
                return False
        return True

    def _consider(self, moves: Sequence[Move]) -> bool:
        """Replay *moves*. If they fail and are fewer than the best, keep them and return True."""
        moves = with_joined_waits(moves)
        if len(moves) >= len(self.best) or (key := _key(moves)) in self._passing or self._is_over():
            return False
        taken, fails = self._attempt(moves)
        self._replayed += len(taken)
        if fails and len(taken) < len(self.best):
            self.best = taken
            return True
        self._passing[key] = frozenset(move.number for move in taken)
        return False

    def _without(self, numbers: Collection[int]) -> list[Move]:
        """Return the best run without the moves *numbers*, and without all messages that go back to them."""
        gone = set(numbers)
        for move in self.best:
            if move.has_message and move.cause in gone:
                gone.add(move.number)
        return [move for move in self.best if move.number not in gone]

    def _remove_groups(self, group_of: Callable[[Move], object]) -> None:
        for group in dict.fromkeys(map(group_of, self.best)):
            if group is not None and len(self.best) > SHORT:
                self._consider(self._without([move.number for move in self.best if group_of(move) == group]))

    def _remove_local_events(self) -> None:
        """Go backwards through the events that are no deliveries. Each success doubles the number that goes at once."""
        numbers, size = [move.number for move in self.best if not move.has_message], 1
        while numbers and not self._is_over():
            if self._consider(self._without(numbers[-size:])):
                left = {move.number for move in self.best}
                numbers, size = [number for number in numbers[:-size] if number in left], 2 * size
            elif size > 1:
                size = 1
            else:
                numbers.pop()

    def _remove_halves(self, numbers: Sequence[int], smallest: int) -> None:
        if not self._consider(self._without(numbers)) and len(numbers) > smallest:
            self._remove_halves(numbers[len(numbers) // 2 :], smallest)
            self._remove_halves(numbers[: len(numbers) // 2], smallest)

    def _remove_leaves(self) -> None:
        for move in reversed(self.best[:-1]):
            if not self._is_over() and len(moves := self._without([move.number])) == len(self.best) - 1:
                self._consider(moves)

    def _remove_single_moves(self) -> None:
        at = len(self.best)
        while (at := min(at, len(self.best)) - 1) >= 0 and not self._is_over():
            self._consider(_except(self.best, at))

    def _try_combinations(self, patience: float) -> bool:
        """Remove the first combination that can go. Return False if the attempts end early."""
        last = self._replayed + patience
        for moves in self._combinations():
            if self._replayed > last or self._is_over():
                return False
            if self._consider(moves):
                break
        return True

    def _combinations(self) -> Iterator[Sequence[Move]]:
        """Yield the best run without several moves, the most promising candidates first."""
        moves, pairs = self.best, list(self._pairs())
        yield from (
            _except(moves, first, second) for first, second in pairs if _are_related(moves[first], moves[second])
        )
        size = len(moves)
        while (size := size // 2) > 1:
            yield from (moves[: max(0, end - size)] + moves[end:] for end in range(len(moves), 0, -size))
        yield from (self._without([move.number]) for move in reversed(moves))
        yield from (_except(moves, *pair) for pair in pairs)

    def _pairs(self) -> Iterator[tuple[int, int]]:
        """Yield the places of two moves, unless the second is known to be impossible without the first."""
        moves = self.best
        reach = len(moves) if len(moves) <= SHORT else NEAR
        for first in range(len(moves)):
            taken = self._passing.get(_key(_except(moves, first)))
            for second in range(first + 1, min(len(moves), first + reach)):
                if taken is None or moves[second].number in taken:
                    yield first, second


def _except(moves: Sequence[Move], *places: int) -> list[Move]:
    return [move for at, move in enumerate(moves) if at not in places]


def with_joined_waits(moves: Sequence[Move]) -> list[Move]:
    """Return *moves* with a single `elapse` for each series of them."""
    joined: list[Move] = []
    for move in moves:
        is_pair = move.verb == ENVIRONMENT and joined and joined[-1].verb == ENVIRONMENT
        if is_pair and (first := elapsed_ms(joined[-1].kind)) and (second := elapsed_ms(move.kind)):
            joined[-1] = move._replace(event=Local(elapse_kind(first + second)))
        else:
            joined.append(move)
    return joined


def lacking_events(moves: Sequence[Move], fewer: Sequence[Move]) -> set[str]:
    """Return the names of the events of *moves* that are missing in *fewer*, if they all are of one sort.

    Waits count only if none is left, since two of them may have been joined.
    """
    kept, of_network = {move.number for move in fewer}, {DUPLICATE: DUPLICATES, DISCONNECT: DISCONNECTS}
    gone = (move for move in moves if move.number not in kept)
    names = {FAULT_EVENTS[of_network[move.verb]] if move.verb in of_network else move.kind for move in gone} - {""}
    if any(elapsed_ms(move.kind) for move in fewer):
        names = {name for name in names if not elapsed_ms(name)}
    return names if len({name.partition(" ")[0] for name in names}) == 1 else set()


def _key(moves: Sequence[Move]) -> tuple[tuple[int, str], ...]:
    return tuple((move.number, move.kind) for move in moves)


def _phase_starts(moves: Sequence[Move]) -> list[int]:
    """Return the place of each phase: a local event or a fault, with the deliveries that follow it."""
    return [at for at, move in enumerate(moves) if not (at and move.has_message)]


def _are_related(first: Move, second: Move) -> bool:
    return first.actor == second.actor or first.verb == second.verb == LOCAL


def without_unanswered(moves: Sequence[Move]) -> list[Move]:
    """Return *moves* without each local event whose chain of messages ends earlier than another one of its kind."""
    origins: dict[int, tuple[Move, int]] = {}  # the local event that a move goes back to, and the messages in between
    depths = Counter[int | str]()  # of the longest chain, by the number and by the kind of its event
    for move in moves:
        if move.verb == LOCAL:
            origins[move.number] = move, 0
        elif move.is_step and move.cause in origins:
            event, depth = origins[move.cause]
            origins[move.number] = event, depth + 1
            depths |= Counter({event.number: depth + 1, event.kind: depth + 1})
    gone = {number for number, (event, _) in origins.items() if depths[event.number] < depths[event.kind]}
    return [move for move in moves if move.number not in gone]


def smaller_clusters(moves: Sequence[Move], actors: int, size: int) -> Iterator[dict[int, int]]:
    """Yield the ways to keep *size* of so many *actors*, as the new place of each. The busiest ones stay first."""
    load = Counter(place for move in moves for place in (move.actor, move.peer))
    for kept in combinations(sorted(range(actors), key=lambda actor: -load[actor]), size):
        yield {old: new for new, old in enumerate(sorted(kept))}


def merged_clusters(moves: Sequence[Move], actors: int, size: int) -> Iterator[dict[int, int]]:
    """Yield the smaller clusters without the actor of the last move, in which another one makes its moves."""
    for places in smaller_clusters(moves, actors, size):
        if moves and moves[-1].actor not in places:
            yield from ({**places, moves[-1].actor: place} for place in range(size))


def renumbered(moves: Sequence[Move], places: Mapping[int, int], actors: Sequence[ActorId]) -> list[Move]:
    """Return the moves among those *actors* that have new *places*. An event's name may contain that of an actor."""
    names, kept = {str(actors[old]): str(actors[new]) for old, new in places.items()}, []
    for move in moves:
        if move.actor in places and (move.peer < 0 or move.peer in places):
            kind = re.sub(r"\w+", lambda word: names.get(word[0], word[0]), move.kind)
            event = move.event if kind == move.kind else Local(kind)
            kept.append(move._replace(actor=places[move.actor], peer=places.get(move.peer, -1), event=event))
    return kept
