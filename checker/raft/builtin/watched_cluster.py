"""A `PausingCluster` that checks Raft's properties after each step, and can draw its run.

Each server reports its steps after it has synced them and before their messages leave. So the order of the reports is
one in which the steps can have happened: no server reports a reaction before its cause. A monitor would not do, because
it is called after the messages have left.
"""

from __future__ import annotations

import threading
from collections.abc import Hashable, Iterable, Sequence
from concurrent.futures import Future
from itertools import count
from typing import Any, cast

from attrs import evolve, frozen

from checker.linearizability.calls import ClientCall
from checker.model.describing.message_text import describe_message
from checker.model.properties import Property
from checker.model.step_runner import NO_HANDLER_ERROR, StepViolation, describe_error
from checker.model.system import ActorId, Deliver, Event, Local, Send, State, Step
from checker.model.system_info import KEEPS_UNSYNCED, SystemInfo
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.system import RaftServer, RaftSystem, ServerDisk
from checker.runs.checks import Checklist, Checks
from checker.traces.recorder import MessagesInFlight, Recorder
from checker.traces.trace import StepKind, Trace, Violation
from raftframe import Command, DurableState, ServerState, StandardStateMap
from raftframe.api.storage import StorageError
from raftframe.batches import CompletedStep
from raftframe.clusters.pausing import PausingCluster
from raftframe.effects import Done, Outcome, Redirected, Refused, Reply, SendMessage
from raftframe.event_log import EventLog
from raftframe.events import ClientRequest, ClientRequests, MessageReceived
from raftframe.ids import ClientId, ServerId
from raftframe.storage.memory import MemoryLogStore


@frozen
class _ObservedStep:
    kind: StepKind
    name: str
    actor: ServerId
    before: State
    event: Event
    step: Step


class WatchedCluster(PausingCluster):
    """A `PausingCluster` whose `violations` are those of *properties*, and exceptions that have ended a server."""

    # Any: the arguments are those of PausingCluster.
    def __init__(
        self,
        servers: int | Sequence[ServerId],
        states: StandardStateMap,
        *,
        properties: Iterable[Property] = RAFT_PROPERTIES,
        **others: Any,
    ) -> None:
        super().__init__(servers, states, **others)
        self._first_view: dict[ActorId, State] = {name: RaftServer(None, ServerDisk()) for name in self.names}
        self._view = [*self._first_view.values()]
        self._checks, self._watching = Checks(Checklist.of(self.names, properties), self._view), threading.Lock()
        self._observed: list[_ObservedStep] = []
        self._violations: dict[str, Violation] = {}
        self._moments, self._submitted = count(1), set[tuple[ClientId, int]]()
        self._calls: dict[Future[Outcome], tuple[Command, int]] = {}
        self._returns: dict[Future[Outcome], int] = {}
        self._has_other_inputs = False  # than those of `submit`, so that its calls do not explain the answers

    def system_info(self) -> SystemInfo:
        """Return the name of the system and its fault model."""
        name = RaftSystem(self.states).name_in_reports().replace("(", "(PausingCluster, ", 1)
        return SystemInfo(name, f"only the test's own faults; a crash {KEEPS_UNSYNCED}, except with `losing_unsynced`")

    def submit(self, name: ServerId, operation: Hashable, *, client: ClientId, serial: int) -> Future[Outcome]:
        called = next(self._moments)
        self._submitted.add((client, serial))
        future = super().submit(name, operation, client=client, serial=serial)
        self._calls.setdefault(future, (Command(client, serial, operation), called))
        future.add_done_callback(lambda done: self._returns.setdefault(done, next(self._moments)))
        return future

    def history(self) -> list[ClientCall] | None:
        """Return the calls of `submit` that may have had an effect.

        Return None if anything else may have changed the application: another client, a stored log, or `set_state`.
        """
        calls: dict[object, ClientCall] = {}
        first: dict[tuple[ClientId, int], int] = {}
        keeps_sessions = self.states.options.for_servers().sessions
        for future, (command, called) in list(self._calls.items()):
            outcome, key = future.result() if future.done() else None, cast(object, future)
            if keeps_sessions:  # the attempts of a command are one call, as long as they agree
                called = first.setdefault((command.client, command.serial), called)
                key = (command.client, command.serial, outcome) if isinstance(outcome, Done) else future
            if isinstance(outcome, Done):
                returned = self._returns.get(future) or next(self._moments)
                calls.setdefault(key, ClientCall(command.client, command.operation, called, returned, outcome.answer))
            elif not isinstance(outcome, Refused | Redirected):
                calls[key] = ClientCall(command.client, command.operation, called, None, None)
        return None if self._has_other_inputs else list(calls.values())

    @property
    def violations(self) -> tuple[Violation, ...]:
        """The first violation of each property so far."""
        with self._watching:
            return tuple(self._violations.values())

    def trace(self) -> Trace:
        """Return the steps so far, with the violations."""
        with self._watching:
            observed = tuple(self._observed)
        recorder = Recorder(RaftSystem(self.states), self._first_view, "a cluster on threads")
        _record(recorder, observed)
        first, *others = self.violations or (None,)
        further = cast(tuple[Violation, ...], tuple(others))
        return evolve(recorder.trace({}), actors=self.names, violation=first, others=further)

    def wipe(self, name: ServerId) -> None:
        super().wipe(name)
        self._replace(name, "wipe", RaftServer(None, ServerDisk()))

    def _open_event_log(self, name: ServerId) -> EventLog:
        return cast(EventLog, _Reporter(self, name, super()._open_event_log(name)))

    def _disk_of(self, name: ServerId, durable: DurableState) -> ServerDisk:
        store = self._slots[name].store
        synced = store.synced if isinstance(store, MemoryLogStore) else durable
        return ServerDisk(durable, synced)

    def _record(self, kind: StepKind, label: str, name: ServerId, event: Event, step: Step) -> None:
        with self._watching:
            index = self.names.index(name)
            before, self._view[index] = self._view[index], step.state
            self._observed.append(_ObservedStep(kind, label, name, before, event, step))
            self._note(self._checks.collect(self._checks.see, index, before, event, step))

    def _replace(self, name: ServerId, label: str, server: RaftServer) -> None:
        """Change the view of *name* without a step of the protocol."""
        with self._watching:
            index = self.names.index(name)
            before, self._view[index] = self._view[index], server
            self._observed.append(_ObservedStep(StepKind.NOTE, label, name, before, Local(label), Step(server)))
            self._note(self._checks.collect(self._checks.begin))

    def _record_end(self, name: ServerId) -> None:
        server = self.server(name)
        stored = cast(RaftServer, self._view[self.names.index(name)]).disk.synced
        self._record(StepKind.CRASH, "down", name, Local("crash"), Step(RaftServer.down_with(stored)))
        if server.error is not None and not isinstance(server.error, StorageError):  # a test may break a disk
            with self._watching:
                self._note([StepViolation(NO_HANDLER_ERROR, f"{name} raised {describe_error(server.error)}")])

    def _note(self, violations: Iterable[StepViolation]) -> None:
        for one in violations:
            self._violations.setdefault(one.property, Violation(one.property, one.reason, len(self._observed)))


@frozen
class _Reporter:
    """Takes the place of a server's `EventLog`, and passes each call on to the *log* that the test has asked for."""

    cluster: WatchedCluster
    name: ServerId
    log: EventLog | None

    def start(self, state: ServerState) -> None:
        if state.log.last_index and not any(one.actor == self.name for one in self.cluster._observed):
            self.cluster._has_other_inputs = True
        self.cluster._record(StepKind.RESTART, "start", self.name, Local("restart"), Step(self._server(state)))
        if self.log is not None:
            self.log.start(state)

    def replace(self, state: ServerState) -> None:
        self.cluster._has_other_inputs = True
        self.cluster._replace(self.name, "set_state", self._server(state))
        if self.log is not None:
            self.log.replace(state)

    def write(self, steps: Sequence[CompletedStep]) -> None:
        disk = self.cluster._disk_of(self.name, steps[-1].step.state.durable)
        for taken in steps:
            event, effects = taken.event, taken.step.effects
            if any((one.client, one.serial) not in self.cluster._submitted for one in _commands_in(event)):
                self.cluster._has_other_inputs = True
            sends = tuple(Send(one.message.target, one.message) for one in effects if isinstance(one, SendMessage))
            replies = tuple(one for one in effects if isinstance(one, Reply))
            step = Step(RaftServer(taken.step.state, disk), sends, taken.step.marks, replies)
            if isinstance(event, MessageReceived):
                delivery = Deliver(event.message.source, event.message)
                self.cluster._record(StepKind.DELIVER, "deliver", self.name, delivery, step)
            else:
                self.cluster._record(StepKind.LOCAL, type(event).__name__, self.name, Local(type(event).__name__), step)
        if self.log is not None:
            self.log.write(steps)

    def close(self) -> None:
        self.cluster._record_end(self.name)
        if self.log is not None:
            self.log.close()

    def _server(self, state: ServerState) -> RaftServer:
        return RaftServer(state, self.cluster._disk_of(self.name, state.durable))


def _commands_in(event: object) -> Sequence[Command]:
    if isinstance(event, ClientRequests):
        return event.commands
    return (event.command,) if isinstance(event, ClientRequest) else ()


def _record(recorder: Recorder, observed: Iterable[_ObservedStep]) -> None:
    """Record the steps. A delivery belongs to the oldest equal message that has not arrived."""
    flight = MessagesInFlight(recorder.system)
    for one in observed:
        kind, name, message = one.kind, one.name, None
        if isinstance(one.event, Deliver):
            if copies := flight.copies(one.event.source, one.actor, one.event.message):
                message = copies.pop(0)
            else:  # a copy, or several messages that the sender has merged
                text = describe_message(recorder.system, one.event.message)
                kind, name = StepKind.LOCAL, f"{text} from {one.event.source}"
        sent = [flight.send(one.actor, send.target, send.message) for send in one.step.sends]
        change = None if one.before == one.step.state else (one.before, one.step.state)
        recorder.step(
            kind, name, one.actor, message=message, sent=sent, marks=tuple(map(str, one.step.marks)), change=change
        )
