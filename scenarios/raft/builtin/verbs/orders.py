"""Timers, snapshots and other orders. A line that changes nothing is an error."""

from __future__ import annotations

from functools import partial

from raftframe.events import ForgetLeader, LeaveJoint, SendSnapshot, TakeSnapshot
from raftframe.marks import Mark
from scenarios.language.terms import ONE, Selector
from scenarios.raft import tree as raft
from scenarios.raft.builtin.cluster import BuiltInCluster
from scenarios.raft.verbs import request_change
from scenarios.runner.cluster.clock import TICK_MS
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import NothingToActOn
from scenarios.runner.run import ScenarioRun
from scenarios.runner.verbs.acting import acting, not_down


def forget_leader(run: ScenarioRun[BuiltInCluster], statement: raft.ForgetLeader) -> None:
    """Tell the server that its leader is gone."""
    for name in acting(run, statement, (statement.server,)):
        run.cluster.order(name, ForgetLeader(), f"forget leader {name}")


def wipe(run: ScenarioRun[BuiltInCluster], statement: raft.Wipe) -> None:
    """Empty disks."""
    for name in acting(run, statement, statement.servers, not_down(run)):
        run.cluster.wipe(name)


def tick(run: ScenarioRun[BuiltInCluster], statement: raft.Tick) -> None:
    """Let time pass for the timers of these servers only."""
    timing = run.cluster.clock.timing
    unit = {"ticks": TICK_MS, "heartbeats": timing.heartbeat_ms, "elections": timing.election_ms[1]}[statement.unit]
    servers, count = statement.servers, statement.count
    if isinstance(count, Selector) and not isinstance(run.resolver().value_of(count.name), int):
        servers, count = (*servers, count), ONE  # `tick s1 $other`
    names = acting(run, statement, servers)
    run.cluster.tick(names, unit * run.resolver().number(count))


def snapshot(run: ScenarioRun[BuiltInCluster], statement: raft.Snapshot) -> None:
    """Take a snapshot of the applied entries, or let a leader send its snapshot to a follower."""
    (name,) = acting(run, statement, (statement.server,))
    if statement.target is None:
        _order(run, name, TakeSnapshot(compact_to=0), f"snapshot {name}")
        return
    if not run.cluster.leads(name):
        raise NothingToActOn(f"{name} does not lead: it sends to no followers")
    target = run.resolver().server(statement.target)
    _order(run, name, SendSnapshot(target), f"snapshot {name} -> {target}")


def compact(run: ScenarioRun[BuiltInCluster], statement: raft.Compact) -> None:
    """Take a snapshot, and discard the log up to an index, or as far as possible."""
    index = None if statement.index is None else run.resolver(statement).number(statement.index)
    for name in acting(run, statement, statement.servers):
        if index is not None and index > run.cluster.read(name, "applied"):
            raise NothingToActOn(f"{name} has not applied its log up to {index}, so it cannot take that snapshot")
        _order(run, name, TakeSnapshot(index), f"compact {name}" if index is None else f"compact {name} to {index}")


def _order(run: ScenarioRun[BuiltInCluster], name: str, event: TakeSnapshot | SendSnapshot, text: str) -> None:
    if Mark.IGNORED_ORDER in run.cluster.order(name, event, text):
        raise NothingToActOn(f"{name} has ignored it: there is no new snapshot to take or send, and nothing to discard")


HANDLERS: Handlers = {
    raft.Tick: tick,
    raft.ForgetLeader: forget_leader,
    raft.Wipe: wipe,
    raft.Snapshot: snapshot,
    raft.Compact: compact,
    raft.LeaveJoint: partial(request_change, event=LeaveJoint, text="leave joint"),
}
