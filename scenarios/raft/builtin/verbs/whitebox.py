"""White box: given, set. The run warns if `given` or `set` writes a state that no execution can reach."""

from __future__ import annotations

from itertools import combinations
from typing import Literal

from raftframe.effects import Timer
from scenarios.language import tree
from scenarios.raft import tree as raft
from scenarios.raft.builtin.cluster import BuiltInCluster
from scenarios.raft.builtin.field_writes import FieldWrite
from scenarios.raft.setup import shown_value
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError
from scenarios.runner.run import ScenarioRun


def given_logs(run: ScenarioRun[BuiltInCluster], statement: raft.GivenLogs) -> None:
    """Write logs before the servers start. The term becomes at least that of the last entry."""
    _must_be_first(run)
    for line in statement.lines:
        name = run.resolver().server(line.server)
        _write(run, FieldWrite("given", name, "log", line.log.terms))
    _warn_of_impossible_logs(run, statement)


def given_field(run: ScenarioRun[BuiltInCluster], statement: raft.GivenField) -> None:
    """Write a field before the servers start."""
    _must_be_first(run)
    set_field(run, statement, "given")


def set_field(
    run: ScenarioRun[BuiltInCluster], statement: raft.SetField | raft.GivenField, verb: Literal["given", "set"] = "set"
) -> None:
    """Write a field now."""
    value = run.resolver().value(statement.value)
    for name in run.resolver().servers(statement.target.servers):
        _write(run, FieldWrite(verb, name, statement.target.name, value))
    _warn_of_impossible_logs(run, statement)


def _write(run: ScenarioRun[BuiltInCluster], write: FieldWrite) -> None:
    if write.field == "timeout":
        if not isinstance(write.value, int):
            raise ActionError(f"a timeout is a length of time, not {shown_value(write.value)}")
        run.cluster.clock.start(write.server, Timer.ELECTION, write.value)
        run.cluster.note(str(write))
        return
    run.injected = True
    run.cluster.write(write)


def _must_be_first(run: ScenarioRun[BuiltInCluster]) -> None:
    if any(event.verb != "inject" for event in run.cluster.recorder.replayable_events):
        raise ActionError("`given` works only before the first event; write `set` here")


def _warn_of_impossible_logs(run: ScenarioRun[BuiltInCluster], statement: tree.Statement) -> None:
    """Warn of logs that no execution can produce."""
    logs = {name: server.durable.log for name, server in run.cluster.servers.items()}
    for name, log in logs.items():
        if list(log.terms) != sorted(log.terms):
            run.warn(f"no run can produce the log {shown_value(log)} of {name}: its terms decrease", statement)
        if log.last_term > run.cluster.servers[name].durable.term:
            run.warn(f"no execution makes {name}: its log ends in term {log.last_term}, later than its own", statement)
    for (one, log), (other, their_log) in combinations(logs.items(), 2):
        first, last = max(log.base_index, their_log.base_index) + 1, min(log.last_index, their_log.last_index)
        common = [index for index in range(first, last + 1) if log.term_at(index) == their_log.term_at(index)]
        if common and log.common_prefix(their_log) < common[-1]:
            where = f"agree at index {common[-1]} and differ before it"
            run.warn(f"no execution makes the logs of {one} and {other}: they {where}", statement)


HANDLERS: Handlers = {
    raft.GivenLogs: given_logs,
    raft.GivenField: given_field,
    raft.SetField: set_field,
}
