"""Tells a service that works off a backlog, or counts up to a timeout, from one that is stuck, by its numbers.

A backlog shows as a size or a count that falls towards 0, such as that of a queue. Or a number rises towards the size
of a collection, such as the position in a log. A wrong guess only makes the recovery check wait longer.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import chain, islice, pairwise
from typing import Any, Final, TypeAlias

from checker.model.abilities import abilities_of, state_reader
from checker.model.describing.description import CARRIERS, DATABASE_CLIENTS
from checker.objects.steps.waiters import numbers_in
from checker.runs.run import Run

DEPTH, MOST_FIELDS = 4, 64
_COLLECTIONS: Final = (list, tuple, set, frozenset, deque, Mapping, bytearray)
# These count the requests to a real server, and its connections, so their numbers would never repeat.
_COUNTING_PACKAGES: Final = CARRIERS | DATABASE_CLIENTS | {"checker"}
_SIZE: Final = "len()"
Sizes: TypeAlias = Mapping[tuple[object, ...], int]  # by the node, and the path in it
Counters: TypeAlias = tuple[tuple[Any, ...], ...]  # by the node


def sizes_in(run: Run) -> Sizes:
    """Return the whole numbers of the nodes, and the sizes of their collections."""
    read = state_reader(run.rules.system)
    numbers = ((node, read(run.states[node], lambda thing: [*_numbers(thing, ())])) for node in run.rules.nodes)
    return {(node, *path): number for node, found in numbers for path, number in found}


def counters_in(run: Run, *, has_floats: bool) -> Counters:
    """Return all numbers with which the nodes might count their ticks. Floats tend to be readings of a clock."""
    read, kinds = state_reader(run.rules.system), (int, float) if has_floats else (int,)
    skipped = _COUNTING_PACKAGES if abilities_of(run.rules.system)._real_servers else ()
    return tuple(read(run.states[node], partial(numbers_in, kinds=kinds, skipped=skipped)) for node in run.rules.nodes)


def differ_only_in_jitter(samples: Sequence[Counters]) -> bool:
    """Check whether the *samples* differ only in floats that go up and down, as a sleep with random jitter does.

    A float that counts has wrapped around twice by then, and its whole period has changed no other number.
    """

    def is_jitter(values: Sequence[Any]) -> bool:
        rises = [earlier < later for earlier, later in pairwise(values) if earlier != later]
        return all(type(value) is float for value in values) and min(rises.count(True), rises.count(False)) >= 2

    if len({tuple(map(len, sample)) for sample in samples}) > 1:
        return False
    series = zip(*map(chain.from_iterable, samples), strict=True)
    changing = [values for values in series if len(set(values)) > 1]
    return bool(changing) and all(map(is_jitter, changing))


def _numbers(thing: Any, path: tuple[object, ...]) -> Iterator[tuple[tuple[object, ...], int]]:
    kind = type(thing)
    if kind is int:
        yield path, thing
    elif issubclass(kind, _COLLECTIONS):
        yield (*path, _SIZE), len(thing)
    if len(path) < DEPTH and not (callable(thing) or hasattr(kind, "IS_ENVIRONMENT")):
        for name, part in islice(_fields(thing).items(), MOST_FIELDS):
            if type(name) in (str, int):
                yield from _numbers(part, (*path, name))


def _fields(thing: Any) -> Mapping[Any, object]:
    kind = type(thing)
    try:
        if issubclass(kind, Mapping):
            return dict(thing)
        names = (*getattr(kind, "__slots__", ()), *getattr(kind, "_fields", ()))
        return {**{name: getattr(thing, name, None) for name in names}, **getattr(thing, "__dict__", {})}
    except Exception:  # as a closed shelf does; it shows no backlog then
        return {}


def is_shrinking(samples: Sequence[Sizes]) -> bool:
    """Check whether a backlog has become smaller with each of the *samples*."""
    series = {path: [sample[path] for sample in samples] for path in set(samples[0]).intersection(*samples)}
    goals = [[0] * len(samples), *(sizes for path, sizes in series.items() if path[-1] == _SIZE)]
    gaps = (
        [size - number if goal[0] else number for size, number in zip(goal, numbers, strict=True)]
        for numbers in series.values()
        if numbers[0] != numbers[-1]
        for goal in goals
    )
    return any(all(earlier > later >= 0 for earlier, later in pairwise(gap)) for gap in gaps)
