"""Turns the graph of a search into a `FairGraph`: which event is on each edge, and how fair it is.

An event is a kind of local event at one actor, or a message on one channel. Its other outcomes, and the numbers of a
numbered kind, are the same event.

A state constraint takes events away that the system allows. They are edges to OUTSIDE, so that no run counts as fair
only because the constraint has stopped it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

import numpy as np
from attrs import frozen
from numpy.typing import NDArray

from checker.engine.graph import Graph
from checker.engine.layout import IMPOSSIBLE, Int32s, Int64s
from checker.engine.liveness import kernel
from checker.engine.liveness.fair_graph import FREE, OUTSIDE, STRONG, WEAK, FairGraph, Mask
from checker.engine.tables.tables import Tables
from checker.model.identity import MUTABLE
from checker.model.step_runner import StepObservers, StepRunner, run_step
from checker.model.temporal import Fairness

STRENGTHS = {"none": FREE, "weak": WEAK, "strong": STRONG}


@frozen(eq=False)
class GraphEvents:
    """The events of *graph* by number. Number 0 stands for all events without an actor: losses, for instance."""

    graph: Graph

    @property
    def tables(self) -> Tables:
        """The tables of the search."""
        return self.graph.tables

    def of_edges(self) -> Int32s:
        """Return the number of the event on each edge."""
        tables, kinds = self.tables, self.tables.kinds_of_columns()
        local = np.array(
            [self.of_local(actor, kind) for actor in range(len(tables.actors)) for kind in kinds], np.int32
        )
        option = np.array([*map(self.of_message, tables.option_message)], np.int32)
        events = np.empty(len(self.graph.code), np.int32)
        kernel.find_events(self.graph.code, local, option, events)
        return events

    def of_local(self, actor: int, kind: int) -> int:
        """Return the event of the kind with this number at this actor."""
        return 1 + actor * len(self.tables.kinds) + kind

    def of_message(self, message: int) -> int:
        """Return the event that delivers this message."""
        return 1 + len(self.tables.actors) * len(self.tables.kinds) + message

    def strengths(self, fairness: Fairness) -> NDArray[np.uint8]:
        """Return the fairness of each event."""
        tables = self.tables
        local = [fairness.of_kind(kind.name) for _actor in tables.actors for kind in tables.kinds]
        arrivals = [fairness.of_message(message) for _slot, message in tables.messages]
        return np.array([FREE, *(STRENGTHS[one] for one in (*local, *arrivals))], np.uint8)

    def pending(self, fairness: Fairness, ignore: Collection[str]) -> Mask:
        """Return a mask of the events that keep a state from being quiet. Local kinds in *ignore* do not."""
        tables = self.tables
        local = [kind.name not in ignore and fairness.of_kind(kind.name) != "none" for kind in tables.kinds]
        arrivals = [fairness.is_under_way(message) for _slot, message in tables.messages]
        return np.array([False, *local * len(tables.actors), *arrivals], np.bool_)


def fair_graph(graph: Graph, fairness: Fairness) -> tuple[FairGraph, Int64s]:
    """Return the graph with the fairness of its events, and the states that a constraint has deprived of an event."""
    events = GraphEvents(graph)
    cut = list(_cut_events(events))
    if not cut and not kernel.has_own_loop(graph.first, graph.target):
        whole = FairGraph(graph.first, graph.target, events.of_edges(), events.strengths(fairness))
        return whole, np.empty(0, np.int64)
    sources = [states for states, _event in cut]
    source = np.concatenate([graph.source, *sources])
    target = np.concatenate([graph.target, *(np.full(len(states), OUTSIDE, np.int64) for states in sources)])
    event = np.concatenate([events.of_edges(), *(np.full(len(states), number, np.int32) for states, number in cut)])
    result = FairGraph.of(graph.states, source, target, event, events.strengths(fairness))
    return result, np.unique(np.concatenate([np.empty(0, np.int64), *sources]))


def _cut_events(events: GraphEvents) -> Iterator[tuple[Int64s, int]]:
    """Yield the events that the state constraint made impossible, and the states in which it did."""
    tables, rows = events.tables, events.graph.rows[: events.graph.expanded]
    local, messages = _cut_steps(tables)
    budgets = tables.lookup.kind_column[rows[:, len(tables.actors)]] if local.any() else None
    for actor, name in enumerate(tables.actors):
        for kind, one in enumerate(tables.kinds):
            if budgets is not None and tables.space.allow.allows(one.name, name):
                column = budgets[:, kind]
                states = np.flatnonzero((column != IMPOSSIBLE) & local[rows[:, actor], column])
                if len(states):
                    yield states, events.of_local(actor, kind)
    for message, steps in messages.items():
        slot, target = tables.messages[message][0], tables.message_ends[message][1]
        states = np.flatnonzero(steps[rows[:, target]] & _holding(tables, message)[rows[:, slot]])
        if len(states):
            yield states, events.of_message(message)


def _cut_steps(tables: Tables) -> tuple[Mask, dict[int, Mask]]:
    """Return the pairs of local states and columns of local events that only the constraint made impossible. Return
    also, for each message, the local states in which only the constraint kept its target from handling it.
    """
    local = np.zeros((len(tables.states), max(1, tables.local_columns)), np.bool_)
    messages: dict[int, Mask] = {}
    if tables.space.state_constraint is None:
        return local, messages
    runner = StepRunner(tables.system, StepObservers())
    for state, column, number in tables.steps.items():
        if number == IMPOSSIBLE and _is_possible(runner, tables, state, column):
            if column < tables.local_columns:
                local[state, column] = True
            else:
                message = tables.column_messages[tables.states[state][0]][column - tables.local_columns]
                messages.setdefault(message, np.zeros(len(tables.states), np.bool_))[state] = True
    return local, messages


def _is_possible(runner: StepRunner, tables: Tables, state: int, column: int) -> bool:
    """Check whether the system itself allows the event."""
    actor, value, event = tables.input_of(state, column)
    if tables.state_keys[state][1] & MUTABLE:
        return bool(run_step(tables.system, tables.actors[actor], value, event, StepObservers()))
    return bool(runner.run_in_place(tables.actors[actor], (value, event)))


def _holding(tables: Tables, message: int) -> Mask:
    """Return a mask of the contents from which *message* can arrive next."""
    mask = np.zeros(len(tables.contents), np.bool_)
    if tables.may_arrive(message):
        look = tables.lookup
        options = np.flatnonzero((np.array(tables.option_message) == message) & (look.option_after != IMPOSSIBLE))
        mask[np.searchsorted(look.option_start, options, side="right") - 1] = True
    return mask
