"""Finds a short run into a fair component, and a short loop there that is fair itself.

Together they are a *lasso*: a stem, and a loop that repeats for ever. A loop without edges means that nothing more
happens.
"""

from __future__ import annotations

import numpy as np
from attrs import frozen

from checker.engine.layout import Int64s
from checker.engine.liveness import kernel
from checker.engine.liveness.fair_graph import FREE, STRONG, FairGraph, Mask

MOST_TRIED = 16  # states from which a loop is sought


@frozen
class Lasso:
    """Numbers of edges: from the initial state to the loop, and around it."""

    stem: tuple[int, ...]
    loop: tuple[int, ...]


def find_lasso(graph: FairGraph, begin: Mask, inside: Mask, again: Mask) -> Lasso | None:
    """Return a short fair run that reaches a state of *begin*, stays within *inside* from there on, and visits *again*
    for ever. Return None if there is no such run.
    """
    component = graph.find_fair_states(inside, again)
    if (component < 0).all():
        return None
    stems = _Stems(graph, begin & inside, inside)
    best: Lasso | None = None
    for state in stems.reached(component >= 0):
        stem = stems.path(state)
        if best is not None and len(stem) >= len(best.stem) + len(best.loop):
            break
        loop = _Loop(graph, component == component[state], again).find(state)
        if best is None or len(stem) + len(loop) < len(best.stem) + len(best.loop):
            best = Lasso(stem, loop)
    return best


def find_path(graph: FairGraph, goal: Mask) -> tuple[int, ...] | None:
    """Return the edges of a shortest run to a state of *goal*, or None if there is none."""
    everywhere = np.ones(graph.states, np.bool_)
    stems = _Stems(graph, everywhere, everywhere)
    found = stems.reached(goal) if goal.any() else []
    return stems.path(found[0]) if found else None


class _Stems:
    """The shortest runs that reach *begin* somehow, and then every state that they can reach within *inside*."""

    def __init__(self, graph: FairGraph, begin: Mask, inside: Mask) -> None:
        self._graph, self._begin, self._inside = graph, begin, inside
        self._before = np.full(graph.states, -1, np.int64)  # the edge by which each state was reached, before `begin`
        self._after = np.full(graph.states, -1, np.int64)  # the same, since then

    def reached(self, goal: Mask) -> list[int]:
        """Return the first states of *goal* that are reached, the nearest first."""
        graph, found = self._graph, list[int]()
        seen, seen_after = np.zeros(graph.states, np.bool_), np.zeros(graph.states, np.bool_)
        level, after = np.zeros(1, np.int64), np.empty(0, np.int64)
        seen[0] = True
        while (len(level) or len(after)) and len(found) < MOST_TRIED:
            begun = level[self._begin[level] & ~seen_after[level]]
            seen_after[begun] = True
            after = np.concatenate([after, begun])
            found += after[goal[after]][:MOST_TRIED].tolist()
            level = next_level(graph, level, seen, self._before)
            after = next_level(graph, after, seen_after, self._after, self._inside)
        return found[:MOST_TRIED]

    def path(self, state: int) -> tuple[int, ...]:
        """Return the edges that lead to *state*, one of those that were reached."""
        since = _path_back(self._graph, self._after, state)
        begin = self._graph.source(since[0]) if since else state
        return (*_path_back(self._graph, self._before, begin), *since)


def _path_back(graph: FairGraph, entered: Int64s, state: int) -> list[int]:
    """Return the edges to *state* from the start of a search, which is the state that no edge has *entered*."""
    edges: list[int] = []
    while entered[state] >= 0:
        edges.append(int(entered[state]))
        state = graph.source(edges[-1])
    return edges[::-1]


def next_level(graph: FairGraph, level: Int64s, seen: Mask, entered: Int64s, inside: Mask | None = None) -> Int64s:
    """Return the states that follow *level* and were not *seen*, and note the edge by which each is entered."""
    found = np.empty(int((graph.first[level + 1] - graph.first[level]).sum()), np.int64)
    count = kernel.follow_edges(
        graph.first,
        graph.target,
        level,
        (np.ones(graph.states, np.bool_) if inside is None else inside).view(np.uint8),
        seen.view(np.uint8),
        entered,
        found,
    )
    return np.sort(found[:count])


@frozen(eq=False)
class _Loop:
    """A search for a fair loop in the component *members* of *graph* that visits a state of *again*."""

    graph: FairGraph
    members: Mask
    again: Mask

    def find(self, start: int) -> tuple[int, ...]:
        """Return a loop from *start*. It is extended until it misses no event."""
        edges = self._path(start, self.again)
        while True:
            here = int(self.graph.target[edges[-1]]) if edges else start
            back = self._path(here, self._only(start))
            event = self._missed(start, edges + back)
            if event is None:
                return tuple(edges + back)
            edges += self._serve(here, event)

    def _only(self, state: int) -> Mask:
        mask = np.zeros(self.graph.states, np.bool_)
        mask[state] = True
        return mask

    def _missed(self, start: int, loop: list[int]) -> int | None:
        """Return an event by which *loop* is not fair, or None."""
        graph = self.graph
        states = {start, *graph.sources(loop).tolist()}
        taken = set(graph.event[loop].tolist())
        enabled = [set(graph.event[graph.first[state] : graph.first[state + 1]].tolist()) for state in states]
        for event in sorted(set.union(*enabled) - taken):
            strength = graph.strength[event]
            if strength == STRONG or (strength != FREE and all(event in each for each in enabled)):
                return int(event)
        return None

    def _serve(self, here: int, event: int) -> list[int]:
        """Return edges from *here* on that take *event*. If that suffices, they may lead to a state without it."""
        graph = self.graph
        possible = np.zeros(graph.states, np.bool_)
        edges = np.flatnonzero(graph.event == event)
        sources, targets = graph.sources(edges), graph.target[edges]
        possible[sources] = True
        is_inner = (targets >= 0) & self.members[sources] & self.members[targets]
        goal = np.zeros(graph.states, np.bool_)
        goal[sources[is_inner]] = True
        if graph.strength[event] != STRONG:
            goal |= self.members & ~possible
        path = self._path(here, goal)
        end = int(graph.target[path[-1]]) if path else here
        return [*path, int(edges[is_inner & (sources == end)][0])] if possible[end] else path

    def _path(self, start: int, goal: Mask) -> list[int]:
        """Return the edges of a shortest path within the component from *start* to a state of *goal*."""
        if goal[start]:
            return []
        seen, entered = self._only(start), np.full(self.graph.states, -1, np.int64)
        level = np.array([start])
        while not goal[level].any():
            level = next_level(self.graph, level, seen, entered, self.members)
        return _path_back(self.graph, entered, int(level[goal[level]][0]))
