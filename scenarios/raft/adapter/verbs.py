"""The verbs that depend on the events of an adapter: its disks and snapshots, and what it may lack."""

from __future__ import annotations

from typing import TypeAlias

from checker.raft.adapter.events import FAIL_WRITE
from checker.raft.adapter.faults import APPLY
from scenarios.language import tree
from scenarios.raft import tree as raft
from scenarios.raft import verbs as any_raft
from scenarios.raft.adapter.cluster import AdaptedCluster
from scenarios.raft.adapter.control import READ
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, NothingToActOn
from scenarios.runner.run import ScenarioRun
from scenarios.runner.verbs import HANDLERS as COMMON_HANDLERS
from scenarios.runner.verbs.acting import acting

AdaptedRun: TypeAlias = ScenarioRun[AdaptedCluster]


def client(run: AdaptedRun, statement: raft.Client) -> None:
    """Send a command, if the adapter has an event for it."""
    text = run.resolver().text(statement.words)
    if statement.repeats and "sessions" not in run.cluster.system.features:
        raise ActionError(
            "this Raft repeats no command; write `requires: sessions`, and add 'sessions' to its features"
        )
    if not statement.repeats and run.cluster.is_read(any_raft.parse(run, text)) and READ not in run.setup.kinds:
        raise ActionError("this Raft has no reads; write `requires: reads`, and add 'reads' to the adapter's features")
    any_raft.client(run, statement)


def pass_time(run: AdaptedRun, statement: raft.PassTime) -> None:
    """Let followers tick, if the adapter has an event for it."""
    if run.cluster.system.probes.ticker is None:
        raise ActionError("no event of this Raft lets a part of an election timeout pass; write `requires: ticks`")
    any_raft.pass_time(run, statement)


def snapshot(run: AdaptedRun, statement: raft.Snapshot) -> None:
    """Take a snapshot. The adapter's only event for that also compacts the log."""
    if statement.target is not None:
        raise ActionError("only the built-in Raft sends a snapshot on request; write `compact s1`, and `exchange`")
    (name,) = acting(run, statement, (statement.server,))
    run.cluster.local(name, "compact")
    run.cluster.snapshots[name] = run.cluster.view(name)


def event(run: AdaptedRun, statement: tree.Event) -> None:
    """Let an event happen, unless it is a `compact` whose work a `snapshot` has just done."""
    cluster, names = run.cluster, run.servers_of(statement)
    if statement.kind != "compact" or any(cluster.snapshots.pop(name, None) != cluster.view(name) for name in names):
        COMMON_HANDLERS[tree.Event](run, statement)


def disk(run: AdaptedRun, statement: raft.Disk) -> None:
    """Hold, release or fail the background work of servers. A hold changes nothing for a Raft that has none."""
    kinds = (None,) if statement.action == "fail" else (None, APPLY)
    has_wrong_count = statement.count is not None and statement.action != "release"
    if statement.action not in ("hold", "release", "fail") or statement.kind not in kinds or has_wrong_count:
        raise ActionError("an adapter knows only `disk s1 hold [apply]`, `release [apply] [N]` and `fail`")
    if statement.kind is not None:
        _hold_state_machine(run, statement)
        return
    names, control = set(run.servers_of(statement)), run.cluster.control
    if statement.count is not None:
        for name in sorted(names) * run.resolver(statement).number(statement.count):
            for kind in control.disk_work():
                control.try_fire(run.cluster.indexes[name], kind)
    elif statement.action != "fail":
        for name in sorted(names):
            control.hold_disk(run.cluster.indexes[name], is_held=statement.action == "hold")
    elif FAIL_WRITE not in run.setup.kinds:
        raise ActionError(f"this Raft has no event {FAIL_WRITE}; write `requires: disk_faults`")
    else:
        for name in sorted(names):
            run.cluster.work(name, FAIL_WRITE)


def _hold_state_machine(run: AdaptedRun, statement: raft.Disk) -> None:
    cluster, resolver = run.cluster, run.resolver(statement)
    if APPLY not in cluster.system.probes.background_kinds:
        raise ActionError(f"this Raft has no background event {APPLY}; write `requires: slow_apply`")
    for name in resolver.servers(statement.servers):
        work = cluster.indexes[name], APPLY
        if statement.action == "hold":
            cluster.run.set_hold(work, is_held=True, name=APPLY)
        elif APPLY not in cluster.run.held.get(work, ()):
            raise NothingToActOn(f"the state machine of {name} is not held")
        elif statement.count is None:
            cluster.run.set_hold(work, is_held=False, name=APPLY)
        else:
            for _ in range(resolver.number(statement.count)):
                cluster.control.try_fire(*work)


HANDLERS: Handlers = {
    **any_raft.HANDLERS,
    raft.Client: client,
    raft.PassTime: pass_time,
    raft.Snapshot: snapshot,
    raft.ForgetLeader: lambda run, line: any_raft.expire(run, raft.ExpireLeader((line.server,), span=line.span)),
    raft.Disk: disk,
    tree.Event: event,
}
