"""Disks: disk fail, full, slow, ok; hold, release, tear. Faults last until `disk n ok`, holds until the release."""

from __future__ import annotations

from scenarios.raft import tree as raft
from scenarios.raft.builtin.cluster import BuiltInCluster
from scenarios.raft.builtin.disks import FAULTS, LATER_KINDS, Fault
from scenarios.raft.builtin.simulated import SimCluster
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, NothingToActOn
from scenarios.runner.run import ScenarioRun


def disk(run: ScenarioRun[BuiltInCluster], statement: raft.Disk) -> None:
    """Give disks a fault, repair them, or hold and release their work."""
    assert isinstance(run.cluster, SimCluster), "the loader refuses this verb in other modes"
    if statement.action in ("hold", "release"):
        _hold_or_release(run, run.cluster, statement)
        return
    if statement.action == "tear":
        _tear(run, run.cluster, statement)
        return
    if statement.count is not None:
        raise ActionError(f"`disk ... {statement.action}` takes no count: the fault lasts until `disk ... ok`")
    if statement.kind is not None and (statement.action != "fail" or statement.kind not in FAULTS):
        kinds = ", ".join(FAULTS)
        raise ActionError(f"`disk ... {statement.action} {statement.kind}`: only `fail` takes a kind, of {kinds}")
    for name in run.servers_of(statement):
        if (statement.action, statement.kind) == ("fail", None):
            _fail_pending_write(run.cluster, name)
            continue
        if statement.action == "ok" and name not in run.cluster.disks:
            raise NothingToActOn(f"the disk of {name} is ok")
        fault = None if statement.action == "ok" else Fault(statement.action, statement.kind)
        run.cluster.set_disk(name, fault)


def _fail_pending_write(cluster: SimCluster, name: str) -> None:
    """Fail the oldest held write. A server that stops at the error restarts."""
    if not cluster.is_running(name) or not cluster.servers[name].stores:
        raise NothingToActOn(f"{name} has no pending write; `disk {name} hold` keeps one")
    cluster.set_disk(name, Fault("fail", "all"))
    cluster.release_disk(name, "append", 1)
    cluster.set_disk(name, None)
    if not cluster.is_up(name):
        cluster.start(name)


def _tear(run: ScenarioRun[BuiltInCluster], cluster: SimCluster, statement: raft.Disk) -> None:
    resolver = run.resolver(statement)
    count = 0 if statement.count is None else resolver.number(statement.count)
    if statement.kind is not None or count < 1:
        raise ActionError("`disk ... tear` takes the number of writes that reach the disk, as in `disk s1 tear 1`")
    for name in resolver.servers(statement.servers):
        if not cluster.tear(name, count):
            raise NothingToActOn(f"the disk of {name} holds no append of {count} or more writes")


def _hold_or_release(run: ScenarioRun[BuiltInCluster], cluster: SimCluster, statement: raft.Disk) -> None:
    if statement.kind not in (None, *LATER_KINDS):
        kinds = " or ".join(LATER_KINDS)
        raise ActionError(f"`disk ... {statement.action} {statement.kind}`: the deferred work is {kinds}")
    if not run.cluster.parts.states.options.async_storage:
        raise ActionError(f"`disk ... {statement.action}`: these servers defer no work without `async_storage`")
    resolver = run.resolver(statement)
    count = None if statement.count is None else resolver.number(statement.count)
    for name in resolver.servers(statement.servers):
        for kind in LATER_KINDS:
            if statement.kind not in (None, kind):
                continue
            if statement.action == "hold":
                if count is not None:
                    raise ActionError("`disk ... hold` takes no count: it holds until the release")
                cluster.hold_disk(name, kind)
            elif not cluster.release_disk(name, kind, count) and count is None:
                raise NothingToActOn(f"the disk of {name} holds no {kind}")


HANDLERS: Handlers = {raft.Disk: disk}
