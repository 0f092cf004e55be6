"""The part of a cluster of the built-in Raft that all modes share.

In a `SimCluster` the `RaftServer` values are the servers. In other modes they mirror the state of real servers. Writes
and syncs happen at once, inside the action. With `async_storage`, a disk can hold them until they are released.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from itertools import chain, takewhile
from typing import Any, Literal, TypeAlias, cast

from checker.errors import USER_ERRORS
from checker.model.describing.tracebacks import exception_of, raising_place, with_exception
from checker.model.properties import Property
from checker.model.step_runner import NO_HANDLER_ERROR, Outcomes, StepViolation
from checker.model.system import ActorId, Event, Local, Send, State, Step
from checker.raft.builtin.properties import state_machine_safety
from checker.raft.builtin.system import RaftServer, RaftSystem, ServerDisk
from checker.raft.features import ELAPSE, PASS_TIME
from checker.raft.logs import NO_LOG, describe_log
from checker.raft.operations.traits import RaftTraits, TickLengths
from checker.traces.departures import compare_steps, raised
from checker.traces.recording import DescribedState
from checker.traces.trace import ActorLog, Departure, StepKind
from raftframe import Command, Log, Role
from raftframe import effects as fx
from raftframe import events as ev
from raftframe.effects import Timer
from raftframe.entries import FirstCommand
from raftframe.marks import Mark
from raftframe.protocol import StepResult as ProtocolStep
from raftframe.states.leader import LeaderState
from raftframe.states.rules.leader_stickiness import may_back_lease
from scenarios.raft.builtin.field_writes import FieldWrite
from scenarios.raft.builtin.nodes import ProtocolEvent, ProtocolNodes
from scenarios.raft.builtin.setup import RaftParts
from scenarios.raft.clients import Operation
from scenarios.raft.clock import RaftClock
from scenarios.raft.cluster import TIMER_VERBS, RaftCluster
from scenarios.raft.control import ScenarioControl
from scenarios.raft.setup import RaftSetup
from scenarios.runner.cluster.clock import TICK_MS
from scenarios.runner.cluster.controlled import Reaction, Scheduled
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.trace_recorder import StepCause, TraceRecorder, Wording
from scenarios.runner.errors import NothingToActOn

HandledEvent: TypeAlias = ev.Event | Event
"""What a server handles in a step: an event of the protocol, or one of the checker's, such as `restart`."""


class _Recorder(TraceRecorder):
    """Describes only the entries of a log that are new, and compares events of the protocol with standard Raft."""

    system: RaftSystem

    def log_of(self, name: str, state: State, earlier: DescribedState | None) -> ActorLog:
        server = cast(RaftServer, state)
        known = (cast(RaftServer, earlier.state).durable.log, earlier.log) if earlier and earlier.log else NO_LOG
        return describe_log(server.durable.log, server.commit_index, known)

    def departure_of(self, name: str, before: State, event: HandledEvent, result: Step | str) -> Departure | None:
        reference = self.system.reference()
        if reference is None:
            return None
        standard, server = cast(RaftSystem, reference.system), cast(RaftServer, before)
        try:
            there = standard.step(name, server, event) if isinstance(event, Event) else standard.handle(server, event)
        except USER_ERRORS:
            return None  # its rules do not know what others have made of the server
        if there is None:
            return None
        return (
            raised(reference, result)
            if isinstance(result, str)
            else compare_steps(self.system, reference, name, result, there)
        )


class BuiltInCluster(RaftCluster):
    """Each mode adds how a server takes a step, and how time passes."""

    system: RaftSystem
    commit_monitor = state_machine_safety
    servers: Mapping[str, RaftServer]
    recorder_class = _Recorder

    def __init__(
        self,
        setup: RaftSetup,
        parts: RaftParts,
        clock: RaftClock,
        *,
        title: str = "",
        properties: Iterable[Property] | None = None,
    ) -> None:
        self.parts = parts
        super().__init__(setup, clock, title=title, properties=properties)
        self.down = dict.fromkeys(parts.joining, "not started")
        self.control = BuiltInControl(self, BuiltInTraits(self))

    def _initial_states(self) -> dict[str, State]:
        servers: dict[str, State] = {name: self.system.initial(name) for name in self.parts.servers}
        return servers | {name: RaftServer(None, ServerDisk()) for name in self.parts.joining}

    def _make_nodes(self, states: Mapping[ActorId, State]) -> ProtocolNodes:
        return ProtocolNodes(self.system, states)

    @abstractmethod
    def _take(self, name: str, event: ev.Event, cause: StepCause) -> tuple[str, ...]:
        """Let *name* handle *event*, and return the marks of the step."""

    @abstractmethod
    def _restart_server(self, name: str, before: RaftServer) -> RaftServer:
        """Return *name*, restarted from the disk of *before*."""

    def is_cut_off(self, envelope: Envelope) -> bool:
        return envelope.target in self.down or (envelope.source, envelope.target) in self.cut

    def _accepts(self, envelope: Envelope) -> bool:
        return True

    def outcomes_to_choose(self, name: str, event: Event) -> Outcomes:
        return ()

    def _is_applied_once(self, command: Command) -> bool:
        states = self.parts.states
        return bool(states.options.sessions) and isinstance(states.event_for(command), ev.ClientRequest)

    def knows_leader(self, name: str) -> bool:
        """Return whether *name* is a follower that knows its leader, or sticks to an unknown one after a restart."""
        state = self.servers[name].state
        return state is not None and state.role is Role.FOLLOWER and (state.leader is not None or may_back_lease(state))

    def can_restart(self, name: str) -> bool:
        return name in self.down

    def is_read(self, operation: Hashable) -> bool:
        return isinstance(self.parts.states.event_for(Command("c1", 2, operation)), ev.ClientRead)

    def accepts(self, name: str, *, is_read: bool = False) -> bool:
        state = self.servers[name].state
        if state is None or not isinstance(rules := self.system.states_of(name).rules(state), LeaderState):
            return self.is_misdirected(name)
        return rules.takes_commands(state) and rules.problem_with_leadership(state) is None

    def appends_commands(self, name: str) -> bool:
        if not self.is_running(name) or self.leads(name):
            return self.is_running(name) and self.accepts(name)
        (outcome,) = self.outcomes(name, ProtocolEvent("command", event=ev.ClientRequest(Command("c0", 1, "write"))))
        return cast(RaftServer, outcome.step.state).durable.log != self.view(name).log

    def index_in(self, log: Log, operation: str, history: Any = None) -> int | None:
        committed: Any = self.run.checks.memory[state_machine_safety.name] if history is None else history
        compacted = takewhile(
            lambda pair: pair[0] <= log.base_index, enumerate(committed.log, committed.log.base_index + 1)
        )
        command, entries = self.named_values.get(operation), chain(compacted, enumerate(log, log.base_index + 1))
        return next((index for index, entry in entries if entry.command == command), None)

    def _next_arrival(self) -> Scheduled | None:
        """A deliverable message arrives early if a timer would overtake it."""
        arrival = super()._next_arrival()
        if arrival and any(map(self.is_deliverable, self.messages.live)):
            return min(arrival[0], (self.next_own_event() or arrival)[0]), arrival[1]
        return arrival

    # Actions

    def _fire(self, name: str, timer: Timer) -> None:
        self._take(name, ev.TIMEOUTS[timer], StepCause(Local(TIMER_VERBS[timer]), TIMER_VERBS[timer]))

    def _submit(self, name: str, operation: Operation, cause: StepCause) -> bool:
        if self.is_read(operation.operation) or self.is_misdirected(name):
            operation.counts_as_started = True
        command, states = operation.command, [one.state for one in self.servers.values() if one.state is not None]
        since = self.clients.since.setdefault(command.client, max((one.commit_index for one in states), default=0))
        if command.serial == 1 and any(one.sessions.some_closed for one in states):
            command = FirstCommand(command.client, 1, command.operation, since)
        return Mark.REDIRECTED_CLIENT not in self._take(name, self.parts.states.event_for(command), cause)

    def _take_message(self, envelope: Envelope, send_at_once: bool, choice: str | None) -> None:
        cause = StepCause(self.event_of(envelope), "deliver", envelope, send_at_once)
        self._take(envelope.target, ev.MessageReceived(envelope.message), cause)

    def order(self, name: str, event: ev.Event, text: str) -> tuple[str, ...]:
        self.recorder.act("order", name, text=text, payload=event)
        return self._take(name, event, StepCause(Local("order"), text))

    def change_members(self, name: str, event: ev.Event, text: str, expected: str | None) -> tuple[str, str]:
        marks = self.order(name, event, f"{text} to {name}")
        if not marks:
            return name, "unknown"  # the server has failed in this step
        if Mark.REDIRECTED_CLIENT in marks:
            return name, "redirected"
        return name, "ok" if Mark.ACCEPTED_CHANGE in marks else "refused"

    def watch_change(self, name: str) -> Callable[[], bool]:
        return lambda: (
            (state := self.servers[name].state) is not None and state.configuration_index <= state.commit_index
        )

    def tick(self, servers: Collection[str], milliseconds: int) -> None:
        """Let *milliseconds* pass for the timers of *servers* only. Messages do not move."""
        clock = self.clock
        while (due := clock.next([*filter(self.is_running, servers)])) and due[0] - clock.now <= milliseconds:
            passed = max(0, due[0] - clock.now)
            clock.hasten(servers, passed)
            milliseconds -= passed
            self.fire(due[1], due[2])
        clock.hasten(servers, milliseconds)

    def crash(self, name: str, *, losing_unsynced: bool = False, choice: str | None = None) -> None:
        """Crash *name*. Its outbox and inbox are lost, and with *losing_unsynced* also unsynced writes."""
        if choice:
            raise NothingToActOn(f"a crash of the built-in Raft has no outcome ({choice}); write `losing unsynced`")
        after = self.system.crashed(self.servers[name], losing_unsynced=losing_unsynced)
        self._go_down(name, "crashed", after, detail="losing unsynced" if losing_unsynced else "")

    def stop(self, name: str) -> None:
        if self.is_running(name):
            self.flush(name)
        self._go_down(name, "stopped", self.system.crashed(self.servers[name], losing_unsynced=False))

    def start(self, name: str, *, verb: str = "restart", empty: bool = False, choice: str | None = None) -> None:
        """Start *name*, which is down, from its disk or from an *empty* one."""
        before = RaftServer(None, ServerDisk()) if empty else self.servers[name]
        del self.down[name]
        after = self._restart_server(name, before)
        checked_step = Step(after, marks=("restarted",))
        self.recorder.remember_reaction(before, Local("restart"), checked_step)
        self.recorder.step(StepKind.RESTART, verb, name, marks=checked_step.marks, change=(before, after))
        self._report_fault(name, "restart", checked_step, Wording(verb, "empty" if empty else ""))
        self._observe()

    def wipe(self, name: str) -> None:
        """Empty the disk of *name*, which is down."""
        self._set_state(name, RaftServer(None, ServerDisk()), f"wipe {name}")
        self.recorder.word_last_move(Wording("wipe"))
        self._observe()

    def inject(self, name: str, server: RaftServer, text: str) -> None:
        """Replace the state of *name* without a step of the protocol."""
        before = self.servers[name]
        self._set_state(name, server, text)
        self.check_states()
        if before.state is not None and server.state is not None:
            self._adjust_timers(name, before.state.role, server.state.role)

    def write(self, write: FieldWrite) -> None:
        """Write a field of a server, as a replayable event. Raise ActionError if field or value do not fit."""
        after, in_line = write.on(self.servers[write.server]), write.as_scenario_line()
        self.recorder.act("inject", write.server, text=str(in_line), payload=in_line)
        self.inject(write.server, after, str(write))

    # Steps

    def _note_step(self, reaction: Reaction, violations: Iterable[StepViolation]) -> None:
        if self.control.idle_rounds:  # only an exchange needs to notice progress
            self.control.observe(self.indexes[reaction[0]], *reaction[1:])
        super()._note_step(reaction, violations)

    def _set_state(self, name: str, server: RaftServer, text: str) -> None:
        self.recorder.step(StepKind.NOTE, text, name, change=(self.servers[name], server))
        self.run.set_state(self.indexes[name], server)
        self._read_states()

    def _report_fault(self, name: str, kind: str, step: Step, wording: Wording) -> None:
        """Add a crash or a restart, which the trace has already, to the run."""
        reaction = name, self.servers[name], Local(kind), step
        self._note_step(
            reaction, self._add_to_run(name, StepCause(Local(kind), kind, wording=wording), step).violations
        )

    def _record_protocol_step(
        self, name: str, event: HandledEvent, after: RaftServer, step: ProtocolStep, cause: StepCause
    ) -> tuple[list[Envelope], list[fx.Reply]]:
        """Record that *name* has taken *step* on *event*, to *after*, and return its messages and replies."""
        sends, replies = [], []
        for effect in step.effects:
            match effect:
                case fx.SendMessage(message):
                    sends.append(Send(message.target, message))
                case fx.Reply():
                    replies.append(effect)
                case fx.StartTimer() | fx.StopTimer():
                    self.clock.carry_out(name, effect)
        checked_step = Step(after, tuple(sends), tuple(map(str, step.marks)), tuple(replies))
        self.recorder.remember_reaction(self.servers[name], event, checked_step)
        outputs = tuple(map(str, replies))
        return self._record_step(name, checked_step, cause, outputs), replies

    def _record_exception(self, name: str, reason: str, label: str, envelope: Envelope | None) -> None:
        """Record that *name* ended during a step, for *reason*, in most cases an exception."""
        named = with_exception(f"{name} {reason}", exception_of(reason))
        named.place = raising_place(reason)
        self._record_errors(name, [StepViolation(NO_HANDLER_ERROR, named)], StepCause(Local(label), label, envelope))

    def _go_down(self, name: str, how: Literal["crashed", "stopped"], after: RaftServer, *, detail: str = "") -> None:
        """Take *name* down. The same step loses its inbox and outbox."""
        lost, label = self._take_down(name, how), "crash" if how == "crashed" else "stop"
        self.recorder.step(StepKind.CRASH, label, name, marks=(how,), change=(self.servers[name], after), lost=lost)
        self._report_fault(name, "crash", Step(after, marks=(how,)), Wording(label, detail))
        self._observe()

    def _adjust_timers(self, name: str, then: Role, now: Role) -> None:
        """Start and stop timers after a change of role by `set`."""
        if then is not now and Role.LEADER in (then, now):
            leads = now is Role.LEADER
            on, off = (fx.Timer.HEARTBEAT, fx.Timer.ELECTION) if leads else (fx.Timer.ELECTION, fx.Timer.HEARTBEAT)
            self.clock.carry_out(name, fx.StopTimer(off))
            self.clock.carry_out(name, fx.StartTimer(on))


class BuiltInTraits(RaftTraits):
    """Adds the clock of a scenario. An election timeout is the longest that a server can draw."""

    def __init__(self, cluster: BuiltInCluster) -> None:
        options = cluster.parts.states.options
        super().__init__(cluster.setup.reader, (), checks_quorum=options.check_quorum, has_lease=options.lease_reads)
        self._ticks = max(1, cluster.clock.timing.election_ms[1] // TICK_MS)

    def tick_lengths(self) -> TickLengths:
        return TickLengths(self._ticks, self._ticks)


class BuiltInControl(ScenarioControl):
    """Lets Raft's operations fire timers. An event is possible while its timer runs."""

    _cluster: BuiltInCluster

    def can(self, server: int, kind: str) -> bool:
        cluster, name = self._cluster, self.names[server]
        if not cluster.is_running(name):
            return False
        if kind == "expire":
            return self.traits.checks_quorum and cluster.knows_leader(name)
        left = cluster.clock.left(name, Timer.ELECTION)
        return {ELAPSE: True, "timeout": left is not None, PASS_TIME: (left or 0) > 1}.get(kind, False)

    def may_time_out(self, server: int) -> bool:
        return self.can(server, "timeout")

    def keeps_term(self, server: int, kind: str) -> bool:
        return kind == "expire" and self.can(server, kind)

    def would_greet(self, server: int) -> bool:
        return False

    def fire(self, server: int, kind: str) -> bool:
        cluster, name = self._cluster, self.names[server]
        if not self.can(server, kind):
            return False
        if kind == "expire":
            cluster.fire(name, Timer.LEASE)
        elif kind == "timeout":
            self.fire_timer(server, kind)
        else:
            cluster.tick([name], TICK_MS if kind == ELAPSE else (cluster.clock.left(name, Timer.ELECTION) or 0) - 1)
            cluster.flush(name)
        return True
