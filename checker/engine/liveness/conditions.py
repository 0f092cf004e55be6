"""Finds the states of a graph in which a condition holds."""

from __future__ import annotations

import numpy as np

from checker.engine.graph import Graph
from checker.engine.layout import Int64s
from checker.engine.liveness.fair_graph import Mask
from checker.engine.tables.tables import Tables
from checker.errors import USER_ERRORS, UsageError
from checker.model.properties import Predicate
from checker.model.step_runner import describe_error


def states_where(graph: Graph, condition: Predicate) -> Mask:
    """Return a mask of the states in which *condition* holds. It is called once for each distinct tuple of views.

    Raise UsageError if it raises.
    """
    tables, rows = graph.tables, graph.rows
    views, numbers = _views(tables, condition)
    owners = np.array([actor for actor, _state in tables.states])
    # A condition often reads one actor or two. The others have one view, and need no pass over the states.
    slots = [numbers[rows[:, actor]] for actor in range(len(tables.actors)) if np.ptp(numbers[owners == actor])]
    history = None
    if condition.monitor is not None:
        history = rows[:, tables.slot_of_monitor(condition.monitor.name)]
        slots.append(history.astype(np.int64))
    keys, count = _numbered(slots, len(rows))
    example = np.full(count, -1, np.int64)
    example[keys[::-1]] = np.arange(len(keys))[::-1]  # the first state with each key
    holds = np.zeros(count, np.bool_)
    for key in np.flatnonzero(example >= 0).tolist():
        state = int(example[key])
        seen = {actor: views[numbers.item(rows.item(state, index))] for index, actor in enumerate(tables.actors)}
        past = None if history is None else tables.monitor_states[history.item(state)][1]
        try:
            holds[key] = bool(condition.holds(seen, past))
        except USER_ERRORS as error:
            raise UsageError(f"the condition {condition.name!r} raised {describe_error(error)}") from error
    mask: Mask = holds[keys]
    return mask


def _views(tables: Tables, condition: Predicate) -> tuple[list[object], Int64s]:
    """Return the distinct views, and the place of the view of each local state among them."""
    views: list[object] = []
    places: dict[int, int] = {}
    numbers = np.zeros(len(tables.states), np.int64)
    for number, (actor, state) in enumerate(tables.states):
        try:
            view = condition.view(tables.actors[actor], state)
            place = places.setdefault(tables.interner.number(view), len(views))
        except USER_ERRORS as error:
            raise UsageError(f"the view of the condition {condition.name!r} raised {describe_error(error)}") from error
        if place == len(views):
            views.append(view)
        numbers[number] = place
    return views, numbers


def _numbered(slots: list[Int64s], states: int) -> tuple[Int64s, int]:
    """Return a number for each state, which is equal if all *slots* are equal, and a number above all of these.

    The numbers are dense enough to be indices of an array.
    """
    keys, count = np.zeros(states, np.int64), 1
    for slot in slots:
        size = int(slot.max()) + 1
        keys *= size
        keys += slot
        count *= size
        if count > max(1 << 16, 4 * states):
            distinct, keys = np.unique(keys, return_inverse=True)
            count = len(distinct)
    return keys, count
