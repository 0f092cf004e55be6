"""Makes a `System` of a program that answers events.

**What if a state lacks something?** A program may leave out what its next steps depend on. The
search would take different states for one, and miss some. So each state has two histories. The first one is that by
which it was found. The last one is longer: it goes on with the events that seemed to change nothing, and comes from the
last histories of earlier states. Each step is run after both, and has to come to the same.

Each such test costs a replay. In a scenario (`checker/model/forward.py`), a program that has passed the first tests
gets only a sample of them, and the node that has reached a state takes the next step from it.

A program that announces `partial` prints only a part of each state. Then only equal histories are the same state.

**What if a node sends when it starts?** An initial state has no messages. So they leave with the node's first step, and
the event `start`, which the program does not see, is a first step that does nothing else.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import cached_property, lru_cache, partial
from itertools import count
from pathlib import Path
from typing import Any, Final
from weakref import WeakValueDictionary

from attrs import evolve

from checker.errors import CannotCheckError, NondeterminismError, StaleCheckpointError, UsageError, did_you_mean
from checker.model.describing.debugging import DEBUGGING, HandlerCall
from checker.model.describing.description import describe_as_message
from checker.model.describing.source_lines import LineTracer
from checker.model.determinism.second_process import SWITCH
from checker.model.faults.table import FAULTS_AND_DEMANDS, RAFT
from checker.model.faults.without import read_without, split_settings
from checker.model.faults.write_faults import FAIL_WRITE, FINISH_WRITE
from checker.model.live import LiveNodes
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.system import ActorId, Event, EventKind, Local, Message, Send, Step
from checker.model.system_info import default_crash_effects
from checker.objects.ground.values import freeze
from checker.pipes.connection import connection_for
from checker.pipes.histories import EventHistory, history_of, split_events
from checker.pipes.live import PipeNodes, after_start
from checker.pipes.program import REFUSAL, ProgramError, shorten
from checker.pipes.protocol import (
    START,
    WHOLE,
    FormatError,
    encode,
    encode_quickly,
    event_text,
    read_answer,
    read_nodes,
    start_fields,
)
from checker.pipes.shown import ShownProgram

OPT_INS_VARIABLE: Final = "RAFTFRAME_OPT_INS"
MAX_HISTORY: Final = 2_000  # characters
EQUAL_STARTS: Final = 4  # after these, a node is not started again to test its determinism


class PipeState:
    """The state of one node, as its program printed it: `state["term"]` reads a field.

    Two states are equal only if they are the same object: `PipeSystem` makes one for each distinct state.
    """

    __slots__ = (
        "_contents",
        "actor",
        "conflicts",
        "details",
        "first",
        "last",
        "latest",
        "steps",
        "system",
        "text",
        "unsent",
    )
    WRAPS_CONTENTS = True  # scenarios read the fields of `contents`, not these attributes

    def __init__(
        self, system: PipeSystem, actor: ActorId, text: str, history: EventHistory | None, details: str
    ) -> None:
        self.system, self.actor, self.text, self.details = system, actor, text, details
        self.first = self.last = history  # None before the start
        self.latest = history  # of the node that has reached this state most recently
        self.steps: dict[Event, Step | None] = {}
        self.conflicts: dict[Event, str] = {}  # events after which a node differs from others in the same state
        self.unsent: Step | None = None  # the node's start, if its messages have not left yet
        self._contents: Any = None

    @property
    def contents(self) -> Any:
        """Return what the program printed. It cannot be changed."""
        if self._contents is None:
            self._contents = _contents_of(self.text)
        return self._contents

    def __getitem__(self, name: Any) -> Any:
        return self.contents[name]

    def __iter__(self) -> Any:
        return iter(self.contents)

    def __deepcopy__(self, _memo: object) -> PipeState:
        return self

    def __reduce__(self) -> Any:
        if self.unsent is not None:
            return PipeSystem.initial, (self.system, self.actor)
        history, digest = ",".join(self.first or ()), self.first.digest if self.first else b""
        return _restore_state, (self.system, self.actor, self.text, history, self.details, digest)

    def __repr__(self) -> str:
        return self.text


class PipeSystem:
    """A system whose nodes run in an external program. *command* is the program with its arguments.

    The program announces the nodes and their events. It can be given other *nodes*.
    It may take a minute to start, and *timeout_s* for an answer. It is started once, and again if it ends. So make a
    new PipeSystem after you have changed it.

    *without* names the faults, demands and budgets that tests leave out. The program finds the other faults and
    demands in the variable RAFTFRAME_OPT_INS.
    """

    states_per_step = 256
    _takes_without = True

    def __init__(
        self,
        command: Sequence[str | Path],
        *,
        nodes: Sequence[ActorId] | None = None,
        timeout_s: float = 10.0,
        without: Iterable[str] = (),
    ) -> None:
        if isinstance(command, str) or not command:
            raise UsageError(f"command is {command!r}; write a list: the program, then its arguments")
        try:
            named = None if nodes is None else read_nodes(nodes)
        except FormatError as error:
            raise UsageError(str(error)) from None
        outer, is_adapted = _WRAPPER.get()
        self._connect(tuple(map(str, command)), timeout_s, named, read_without(without) | outer, is_adapted=is_adapted)

    def _connect(
        self,
        command: tuple[str, ...],
        timeout_s: float,
        named: tuple[ActorId, ...] | None,
        without: frozenset[str],
        *,
        is_adapted: bool,
    ) -> None:
        self._without, self._is_adapted = without, is_adapted
        words = {name for name, row in FAULTS_AND_DEMANDS.items() if is_adapted or row.concerns != RAFT} - without
        words.add("media_faults")  # An SDK announces their events only then.
        self._connection = connection_for(command, timeout_s, named, {OPT_INS_VARIABLE: " ".join(sorted(words))})
        self._announced = announced = self._connection.announcement
        self.actors = named or announced.nodes
        self.takes_commands, self.is_partial = announced.takes_commands, announced.is_partial
        self._chooses_losses = announced.chooses_losses
        self._runs_other_programs = True
        self._name = f"{os.getpid()}.{next(_NUMBERS)}"
        _SYSTEMS[self._name] = self
        self._original: PipeSystem | None = None  # the system with the default settings, if this is another one
        self._configure({})

    def _leaving_out(self, names: frozenset[str], *, is_adapted: bool = False) -> PipeSystem:
        """Return a system of the same program without *names* too. If it *is_adapted*, a `RaftAdapter` wraps it."""
        if names <= self._without and is_adapted <= self._is_adapted:
            return self
        other, connection, is_adapted = object.__new__(type(self)), self._connection, is_adapted or self._is_adapted
        vars(other).update({name: value for name, value in vars(self).items() if name != "_shown"})
        other._connect(
            connection.command, connection.timeout_s, self.actors, self._without | names, is_adapted=is_adapted
        )
        return other.with_settings(self._chosen)

    def _not_tried(self) -> dict[str, str]:
        events = {kind.name for kind in self._announced.kinds}
        if FAIL_WRITE in events:
            return {}
        return {"disk_faults": f"an event `{FAIL_WRITE}`" if FINISH_WRITE in events else "a simulated disk"}

    def _configure(self, chosen: dict[str, Any]) -> None:
        self._chosen = chosen
        self._values = {name: values[0] for name, values in self._announced.settings.items()} | chosen
        self._states: dict[tuple[ActorId, str, str] | tuple[ActorId, bytes], PipeState] = {}
        self._newest: tuple[PipeState, Event] | None = None  # the last step, if it was a new one
        self._unsent: dict[ActorId, PipeState] = {}  # initial states with messages
        self._starts: dict[ActorId, tuple[PipeState, int]] = {}  # with the number of equal starts in a row
        vars(self).pop("local_kinds", None)
        self._texts: dict[Message, str] = {}

    @property
    def settings(self) -> Mapping[str, Sequence[Any]]:
        """Return the values of each setting that the program announces, the default first. A chosen one has one."""
        return {**self._announced.settings, **{name: (value,) for name, value in self._chosen.items()}}

    def name_in_reports(self) -> str:
        """Return the program and the files among its arguments. The other arguments may be secret."""
        program, *arguments = self._connection.command
        return " ".join(["program", *map(os.path.basename, (program, *filter(os.path.isfile, arguments)))])

    def crash_effects(self) -> Mapping[str, str]:
        """Return what each kind of crash does to the disk, in the program's words if it announces them."""
        return {**default_crash_effects(self), **self._announced.crash_effects}

    def unexplored_races(self) -> str:
        """Return the program's own words for the races that it does not simulate."""
        return self._announced.unexplored_races

    def not_explored(self) -> str | None:
        """Return the warnings that the program has printed so far."""
        return "\n".join(sorted(self._connection.warnings)) or None

    def take_warnings(self) -> list[str]:
        """Return the program's new warnings. A suite shows each with the first scenario that meets it."""
        new = self._connection.warnings - self._connection.taken_warnings
        self._connection.taken_warnings |= new
        return sorted(new)

    def with_settings(self, values: Mapping[str, Any]) -> PipeSystem:
        """Return the same system with *values* for some of its settings. Both share one program."""
        names, values = split_settings(values)
        if not names <= self._without:
            return self._leaving_out(names).with_settings(values)
        original, chosen = self._original or self, dict(self._chosen)
        for name, value in values.items():
            if name not in self.settings:
                raise UsageError(f"the program has no setting {name!r}; {did_you_mean(name, self.settings)}")
            known = self._announced.settings[name]
            if (isinstance(known, range) and not isinstance(value, int)) or value not in known:
                raise UsageError(f"the setting {name} is {value!r}; the program announces {known}")
            chosen[name] = known[known.index(value)]
        if not chosen:
            return original
        name = f"{original._name} {encode(dict(sorted(chosen.items())))}"
        other = _SYSTEMS.get(name)
        if other is None:
            other = _SYSTEMS[name] = object.__new__(type(self))
            vars(other).update(vars(original), _original=original)
            other._configure(chosen)
        return other

    def live(self) -> LiveNodes:
        """Return new live nodes."""
        return PipeNodes(self._connection, {one: start_fields(one, self.actors, self._values) for one in self.actors})

    def close(self) -> None:
        """End the program. The next step starts it again."""
        self._connection.close()
        if shown := vars(self._original or self).get("_shown"):
            shown.close()

    # --- what the checker calls ---------------------------------------------------------------------------------------

    @cached_property
    def local_kinds(self) -> tuple[EventKind, ...]:
        """Return the announced events, and `start` if a node sends when it starts."""
        with suppress(ProgramError):  # the search calls `initial` too, and reports it
            for actor in self.actors:
                self.initial(actor)
        return (*self._announced.kinds, *([EventKind(START)] if self._unsent else []))

    def initial(self, actor: ActorId) -> PipeState:
        """Return the state of *actor* after the event `start`."""
        known, count = self._starts.get(actor, (None, 0))
        if known is not None and count >= EQUAL_STARTS:
            return known
        state = self._start(actor)
        self._starts[actor] = state, count + 1 if state is known else 1
        return state

    def _start(self, actor: ActorId) -> PipeState:
        event = encode(start_fields(actor, self.actors, self._values))
        nothing = PipeState(self, actor, "null", None, "")
        step = self._new_step(nothing, None, event)
        if step is None:
            raise ProgramError(f"{actor} must begin with a state, but its start is impossible")
        for kind in self._announced.conditions:  # a misspelt field is refused before any search
            self._announced.rules_out(Local(kind), step.state)
        if not step.sends and not step.outputs:
            return _state(step)
        if actor not in self._unsent:
            waiting = self._unsent[actor] = PipeState(self, actor, _state(step).text, None, _state(step).details)
            waiting.unsent = step
        return self._unsent[actor]

    def step(self, actor: ActorId, state: Any, event: Event) -> Step | None:
        """Return the reaction of *actor*. Raise NondeterminismError if the program has two different ones."""
        owner: PipeSystem = state.system
        if owner is not self:  # the state has come from another process, and brought its system along
            return owner.step(actor, state, event)
        if state.unsent is not None:
            step = Step(state.unsent.state) if event == Local(START) else self.step(actor, state.unsent.state, event)
            return step and after_start(state.unsent, step)
        if type(event) is Local and event == Local(START) and EventKind(START) in self.local_kinds:
            return None
        if self._announced.conditions and self._announced.rules_out(event, state):
            return None
        if DEBUGGING.calls is None:
            return self._own_step(state, event)
        return self._noted_step(DEBUGGING.calls, state, event)

    def _noted_step(self, calls: list[HandlerCall], state: PipeState, event: Event) -> Step | None:
        """Take a step, and add to *calls* how to repeat it for the user."""
        owner, text = self._original or self, event_text(event)

        def repeat(error: Exception | None, stops: bool) -> list[str]:
            return owner._shown.lines_of(state.actor, state.first, text, error, stops)

        def trace(tracer: LineTracer) -> None:
            if self._announced.tells_waits:
                tracer.waits = owner._shown.waits_after([*(state.first or ()), text])

        try:
            step = self._own_step(state, event)
        except ProgramError as error:
            calls.append(HandlerCall(state, event, None, partial(repeat, error)))
            raise
        if step is not None:
            calls.append(HandlerCall(state, event, step, partial(repeat, None), trace))
        return step

    @cached_property
    def _shown(self) -> ShownProgram:
        return ShownProgram(self._connection)

    def _own_step(self, state: PipeState, event: Event) -> Step | None:
        if event in state.conflicts:
            raise NondeterminismError(state.conflicts[event])
        is_new, is_repeated = event not in state.steps, self._newest == (state, event)
        self._newest = (state, event) if is_new else None
        if not is_new and self._connection.skips_test():
            return state.steps[event]
        try:  # a replay goes by the first history: the last one may show a conflict now that it did not show before
            step = self._react(state, event, state.last if is_repeated else self._history_for_step(state))
            if is_new and step is not None:
                self._repeat_a_step(_state(step))
        except NondeterminismError as error:
            state.conflicts[event] = str(error)
            raise
        return step

    def _history_for_step(self, state: PipeState) -> EventHistory | None:
        is_running = (
            self._connection.is_trusted and state.latest is not None and self._connection.rests_after(state.latest)
        )
        return state.latest if is_running else state.first

    def read(self, state: Any, question: Callable[[Any], Any]) -> Any:
        """Return question(contents) for the contents of *state*. The state of a live node is its contents."""
        return question(state.contents if type(state) is PipeState else state)

    @property
    def _has_paused_tasks(self) -> Callable[[Any], bool] | None:
        announced = self._announced
        return (lambda state: not announced.rules_out(_RESUME, state)) if _RESUME.kind in announced.conditions else None

    def describe_message(self, message: Message) -> str:
        """Return the `text` of *message* or of its send, if one has it, or all its fields."""
        if isinstance(message, dict) and "text" in message:
            return str(message["text"])
        return self._texts.get(_frozen(message)) or describe_as_message(message)

    # --- steps --------------------------------------------------------------------------------------------------------

    def _react(self, state: PipeState, event: Event, history: EventHistory | None) -> Step | None:
        """Return the reaction to *event* after *history*. Raise NondeterminismError if another one is known."""
        text = event_text(event)
        if event in state.steps:
            if not self._is_repeated(history, text, state.steps[event]):
                raise NondeterminismError(self._explain(state, text))
            return state.steps[event]
        step = state.steps[event] = self._new_step(state, history, text)
        if step is not None and state.last is not None and not self._announced.is_partial:
            after, longer = (
                _state(step),
                EventHistory(state.last if state.last.characters < MAX_HISTORY else state.first, text),
            )
            if after.last is not None and longer.characters > after.last.characters:
                after.last = longer
        return step

    def _ask(self, history: EventHistory | None, event: str) -> tuple[Any, Step | None]:
        """Return the program's answer to *event* after *history*, and the step that it describes."""
        answer = self._connection.answer(history, event)
        return answer, read_answer(answer, WHOLE)

    def _new_step(self, state: PipeState, history: EventHistory | None, event: str) -> Step | None:
        """Return the reaction to *event* in *state*. Raise ProgramError if the node fails."""
        answer, step = self._ask(history, event)
        if step is None:
            return None
        reached = EventHistory(state.first, event)
        sends = tuple([Send(send.target, _frozen(send.message)) for send in step.sends])
        for send, printed in zip(sends, answer.get("sends") or (), strict=True):
            if printed.get("text"):
                self._texts[send.message] = printed["text"]
        after = self._state_of(state.actor, encode_quickly(step.state), reached, _details(answer))
        if self._connection.samples.is_due():
            self._connection.samples.add(reached, event, step, has_changed=after.text != state.text)
        after.latest = reached if history is state.first else EventHistory(history, event)
        return Step(after, sends, step.marks, tuple(map(_frozen, step.outputs)), disconnects=step.disconnects)

    def _is_repeated(self, history: EventHistory | None, event: str, known: Step | None) -> bool:
        """Check whether *event* has the reaction *known* after *history*."""
        try:
            answer, step = self._ask(history, event)
        except ProgramError:
            return False
        if step is None or known is None:
            return step is known
        is_same_state = (encode_quickly(step.state), _details(answer)) == (_state(known).text, _state(known).details)
        return is_same_state and evolve(step, state=known.state) == known

    def _repeat_a_step(self, reached: PipeState) -> None:
        """Repeat a known step from *reached*, another one each time.

        The last history of *reached* may be new. Besides, the program may have kept something since.
        """
        if reached.steps and not self._connection.skips_test():
            event = next(iter(reached.steps))
            reached.steps[event] = reached.steps.pop(event)
            self._react(reached, event, reached.last)

    def states(self) -> list[PipeState]:
        """Return all states that were reached so far."""
        return list(self._states.values())

    def forget_states(self) -> None:
        """Let go of the states that were reached so far. Later ones are never the same as these."""
        self._states.clear()
        self._texts.clear()
        self._starts.clear()
        self._newest = None
        for waiting in self._unsent.values():
            if waiting.unsent is not None:
                _state(waiting.unsent).steps.clear()

    def state(self, actor: ActorId, text: str, history: str, details: str = "") -> PipeState:
        """Return the state of *actor* with the contents *text*. *history* leads to it, if it is new."""
        known = self._states.get((actor, text, details))
        return known or self._state_of(actor, text, history_of(split_events(history)), details)

    def _state_of(self, actor: ActorId, text: str, history: EventHistory | None, details: str) -> PipeState:
        key = (actor, history.digest) if history and self._announced.is_partial else (actor, text, details)
        state = self._states.get(key)
        if state is None:
            state = self._states[key] = PipeState(self, actor, text, history, details)
        return state

    def _test_isolation(self, *, is_scenario: bool) -> None:
        """Raise CannotCheckError if recent steps depend on state outside of their node. See `isolation`."""
        nodes = self._connection.samples.take(self.crash_effects(), is_scenario=is_scenario)
        if not nodes or os.environ.get(SWITCH) == "off":
            return
        with ACTIVITY.during(CommandPhase.AUDITS):
            found = self._connection.compare_with_new_process(nodes)
        if found is not None:
            events, new, used = found
            raise CannotCheckError(
                f"{REFUSAL}state that outlives a node, such as a global variable or a static field: "
                f"{json.loads(events[0])['node']} handles {shorten(self._describe(events))} differently in a new "
                f"process than after other nodes ({_difference(new, used)}); keep such state in the node or on its "
                "disk, and take random numbers from its seed"
            )

    # --- states that lack something -----------------------------------------------------------------------------------

    def _explain(self, state: PipeState, event: str) -> str:
        """Return a sentence about *state*, in which *event* has had two different answers."""
        conflict = None if state.last is None or self._announced.is_partial else self._find_conflict(state, event)
        if conflict is None:
            causes = "a clock, a random number, an unsorted map, a global, or an impossible event with an effect"
            what = f"{state.actor} handles {self._describe([event])} differently the second time"
            return f"{what}; likely cause: {causes}"
        state, history, event = conflict
        first, history = list(state.first or ()), self._shorten_history(state, history, event)
        difference = _difference(*[self._answer(events, event) for events in (first, history)])
        ways = f"both after {self._describe(first)}, and after {self._describe(history)}"
        what = f"the state of {state.actor} lacks something: it is {shorten(state.text)} {ways}"
        return f"{what}; but on {self._describe([event])}, {difference}"

    def _find_conflict(self, state: PipeState, event: str) -> tuple[PipeState, list[str], str] | None:
        """Follow the last history of *state*, and then *event*, to the first answer that depends on the history.

        Return the state before it, the history up to there, and the event.
        """
        history = [*(state.last or ()), event]
        for place in range(1, len(history)):
            before, event = history[:place], history[place]
            reached = self._reached(state, before)
            if reached is None:
                return None
            first = list(reached.first or ())
            if first != before and self._answer(before, event) != self._answer(first, event):
                return reached, before, event
        return None

    def _shorten_history(self, state: PipeState, history: list[str], event: str) -> list[str]:
        """Return a part of *history* that leads to *state* too, and after which *event* has the same answer."""
        answer = self._answer(history, event)
        for place in range(len(history) - 1, 0, -1):  # the event start stays
            fewer = history[:place] + history[place + 1 :]
            if self._reached(state, fewer) is state and self._answer(fewer, event) == answer:
                history = fewer
        return history

    def _reached(self, state: PipeState, history: Sequence[str]) -> PipeState | None:
        """Return the known state to which *history* leads the actor of *state*."""
        answer = self._answer(history[:-1], history[-1])
        return self._states.get((state.actor, encode(answer.get("state")), _details(answer)))

    def _answer(self, history: Sequence[str], event: str) -> Any:
        try:
            return self._ask(history_of(history), event)[0]
        except (ProgramError, NondeterminismError) as error:
            return {"error": str(error)}

    def _describe(self, events: Sequence[str]) -> str:
        """Return the events as a short text."""
        return ", ".join(
            f"{self.describe_message(event['message'])} from {event['from']}" if "message" in event else event["name"]
            for event in map(json.loads, events)
        )

    # --- pickling -----------------------------------------------------------------------------------------------------

    @contextmanager
    def adopt_unpickled_states(self) -> Iterator[None]:
        """Make the states of a checkpoint belong to this system, and not to a copy of the one that wrote them."""
        token = _ADOPTER.set(self._original or self)
        try:
            yield
        finally:
            _ADOPTER.reset(token)

    def _verify_stored(self, actor: ActorId, text: str, history: str, details: str) -> None:
        """Raise StaleCheckpointError unless *history* still leads to the stored state.

        Repeating the steps later is not enough: a `partial` program's states are looked up by their history alone.
        """
        events = [*split_events(history)]
        answer = self._answer(events[:-1], events[-1]) if events else {}
        if (encode(answer.get("state")), _details(answer)) != (text, details):
            way = shorten(self._describe(events))
            raise StaleCheckpointError(f"the program has changed: {actor} has another state after {way}")

    def __reduce__(self) -> Any:
        if self._original is not None:
            return PipeSystem.with_settings, (self._original, self._chosen)
        connection = self._connection
        arguments = self._name, connection.command, connection.timeout_s, self.actors, self._without, self._is_adapted
        return _restore_system, arguments


_NUMBERS = count()
_RESUME = Local("resume")
_ADOPTER: ContextVar[PipeSystem | None] = ContextVar("adopter", default=None)
_SYSTEMS: WeakValueDictionary[str, PipeSystem] = WeakValueDictionary()
_WRAPPER: ContextVar[tuple[frozenset[str], bool]] = ContextVar("wrapper", default=(frozenset(), False))


@contextmanager
def programs_without(names: frozenset[str], *, is_adapted: bool) -> Iterator[None]:
    """Start new programs as `_leaving_out` would, so that their adapter need not start them a second time."""
    token = _WRAPPER.set((names, is_adapted))
    try:
        yield
    finally:
        _WRAPPER.reset(token)


def _restore_system(
    name: str,
    command: tuple[str, ...],
    timeout_s: float,
    nodes: tuple[ActorId, ...] | None = None,
    without: frozenset[str] = frozenset(),
    is_adapted: bool = False,
) -> PipeSystem:
    """Return the system of this name. Another process has one of its own, which all states there share."""
    system = _ADOPTER.get() or _SYSTEMS.get(name)
    if system is None:
        with programs_without(without, is_adapted=is_adapted):
            system = _SYSTEMS[name] = PipeSystem(command, nodes=nodes, timeout_s=timeout_s)
        system._name = name
    return system


def _restore_state(
    system: PipeSystem, actor: ActorId, text: str, history: str, details: str = "", digest: bytes = b""
) -> PipeState:
    """Return a pickled state. The *digest* finds a known one of a `partial` program without reading its history."""
    if _ADOPTER.get() is not None:
        system._verify_stored(actor, text, history, details)
    return system._states.get((actor, digest)) or system.state(actor, text, history, details)


def _state(step: Step) -> PipeState:
    state: PipeState = step.state  # type: ignore[assignment]  # `_new_step` made it
    return state


def _details(answer: Mapping[str, Any]) -> str:
    return "" if answer.get("details") is None else encode_quickly(answer["details"])


@lru_cache(maxsize=256)  # many states differ only in their details
def _contents_of(text: str) -> Any:
    return _frozen(json.loads(text))


def _frozen(value: Any) -> Any:
    return freeze(value, lambda part: part)


def _difference(one: Any, other: Any, place: str = "") -> str:
    """Return the first difference between two answers."""
    if isinstance(one, dict) and isinstance(other, dict):
        for name in sorted(one.keys() | other.keys(), key=lambda name: (name == "details", name)):
            if one.get(name) != other.get(name):
                return _difference(one.get(name), other.get(name), f"{place}.{name}")
    return f"{place[1:]} is {shorten(encode(one))}, then {shorten(encode(other))}"
