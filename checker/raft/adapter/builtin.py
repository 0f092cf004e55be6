"""Raftframe's own Raft behind `RaftAdapter`: `--system checker.raft.adapter.builtin:raft`."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Sequence
from functools import partial
from typing import Any, Final

from checker.model.faults.write_faults import CRASHED_IN_WRITE
from checker.model.system import ActorId, Event, EventKind, Local, State, Step
from checker.raft.adapter.events import FAIL_WRITE
from checker.raft.adapter.settings import OUTSIDERS
from checker.raft.adapter.system import RaftAdapter
from checker.raft.adapter.timers import joined
from checker.raft.builtin.reader import read_message
from checker.raft.builtin.system import APPLY, RECEIPT, STORE, RaftServer, RaftSystem
from checker.raft.features import ENOUGH_SESSIONS, EVENTS, EXPIRIES, FEATURES, PORTABLE_FEATURES, features_with
from raftframe import Command, Options, Role, StandardStateMap
from raftframe import effects as fx
from raftframe import events as ev
from raftframe.api.app import Applied
from raftframe.entries import NOOP
from raftframe.membership import Change, ChangeStyle

_NUMBERED: Final = tuple(name for name, event in EVENTS.items() if event.number)


class NumberList:
    """The application: it keeps the numbers of all commands. A read returns the last one."""

    def initial_state(self) -> tuple[int, ...]:
        """Return no numbers."""
        return ()

    def problem_with(self, operation: Hashable) -> None:
        """Accept everything."""

    def only_reads(self, operation: Hashable) -> bool:
        """Check whether *operation* is a read."""
        return operation == "read"

    def apply(self, state: tuple[int, ...], operation: Any) -> Applied:
        """Append the number *operation*, or return the last number."""
        if self.only_reads(operation):
            return Applied(state, state[-1] if state else None)
        return Applied((*state, operation), None)


class _Cluster:
    """The servers of `RaftSystem`, with the numbered events that an adapter expects."""

    states_per_step = 96  # as for any system; with it, scenarios share their steps

    def __init__(
        self, states: StandardStateMap, names: Sequence[str], features: Collection[str], outsiders: int = 0
    ) -> None:
        founders = len(names) - outsiders
        self._raft = RaftSystem(states, servers=founders, joining=names[founders:])
        self.actors: tuple[ActorId, ...] = tuple(names)
        has_expiry = bool(states.options.check_quorum or states.options.transfer)
        events = [name for name, event in EVENTS.items() if event.feature in (None, *features)]
        events = [name for name in events if name not in (*EXPIRIES, "retry")]
        plain = [EventKind(name, name, name in _NUMBERED) for name in events if name != "expire" or has_expiry]
        deferred = [EventKind(name) for name in (STORE, RECEIPT, APPLY) if states.options.async_storage]
        deferred += [kind for kind in self._raft.local_kinds if kind.name == FAIL_WRITE]
        self.local_kinds = (*plain, *deferred)

    def name_in_reports(self) -> str:
        return self._raft.name_in_reports().replace("built-in Raft", "reference adapter")

    def crash_effects(self) -> dict[str, str]:
        return {"crash": self._raft.crash_effects()["crash"]}

    def initial(self, actor: ActorId) -> RaftServer:
        return self._raft.initial(actor)

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        assert isinstance(state, RaftServer)
        if not isinstance(event, Local):
            return self._raft.step(actor, state, event)
        if event.kind in _NUMBERED:
            return self._raft.handle(state, self._request(state, event))
        if event.kind == FAIL_WRITE:
            return self._fail_write(actor, state)
        if event.kind != "expire":
            return self._raft.step(actor, state, event)
        if state.state is not None and state.state.role is Role.LEADER:
            return self._expire_leader(actor, state)
        return self._raft.step(actor, state, event) if self._raft.states.options.check_quorum else None

    def _fail_write(self, actor: ActorId, state: RaftServer) -> Step | None:
        """Let the pending writes fail. A server that stops for that restarts, since an adapter needs its fields."""
        step = self._raft.step(actor, state, Local(FAIL_WRITE))
        restart = step and self._raft.step(actor, step.state, Local("restart"))
        return step if restart is None else Step(restart.state, marks=(CRASHED_IN_WRITE,), disconnects=True)

    def _expire_leader(self, actor: ActorId, state: RaftServer) -> Step | None:
        """Let an election timeout pass. A lease is shorter, and ends with the next heartbeat."""
        has_lease = self._raft.states.options.lease_reads
        beat = self._raft.step(actor, state, Local("heartbeat")) if has_lease else None
        timeout = self._raft.step(actor, state if beat is None else beat.state, Local("timeout"))
        return timeout if beat is None or timeout is None else joined(beat, timeout)

    def _request(self, state: RaftServer, event: Local) -> ev.Event:
        if event.kind in ("command", "read"):
            operation = event.number if event.kind == "command" else "read"
            serial = 1 if event.kind == "command" else 2  # a first one would open a session, which takes an entry
            return self._raft.states.event_for(Command(f"{event.kind} {event.number}", serial, operation))
        if event.kind == "change_voters":
            wanted = {str(name) for position, name in enumerate(self.actors) if event.number >> position & 1}
            voters = {*(state.view.members or ())}
            change = Change(tuple(sorted(wanted - voters)), removed=tuple(sorted(voters - wanted)))
            return ev.Reconfigure("operator", 1, change, ChangeStyle.IMPLICIT)
        server = str(self.actors[event.number])
        if event.kind == "transfer":
            return ev.TransferLeadership(server)
        if EVENTS[event.kind].feature == "reports":
            return ev.ReportUnreachable(server)
        changes = {"add": Change((server,)), "remove": Change(removed=(server,)), "demote": Change(learners=(server,))}
        return ev.Reconfigure("operator", 1, changes[event.kind])


def _server(server: RaftServer) -> dict[str, object]:
    state = server.state
    assert state is not None  # the adapter restarts a server as soon as it crashes
    return {
        "role": state.role.value,
        "term": state.term,
        "vote": state.voted_for,
        "commit": state.commit_index,
        "applied": state.applied_index,
        "log": [(entry.term, _command(entry.command)) for entry in state.log],
        "snapshot": (state.log.base_index, state.log.base_term),
        "members": state.configuration.voters,
        "outgoing_voters": state.configuration.outgoing,
        "learners": state.configuration.learners,
        "executed": state.app_state,
    }


def _command(command: object) -> str | None:
    return None if command is NOOP else command.client if isinstance(command, Command) else f"members {command}"


def _reply(reply: fx.Reply) -> dict[str, object] | None:
    kind, _, number = reply.client.partition(" ")
    if not isinstance(reply.outcome, fx.Done) or not number:
        return None
    return {kind: int(number), "value": reply.outcome.answer}


def adapt(
    options: Options | None = None, *, mixin: type[Any] | None = None, without: Iterable[str] = ()
) -> RaftAdapter:
    """Return raftframe's Raft with *options*. The methods of *mixin*, such as a mutant, replace its rules."""
    states = StandardStateMap(NumberList(), options or Options(), mixin=mixin)
    features = [feature for feature in PORTABLE_FEATURES if feature in features_with(states.options)]
    if states.options.catch_up:  # the suite adds voters at once, which this option refuses
        features = [feature for feature in features if FEATURES[feature].option != "membership"]
    if states.options.most_sessions < ENOUGH_SESSIONS:  # a client whose session was closed can get no answer
        features = [feature for feature in features if feature != "sessions"]
    return RaftAdapter(
        partial(_Cluster, states, features=features),
        server=_server,
        message=read_message,
        reply=_reply,
        features=features,
        settings={OUTSIDERS: (0, 1, 2)} if "membership" in features else None,
        without=without,
    )


raft = adapt(
    Options(prevote=True, snapshots=True, transfer=True, membership=True, linearizable_reads=True, sessions=True)
)
"""All features of the portable suite."""
