"""A cluster of an adapted Raft, with its clients. `checker/raft/operations` decides which timer fires next."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, ClassVar, Final

from checker.model.preemption import LOOP_TURN
from checker.model.properties import Property
from checker.model.step_runner import Outcomes, StepOutcome, StepViolation
from checker.model.system import (
    EVENT_IGNORED,
    ActorId,
    Disconnected,
    Event,
    Local,
    State,
    Step,
)
from checker.model.system_info import KEEPS_UNSYNCED
from checker.objects.system import ObjectSystem
from checker.objects.world.network.packets import Segment
from checker.raft.adapter import RaftAdapter
from checker.raft.adapter.events import RETRY_DISTANCES
from checker.raft.adapter.faults import FIRST_MISDIRECTED, MISDIRECTED, MISDIRECTED_COMMAND, UNGUARDED_COMMAND
from checker.raft.adapter.properties import server_of, state_machine_safety
from checker.raft.adapter.trial import votes_at_once
from checker.raft.adapter.views import Confirmation
from checker.raft.features import FAIL_CALL, PARTIAL_COMMAND, PARTIAL_EVENTS
from checker.raft.operations.control import no_packet
from checker.raft.operations.elections import elect, voters_of
from checker.raft.operations.progress import exchange, followed_leader, next_timer
from checker.raft.properties import may_hold
from checker.raft.view import LEADER, ServerView
from raftframe import Log
from raftframe import effects as fx
from raftframe import events as ev
from raftframe.api.app import SupportsReadOnlyOperations
from raftframe.effects import Timer
from raftframe.membership import ChangeStyle
from raftframe.values import copy_of
from scenarios.raft.adapter.control import READ, AdaptedControl
from scenarios.raft.adapter.durations import TickSchedule
from scenarios.raft.adapter.nodes import AdaptedNodes
from scenarios.raft.adapter.recorder import AdaptedRecorder
from scenarios.raft.clients import Operation
from scenarios.raft.cluster import TIMER_VERBS, RaftCluster
from scenarios.raft.setup import RaftSetup
from scenarios.raft.store import NOTHING, value_of
from scenarios.raft.verb_table import ONLY_BUILT_IN
from scenarios.runner.cluster.controlled import Reaction, Scheduled
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.trace_recorder import StepCause
from scenarios.runner.cluster.values import Plain
from scenarios.runner.cluster_state import ClusterState
from scenarios.runner.errors import ActionError, NothingToActOn, NotReached

READ_FEATURES: Final = frozenset({"reads", "linearizable_reads"})
"""With one of these, the read-only commands of an `app:` bypass the log, as on the built-in Raft."""
ROUND_MS: Final = 50
"""The time between two timers of the scheduler."""
STEPS_AFTER_VIOLATION: Final = 100
"""They show its consequences."""
MOST_EXCEPTIONS: Final = 40
"""The suite then stops waiting for a Raft on asyncio. Each exception costs a replay, and the file has failed."""
STEPS_WITH_PAUSES: Final = 200
"""Later steps of the suite pause no event loop. Each such outcome replays the server, which takes quadratic time."""
STEPS_WITHOUT_MERGING: Final = 400
"""Most scenarios of the suite end earlier. A longer one may wait in a cycle, which only merged states show."""


class AdaptedCluster(RaftCluster):
    """The servers of a `RaftAdapter`."""

    system: RaftAdapter
    control: AdaptedControl
    _schedule: TickSchedule | None = None  # during a line that names a duration
    commit_monitor = state_machine_safety
    recorder_class = AdaptedRecorder
    late_properties: ClassVar[tuple[str, ...]] = ()  # the adapter has a monitor `linearizable`
    unanswered = "not confirmed"  # an adapter shows only successes, so the call may have returned a failure

    def __init__(self, setup: RaftSetup, *, title: str = "", properties: Iterable[Property] | None = None) -> None:
        super().__init__(setup, title=title, properties=properties)
        self.control = AdaptedControl(self, self.system)
        self._numbers: dict[tuple[str, int], str] = {}  # the name of each command and read, by its number
        self.snapshots: dict[str, ServerView] = {}  # each server after its last line `snapshot`
        self.gives_up_after_violation = self.is_asyncio_in_suite = self._spares_replays = False
        self.has_pauses = True  # of event loops
        self.has_half_open_connection = False  # a `connect` has arrived, and the way back was cut
        self.has_founder = False  # a server has led from its start, and `depose_founder` has failed

    # Reading the cluster

    def leads(self, name: str) -> bool:
        return name not in self.down and server_of(self.servers[name]).role == LEADER

    @property
    def own_fields(self) -> dict[str, Any]:
        return {}

    @property
    def omissions(self) -> tuple[str, ...]:
        if self.setup.application is not None:
            return ("the application is replayed on this Raft's log, without its invariants",)
        when = f"only in the first {STEPS_WITH_PAUSES} steps" if self.has_pauses else "in no step"
        return (f"event loops pause {when}",) if self.is_asyncio_in_suite else ()

    def _make_nodes(self, states: Mapping[ActorId, State]) -> AdaptedNodes:
        self._nodes = AdaptedNodes(self.system, states)
        return self._nodes

    def spare_replays(self) -> None:
        """Leave out the events that would only cost a replay of a Python server whose code waits.

        Its pending RPCs fail in one order. If it votes at any time, no time passes at the voters before an election:
        to find their last poll before a campaign, the adapter would fire one poll too many, and undo that.
        Its states are merged only in a long run, since a snapshot takes longer than a step.
        """
        system = self.system.system
        if isinstance(system, ObjectSystem) and system.runner.has_waiting_code:
            self._nodes.fails_any_call, self._spares_replays = False, True
            self.control.expires_voters = not self.system.probes.shows(votes_at_once)

    def depose_founder(self) -> None:
        """Make all servers followers, as the suite expects, if one leads from its start. A lone voter may lead on.

        Another server is elected and restarts. A restart of the founder would only make it found the cluster again.
        """
        control = self.control
        for founder in control.leaders(control.servers):
            for successor in control.peers_of(founder, control.servers)[-1:]:
                if elect(control, successor, voters_of(control, successor, control.servers)):
                    exchange(control, control.servers, None)
                    self.stop(self.names[successor])
                    self.start(self.names[successor])
                self.messages.handled.clear()  # `received` asks about the scenario's own messages
                self.has_founder = bool(self.leaders())

    def outcomes(self, name: str, event: Event) -> Outcomes:
        self._nodes.may_pause = self._may_pause
        self._nodes.merges = not self._spares_replays or self.step_count >= STEPS_WITHOUT_MERGING
        return super().outcomes(name, event)

    def outcomes_for(self, name: str, event: Event, choice: str | None) -> Outcomes:
        named = choice and event == Local(FAIL_CALL) and self._nodes.failed_call(name, self.servers[name], choice)
        return named or super().outcomes_for(name, event, choice)

    @property
    def _may_pause(self) -> bool:
        return self.has_pauses and (not self.is_asyncio_in_suite or self.step_count < STEPS_WITH_PAUSES)

    def choose(self, name: str, event: Event, choice: str | None) -> StepOutcome:
        """The seed pauses no loop whose turns are held. The retry of an unread request would stay unread too."""
        if choice is None and self.is_work_held(name, LOOP_TURN) and "late_requests" in self.system.features:
            choice = ""
        return super().choose(name, event, choice)

    def _has_several(self, name: str, event: Event) -> bool:
        if type(event) is Local and not self._effective(name, event):
            return True  # this selects the verb `event`; Raft's own verbs refuse an event without effect
        return not self._may_pause or super()._has_several(name, event)  # a written scenario has all outcomes

    def _accepts(self, envelope: Envelope) -> bool:
        """An adapted server takes every message. To try one would cost a server whose code waits a replay."""
        if not isinstance(envelope.message, Disconnected):
            return True
        return not self.control.is_unaware(envelope.packet.target, envelope.packet.source) and super()._accepts(
            envelope
        )

    def _effective(self, name: str, event: Event) -> Outcomes:
        """Return the outcomes of *event*, without those in which *name* ignores it."""
        return tuple(one for one in self.outcomes(name, event) if EVENT_IGNORED not in one.step.marks)

    def leaders(self) -> list[str]:
        """Return the running leaders, the one of the latest term first."""
        return [self.names[leader] for leader in self.control.leaders(self.control.servers)]

    # The scheduler

    def work(self, name: str, kind: str) -> None:
        """Let a local event happen, and send its messages."""
        self.local(name, kind)
        self.flush(name)

    @property
    def _is_ending(self) -> bool:
        return self.gives_up_after_violation and bool(self.violations) and self.system.has_threads

    @contextmanager
    def on_server_clocks(self, duration_ms: int, *, is_limit: bool) -> Iterator[None]:
        self._schedule = TickSchedule(self, self.system, duration_ms, 0 if is_limit else self.elapsed_ms)
        self.elapsed_ms += 0 if is_limit else duration_ms
        latency_ms = self.clock.latency_ms
        if self._schedule.length_ms:
            self.clock.latency_ms = 0, 0
        try:
            yield
            self._schedule.check_timers()
        finally:
            self._schedule, self.clock.latency_ms = None, latency_ms

    def next_own_event(self) -> Scheduled | None:
        if self._is_ending and self.step_count > (first := self.violations[0]).step + STEPS_AFTER_VIOLATION:
            raise NotReached(f"{first.property} was violated in step {first.step}; the rest of the run is left out")
        if any(map(self.is_deliverable, self.messages.live)):
            return None
        steps = self.recorder.steps if self.is_asyncio_in_suite and self.violations else ()
        if self.gives_up_after_violation and sum("raised" in step.marks for step in steps) >= MOST_EXCEPTIONS:
            return None
        control = self.control
        if self._schedule:
            self._schedule.check_timers()
        ticks = self._schedule if self._schedule and self._schedule.length_ms else None
        kinds = control.disk_work() if ticks else control.traits.background
        if (work := next(control.pending_work(control.servers, kinds), None)) is not None:
            return self.clock.now + (0 if ticks else 1), work
        timer = None if ticks else next_timer(control)
        retry = self.next_retry() if followed_leader(control, by_all=True) is not None else None
        if ticks:
            return min(filter(None, (retry, ticks.next_tick())), key=lambda event: event[0])
        return retry or (None if timer is None else (self.clock.now + ROUND_MS, timer))

    def scheduler_state(self) -> object:
        counts_steps = self.is_asyncio_in_suite and (
            self._may_pause or (self.gives_up_after_violation and self.violations)
        )
        if (
            counts_steps
            or (self._schedule and self._schedule.length_ms)
            or self._is_ending
            or any(self.replies.values())
        ):
            return None
        retries = tuple(
            (call.name, call.attempts, None if call.retry_at is None else max(0, call.retry_at - self.clock.now))
            for call in self.clients.pending()
        )
        return retries, self.control.memory()

    # Actions

    def _fire(self, name: str, timer: Timer) -> None:
        kind = TIMER_VERBS[timer]

        def has_effect() -> bool:
            is_possible = kind in self.setup.kinds and bool(self.outcomes(name, Local(kind)))
            return is_possible and EVENT_IGNORED not in self.take(name, StepCause(Local(kind), kind))

        self.control.watch_timer(self.indexes[name], kind, has_effect)

    def crash(self, name: str, *, losing_unsynced: bool = False, choice: str | None = None) -> None:
        if losing_unsynced and (effect := self.system.crash_effects()["crash"]).startswith(KEEPS_UNSYNCED):
            raise ActionError(f"a crash of this Raft {effect}; write a plain `crash`, or turn on `power_failures`")
        if losing_unsynced and choice is None:
            choices = [outcome.step.choice for outcome in self.outcomes(name, self.local_event("crash"))]
            choice = max(choices, key=lambda text: text.count("loses"), default="") or None
        super().crash(name, choice=choice)

    def stop(self, name: str) -> None:
        self.control.settle([self.indexes[name]], no_packet, kinds=self.control.disk_work())
        self.flush(name)
        self.crash(name, choice="")
        self.down[name] = "stopped"

    def start(self, name: str, *, verb: str = "restart", empty: bool = False, choice: str | None = None) -> None:
        if empty:
            raise ActionError(f"an empty disk needs the built-in Raft; {ONLY_BUILT_IN['wipe']}")
        super().start(name, choice=choice)

    def order(self, name: str, event: ev.Event, text: str) -> None:
        kind = self._kind_of(name, event, text)
        if kind not in self.setup.kinds:
            raise ActionError(f"this Raft cannot `{kind}`; write `requires: membership`, or `requires: learners`")
        self.local(name, kind)

    def change_members(self, name: str, event: ev.Event, text: str, expected: str | None) -> tuple[str, str]:
        if expected not in (None, "ok"):
            raise ActionError(f"an adapter shows no refusal; write `try reconfigure`, and check `{name}.config`")
        if not self.leads(name):
            raise NothingToActOn(f"{name} does not lead")
        self._members = self.system.reader.voters(self.view(name))
        self.order(name, event, text)
        return name, "ok"

    def watch_change(self, name: str) -> Callable[[], bool]:
        def is_committed() -> bool:
            view = self.view(name)
            is_changed = self.system.reader.voters(view) != self._members and not view.outgoing
            return is_changed and view.commit == view.log.last_index

        return is_committed

    def _kind_of(self, name: str, event: ev.Event, text: str) -> str:
        """Return the adapter's event for an order."""
        voters = {*self.system.reader.voters(self.view(name)).voters}
        match event:
            case ev.TransferLeadership(target):
                others = sorted(voters - {name})
                target = target or max(others, key=lambda voter: self.view(voter).log.last_index, default=name)
                return f"{MISDIRECTED} transfer to {target}" if self.is_misdirected(name) else f"transfer to {target}"
            case ev.ReportUnreachable(target):
                return f"{text.split()[0]} {target}"
            case ev.Reconfigure(_, _, change, style) if style is not ChangeStyle.EXPLICIT:
                if len(str(change).split()) == 2 and style is not ChangeStyle.IMPLICIT:
                    return str(change)
                if "joint" not in self.system.features or style is ChangeStyle.DIRECT:
                    raise ActionError("this Raft changes one of its servers at a time; write `requires: joint`")
                if change.learners:
                    raise ActionError("a joint change adds and removes voters; make the learner in a line of its own")
                wanted = {*voters, *change.voters} - {*change.removed}
                if not wanted or wanted == voters:
                    raise NothingToActOn(f"{name} has these voters already" if wanted else "no voter would be left")
                return f"voters {' '.join(voter for voter in self.names if voter in wanted)}"
        raise ActionError(f"`{text}` needs the built-in Raft; {ONLY_BUILT_IN['leave']}")

    def accepts(self, name: str, *, is_read: bool = False) -> bool:
        """Check whether *name* would take a read, or a command. An attempt that it answers at once becomes a step."""
        command = MISDIRECTED_COMMAND if self.is_misdirected(name) else "command"
        event = self.local_event(READ if is_read else command)
        if self._effective(name, event):
            return True
        if any(self._is_answered(name, event, one.step) for one in self.outcomes(name, event)):
            self.work(name, event.kind)
        return False

    def _is_answered(self, name: str, command: Local, step: Step) -> bool:
        """Check whether *step* ends *command*. One that stays queued would add an entry that no line has asked for."""
        requests = self.view(name).open_requests
        is_refused = requests is not None and server_of(step.state).view.open_requests == requests
        may_use_number = "sessions" not in self.system.features  # a retry reaches back only a few commands
        return Confirmation("command", command.number) in step.outputs or (is_refused and may_use_number)

    def appends_commands(self, name: str) -> bool:
        if not self.is_running(name):
            return False
        command = self.local_event("command")
        if self.leads(name):
            return bool(self._effective(name, command))
        outcomes = self.outcomes(name, Local(UNGUARDED_COMMAND, command.number))
        return any(server_of(outcome.step.state).view.log != self.view(name).log for outcome in outcomes)

    def index_in(self, log: Log, operation: str, history: Any = None) -> int | None:
        if operation not in self.entries:
            return None
        index, entry = self.entries[operation]
        if index > log.base_index:
            return index if may_hold(log, index, entry) else None
        commits: Any = self.run.checks.memory.get(state_machine_safety.name, ()) if history is None else history
        return index if any((commit.index, commit.entry) == (index, entry) for commit in commits) else None

    def has_executed(self, state: ClusterState, name: str, operation: str) -> bool | None:
        sent = self.clients.operations.get(operation)
        number = self.number_of(sent) if sent and "sessions" in self.system.features else None
        return None if number is None else number in (state.read(name, "executed") or ())

    def application_state(self, state: ClusterState, name: str) -> Plain:
        """Replay the commands that *name* has applied. The Raft itself knows only their numbers."""
        view = server_of(state.servers[name]).view
        if view.executed is not None:
            return self._state_after([self._numbers.get(("command", number)) for number in view.executed])
        return self._state_after(self._writes_in(view.log, state.read(name, "applied"), state.history))

    def _state_after(self, writes: list[str | None] | None) -> Plain:
        """Return the state of the application after the named *writes*. That of the store is their list."""
        if writes is None:
            raise ActionError("the order of the writes is unknown; return `executed` from the adapter's server=")
        app, commands = self.setup.application, [self.clients.operations[write].operation for write in writes if write]
        if app is None:
            return commands
        state = copy_of(app.initial_state())
        for command in commands:
            state = app.apply(state, command).state
        return state

    def is_read(self, operation: Hashable) -> bool:
        if (app := self.setup.application) is not None:
            has_reads = not READ_FEATURES.isdisjoint(self.setup.needs)
            return has_reads and isinstance(app, SupportsReadOnlyOperations) and app.only_reads(operation)
        return operation == READ or str(operation).startswith("get ")

    def _response(self, name: str, operation: Operation, output: Confirmation) -> object:
        """Return the answer to *operation*, which *name* has confirmed with *output*."""
        app, view = self.setup.application, self.view(name)
        if app is None:
            return f"ok {self._answer(name, operation, output.value)}" if output.kind == READ else "ok"
        last: Any = output.value if output.kind == READ else output.number
        writes = [] if last is None else self._writes_up_to(view, last)
        before = writes[:-1] if writes and output.kind != READ else writes
        return app.apply(self._state_after(before), operation.operation).answer

    def _answer(self, name: str, read: Operation, last: Any) -> object:  # Any: the value in the user's reply
        """Return the answer to *read*, for which *name* has returned the command with the number *last*."""
        if last is None:
            return NOTHING
        latest = self._numbers.get(("command", last), last)
        is_named = isinstance(latest, str) and "#" not in latest
        if read.operation == READ and is_named:
            return latest
        writes = self._writes_up_to(self.view(name), last)
        if read.operation == READ:
            numbers = range(self.local_event("command").number)  # a line `command` makes a write without a client
            is_whole = self.view(name).executed or all(("command", number) in self._numbers for number in numbers)
            return len(writes) if writes and is_whole else latest
        if writes is None:
            raise ActionError(f"`get` cannot tell which writes precede {latest} in the log; use `write` and `read`")
        return value_of(read.operation, self._state_after(writes))

    def _writes_up_to(self, view: ServerView, last: int) -> list[str | None] | None:
        """Return the names of the writes up to the command *last*, or None if their order is unknown."""
        if view.executed is not None and last in view.executed:
            return [self._numbers.get(("command", number)) for number in view.executed[: view.executed.index(last) + 1]]
        latest = self._numbers.get(("command", last))
        earlier = self._writes_in(view.log, self.entries[latest][0] - 1) if latest in self.entries else None
        return None if earlier is None else [*earlier, latest]

    def _writes_in(self, log: Log, last_index: int, history: object = None) -> list[str | None] | None:
        """Return the names of the writes in *log* up to *last_index*, or None if the entry of one is unknown."""
        writes = {write for (kind, _), write in self._numbers.items() if kind != READ}
        if writes - self.entries.keys():
            return None
        indexes = {self.index_in(log, write, history): write for write in writes}
        return [indexes[index] for index in range(last_index + 1) if index in indexes]

    def number_of(self, operation: Operation) -> int | None:
        """Return the number that the command of *operation* has got in its first attempt, or None."""
        given = (
            (number, self.clients.operations[one]) for (kind, number), one in self._numbers.items() if kind != READ
        )
        return next((number for number, first in given if first.command == operation.command), None)

    def request_of(self, operation: Operation) -> Local:
        """Return the event for *operation*: a read, a new command, or a retry. Raise ActionError if there is none."""
        event, first = (
            self.local_event(READ if self.is_read(operation.operation) else "command"),
            self.number_of(operation),
        )
        if first is None or "sessions" not in self.system.features:
            return event
        if event.number - first not in RETRY_DISTANCES:
            raise ActionError(f"an adapter repeats only one of the last {len(RETRY_DISTANCES)} commands and retries")
        return Local(f"retry {event.number - first}", event.number)

    def _submit(self, name: str, operation: Operation, cause: StepCause) -> bool:
        event, app = self.request_of(operation), self.setup.application
        if app is not None and self.leads(name) and (problem := app.problem_with(operation.operation)):
            self._deliver_replies(name, [fx.Reply(operation.client, operation.serial, fx.Refused(problem))])
            return False
        if event.kind == "command" and self.is_misdirected(name):
            event = self.local_event(MISDIRECTED_COMMAND)
        elif event.kind == "command" and app is None and str(operation.operation).startswith("queue"):
            event = Local(PARTIAL_COMMAND, event.number)
        if self._declines(name, event):
            leader = next((other for other in self.leaders() if other != name), None)
            answer = fx.Refused("the leader takes no command now") if self.leads(name) else fx.Redirected(leader)
            self._deliver_replies(name, [fx.Reply(operation.client, operation.serial, answer)])
            return False
        self._register(name, operation, event, self.outcomes(name, event)[0])
        self.take(name, StepCause(event, cause.label))
        return True

    def ask_exactly(self, operation: Operation, name: str, choice: str) -> None:
        """Send *operation* in the step that a search has chosen. Record a line `client` if that takes the same step."""
        event = self.request_of(operation)
        is_diverted = self.is_misdirected(name) or self._declines(name, event) or (operation.client, name) in self.cut
        if len(self.outcomes(name, event)) == 1 and not choice and not is_diverted:
            self.ask(operation, name)
            return
        operation.server, operation.attempts, operation.has_reached_server = name, 1, True
        self._register(name, operation, event, self.choose(name, event, choice))
        self.local(name, event.kind, choice)

    def _declines(self, name: str, event: Local) -> bool:
        """Check whether *name* takes no such request. That includes a read that a follower discards."""
        outcomes = self._effective(name, event)
        if event.kind != READ or self.leads(name):
            return not outcomes
        return not any(
            violations
            or step.sends
            or step.state != self.servers[name]
            or any(isinstance(output, Confirmation) for output in step.outputs)
            for step, violations, _ in outcomes
        )

    def _register(self, name: str, operation: Operation, event: Local, outcome: StepOutcome) -> None:
        """Remember the number and the log entry that *operation* gets in the coming step."""
        if (kind := PARTIAL_EVENTS.get(event.kind, event.kind)) in (READ, "command"):
            self._numbers[kind, event.number] = operation.name
        elif event.kind == MISDIRECTED_COMMAND:
            self._numbers["command", FIRST_MISDIRECTED + event.number] = operation.name
        if event.kind != READ:
            log = server_of(outcome.step.state).view.log
            if not outcome.violations and log.last_index in log and log != self.view(name).log:
                self.entries[operation.name] = log.last_index, log.at(log.last_index)

    def _note_step(self, reaction: Reaction, violations: Iterable[StepViolation]) -> None:
        self.control.observe(self.indexes[reaction[0]], *reaction[1:])
        super()._note_step(reaction, violations)

    def _carry_out(self, name: str, before: State, step: Step) -> list[fx.Reply]:
        accepted = (one.target for one in step.sends if type(one.message) is Segment and one.message.kind == "accept")
        self.has_half_open_connection |= any((name, peer) in self.cut for peer in accepted)
        replies = []
        for output in step.outputs:
            if isinstance(output, Confirmation) and (output.kind, output.number) in self._numbers:
                operation = self.clients.operations[self._numbers[output.kind, output.number]]
                answer = self._response(name, operation, output)
                replies.append(fx.Reply(operation.client, operation.serial, fx.Done(answer)))
        return replies
