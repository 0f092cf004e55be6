"""Checks properties on states, once for each distinct tuple of views.

A property reads a view of each actor's state, not the whole state. Invariants and predicates that read the same view
and the same monitor form a group. The kernel finds the new states whose tuple of views was not seen before
(`kernel.find_new_views`). Only those reach Python and the user's properties.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from itertools import repeat
from typing import Any, NamedTuple, TypeAlias

import numpy as np
from attrs import Factory, define, frozen
from numpy.typing import NDArray

from checker.engine import kernel
from checker.engine.layout import PIECE, Int32s, Int64s
from checker.engine.native.compiled import call
from checker.engine.rounds import mark_new_views
from checker.engine.store.visited import Fingerprints
from checker.engine.tables.tables import Tables, ViewRaised
from checker.engine.workers import ONE_WORKER, Workers
from checker.errors import USER_ERRORS, StaleCheckpointError, UsageError
from checker.model.preemption import HiddenView
from checker.model.properties import Invariant, Monitor, Predicate, PropertyMistake, as_reason, failed_assertion
from checker.model.step_runner import describe_error
from checker.model.system import ActorId, State

_NO_ROWS, _NO_SOURCE = np.empty((0, 0), np.int32), np.empty(0, np.int32)
ViewKey: TypeAlias = tuple[Callable[[ActorId, State], Hashable], str | None]


@frozen
class PropertyResult:
    """A property's answer about one state. `state` is its index in the level. `reason` is None if a predicate holds."""

    name: str
    state: int
    reason: str | None


class CheckedRows(NamedTuple):
    """States, without their channels, on which the properties of one group were called, and the answers."""

    group: int
    rows: Int32s
    results: list[PropertyResult]


@define
class ViewGroup:
    """The properties and predicates that read the same view and the same monitor, if any."""

    view: Callable[[ActorId, State], Hashable]
    monitor: Monitor | None
    invariants: list[Invariant] = Factory(list)
    predicates: list[Predicate] = Factory(list)
    prunes: list[Predicate] = Factory(list)
    seen: Fingerprints = Factory(Fingerprints)
    pruned: dict[int, bool] = Factory(dict)


def groups_of(
    invariants: Sequence[Invariant], predicates: Sequence[Predicate], prunes: Sequence[Predicate]
) -> list[ViewGroup]:
    """Return the groups of all properties and predicates, in order of first appearance."""
    groups: dict[ViewKey, ViewGroup] = {}

    def group(reader: Invariant | Predicate) -> ViewGroup:
        key = (reader.view, reader.monitor.name if reader.monitor is not None else None)
        return groups.setdefault(key, ViewGroup(reader.view, reader.monitor))

    for invariant in invariants:
        group(invariant).invariants.append(invariant)
    for predicate in predicates:
        group(predicate).predicates.append(predicate)
    for prune in prunes:
        group(prune).prunes.append(prune)
    return list(groups.values())


class PropertyChecker:
    """Checks levels of states. `match_counts` has, for each predicate, the number of distinct tuples of views on which
    it held.
    """

    def __init__(self, tables: Tables, groups: Sequence[ViewGroup]) -> None:
        self.tables = tables
        self.checked_rows = 0  # for which properties were called; `reset` keeps the count
        self.log: list[CheckedRows] | None = None  # if it is a list, all calls of properties are appended
        self._groups = groups
        self.match_counts: dict[str, int] = {predicate.name: 0 for group in groups for predicate in group.predicates}

    def reset(self) -> None:
        """Forget all tuples of views, for a new search."""
        for group in self._groups:
            group.seen = Fingerprints()
        self.match_counts = dict.fromkeys(self.match_counts, 0)

    def to_checkpoint(self) -> dict[str, Any]:
        """Return what was learnt, to be pickled."""
        seen = [(group.seen.slots, group.seen.count, group.pruned) for group in self._groups]
        return {"match_counts": self.match_counts, "seen": seen, "log": self.log}

    def restore(self, kept: Mapping[str, Any]) -> None:
        """Restore what `to_checkpoint` returned, for the same groups."""
        if len(kept["seen"]) != len(self._groups):
            raise StaleCheckpointError("the properties read other views")
        self.match_counts, self.log = kept["match_counts"], kept.get("log", [])
        for group, (slots, count, pruned) in zip(self._groups, kept["seen"], strict=True):
            group.seen, group.pruned = Fingerprints(len(slots)), pruned
            group.seen.restore(slots, count)

    @property
    def seen(self) -> int:
        """Return the number of distinct tuples of views in the largest group."""
        return max((group.seen.count for group in self._groups), default=0)

    def compile(self, rows: Int32s) -> None:
        """Compile the kernels, or load them, by calling them without work."""
        none, known = np.empty(0, np.int32), Fingerprints(8).slots
        kernel.find_new_views(none, 0, -1, rows, 0, 0, rows, none, known, np.empty(1, np.int64))
        mark_new_views(none, 0, -1, rows[:0], rows, none, known, np.empty(0, np.uint8), np.zeros(1, np.int64))

    def check_level(
        self, rows: Int32s, before: Int32s = _NO_ROWS, source: Int32s = _NO_SOURCE, workers: Workers = ONE_WORKER
    ) -> list[PropertyResult]:
        """Return what the properties say about *rows*. If their parents are known, they are before[source]."""
        found: list[PropertyResult] = []
        for number, group in enumerate(self._groups):
            if group.invariants or group.predicates:
                for states in self._states_with_new_views(number, rows, before, source, workers):
                    results = self.check_rows(number, rows[states, : self.tables.first_channel])
                    found += [PropertyResult(one.name, int(states[one.state]), one.reason) for one in results]
        return found

    def check_rows(self, number: int, rows: Int32s) -> list[PropertyResult]:
        """Return what the group with *number* says about each of *rows*, whether its views are new or not."""
        group, found = self._groups[number], list[PropertyResult]()
        self.checked_rows += len(rows)
        for place, (views, history) in enumerate(self._views(number, rows)):
            self._check_state(group, place, views, history, found)
        if self.log is not None:
            self.log.append(CheckedRows(number, rows, found))
        return found

    def _states_with_new_views(
        self, number: int, rows: Int32s, before: Int32s, source: Int32s, workers: Workers
    ) -> Iterator[Int64s]:
        """Yield the indices of the states whose views are new to the group *number*, in portions.

        All workers first mark the candidates, which only reads the set of known views. One thread then inserts them.
        """
        group, views = self._groups[number], self.tables.view_column(number)
        marks, actors, history = np.empty(len(rows), np.uint8), len(self.tables.actors), self._history_slot(group)
        turns = np.zeros(1, np.int64)
        job = call(mark_new_views, views, actors, history, rows, before, source, group.seen.slots, marks, turns)
        workers.run(job, -(-len(rows) // PIECE))
        marked = np.flatnonzero(marks)
        for indices in find_new_views(views, actors, history, group.seen, rows[marked], _NO_ROWS, _NO_SOURCE):
            yield marked[indices]

    def find_pruned(self, rows: Int32s) -> NDArray[np.bool_]:
        """Return a mask of the states in *rows* that must not be expanded."""
        mask = np.zeros(len(rows), np.bool_)
        for number, group in enumerate(self._groups):
            if not group.prunes:
                continue
            keys = view_keys(self.tables.view_column(number), len(self.tables.actors), self._history_slot(group), rows)
            words, first, inverse = np.unique(keys, return_index=True, return_inverse=True)
            for word, index in zip(words.tolist(), first.tolist(), strict=True):
                if word not in group.pruned:
                    [(views, history)] = self._views(number, rows[index : index + 1])
                    group.pruned[word] = any(_holds(prune, views, history) for prune in group.prunes)
            mask |= np.array([group.pruned[word] for word in words.tolist()], np.bool_)[inverse]
        return mask

    def group_shapes(self) -> list[tuple[int, bool]]:
        """Return for each group the slot of its monitor, or -1, and whether it prunes."""
        return [(self._history_slot(group), bool(group.prunes)) for group in self._groups]

    def pruned_words(self) -> tuple[NDArray[np.uint64], ...]:
        """Return for each group the keys (see `view_keys`) of the tuples on which a prune predicate holds."""
        return tuple(
            np.array([word for word, pruned in group.pruned.items() if pruned], np.uint64) for group in self._groups
        )

    def _check_state(
        self, group: ViewGroup, index: int, views: Mapping[ActorId, Any], history: Any, found: list[PropertyResult]
    ) -> None:
        for invariant in group.invariants:
            reason = violation_reason(invariant, views, history)
            if reason is not None:
                found.append(PropertyResult(invariant.name, index, reason))
        for predicate in group.predicates:
            if _holds(predicate, views, history):
                self.match_counts[predicate.name] += 1
                found.append(PropertyResult(predicate.name, index, None))

    def _views(self, number: int, rows: Int32s) -> Iterator[tuple[Mapping[ActorId, Any], Any]]:
        """Return what the group with *number* reads in each of *rows*: the actors' views, and its monitor's state."""
        tables, slot = self.tables, self._history_slot(self._groups[number])
        column, values = tables.view_column(number), tables.view_values[number]
        views: list[dict[ActorId, Any]] = [{} for _ in range(len(rows))]
        for place, actor in enumerate(tables.actors):
            for of_row, view in zip(views, column[rows[:, place]].tolist(), strict=True):
                of_row[actor] = values[view]
        if slot < 0:
            return zip(views, repeat(None))
        return zip(views, [tables.monitor_states[state][1] for state in rows[:, slot].tolist()], strict=True)

    def _history_slot(self, group: ViewGroup) -> int:
        return -1 if group.monitor is None else self.tables.slot_of_monitor(group.monitor.name)


def find_new_views(
    views: Int32s, actors: int, history: int, seen: Fingerprints, rows: Int32s, before: Int32s, source: Int32s
) -> Iterator[Int64s]:
    """Add the tuples of views in *rows* to *seen*. Yield the index of the first row with each new one, in portions."""
    start = 0
    while start < len(rows):
        out = np.empty(4096, np.int64)
        seen.reserve(len(out))
        fresh, start = kernel.find_new_views(
            views, actors, history, rows, start, len(rows), before, source, seen.slots, out
        )
        seen.count += fresh
        yield out[:fresh]


def view_keys(views: Int32s, actors: int, history: int, rows: Int32s) -> NDArray[np.uint64]:
    """Return one 64-bit hash for each row's tuple of views. *history* is the slot of the monitor that belongs to it, or
    -1.
    """
    columns = views.astype(np.uint64)
    parts = [columns[rows[:, actor]] for actor in range(actors)]
    if history >= 0:
        parts.append(rows[:, history].astype(np.uint64))
    words = np.zeros(len(rows), np.uint64)
    for part in parts:
        words = (words ^ part) * np.uint64(0x9E3779B97F4A7C15)
        words ^= words >> np.uint64(29)
        words *= np.uint64(0xBF58476D1CE4E5B9)
        words ^= words >> np.uint64(32)
    return words


def _raised(views: Mapping[ActorId, Any]) -> str | None:
    """Return the exception that the view function raised on one of the actors, or None."""
    for view in views.values():
        if type(view) is ViewRaised:  # `isinstance` would ask a view for its class, which may be a property
            return view.text
    return None


def _holds(predicate: Predicate, views: Mapping[ActorId, Any], history: object) -> bool:
    """Return True if *predicate* holds. Raises UsageError if it raises: a predicate reports no violations, so nothing
    else would show the mistake.
    """
    trouble = _raised(views)
    if trouble is None:
        try:
            return HiddenView not in map(type, views.values()) and bool(predicate.holds(views, history))
        except USER_ERRORS as error:
            raise UsageError(f"the predicate {predicate.name!r} raised {describe_error(error)}") from error
    raise UsageError(f"the view of the predicate {predicate.name!r} raised {trouble}")


def violation_reason(invariant: Invariant, views: Mapping[ActorId, Any], history: object) -> str | None:
    """Return the reason why these views violate *invariant*, or None. An exception in a view or in the invariant is a
    violation too.
    """
    raised = _raised(views)
    if raised is not None:
        return PropertyMistake(f"the property raised {raised}")
    try:
        reason = None if HiddenView in map(type, views.values()) else invariant.check(views, history)
    except USER_ERRORS as error:
        return failed_assertion(error) or PropertyMistake(f"the property raised {describe_error(error)}")
    return None if reason is None else as_reason(reason, invariant.check, views, history)
