"""Records a run as a `Trace`, step by step. Searches, scenarios and clusters on threads all use this recorder."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, Final, Protocol

from attrs import evolve

from checker.errors import USER_ERRORS
from checker.model.abilities import abilities_of, innermost_system
from checker.model.channels import ExactMessage
from checker.model.describing.debugging import DEBUGGING, HandlerCall, silenced
from checker.model.describing.message_text import describe_message
from checker.model.describing.pickled import describe_binary
from checker.model.describing.source_lines import LazySource, LazyWaits, LineTracer, StepSource
from checker.model.faults.write_faults import FAIL_WRITE, WRITE_FAILED
from checker.model.forward import FORWARD
from checker.model.network import Traffic, segment_kind
from checker.model.preemption import CRASH_RULES
from checker.model.state_space import (
    Action,
    Delivery,
    Disconnect,
    Drop,
    Duplication,
    EverSent,
    GlobalState,
    LocalEvent,
    Transition,
    event_of,
)
from checker.model.step_runner import NO_HANDLER_ERROR, marks_of_errors
from checker.model.system import ActorId, Event, Message, State, Step, System
from checker.traces.departures import (
    departure_of,
    has_departures,
    last_crashes,
    result_of,
    without_harmless_departures,
)
from checker.traces.recording import OWN_KINDS, DescribedState, disconnect_text, short_choice_text
from checker.traces.trace import ActorLog, Departure, OwnFields, SentMessage, StepKind, Trace, TraceStep

_BYTES: Final = re.compile(r"""\bb['"]""")
_NO_SOURCE: Final = LazySource()


class NumberedMessage(Protocol):
    """A message of a run, with the fields of a `SentMessage`."""

    @property
    def number(self) -> int: ...
    @property
    def source(self) -> str: ...
    @property
    def target(self) -> str: ...
    @property
    def text(self) -> str: ...


def sent_message(message: NumberedMessage, system: System | None = None) -> SentMessage:
    """Return *message* as the trace shows it. With *system*, it has the own fields of the `message` that it holds."""
    if isinstance(message, SentMessage):
        return message
    held = getattr(message, "message", None)
    own = _own_message(system, held) if hasattr(message, "message") else None
    return _numbered(message.number, message.source, message.target, message.text, held, own)


def _numbered(number: int, source: str, target: str, text: str, message: Any, own: OwnFields | None) -> SentMessage:
    """Return *message* with readable data, and with what it says about its connection."""
    head = number, source, target, _decoded(text, message, own), own
    if (kind := segment_kind(message)) != "data" or (label := message.label) is None:
        return SentMessage(*head, kind not in (None, "data"))
    client = source if message.to_server else target
    return SentMessage(*head, label.is_routine, label.place, label.edge, (client, message.number))


def _decoded(text: str, message: Message, own: OwnFields | None) -> str:
    """Return *text* with values in place of bytes. Saved schedules and scenarios name a message by its bytes."""
    if (raw := _BYTES.search(text)) is None:
        return text
    values = (own and own.description().words) or ("\\x" in text and describe_binary(message))
    return f"{text[: raw.start()]}{values}" if values else text


def _own_message(system: System | None, message: Message) -> OwnFields | None:
    describe = abilities_of(system).describe_own_message
    return None if describe is None else OwnFields(partial(describe, message))


class Recorder:
    """The steps of one run of *system*, which begins in *states*.

    Each step notes `line`, the line of a scenario that causes it. The steps after the number `loop` repeat for ever.

    To describe a state takes as long as the state is large, and most runs pass without a reader. So `steps` lack
    `after`, `changes` and `logs`, which `described` adds. It describes each state once, in the order of the run.
    """

    def __init__(self, system: System, states: Mapping[ActorId, State], title: str) -> None:
        self.system = system
        self.steps: list[TraceStep] = []
        self.line: int | None = None
        self.loop: int | None = None
        self._title, self._first_states = title, dict(states)
        self._undescribed: dict[int, tuple[State, State]] = {}  # by step: the states of its actor before and after
        self._descriptions: dict[int, Mapping[str, Any]] = {}  # by step: the fields that `steps` lacks
        self._latest: dict[str, DescribedState] = {}  # of each actor
        self._actors = {str(actor): actor for actor in states}
        self._has_departures = has_departures(system)
        self._reactions: dict[int, tuple[State, Any, Step | str]] = {}  # by step, until they are compared
        self._compared = 0  # the steps before this one lack only the rules about crashes
        self._next_reaction: tuple[State, Any, Step | str] | None = None
        abilities = abilities_of(system)
        self._commands_between, self._show_step = abilities.commands_between, abilities.show_step
        self._changes: dict[int, tuple[State, State | None]] = {}  # by step, until its commands are described
        self._last_applied = 0
        self._describe_own = abilities.describe_own_state
        self._lazy_source = LazyWaits if _is_program(innermost_system(system)) else LazySource

    def step(
        self,
        kind: StepKind,
        name: str,
        actor: str | None = None,
        *,
        message: NumberedMessage | None = None,
        sent: Iterable[NumberedMessage] = (),
        marks: tuple[str, ...] = (),
        outputs: tuple[str, ...] = (),
        change: tuple[State, State] | None = None,
        lost: Iterable[NumberedMessage] = (),
    ) -> None:
        """Record a step. *change* has the actor's states before and after it, *lost* the messages that it lost."""
        number = message.number if message is not None else None
        messages = tuple(sent_message(one, self.system) for one in sent)
        lost_numbers = tuple(one.number for one in lost)
        if name == FAIL_WRITE and not abilities_of(innermost_system(self.system)).counts_writes:
            marks = WRITE_FAILED, *marks  # In a system that counts its writes, this event only arms a later failure.
        own = None
        if self._describe_own is not None and change is not None:
            own = OwnFields(partial(self._describe_own, change[0])), OwnFields(partial(self._describe_own, change[1]))
        reaction, self._next_reaction = self._next_reaction, None
        handled = (self._actors[str(actor)], *reaction) if reaction and actor in self._actors else None
        source = self._lazy_source(partial(_source_of, self.system, *handled)) if handled else _NO_SOURCE
        step = TraceStep(
            kind, name, actor, number, messages, marks, outputs, {}, self.line, lost_numbers, own=own, source=source
        )
        if change is not None and actor is not None:
            self._undescribed[len(self.steps)] = change
        self.steps.append(step)
        if self._commands_between is not None and change is not None:
            self._changes.setdefault(len(self.steps) - 1, change)
        is_shown = DEBUGGING.is_on and (self._show_step is not None or hasattr(self.system, "states_per_step"))
        if is_shown and handled:
            calls = self._calls(*handled)
            printed = tuple(line for call in calls for line in call.repeat(False))
            self.steps[-1] = evolve(self.steps[-1], printed=printed, calls=tuple(calls))

    @cached_property
    def beginning(self) -> Trace:
        """The trace before its first step."""
        with silenced(), FORWARD:
            first = {name: self._describe(name, self._first_states[actor]) for name, actor in self._actors.items()}
        return Trace(
            title=self._title,
            actors=tuple(map(str, self.system.actors)),
            before={name: one.fields for name, one in first.items()},
            described=abilities_of(self.system).describe_state is not None,
            logs={name: one.log for name, one in first.items() if one.log is not None},
        )

    def described(self, steps: Iterable[TraceStep] | None = None, start: int = 0) -> tuple[TraceStep, ...]:
        """Return *steps*, which stand at the index *start* of this run, with what they have changed. None means all."""
        _ = self.beginning
        with silenced(), FORWARD:  # a node whose code waits repeats its events once, and not once for each state
            for number, change in [*self._undescribed.items()]:
                self._descriptions[number] = self._describe_change(str(self.steps[number].actor), *change)
                del self._undescribed[number]
        numbered, known = enumerate(self.steps if steps is None else steps, start), self._descriptions
        return tuple(evolve(step, **known[number]) if number in known else step for number, step in numbered)

    def _describe_change(self, name: str, was: State, now: State) -> Mapping[str, Any]:
        old, new = self._describe(name, was), self._describe(name, now)
        logs = {} if new.log in (None, old.log) else {name: new.log}
        return {"after": {name: new.fields}, "changes": new.changes_since(old, name), "logs": logs}

    def _describe(self, name: str, state: State) -> DescribedState:
        latest = self._latest.get(name)
        if latest is None or latest.state is not state:
            log = self.log_of(name, state, latest)
            latest = self._latest[name] = DescribedState.of(self.system, self._actors[name], state, log)
        return latest

    def log_of(self, name: str, state: State, earlier: DescribedState | None) -> ActorLog | None:
        """Return the log of *name*, or None if the system's method is missing or raises.

        A subclass may take entries from an *earlier* state of that actor.
        """
        log_of = abilities_of(self.system).log_of
        try:
            return None if log_of is None else log_of(self._actors[name], state)
        except USER_ERRORS:
            return None

    def _calls(self, actor: ActorId, before: State, event: Any, result: Step | str) -> list[HandlerCall]:
        if self._show_step is None:
            return DEBUGGING.calls_of(self.system, actor, before, event, result)
        return [HandlerCall(before, event, None, partial(self._show_step, actor, before, event))]

    def remember_reaction(self, before: State, event: Any, result: Step | str) -> None:  # Any: see `departure_of`
        """Remember the next step, for a comparison with the reference: its *result* is a text if the code raised."""
        if self._has_departures:
            self._reactions[len(self.steps)] = before, event, result
        if self._commands_between is not None and isinstance(result, str):
            self._changes[len(self.steps)] = before, None
        self._next_reaction = before, event, result

    def departure_of(self, name: str, before: State, event: Any, result: Step | str) -> Departure | None:
        """Return how a reaction departs from the reference, or None. A subclass may know other kinds of *event*."""
        return departure_of(self.system, self._actors[name], before, event, result)

    def trace(self, about: Mapping[str, str]) -> Trace:
        """Return the trace of the run so far."""
        self._reactions.pop(len(self.steps), None)  # of a step that was refused
        self._compare_reactions()
        self._describe_commands()
        steps = without_harmless_departures(self.system, self.described())
        return evolve(self.beginning, steps=steps, about=dict(about), loop=self.loop)

    def _compare_reactions(self) -> None:
        """Add the departures. A rule about crashes is slow, so it waits until the actor crashes in a later step."""
        last_crash = last_crashes(self.steps)
        for number, reaction in [*self._reactions.items()]:
            step = self.steps[number]
            crashes = number < last_crash.get(step.actor, 0)
            if crashes or number >= self._compared:
                with CRASH_RULES.only_if(crashes):
                    self.steps[number] = evolve(step, departure=self.departure_of(str(step.actor), *reaction))
            if crashes or not abilities_of(self.system).departure:
                del self._reactions[number]
        self._compared = len(self.steps)

    def _describe_commands(self) -> None:
        """Add each command of the application to the first step that has applied it."""
        self._changes.pop(len(self.steps), None)  # of a step that was refused
        for number in [*self._changes]:
            assert self._commands_between is not None, "only such a system has its changes kept"
            step, (was, now) = self.steps[number], self._changes.pop(number)
            commands = self._commands_between(self._actors[str(step.actor)], was, now)
            if new := tuple(one for one in commands if one.index > self._last_applied):
                self.steps[number], self._last_applied = evolve(step, applied=new), new[-1].index


def _is_program(system: System) -> bool:
    return any(base.__module__.startswith("checker.pipes") for base in type(system).__mro__)


def _source_of(system: System, actor: ActorId, before: State, event: Any, result: Step | str) -> StepSource:
    """Take a step again, and return the user's lines in it.

    A step that has raised may have hung. Only an `ObjectSystem` remembers that, so other systems are spared.
    """
    innermost = innermost_system(system)
    has_objects, has_raised = hasattr(innermost, "read_description"), isinstance(result, str)
    if has_raised and not has_objects:
        return StepSource()
    tracer = LineTracer(expects_error=has_raised)
    with silenced():
        if _is_program(innermost) or has_objects:  # its nodes repeat their histories
            for call in DEBUGGING.calls_of(system, actor, before, event, result):
                if call.trace is not None:
                    call.trace(tracer)
        elif isinstance(event, Event):
            tracer.run(partial(system.step, actor, before, event))
        else:  # a scenario's own event for the built-in Raft
            tracer.run(partial(innermost.take, before, event))
    return tracer.source()


def stop_before_blamed_step(trace: Trace, line: int | None = None) -> str:
    """Open the debugger before the step that violates a property, or else before the first one of a *line*.

    Return why that is impossible, or "". A step that has raised has opened the debugger already.
    """
    violation = trace.violation
    if violation is not None and violation.property == NO_HANDLER_ERROR:
        return ""
    steps = [one for one in trace.steps if one.line == line and one.calls][:1]
    if violation is not None:
        steps = list(trace.steps[: violation.step][-1:])
    if not steps or not steps[0].calls:
        nothing = "no step has failed" if line is None else f"line {line} runs no handler of your nodes"
        return nothing if violation is None else f"step {violation.step} runs no handler of your nodes"
    steps[0].calls[-1].repeat(True)
    return ""


def print_output_of(trace: Trace | None) -> None:
    """Print what the nodes have printed in the steps of *trace*, each line with its node and its step."""
    for number, step in enumerate(() if trace is None else trace.steps, start=1):
        for line in step.printed:
            for part in line.splitlines() or [""]:  # GitHub's runner obeys `::` at a line's start, and `##[` anywhere
                print(f"{step.actor}, step {number}: {part}".replace("##[", "##\\u005b"))


class MessagesInFlight:
    """Numbers the messages of a run in which they are plain values. Of equal messages, the oldest leaves first."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._last = 0
        self._copies: dict[tuple[ActorId, ActorId, ExactMessage], list[SentMessage]] = {}

    def copies(self, source: ActorId, target: ActorId, message: Message) -> list[SentMessage]:
        """Return the list of the copies of *message* in flight, oldest first. The caller removes one that leaves."""
        return self._copies.setdefault((source, target, ExactMessage(message)), [])

    def send(self, source: ActorId, target: ActorId, message: Message) -> SentMessage:
        """Number one more message."""
        self._last += 1
        text, own = describe_message(self._system, message), _own_message(self._system, message)
        sent = _numbered(self._last, str(source), str(target), text, message, own)
        self.copies(source, target, message).append(sent)
        return sent

    def carry(self, traffic: Traffic) -> tuple[list[SentMessage], list[SentMessage]]:
        """Return the messages that *traffic* sends, and those that it loses."""
        sent, lost = list[SentMessage](), list[SentMessage]()
        for ends in traffic.broken:
            between = [(one, key) for key, copies in self._copies.items() if {*key[:2]} == {*ends} for one in copies]
            between.sort(key=lambda pair: pair[0].number)
            forth = [pair for pair in between if pair[1][:2] == ends]
            kept = {one.number for one, _ in traffic.kept(ends[1], forth, lambda pair: pair[1][2].message)}
            for one, key in between:
                if one.number not in kept:
                    lost.append(one)
                    self._copies[key].remove(one)
        for source, target, message, is_lost in traffic.postings:
            sent.append(self.send(source, target, message))
            if is_lost:
                lost.append(self.copies(source, target, message).pop())
        return sent, lost


def trace_of(
    system: System,
    states: Sequence[GlobalState],
    transitions: Sequence[Transition],
    title: str,
    about: Mapping[str, str],
) -> Trace:
    """Return the trace of the execution through *states*. *transitions* lead from each state to the next."""
    recorder = Recorder(system, dict(zip(system.actors, states[0].states, strict=True)), title)
    flight = MessagesInFlight(system)
    at_first = [flight.send(*ends, one) for ends, content in states[0].channels for one in content.messages()]
    for before, transition in zip(states, transitions, strict=False):
        _record(recorder, flight, before, transition)
    return evolve(recorder.trace(about), in_flight=tuple(at_first))


def with_actions(trace: Trace, system: System, actions: Iterable[Action]) -> Trace:
    """Return *trace* with a step for each of *actions*. No node runs, so the steps have neither states nor effects."""
    flight, steps, messages = MessagesInFlight(system), list[TraceStep](), list[SentMessage]()
    kinds = {Delivery: StepKind.DELIVER, Drop: StepKind.DROP, Duplication: StepKind.DUPLICATE}
    for action in actions:
        choice = short_choice_text(getattr(action, "choice", ""))
        if isinstance(action, LocalEvent):
            steps.append(TraceStep(OWN_KINDS.get(action.kind, StepKind.LOCAL), action.kind + choice, str(action.actor)))
        elif isinstance(action, Disconnect):
            steps.append(TraceStep(StepKind.NETWORK, disconnect_text(action.source, action.target)))
        else:
            messages.append(sent := flight.send(action.source, action.target, action.message))
            kind, actor = kinds[type(action)], sent.target if isinstance(action, Delivery) else None
            steps.append(TraceStep(kind, kind.value + choice, actor, sent.number))
    actors = tuple(map(str, system.actors))
    before: dict[str, Mapping[str, str]] = {actor: {} for actor in actors}
    return evolve(trace, actors=actors, before=before, steps=tuple(steps), in_flight=tuple(messages), described=False)


def _record(recorder: Recorder, flight: MessagesInFlight, before: GlobalState, transition: Transition) -> None:
    match transition.action:
        case LocalEvent(kind=kind):
            _record_reaction(recorder, flight, before, transition, OWN_KINDS.get(kind, StepKind.LOCAL), kind)
        case Delivery(source, target, message):
            copies = flight.copies(source, target, message)
            oldest = copies[0] if isinstance(dict(before.channels)[source, target], EverSent) else copies.pop(0)
            _record_reaction(recorder, flight, before, transition, StepKind.DELIVER, "deliver", oldest)
        case Disconnect(source, target):
            sent, lost = flight.carry(transition.traffic)
            recorder.step(StepKind.NETWORK, disconnect_text(source, target), sent=sent, lost=lost)
        case Drop(source, target, message):
            recorder.step(StepKind.DROP, "drop", message=flight.copies(source, target, message).pop(0))
        case Duplication(source, target, message):
            oldest, copy = flight.copies(source, target, message)[0], flight.send(source, target, message)
            recorder.step(StepKind.DUPLICATE, "duplicate", message=oldest, sent=[copy])


def _record_reaction(
    recorder: Recorder,
    flight: MessagesInFlight,
    before: GlobalState,
    transition: Transition,
    kind: StepKind,
    name: str,
    message: SentMessage | None = None,
) -> None:
    system, step = recorder.system, transition.step
    handled = event_of(system, before, transition.action)
    assert handled is not None, "an actor takes part"
    assert step is not None, "an actor takes part"
    actor, event = handled
    was = before.states[system.actors.index(actor)]
    sent, lost = flight.carry(transition.traffic)
    recorder.remember_reaction(was, event, result_of(step, transition.violations))
    recorder.step(
        kind,
        name + short_choice_text(step.choice),
        str(actor),
        message=message,
        sent=sent,
        marks=(*step.marks, *marks_of_errors(transition.violations)),
        outputs=tuple(map(str, step.outputs)),
        change=None if step.state == was else (was, step.state),
        lost=lost,
    )
