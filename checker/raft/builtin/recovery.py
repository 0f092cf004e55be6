"""Checks that a cluster of Raft recovers: after any faults, there is a leader, and all logs become equal.

The space is that of `synchronous.py`. It is small enough to be held in plain Python. A violation is a run with a loop,
which is replayed on the ordinary network, server by server and message by message.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from itertools import pairwise
from typing import Final

import numpy as np
from attrs import evolve, field, frozen

from checker.engine.liveness.fair_graph import FREE, OUTSIDE, STRONG, FairGraph, Mask
from checker.engine.liveness.lasso import Lasso, find_lasso
from checker.engine.watchdog import Limits, never_stop
from checker.model.properties import Predicate
from checker.model.state_space import DROPS, Action, LocalEvent, StateSpace
from checker.model.system import Bounds
from checker.model.system_info import describe_crashes, system_name
from checker.model.temporal import AlwaysEventually, Eventually, EventuallyAlways, LeadsTo, describe_violation
from checker.raft.builtin.synchronous import SynchronousCluster, SynchronousRaft, leaders
from checker.search.facts import Gap, GapKind
from checker.search.liveness import violation_masks
from checker.search.report import Counterexample, Report
from checker.traces.replay import Properties, replay_in_space
from checker.traces.trace import Violation
from raftframe import ServerState

RecoveryProperty = EventuallyAlways | AlwaysEventually | Eventually | LeadsTo
_CLUSTER: Final = "cluster"  # conditions see it as if it were the only actor


def _remaining(cluster: SynchronousCluster) -> Iterator[ServerState]:
    return (one.state for one in cluster.servers if one.state is not None and one.state.identity not in cluster.gone)


def has_leader(cluster: SynchronousCluster) -> bool:
    """Check whether all servers that are left follow one of them."""
    servers = tuple(_remaining(cluster))
    followed = {(server.leader, server.term) for server in servers}
    return len(followed) == 1 and servers[0].leader not in (None, *cluster.gone)


def has_majority(cluster: SynchronousCluster) -> bool:
    """Check whether a majority follows one leader."""
    followed = [(server.leader, server.term) for server in _remaining(cluster)]
    return any(2 * followed.count((one.identity, one.term)) > len(cluster.servers) for one in leaders(cluster))


def has_equal_logs(cluster: SynchronousCluster) -> bool:
    """Check whether all servers that are left have the same log, and know that all of it is committed."""
    logs = {(server.log, server.commit_index) for server in _remaining(cluster)}
    return len(logs) == 1 and all(log.last_index == commit for log, commit in logs)


def cluster_condition(name: str, holds: Callable[[SynchronousCluster], bool]) -> Predicate:
    """Return the condition that *holds* returns True for the whole cluster."""
    return Predicate(name, lambda views, _history: holds(views[_CLUSTER]))


LEADER: Final = EventuallyAlways(cluster_condition("all servers follow one leader", has_leader), name="leader")
MAJORITY: Final = EventuallyAlways(cluster_condition("a majority follows one leader", has_majority), name="majority")
EQUAL_LOGS: Final = EventuallyAlways(
    cluster_condition("all logs are equal and committed", has_equal_logs), name="equal_logs"
)
RECOVERY_PROPERTIES: Final[Mapping[str, RecoveryProperty]] = {one.name: one for one in (LEADER, MAJORITY, EQUAL_LOGS)}


@frozen(eq=False)
class ClusterGraph:
    """Every cluster that can come about, and its level. `moves` has the source, target and event of each edge."""

    space: SynchronousRaft
    clusters: list[SynchronousCluster] = field(factory=list)
    levels: list[int] = field(factory=lambda: [1])
    moves: list[tuple[int, int, int]] = field(factory=list)
    limits_hit: list[str] = field(factory=list)

    @classmethod
    def explore(cls, space: SynchronousRaft, limits: Limits, stop: Callable[[], bool]) -> ClusterGraph:
        """Return the graph, or the part of it that is found before a limit or *stop* ends the search."""
        graph, kinds = cls(space, [space.begin()]), {kind: number for number, kind in enumerate(space.kinds)}
        numbers, begin_s = {graph.clusters[0]: 0}, time.perf_counter()
        for source, cluster in enumerate(graph.clusters):  # which grows
            if limits.states is not None and len(graph.clusters) > limits.states:
                graph.limits_hit.append("max_states")
            elif limits.time_s is not None and time.perf_counter() - begin_s > limits.time_s:
                graph.limits_hit.append("max_time_s")
            elif stop():
                graph.limits_hit.append("interrupted")
            if graph.limits_hit:
                break
            for kind, after in space.moves(cluster):
                target = OUTSIDE
                if space.is_within(after):
                    target = numbers.setdefault(after, len(graph.clusters))
                    if target == len(graph.clusters):
                        graph.clusters.append(after)
                        graph.levels.append(graph.levels[source] + 1)
                graph.moves.append((source, target, kinds[kind]))
        return graph

    @property
    def expanded(self) -> int:
        """The number of clusters whose successors are known."""
        return self.moves[-1][0] + 1 if self.limits_hit and self.moves else len(self.clusters)

    def with_fairness(self) -> FairGraph:
        """Return the graph as arrays."""
        source, target, event = np.array(self.moves, np.int64).reshape(-1, 3).T
        strength = np.array([STRONG if self.space.is_fair(kind) else FREE for kind in self.space.kinds], np.uint8)
        return FairGraph.of(len(self.clusters), source, target, event.astype(np.int32), strength)

    def where(self, condition: Predicate) -> Mask:
        """Return a mask of the clusters for which *condition* holds."""
        return np.array([condition.holds({_CLUSTER: cluster}, None) for cluster in self.clusters], np.bool_)


def check_recovery(
    space: SynchronousRaft,
    properties: tuple[RecoveryProperty, ...] = (LEADER,),
    *,
    limits: Limits | None = None,
    stop_at_first: bool = True,
    stop: Callable[[], bool] = never_stop,
) -> Report:
    """Check *properties* on every fair run of *space*, and return the report. *stop* ends the search if it is true."""
    begin_s = time.perf_counter()
    graph = ClusterGraph.explore(space, limits or Limits(), stop)
    fair, known = graph.with_fairness(), np.arange(len(graph.clusters)) < graph.expanded
    found: list[Counterexample] = []
    unclear: list[Gap] = []
    for one in properties:
        lasso = find_lasso(fair, *violation_masks(one, graph.where, known))
        if lasso is None:
            continue
        stem, loop = _kinds(graph, fair, lasso.stem), _loop(graph, fair, lasso)
        if not _repeats(space, stem, loop):
            unclear.append(Gap(GapKind.LOOP_DOES_NOT_REPEAT, one.name))
        else:
            found.append(_counterexample(one, space, stem, loop))
            if stop_at_first:
                break
    complete, gaps = not graph.limits_hit and not unclear, (*unclear, *_gaps(graph, properties))
    excluded = {kind.name for kind in space.raft.local_kinds} - {*map(space.verb_of, space.kinds)}
    return Report(
        system=system_name(space.raft),
        fault_model=f"{describe_crashes(space.raft, excluded)}; synchronous network with partitions",
        verdict="fail" if found else "pass" if complete and not any(gap.rules_out_pass for gap in gaps) else "unknown",
        complete=complete,
        limits_hit=tuple(graph.limits_hit),
        states=len(graph.clusters),
        transitions=len(graph.moves),
        depth=graph.levels[-1],
        seconds=time.perf_counter() - begin_s,
        compile_seconds=0.0,
        distinct_steps=space.distinct_steps,
        deadlocks=0,
        pruned=0,
        violations=tuple(found),
        reached=None,
        sometimes={},
        marks={},
        events={},
        never_enabled=(),
        first_depth={},
        visited_bytes=0,
        disk_bytes=0,
        collision_probability=0.0,
        gaps=gaps,
        properties=tuple(one.name for one in properties),
        happened=tuple(sorted({space.verb_of(space.kinds[event]) for event in {move[2] for move in graph.moves}})),
    )


def _gaps(graph: ClusterGraph, properties: tuple[RecoveryProperty, ...]) -> Iterator[Gap]:
    """Yield the runs that were not checked, and the properties that were never at risk."""
    if any(target == OUTSIDE for _source, target, _event in graph.moves):
        yield Gap(GapKind.LONGER_LOGS, count=graph.space.log)
    for one in properties:
        if isinstance(one, LeadsTo) and not graph.where(one.cause).any():
            yield Gap(GapKind.CAUSE_NEVER_HOLDS, one.name, one.cause.name)
        if isinstance(one, Eventually) and graph.where(one.condition)[0]:
            yield Gap(GapKind.HOLDS_INITIALLY, one.name, one.condition.name)


def _repeats(space: SynchronousRaft, stem: list[str], loop: list[str]) -> bool:
    """Check whether the loop leads back to where it began, twice, if no term is lowered on the way."""
    run = [space.with_low_terms(cluster) for cluster, _actions in _replay(space, [*stem, *loop, *loop])]
    states = [space.with_low_terms(space.begin()), *run]
    is_whole = len(run) == len(stem) + 2 * len(loop)
    return is_whole and states[len(stem)] == states[len(stem) + len(loop)] == states[-1]


def _kinds(graph: ClusterGraph, fair: FairGraph, edges: tuple[int, ...]) -> list[str]:
    return [graph.space.kinds[fair.event[edge]] for edge in edges]


def _loop(graph: ClusterGraph, fair: FairGraph, lasso: Lasso) -> list[str]:
    """Return the events of the loop.

    If it has none, return those that only let terms grow. In the graph, they lead from a cluster to itself.
    """
    if lasso.loop:
        return _kinds(graph, fair, lasso.loop)
    space, stem = graph.space, _kinds(graph, fair, lasso.stem)
    end = fair.target[lasso.stem[-1]] if lasso.stem else 0
    kinds = [space.kinds[event] for source, target, event in graph.moves if source == target == end]
    clusters = [space.begin(), *(cluster for cluster, _actions in _replay(space, [*stem, *kinds]))][len(stem) :]
    loop = [kind for kind, (before, after) in zip(kinds, pairwise(clusters), strict=False) if before != after]
    return loop if _repeats(space, stem, loop) else []


def _counterexample(
    given: RecoveryProperty, space: SynchronousRaft, stem: list[str], cycle: list[str]
) -> Counterexample:
    """Return the run of *lasso* on the ordinary network, where each message is an event."""
    parts = [actions for _cluster, actions in _replay(space, stem + cycle)]
    actions = [action for part in parts for action in part]
    raft = space.raft
    many = {kind.budget: len(actions) for kind in raft.local_kinds if kind.budget is not None}
    network = StateSpace(
        system=raft, bounds=Bounds({**many, DROPS: len(actions)}), start=evolve(space.start, monitors=())
    )
    run = replay_in_space(network, Properties(), actions)
    loop = sum(map(len, parts[: len(stem)]))
    reason = _reason(given)
    run = evolve(run, violation=Violation(given.name, reason, len(actions)))
    trace = run.trace(f"{given.name}: {reason}", {"network": "synchronous"})
    return Counterexample(given.name, reason, run.schedule, evolve(trace, loop=loop), network, None)


def _reason(given: RecoveryProperty) -> str:
    """Return what is wrong with a run that violates *given*."""
    if isinstance(given, Eventually | LeadsTo):
        return describe_violation(given)
    often = "infinitely often" if isinstance(given, EventuallyAlways) else "from some point on"
    return f"{often}, it is not true that {given.condition.name}"


def _replay(space: SynchronousRaft, kinds: list[str]) -> Iterator[tuple[SynchronousCluster, list[Action]]]:
    """Yield the cluster after each event, with its real terms, and the actions of single servers that led to it."""
    cluster, commands = space.begin(), space.start.used_of("commands")
    for kind in kinds:
        after = space.after(cluster, kind, commands)
        if after is None:
            return  # lower terms made a difference
        cluster, actions = after
        commands += sum(isinstance(action, LocalEvent) and action.kind == "command" for action in actions)
        yield cluster, actions
