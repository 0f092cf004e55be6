"""Varies the counts in the steps of a saved counterexample.

An edit can change a count although every saved step still applies. One more write moves a crash point, a longer timeout
needs more ticks, and one more retry needs another round of a timer and a lost message.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from itertools import chain, islice
from typing import Final, NamedTuple

from attrs import evolve

from checker.model.environment import elapse_kind, elapsed_ms, is_environment
from checker.model.faults.write_faults import armed_by
from checker.traces.matching import DELIVER, DUPLICATE, EVENT, SavedStep

LONGEST_LOOP: Final = 8  # steps
_CHANGES: Final[Sequence[Callable[[int], int]]] = (
    lambda count: count + 1,
    lambda count: count + 2,
    lambda count: count * 2,
    lambda count: max(1, count - 1),
    lambda count: count + 3,
    lambda count: count * 4,
    lambda count: count * 10,
)


class _RepeatedBlock(NamedTuple):
    """From the index `start` on, a block of `length` steps occurs `rounds` times in a row."""

    start: int
    length: int
    rounds: int


class CountVariants:
    """The variants of *steps*. *kinds* names the events of the system, and *faults* those that must not be repeated."""

    def __init__(self, steps: Sequence[SavedStep], kinds: Collection[str], faults: Collection[str]) -> None:
        self._steps, self._kinds, self._faults = steps, kinds, faults
        self._known = {tuple(map(_shape, steps))}
        self._groups = self._find_groups()
        self._armed = {
            at: armed for at, step in enumerate(steps) if step.verb == EVENT and (armed := armed_by(step.kind))
        }

    def likely(self) -> Iterator[list[SavedStep]]:
        """Yield the steps with a fault at another write, and with another count of what they repeat already."""
        writes = self._with_other_writes([self._armed, *self._each_armed()])
        return self._new(chain(writes, self._with_longer_waits(), self._with_other_rounds(self._repeated())))

    def likeliest(self, most: int) -> Iterator[list[SavedStep]]:
        """Yield the first *most* `likely` variants of each kind, so that a run with many faults gets all kinds."""
        kinds = (
            self._with_other_writes([self._armed]),
            self._with_other_writes(self._each_armed()),
            self._with_longer_waits(),
            self._with_other_rounds(self._repeated()),
        )
        return chain.from_iterable(islice(self._new(variants), most) for variants in kinds)

    def others(self) -> Iterator[list[SavedStep]]:
        """Yield the steps with a repetition of what they do only once."""
        return self._new(self._with_other_rounds(self._groups))

    def _each_armed(self) -> list[list[int]]:
        return [[at] for at in self._armed]

    def _repeated(self) -> list[list[_RepeatedBlock]]:
        return [group for group in self._groups if max(loop.rounds for loop in group) > 1]

    def _new(self, variants: Iterator[list[SavedStep]]) -> Iterator[list[SavedStep]]:
        for variant in variants:
            if (shapes := tuple(map(_shape, variant))) not in self._known:
                self._known.add(shapes)
                yield variant

    def _with_longer_waits(self) -> Iterator[list[SavedStep]]:
        for factor in 2, 10:
            yield [
                evolve(step, kind=elapse_kind(factor * waited_ms)) if (waited_ms := elapsed_ms(step.kind)) else step
                for step in self._steps
            ]

    def _with_other_writes(self, groups: Sequence[Collection[int]]) -> Iterator[list[SavedStep]]:
        """Move the armed faults at the indexes of each group by the same distance. The nearest writes come first."""
        names = {armed: kind for kind in self._kinds if (armed := armed_by(kind))}
        distances = range(1, max((write for _, write in names), default=0))
        for distance in (sign * distance for distance in distances for sign in (1, -1)):
            moved = {at: names.get((fault, write + distance)) for at, (fault, write) in self._armed.items()}
            for places in groups:
                kinds = {at: kind for at in places if (kind := moved[at])}
                yield [evolve(step, kind=kinds.get(at, step.kind)) for at, step in enumerate(self._steps)]

    def _with_other_rounds(self, groups: Sequence[Sequence[_RepeatedBlock]]) -> Iterator[list[SavedStep]]:
        for change in _CHANGES:
            for group in groups:
                steps = list(self._steps)
                for start, length, rounds in reversed(group):
                    end, added = start + length * rounds, change(rounds) - rounds
                    steps[end + min(0, added) * length : end] = steps[end - length : end] * added
                yield steps

    def _find_groups(self) -> list[list[_RepeatedBlock]]:
        """Return the loops that one edit changes together: the same block at any actors, at the same ones, or once."""
        groups: dict[Hashable, list[_RepeatedBlock]] = {}
        for loop in self._find_loops():
            block = self._steps[loop.start : loop.start + loop.length]
            for key in (frozenset((step.verb, step.kind) for step in block), tuple(map(_shape, block)), loop):
                group = groups.setdefault((loop.length, key), [])
                if not group or group[-1].start + group[-1].length * group[-1].rounds <= loop.start:
                    group.append(loop)
        return list(groups.values())

    def _find_loops(self) -> Iterator[_RepeatedBlock]:
        shapes = list(map(_shape, self._steps))
        for length in range(1, LONGEST_LOOP + 1):
            for start in range(len(shapes) - length + 1):
                block, rounds = shapes[start : start + length], 1
                is_first = start < length or shapes[start - length : start] != block
                if is_first and self._may_repeat(self._steps[start : start + length]):
                    while shapes[start + rounds * length : start + (rounds + 1) * length] == block:
                        rounds += 1
                    yield _RepeatedBlock(start, length, rounds)

    def _may_repeat(self, block: Sequence[SavedStep]) -> bool:
        """A lost message or connection may repeat only with a step that can be a retry."""
        if any(is_environment(step.kind) for step in block):  # that would skew the clocks
            return False
        if any(step.verb == DUPLICATE or (step.verb == EVENT and step.kind in self._faults) for step in block):
            return False
        return any(step.verb in (EVENT, DELIVER) for step in block)


def _shape(step: SavedStep) -> tuple[str, ...]:
    """Return *step* without its fields, which count the rounds in many loops."""
    return step.verb, step.source, step.target, step.kind
