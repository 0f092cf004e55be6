"""The meaning of `given` and `set`: a field of a server is written without a step of the protocol."""

from __future__ import annotations

from typing import Any, Literal

from attrs import evolve, frozen

from checker.raft.builtin.system import RaftServer, ServerDisk
from raftframe import NOOP, DurableState, Entry, Log, ServerState
from raftframe.server_state import FollowerData
from scenarios.raft.setup import shown_value as shown
from scenarios.runner.cluster.values import Plain
from scenarios.runner.errors import ActionError


@frozen
class FieldWrite:
    """A field of a server that a scenario writes, without a step of the protocol. `str()` gives the line.

    `given` fills a disk before the servers start. If it writes a log, the term becomes at least that of the last entry.
    """

    verb: Literal["given", "set"]
    server: str
    field: str
    value: Plain

    def as_scenario_line(self) -> FieldWrite:
        """Return the write as a line can express it: with the terms of a log, but without its commands."""
        return evolve(self, value=self.value.terms) if isinstance(self.value, Log) else self

    def on(self, server: RaftServer) -> RaftServer:
        """Return *server* with the field written. Raise ActionError if field or value do not fit."""
        durable = _write_durable_field(server.durable, self.field, self.value)
        if durable is None:
            return evolve(server, state=self._in_memory(server))
        if self.verb == "given" and self.field == "log":
            durable = evolve(durable, term=max(durable.term, durable.log.last_term))
        state = None if server.state is None else _replace_durable_state(server.state, durable)
        return RaftServer(state, ServerDisk(durable, durable))

    def _in_memory(self, server: RaftServer) -> ServerState:
        if server.state is None:
            raise ActionError(f"{self.server} is down, and {self.field} is only in memory")
        if self.field == "leader":
            return evolve(server.state, data=FollowerData(None if self.value is None else str(self.value)))
        if self.field not in _IN_MEMORY:
            known = ", ".join(_IN_MEMORY)
            raise ActionError(f"{self.field} cannot be written; what can: term, voted_for, log, last, {known}")
        changes: dict[str, Any] = {_IN_MEMORY[self.field]: self.value}  # Any: the boundary of evolve
        return evolve(server.state, **changes)

    def __str__(self) -> str:
        return f"{self.verb} {self.server}.{self.field} = {shown(self.value)}"


def _replace_durable_state(state: ServerState, durable: DurableState) -> ServerState:
    """Return *state* with *durable*, all of it stored."""
    stable = state.stable
    if stable is not None:
        stable = evolve(stable, term=durable.term, voted_for=durable.voted_for, index=durable.log.last_index)
    return evolve(state, durable=durable, stable=stable)


_IN_MEMORY = {"commit": "commit_index", "applied": "applied_index", "balance": "app_state", "state": "app_state"}


def _write_durable_field(durable: DurableState, field: str, value: Plain) -> DurableState | None:
    """Return *durable* with *field* written, or None if the field is only in memory."""
    match field, value:
        case "term", int():
            return evolve(durable, term=value)
        case "voted_for", None | str():
            return evolve(durable, voted_for=value)
        case "log", Log():
            return evolve(durable, log=value)
        case "log", tuple():
            # Log matching requires equal entries for equal index and term, and no-ops are equal.
            entries = tuple(Entry(term, NOOP) for term in value if isinstance(term, int))
            return evolve(durable, log=Log(entries))
        case "last", int():
            if value < durable.log.base_index:
                raise ActionError(f"the log begins after {durable.log.base_index}: a snapshot has what is before")
            missing = max(0, value - durable.log.last_index)
            entries = (Entry(max(durable.term, 1), NOOP),) * missing
            return evolve(durable, log=durable.log.up_to(value).followed_by(entries))
        case "term" | "voted_for" | "log" | "last", _:
            raise ActionError(f"{field} cannot be {shown(value)}")
    return None
