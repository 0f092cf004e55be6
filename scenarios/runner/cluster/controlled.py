"""A cluster: the actors of a system, and the messages between them. They move only when a scenario says so.

Theory of operation
-------------------
A `Cluster` owns a `Run`, which has the states, messages, links, holds and budgets, and checks the properties. The
cluster adds outboxes, pauses, the clock and the trace. Each public method under a heading `Actions` is one action.

The messages of a step go into the server's outbox, and stay there until a flush. If `deliver`, `settle` or the
scheduler caused the step (`send_at_once`), they go onto the wire at once.

A message passes four points, and a scenario can pause at each: `leave` (outbox to wire), `arrive` (wire to inbox),
`handle` (the step), and the end of the step. A paused server neither sends, receives nor handles messages. A message is
lost when it arrives across a cut link. If the link is healed earlier, the message arrives. The network `tcp` loses no
single message, so there it waits for the link.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import partial
from typing import Any, ClassVar, Final, TypeAlias, cast

from attrs import frozen

from checker.model.describing.tracebacks import failure_kind
from checker.model.environment import elapse_kind, elapsed_ms
from checker.model.faults.write_faults import CRASHED_IN_WRITE, MESSAGES_ARRIVE, POWER_FAILURE, has_final_sends
from checker.model.network import avoids_reset, is_answer
from checker.model.preemption import LOOP_TURN, OUTCOME_LIMIT, choice_of_error, is_extra_outcome
from checker.model.properties import Property
from checker.model.state_space import initial_state
from checker.model.step_runner import Outcomes, StepOutcome, StepViolation, describe_event, marks_of_errors
from checker.model.system import (
    MESSAGE_DISCARDED,
    ActorId,
    ClientCommand,
    Disconnected,
    Event,
    EventKind,
    Local,
    State,
    Step,
)
from checker.runs.nodes import SavedNodes
from checker.runs.replaying import split_choice
from checker.runs.rules import RunRules
from checker.runs.run import MoveEffects, Run
from checker.traces.departures import result_of
from checker.traces.lines import message_line
from checker.traces.recorder import sent_message
from checker.traces.recording import OWN_KINDS, disconnect_text, short_choice_text
from checker.traces.trace import StepKind
from scenarios.language.text import is_closed, is_plain, is_string, quoted, words_in
from scenarios.runner.cluster.clock import TICK_MS, Clock
from scenarios.runner.cluster.messages import Envelope, Messages
from scenarios.runner.cluster.pauses import Moment, Pauses, ScenarioPausePoint
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.trace_recorder import (
    COMMAND,
    StepCause,
    TraceRecorder,
    Wording,
    choices_of,
    name_of,
)
from scenarios.runner.cluster.values import Plain
from scenarios.runner.errors import ActionError, NothingToActOn

MOST_TURNS: Final = 200_000  # of the scheduler, for one line
MOST_LOOP_TURNS: Final = 32  # in a row; each unread segment takes one, and a loop over `sleep(0)` never ends

Link: TypeAlias = tuple[str, str]
Reaction: TypeAlias = tuple[str, State, Event, Step]
"""A server, its state before a step, the event, and the step."""
Scheduled: TypeAlias = tuple[int, Callable[[], object]]
"""The time of an event, and a function that lets it happen."""


@frozen
class ObservedViolation:
    """A violated property, with the reason and the step that violated it (from 1)."""

    property: str
    reason: str
    step: int


class Cluster:
    """The servers of a run, simulated.

    The cluster moves only when a public method is called. Between two calls nothing moves, and its attributes are
    exact. Each method raises ActionError if it fails.
    """

    elapsed_ms = 0  # on the clocks of the nodes

    mode = "sim"
    is_generic: ClassVar[bool] = True
    """False if the dialect has its own rules for background work and connections. Baselines depend on those."""
    recorder_class: ClassVar[type[TraceRecorder]] = TraceRecorder
    late_properties: ClassVar[tuple[str, ...]] = ()
    """Properties of the whole run, which `late_violation` checks at its end and when a line asks for them."""

    def __init__(
        self,
        setup: Setup,
        clock: Clock[Any] | None = None,
        *,
        title: str = "",
        properties: Iterable[Property] | None = None,
    ) -> None:
        self.setup, self.system = setup, setup.system
        states = self._initial_states()
        self.servers: Mapping[str, Any] = states  # those of the run, by name; Any: the states of the user's system
        self.names, self.indexes = tuple(states), {name: index for index, name in enumerate(states)}
        by_actor = {setup.actors[name]: state for name, state in states.items()}
        rules = RunRules(self.system, setup.network, [*by_actor])
        self.run = Run.on(self._make_nodes(by_actor), rules, setup.properties if properties is None else properties)
        self.down: dict[str, str] = {}  # with the reason
        self._early_starts: dict[str, tuple[State, int]] = {}  # see `crash_at_write`: the state, and the crash's move
        self.cut: AbstractSet[Link] = frozenset()  # the links of the run by name, and those to clients
        self.messages = Messages(setup, self.run)
        self.clock = clock or Clock(setup.seed)
        self.pauses = Pauses()
        self.marks: dict[str, set[str]] = {name: set() for name in self.servers}
        self.ignored: dict[str, int] = {}  # properties that are not reported: line of their `ignore`, 0 for the flag
        self.ignored_found: dict[str, ObservedViolation] = {}  # the first violation of each of them
        self.violations: list[ObservedViolation] = []
        self.recorder = self.recorder_class(setup, title, self.run)
        self.write_fault: Any = None  # a `WriteFault`, within the block of a `sweep`
        self.follow_step: Callable[[Cluster, str, StepCause, Sequence[str]], None] | None = None  # it may take steps
        self.pick_loss: Callable[[str, Outcomes], str] | None = None  # for a power failure that names no loss
        self.armed: set[str] = set()  # the servers at which a line has announced such a power failure for a write
        self.observers: list[Callable[[], None]] = []
        self._redeliveries: dict[Envelope, Wording | None] = {}  # the line of each copy that `deliver` has made
        self._seeded: dict[str, str] = {}  # by server: its last outcome that was not plain, if the seed has chosen it
        self.has_resumed = False  # a node that the seed has left waiting
        self._later_turns: Sequence[str] = ()  # the choices of the turns that complete the outcome of `choose`
        self._turn = (0, 0)  # the time and the number of the next local event that the scheduler tries

    def _initial_states(self) -> dict[str, State]:
        return {name: initial_state(self.system, actor) for name, actor in self.setup.actors.items()}

    def _make_nodes(self, states: Mapping[ActorId, State]) -> SavedNodes:
        return SavedNodes(self.system, states)

    def check_states(self) -> None:
        """Check the invariants without a step: at the beginning, and after a scenario has written a field."""
        self._record_violations(self.run.checks.collect(self.run.checks.begin))

    def close(self) -> None:
        """End all threads and processes of the cluster."""

    # Reading the cluster

    @property
    def step_count(self) -> int:
        """The number of steps taken."""
        return len(self.recorder.steps)

    def is_up(self, name: str) -> bool:
        """Return whether *name* is up, paused or not."""
        return name not in self.down

    def is_running(self, name: str) -> bool:
        """Return whether *name* can take a step: it is up, and not paused."""
        return name not in self.down and name not in self.pauses.paused

    def is_work_held(self, name: str, kind: str) -> bool:
        """Return whether a line holds the background event *kind* at *name*."""
        return (self.indexes[name], kind) in self.run.held

    @property
    def named_values(self) -> Mapping[str, Plain]:
        """The values that bare words stand for, such as the names of operations."""
        return {}

    @property
    def own_fields(self) -> Mapping[str, Mapping[str, Plain]]:
        """The fields that the cluster knows and the states do not, by field and server."""
        return {}

    @property
    def omissions(self) -> tuple[str, ...]:
        """A phrase for each behaviour of the system that this cluster leaves out. The fault model lists them."""
        return ()

    def started_operations(self) -> Iterable[str]:
        """Return the names of the clients' operations that a server has taken, and not refused so far."""
        return ()

    def late_violation(self, name: str) -> ObservedViolation | None:
        """Return how the run so far violates *name*, which is one of `late_properties`, or None."""
        return None

    def violation_of(self, name: str) -> ObservedViolation | None:
        """Return the first violation of the property *name* so far."""
        if name in self.late_properties:
            return self.late_violation(name)
        return next((each for each in self.violations if each.property == name), None)

    def may_move(self, envelope: Envelope) -> bool:
        """Return whether *envelope* can reach its next stage. It overtakes only connections that a line has stopped."""
        if envelope.stage == "sent":
            return envelope.source not in self.pauses.paused
        if self.messages.is_held(envelope) or self.obstacle(envelope) is not None:
            return False
        if envelope.connection is None:
            return True
        ahead = [*map(self.messages.envelope_of, self.run.ahead_of(envelope.packet))]
        stopped = {one.connection for one in ahead if one.is_delayed or self.messages.is_held(one)}
        return all(one.connection in stopped for one in ahead)

    def obstacle(self, envelope: Envelope) -> str | None:
        """Return the reason why `deliver` cannot move *envelope* now, or None if it can."""
        if envelope.stage == "sent" and envelope.source in self.pauses.paused:
            return f"{envelope.source} is paused, and the message is in its outbox"
        if envelope.target in self.pauses.paused:
            return f"{envelope.target} is paused"
        ahead = self.run.ahead_of(envelope.packet) if self.run.rules.is_ordered and envelope.live else []
        if ahead and self.is_generic and (own := envelope.connection) is not None:
            ahead = [one for one in ahead if self.messages.envelope_of(one).connection in (own, None)]
        if len(ahead) > len(self.answers_ahead_of(envelope)):
            first = describe_envelope(self.messages.envelope_of(ahead[0]))
            return f"the network {self.setup.network} keeps the order, and {first} comes first"
        if envelope.stage != "arrived" and self.is_cut_off(envelope):
            return (
                "the link does not work, and tcp loses no message" if self.setup.network_rules.has_connections else None
            )
        return None if self._accepts(envelope) else f"{envelope.target} does not accept it now"

    def answers_ahead_of(self, envelope: Envelope) -> list[Envelope]:
        """Return the answers of `checker/model/network.py` that *envelope* would overtake, if it is a notice."""
        ahead = self.run.ahead_of(envelope.packet) if type(envelope.packet.event) is Disconnected else ()
        return [self.messages.envelope_of(packet) for packet in ahead if is_answer(packet.message)]

    def is_cut_off(self, envelope: Envelope) -> bool:
        """Return whether *envelope* cannot arrive.

        A system with crashes decides itself about messages to crashed actors.
        """
        is_down = envelope.target in self.down and "crash" not in self.setup.kinds
        is_cut = (envelope.source, envelope.target) in self.cut and not envelope.packet.passes_cuts
        return is_down or is_cut

    def _accepts(self, envelope: Envelope) -> bool:
        return bool(self.outcomes(envelope.target, self.event_of(envelope)))

    def event_of(self, envelope: Envelope) -> Event:
        """Return the event that the target of *envelope* gets."""
        return envelope.packet.event

    def local_event(self, kind: str) -> Local:
        """Return the next event of *kind*, with its number."""
        return self.run.next_event(self.setup.kind(kind) or self.setup.kinds[kind])

    def outcomes(self, name: str, event: Event) -> Outcomes:
        """Return the steps that *name* can take on *event*, without taking one.

        None of them holds a thread, has a `FinalSend` or avoids a reset. The seed selects among these, so one more
        would change runs.
        """
        outcomes = self.run.peek(self.indexes[name], event)
        if len(outcomes) < 2:
            return outcomes
        return tuple(one for one in outcomes if not (has_final_sends(one.step) or avoids_reset(one.step.choice)))

    def outcomes_for(self, name: str, event: Event, choice: str | None) -> Outcomes:
        """Return the steps among which *choice* selects. Only a line that asks for it gets more than `outcomes`."""
        with OUTCOME_LIMIT.keeping(choice):
            if not choice or not (is_extra_outcome(choice) or MESSAGES_ARRIVE in choice or avoids_reset(choice)):
                return self.outcomes(name, event)
            return self.run.peek(self.indexes[name], event, may_hold=is_extra_outcome(choice))

    def outcomes_to_choose(self, name: str, event: Event) -> Outcomes:
        """Return the outcomes of which a line must select one. A cluster whose steps have only one returns none."""
        return self.outcomes(name, event)

    def line_for(self, name: str, kind: str) -> str | None:
        """Return the line that lets a local event happen, or None if no line does it alone."""
        return self.setup.event_line(kind, name)

    def verb_for(self, kind: str, line: str) -> str:
        """Return the name under which a list of events has the local event *kind*, which *line* lets happen."""
        return kind if line.startswith(("event ", kind)) and self.setup.references else line.split()[0]

    # The scheduler

    def next_own_event(self) -> Scheduled | None:
        """Return the next event without a message that the fair scheduler takes, or None."""
        return self.next_turn()

    def next_turn(self, skipped: Collection[str] = ()) -> Scheduled | None:
        """Return the next local event without a budget, unless its kind is *skipped*. One happens in each tick."""
        free = [kind.name for kind in self.setup.kinds.values() if kind.budget is None and kind.name not in OWN_KINDS]
        events = [(name, kind) for kind in free if kind not in skipped for name in self.names]
        when, first = self._turn
        for number in range(first, first + len(events)):
            name, kind = events[number % len(events)]
            steps = () if name in self.pauses.paused else self.outcomes(name, Local(kind))
            if any(one.violations or one.step.sends or one.step.state != self.servers[name] for one in steps):
                return max(when, self.clock.now), partial(self._take_turn, name, kind, number % len(events))
        return None

    def scheduler_state(self) -> object:
        """Return all that `next_own_event` remembers, with times relative to now. With None, no wait skips a cycle."""
        return max(0, self._turn[0] - self.clock.now), self._turn[1]

    def _take_turn(self, name: str, kind: str, number: int) -> None:
        self._turn = self.clock.now + TICK_MS, number + 1
        self.local(name, kind)

    def has_output(self, name: str) -> bool:
        """Return whether the outbox of *name* has something other than messages."""
        return False

    def run_until(
        self, condition: Callable[[], bool], *, steps: int | None = None, milliseconds: int | None = None
    ) -> bool:
        """Run the fair scheduler until *condition* holds. Return False at the limit, or if nothing else can happen."""
        end = None if milliseconds is None else self.clock.now + milliseconds
        for _ in range(steps if steps is not None else MOST_TURNS):
            if condition():
                return True
            if not self.step(end):
                break
        if end is not None and not condition():
            self.clock.now = max(self.clock.now, end)
        return condition()

    def advance(self, milliseconds: int) -> None:
        """Let *milliseconds* pass for all servers."""
        end = self.clock.now + milliseconds
        if all(self.step(end) for _ in range(MOST_TURNS)):
            raise ActionError(f"more than {MOST_TURNS:,} steps in {milliseconds} ms: the cluster is in a livelock")
        self.clock.now = max(self.clock.now, end)

    def step(self, until: int | None = None) -> bool:
        """Perform the earliest possible event. Return False if there is none (before *until*).

        It handles a message in an inbox, flushes an outbox, lets the message arrive that is due first, or is the
        `next_own_event`. The clock jumps to its time. So no event is postponed for ever. Crashed servers stay down,
        paused servers stay paused, cut links stay cut, and held messages stay held.
        """
        outboxes = set()
        for envelope in self.messages.live:
            if envelope.stage == "arrived" and self.may_move(envelope):
                self.handle(envelope)
                return True
            if envelope.stage == "sent":
                outboxes.add(envelope.source)
        for name in self.names:
            if name not in self.pauses.paused and (name in outboxes or self.has_output(name)):
                self.flush(name)
                return True
        choices = [choice for choice in (self._next_arrival(), self.next_own_event()) if choice]
        when, action = min(choices, key=lambda choice: choice[0], default=(0, None))
        if action is None or (until is not None and when > until):
            return False
        self.clock.now = max(self.clock.now, when)
        action()
        return True

    def _next_arrival(self) -> Scheduled | None:
        now, best = self.clock.now, None
        for envelope in self.messages.live:
            if envelope.stage != "in-flight":
                continue
            order = (envelope.not_before_step > self.step_count, max(envelope.due, now))
            if (best is None or order < best[0]) and self.may_move(envelope):
                best = order, envelope
        return None if best is None else (best[0][1], partial(self.arrive, best[1]))

    # Actions: local events

    def local(self, name: str, kind: str, choice: str | None = None, *, number: int | None = None) -> None:
        """Let a local event of *kind* happen at *name*. Raise NothingToActOn if it is impossible."""
        event = self.local_event(kind) if number is None else Local(kind, number)
        self._keep_delay_bound(name, kind)
        chosen = self.choose(name, event, choice).step.choice
        # To look for other outcomes can cost a replay of the node.
        has_several = (not chosen or kind == POWER_FAILURE) and self._has_several(name, event)
        line = (self.setup.choosing_line if chosen or has_several else self.setup.event_line)(kind, name)
        wording = Wording("event", kind, text=line, names_plain=has_several and kind == POWER_FAILURE)
        self.take(name, StepCause(event, kind, choice=chosen, wording=wording))

    def _keep_delay_bound(self, name: str, kind: str) -> None:
        """Let the time pass that a timer or a tick needs. Raise NothingToActOn if that would exceed `max_delay_s`."""
        if (delays := self.run.delays) is None or not (wait_ms := delays.wait_ms(self.indexes[name], kind)):
            return
        for due in delays.overdue(end_ms := delays.now_ms + wait_ms):
            target = self.names[due.node]
            if self.is_up(target) and self.outcomes(target, due.packet.event if due.packet else Local(due.kind)):
                late = (
                    describe_envelope(self.messages.envelope_of(due.packet)) if due.packet else f"{due.kind} {target}"
                )
                raise NothingToActOn(
                    f"this would delay `{late}` by {(end_ms - due.since_ms) / 1000:g} s, and max_delay_s is "
                    f"{delays.most_ms / 1000:g}: let that happen first, or raise the bound"
                )
        if elapsed_ms(kind) is None:
            for node in self.run.rules.affected_nodes(elapse_kind(wait_ms), self.run.states):
                self.local(self.names[node], elapse_kind(wait_ms), "")

    def command(self, name: str, command: ClientCommand, choice: str | None = None) -> None:
        """Give *name* the *command* of a client. Raise NothingToActOn if it does not take it."""
        chosen, text = self.choose(name, command, choice).step.choice, command.text
        is_simple = is_plain(text) and not any(is_string(word[0]) for word in words_in(text))
        words = text if is_simple and is_closed(text) else quoted(text)
        line = f"client {command.client} {words} to {self.setup.name_in_line(name)}"
        self.take(name, StepCause(command, line, choice=chosen, wording=Wording(COMMAND, text=line, payload=command)))

    # Actions: messages

    def deliver(self, envelope: Envelope, *, send_at_once: bool = True, choice: str | None = None) -> None:
        """Move *envelope* from its current stage until it is handled, or until a pause point stops it.

        The handler's own messages go onto the wire with *send_at_once*, and else stay in the outbox. A message that was
        handled before arrives again, as the network `ever-sent` allows.
        """
        if not envelope.live:
            # A replay selects the message before the copy exists, which would change its `nth`.
            wording, envelope = self._wording_of("deliver", envelope), self._copy(envelope)
            self._redeliveries[envelope] = wording
        if envelope.stage == "sent" and not self.leave(envelope):
            return
        if envelope.stage == "in-flight" and not self.arrive(envelope):
            return
        self.handle(envelope, send_at_once=send_at_once, choice=choice)

    def leave(self, envelope: Envelope) -> bool:
        """Move *envelope* from the outbox onto the wire. Return False if a pause point stopped it before or after."""
        point = self.pauses.at_message(envelope.source, ("before", "sending"), envelope)
        if point is not None:
            self.pause(envelope.source, point.text)
            return False
        self._start_flight(envelope)
        self._enter_wire(envelope)
        return not self._pause_at(envelope.source, ("after", "sending"), envelope)

    def _start_flight(self, envelope: Envelope) -> None:
        envelope.stage, envelope.due = "in-flight", self.clock.now + self.clock.latency() + envelope.delay_ms

    def arrive(self, envelope: Envelope) -> bool:
        """Move *envelope* from the wire to the inbox. Return False if it was lost, or if a pause point stopped it."""
        if self.is_cut_off(envelope):
            if envelope.target in self._early_starts and self._sends_at_start(envelope.target):
                del self._early_starts[envelope.target]  # This may be the answer, so it must start and ask again.
            self.drop(envelope)
            return False
        if self._pause_at(envelope.target, ("before", "receiving"), envelope):
            return False
        envelope.stage = "arrived"
        return not self._pause_at(envelope.target, ("after", "receiving"), envelope)

    def _enter_wire(self, envelope: Envelope) -> None:
        """Put *envelope*, which may be a copy, onto the real wire. A simulation has none."""

    def handle(self, envelope: Envelope, *, send_at_once: bool = True, choice: str | None = None) -> None:
        """Let the target handle *envelope*, which is in its inbox."""
        if isinstance(envelope.message, Disconnected):  # it would discard data that a line has delivered
            self.finish_postponed(envelope.target)
            for answer in self.answers_ahead_of(envelope):
                self._lose(answer, has_line=False)
        if not self._pause_at(envelope.target, ("before", "handling"), envelope):
            self._take_message(envelope, send_at_once, choice)

    def finish_start(self, name: str) -> None:
        """Let *name* send its first messages and start its tasks, if it still waits for the event `start`."""
        kind = self.setup.kinds.get("start")
        is_free = self.is_generic and kind is not None and kind.budget is None
        if is_free and self.is_running(name) and self.outcomes(name, Local("start")):
            self.local(name, "start", "")

    def finish_postponed(self, name: str) -> bool:
        """Let *name* read the data and continue the loop that the seed has left waiting. Return whether it has moved.

        A pause that a line has named stays.
        """
        before = self.step_count
        if self.is_generic and self.is_running(name):
            for _ in range(MOST_LOOP_TURNS if self._seeded.pop(name, "") and LOOP_TURN in self.setup.kinds else 0):
                if not (self.is_running(name) and self.outcomes(name, Local(LOOP_TURN))):
                    break
                self.local(name, LOOP_TURN, "")
                self.has_resumed = True
        return self.step_count > before

    def _take_message(self, envelope: Envelope, send_at_once: bool, choice: str | None) -> None:
        step = self.choose(envelope.target, self.event_of(envelope), choice).step
        envelope.is_discarded = MESSAGE_DISCARDED in step.marks or envelope.target in self.down
        self.take(envelope.target, StepCause(self.event_of(envelope), "deliver", envelope, send_at_once, step.choice))

    def drop(self, envelope: Envelope) -> None:
        """Lose *envelope*, at any stage."""
        self._lose(envelope)
        self.recorder.step(StepKind.DROP, "drop", message=envelope)
        self._observe()

    def _lose(self, envelope: Envelope, *, has_line: bool = True) -> None:
        wording = self._wording_of("drop", envelope) if has_line else None
        self.run.lose(envelope.packet)
        self.recorder.word_last_move(wording)
        self.messages.end(envelope, "dropped")

    def duplicate(self, envelope: Envelope) -> None:
        """Put a copy of *envelope* on the wire."""
        self._copy(envelope, self._wording_of("duplicate", envelope))
        self._observe()

    def _copy(self, envelope: Envelope, wording: Wording | None = None) -> Envelope:
        if self.run.delays and self.run.delays.has_expired(envelope.packet):
            raise NothingToActOn(f"{describe_envelope(envelope)} is older than max_delay_s, so it cannot arrive again")
        packet = self.run.copy(envelope.packet)
        self.recorder.word_last_move(wording)
        copy = self.messages.add(packet, copy_of=envelope)
        self._start_flight(copy)
        self._enter_wire(copy)
        self.recorder.step(StepKind.DUPLICATE, "duplicate", message=envelope, sent=[copy])
        return copy

    def flush(self, name: str) -> bool:
        """Send the outbox of *name*, up to a pause point. Return whether anything moved."""
        outbox = self.messages.of(name, "sent")
        self._forward_output(name, outbox)
        return bool(outbox)

    def disconnect(self, first: str, second: str) -> None:
        """Lose the connection between two servers, with its messages. Both are told."""
        effects = self.run.break_connection(self.indexes[first], self.indexes[second])
        self.recorder.word_last_move(Wording("disconnect"))
        notices, lost = self._envelopes(effects)
        self.recorder.step(StepKind.NETWORK, disconnect_text(first, second), sent=notices, lost=lost)
        self._observe()

    # Actions: faults

    def crash(self, name: str, *, losing_unsynced: bool = False, choice: str | None = None) -> None:
        """Crash *name*. Its outbox and inbox are lost. In a system with only restarts, it waits for its restart."""
        if "crash" not in self.setup.kinds:
            if "restart" not in self.setup.kinds:
                raise ActionError("this system has no event `crash` or `restart`; `pause` stops a server")
            self.recorder.step(StepKind.CRASH, "crash", name, marks=("crashed",), lost=self._take_down(name, "crashed"))
            self.recorder.act("crash", name)
            self._observe()
            return
        event = self.local_event("crash")
        step = self.choose(name, event, choice).step
        lost = self._take_down(name, "crashed")
        wording = Wording("crash", names_plain=self._has_several(name, event))
        if not self._is_down_after(name, step):
            del self.down[name]  # the system recovers in the same step
        self.take(name, StepCause(event, "crash", send_at_once=True, choice=step.choice, lost=lost, wording=wording))

    def crash_at_write(self, name: str) -> None:
        """Keep *name* down after a step in which it has crashed at a write, and has already started again.

        That start counts as its next restart. A second one would find the disk that the first one has repaired.
        """
        self.crash(name)
        if "crash" not in self.setup.kinds:
            self._early_starts[name] = self.servers[name], self.recorder.last_worded()

    def _sends_at_start(self, name: str) -> bool:
        return any(outcome.step.sends for outcome in self.outcomes(name, Local("restart")))

    def start(self, name: str, *, verb: str = "restart", empty: bool = False, choice: str | None = None) -> None:
        """Restart *name*."""
        if "restart" not in self.setup.kinds:
            raise ActionError("this system has no event `restart`")
        state, crash_move = self._early_starts.pop(name, (None, 0))
        if state is self.servers[name] and name in self.down and not choice:
            del self.down[name]
            self.run.set_wording(crash_move, None)  # In a replay, the step with the write is the whole restart.
            self.recorder.step(StepKind.RESTART, "restart", name)
            self._observe()
            return
        event = self.local_event("restart")
        chosen = self.choose(name, event, choice).step.choice
        wording = Wording(verb, names_plain=self._has_several(name, event))
        self.down.pop(name, None)
        self.take(name, StepCause(event, "restart", choice=chosen, wording=wording))

    def _is_down_after(self, name: str, step: Step) -> bool:
        return not self.run.peek(self.indexes[name], Local("crash"), after=step)

    def can_restart(self, name: str) -> bool:
        """Return whether `start` applies to *name*. In some systems a restart is a crash and the recovery at once."""
        return name in self.down or "restart" not in self.setup.kinds or bool(self.outcomes(name, Local("restart")))

    def pause(self, name: str, why: str = "") -> None:
        """Pause the running *name*, and its timers."""
        self.pauses.paused[name] = why
        self.clock.pause_timers(name)
        self.recorder.step(StepKind.PAUSE, f"pause {name} {why}".strip(), name)

    def resume(self, name: str) -> None:
        """Resume the paused *name*. Its timers keep the time that they had left."""
        del self.pauses.paused[name]
        self.clock.resume_timers(name)
        self.recorder.step(StepKind.RESUME, "resume", name)

    def change_links(self, cut: Collection[Link], text: str) -> None:
        """Cut exactly the links *cut*, and heal all others."""
        self.set_cut(cut)
        self.recorder.step(StepKind.NETWORK, text)

    def set_cut(self, cut: Iterable[Link]) -> None:
        """Cut exactly the links *cut*, without a step in the trace."""
        self.cut = frozenset(cut)
        self.run.set_cut(self.index_links(self.cut))

    def index_links(self, links: Iterable[Link]) -> set[tuple[int, int]]:
        """Return those of *links* that are between servers, as the run names them."""
        indexes = self.indexes
        return {(indexes[source], indexes[target]) for source, target in links if {source, target} <= indexes.keys()}

    def note(self, text: str) -> None:
        """Add a note to the trace."""
        self.recorder.step(StepKind.NOTE, text)

    # Steps

    def choose(self, name: str, event: Event, choice: str | None) -> StepOutcome:
        """Return the outcome *choice* of *event*, or one by the seed. Raise NothingToActOn if there is none.

        The empty choice selects the outcome without one, or else the first. If *choice* spans several steps, return
        the first of them, and let `take` add the others.
        """
        self._later_turns = ()
        outcomes = self.outcomes_for(name, event, choice)
        if not outcomes:
            raise NothingToActOn(f"{describe_event(event)} is impossible at {name} now")
        if self.write_fault is not None and self.write_fault.server == name:
            every = self.run.peek(self.indexes[name], event, may_hold=is_extra_outcome(choice))
            choice = self.write_fault.choice_among(every, choice)
            outcomes = self.outcomes_for(name, event, choice)
        number = self.clock.choose(len(outcomes)) if choice is None else 0  # a loss must not shift the later draws
        if choice is None and (choice := self.next_loss(name, event)) is None:
            if number:
                self._seeded[name] = outcomes[number].step.choice
            return outcomes[number]
        if choice and choice != self._seeded.get(name):
            self._seeded.pop(name, None)
        for outcome in outcomes:
            if outcome.step.choice == choice or outcome.violations:
                return outcome
        if not choice:
            return outcomes[0]
        if not (parts := split_choice(self.run, self.indexes[name], event, choice)):
            raise NothingToActOn(f"this has no outcome ({choice}) now; {choices_of(outcomes)}")
        first, self._later_turns = self.choose(name, event, parts[0]), parts[1:]
        return first

    def next_loss(self, name: str, event: Event) -> str | None:
        """Return the outcome of this run if the power of *name* fails in *event* in one of several ways, or None."""
        is_sudden = type(event) is Local and event.kind == POWER_FAILURE
        if self.pick_loss is None or not (is_sudden or name in self.armed):
            return None
        outcomes = self.outcomes_to_choose(name, event)
        if not is_sudden:
            if not any(CRASHED_IN_WRITE in outcome.step.marks for outcome in outcomes):
                return None
            self.armed.remove(name)
        return self.pick_loss(name, outcomes) if len(outcomes) > 1 else None

    def _has_several(self, name: str, event: Event) -> bool:
        return len(self.outcomes(name, event)) > 1

    def take(self, name: str, cause: StepCause) -> tuple[str, ...]:
        """Let *name* take a step of the system, and return its marks."""
        event, before, turns = cause.checker_event, self.servers[name], self._later_turns
        step, violations, _ = self.choose(name, event, cause.choice)
        kind = self.setup.kind(event.kind) if type(event) is Local else None
        self.recorder.remember_reaction(before, event, result_of(step, violations))
        if self.write_fault is not None and self.write_fault.server == name:
            self.write_fault.see(step, violations)
        if violations:
            self._record_errors(name, violations, cause, kind)
            return ()
        fresh = self._record_step(name, step, cause, tuple(map(str, step.outputs)), kind)
        if name in self.down and "crash" in self.setup.kinds and not self._is_down_after(name, step):
            del self.down[name]  # it has recovered by an event of its own
        self._after_step(name, before, step, fresh if cause.send_at_once else [])
        if self.follow_step is not None:
            self.follow_step(self, name, cause, step.marks)
        for choice in turns:
            self.local(name, LOOP_TURN, choice)
        return step.marks

    def _after_step(self, name: str, before: State, step: Step, fresh: Collection[Envelope]) -> None:
        """Send *fresh*, and carry out whatever else the step of *name* asks for."""
        self._forward_output(name, fresh)

    def _record_step(
        self, name: str, step: Step, cause: StepCause, outputs: tuple[str, ...], kind: EventKind | None = None
    ) -> list[Envelope]:
        """Record that *name* has taken *step*, and return its messages, which are in the outbox now.

        The order matters: the trace first, so that a violation has a step to refer to; then the violations; then pause
        points, and last the observers, which see all of it. The step spends the budget of *kind*.
        """
        before, envelope = self.servers[name], cause.envelope
        effects = self._add_to_run(name, cause, step, kind)
        fresh, lost = self._envelopes(effects, send_at_once=envelope is not None)
        self.marks[name].update(step.marks)
        self.recorder.step(
            cause.kind,
            cause.label + short_choice_text(step.choice),
            name,
            message=envelope,
            sent=fresh,
            marks=step.marks,
            outputs=outputs,
            change=(before, step.state) if step.state != before else None,
            lost=(*cause.lost, *lost),
        )
        self._note_step((name, before, cause.checker_event, step), effects.violations)
        point = self.pauses.at_message(name, ("after", "handling"), envelope) if envelope is not None else None
        point = point or self.pauses.after_step(name, before, step.state, step.marks)
        if point is not None and self.is_running(name):
            self.pause(name, point.text)
        self._observe()
        return fresh

    def _add_to_run(self, name: str, cause: StepCause, step: Step | None, kind: EventKind | None = None) -> MoveEffects:
        subject = kind if cause.envelope is None else cause.envelope.packet
        wording = cause.wording if cause.envelope is None else self._wording_of("deliver", cause.envelope)
        if step is None and wording is not None and (choice := choice_of_error(cause.choice)):
            wording = wording._replace(choice=choice)
        effects = self.run.record(self.indexes[name], cause.checker_event, step, subject, self.step_count + 1)
        self.recorder.word_last_move(wording)
        self._read_states()
        if cause.envelope is not None:
            self.messages.end(cause.envelope, "handled")
        return effects

    def _read_states(self) -> None:
        cast("dict[str, State]", self.servers).update(zip(self.names, self.run.states, strict=True))

    def _envelopes(self, effects: MoveEffects, *, send_at_once: bool = False) -> tuple[list[Envelope], list[Envelope]]:
        """Return the messages that a move has sent, and those that it has lost.

        Only notices and their answers pass the outbox. An answer is due at once, so the scheduler takes it first.
        """
        messages, fresh = self.messages, []
        for packet in effects.sent:
            fresh.append(envelope := messages.add(packet, send_at_once=send_at_once or packet.passes_cuts))
            if is_answer(packet.message):
                envelope.stage, envelope.due = "in-flight", self.clock.now
            elif packet.passes_cuts:
                self._start_flight(envelope)
        lost = [*map(messages.envelope_of, effects.lost)]
        for envelope in lost:
            messages.end(envelope, "dropped")
        return fresh, lost

    def _record_errors(
        self, name: str, violations: Sequence[StepViolation], cause: StepCause, kind: EventKind | None = None
    ) -> None:
        """Record that the step of *name* has changed nothing, in most cases because it raised an exception."""
        self._add_to_run(name, cause, None, kind)
        marks = *marks_of_errors(violations), "raised"
        label = cause.label + short_choice_text(choice_of_error(cause.choice))
        self.recorder.step(cause.kind, label, name, message=cause.envelope, marks=marks)
        self._record_violations(violations)
        self._observe()

    def _note_step(self, _reaction: Reaction, violations: Iterable[StepViolation], /) -> None:
        self._record_violations(violations)

    def _forward_output(self, name: str, fresh: Iterable[Envelope]) -> None:
        for envelope in fresh:
            if name not in self.pauses.paused and envelope.stage == "sent":
                self.leave(envelope)

    def _pause_at(self, name: str, moment: Moment, envelope: Envelope) -> bool:
        point: ScenarioPausePoint | None = self.pauses.at_message(name, moment, envelope)
        if point is None:
            return False
        if self.is_running(name):
            self.pause(name, point.text)
        return True

    def _take_down(self, name: str, how: str) -> tuple[Envelope, ...]:
        """Mark *name* as down, and return the messages of its inbox and outbox, which are lost."""
        unsent = self.count_as_flushed(name)
        if unsent and how == "crashed":
            self.recorder.act("flush", name)  # a replay must send them before the crash, which would lose them
        flushed = unsent or how == "stopped"
        lost = (*self.messages.of(name, "arrived"), *self.messages.of(name, "sent"))
        lost = (
            () if self.setup.network_rules.has_connections else lost
        )  # there, the step says whether connections are lost
        for envelope in lost:  # one that a replay has on the wire would stay there without a line
            self._lose(envelope, has_line=flushed or envelope.send_at_once or envelope.stage == "arrived")
        self.clock.forget(name)
        self.pauses.crashed(name)
        self.down[name] = how
        return lost

    def count_as_flushed(self, name: str) -> bool:
        """Mark the messages that have left *name*, but would wait in its outbox in a replay. Return whether any do."""
        unsent = [each for each in self.messages.live if each.source == name and each.would_stay_in_outbox]
        for envelope in unsent:
            envelope.send_at_once = True
        return bool(unsent)

    def _observe(self) -> None:
        for point in self.pauses.conditional(self.is_running):
            self.pause(point.server, point.text)
        for observe in self.observers:
            observe()

    def _record_violations(self, violations: Iterable[StepViolation]) -> None:
        for violation in violations:
            observed = ObservedViolation(violation.property, violation.reason, self.step_count)
            if violation.property in self.ignored:
                self.ignored_found.setdefault(violation.property, observed)
                continue
            reported = {(known.property, failure_kind(known.reason)) for known in self.violations}
            if (violation.property, failure_kind(violation.reason)) not in reported:
                self.violations.append(observed)

    def _wording_of(self, verb: str, envelope: Envelope) -> Wording | None:
        """Return the wording of the move that is about to do *verb* to *envelope*."""
        if verb == "deliver" and envelope in self._redeliveries:
            return self._redeliveries.pop(envelope)
        others = self.messages.deliverable if verb == "deliver" else self.messages.live
        return Wording(verb, message=name_of(self.setup, envelope, others))


def describe_envelope(envelope: Envelope) -> str:
    """Return type, ends and fields of *envelope* as text."""
    return message_line(sent_message(envelope))
