"""Makes a `System` of a program that answers events.

**What if a state lacks something?** A program that replays events may leave out what its next steps depend on. The
search would take different states for one, and miss some. So each state has two histories. The first one is that by
which it was found. The last one is longer: it goes on with the events that seemed to change nothing, and comes from the
last histories of earlier states. Each step is run after both, and has to come to the same.

A program that announces `partial` prints only a part of each state. Then only equal histories are the same state.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Any, Final
from weakref import WeakValueDictionary

from checker.errors import NondeterminismError, UsageError, did_you_mean
from checker.model.description import describe_as_message
from checker.model.system import ActorId, ClientCommand, Deliver, Disconnected, Event, EventKind, Message, Send, Step
from checker.objects.ground.values import freeze
from checker.pipes.program import Program, ProgramError, shorten

MAX_HISTORY: Final = 2_000  # characters
START: Final = '{"name":"start"}'
ANSWER_FIELDS: Final = frozenset({"state", "sends", "marks", "outputs", "disconnects", "impossible", "error"})
ANNOUNCEMENT: Final = '{"nodes": ["a", "b"], "events": [{"name": "timeout"}]}'

_encode = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True).encode


class PipeState:
    """The state of one node, as its program printed it: `state["term"]` reads a field.

    Two states are equal only if they are the same object: `PipeSystem` makes one for each distinct state.
    """

    __slots__ = ("_contents", "actor", "conflicts", "first", "last", "steps", "system", "text")
    WRAPS_CONTENTS = True  # scenarios read the fields of `contents`, not these attributes

    def __init__(self, system: PipeSystem, actor: ActorId, text: str, history: str) -> None:
        self.system, self.actor, self.text = system, actor, text
        self.first = self.last = history  # events as JSON, with commas between them
        self.steps: dict[Event, tuple[str, Step | None]] = {}  # the program's line, and what it says
        self.conflicts: dict[Event, str] = {}  # events after which a node differs from others in the same state
        self._contents: Any = None

    @property
    def contents(self) -> Any:
        """Return what the program printed. It cannot be changed."""
        if self._contents is None:
            self._contents = _frozen(json.loads(self.text))
        return self._contents

    def __getitem__(self, name: Any) -> Any:
        return self.contents[name]

    def __iter__(self) -> Iterator[Any]:
        return iter(self.contents)

    def __deepcopy__(self, _memo: object) -> PipeState:
        return self

    def __reduce__(self) -> Any:
        return _restore_state, (self.system, self.actor, self.text, self.first)

    def __repr__(self) -> str:
        return self.text


class PipeSystem:
    """A system of nodes that run in a program. *command* is the program with its arguments.

    The program announces the nodes and their events. It may take a minute to start, and *timeout_s* for an answer.
    It is started once, and again if it ends. So make a new PipeSystem after you have changed it.
    """

    states_per_step = 256

    def __init__(self, command: Sequence[str | Path], *, timeout_s: float = 10.0) -> None:
        if isinstance(command, str) or not command:
            raise UsageError(f"command is {command!r}; write a list: the program, then its arguments")
        self._command, self._timeout_s = tuple(map(str, command)), timeout_s
        self._name = f"{os.getpid()}.{next(_NUMBERS)}"
        _SYSTEMS[self._name] = self
        self._program: Program | None = None
        self._states: dict[tuple[ActorId, str], PipeState] = {}  # by contents, or by history if these are partial
        self._newest: tuple[PipeState, Event] | None = None  # the last step, if it was a new one
        self._replays, self._is_partial, self.actors, self.local_kinds = self._read_announcement()

    def _read_announcement(self) -> tuple[bool, bool, tuple[ActorId, ...], tuple[EventKind, ...]]:
        command = " ".join(self._command)
        try:
            line = self._running_program().first_line
        except (OSError, ProgramError) as error:
            raise UsageError(f"{command} does not start: {error}") from error
        try:
            announced = json.loads(line)
            kinds = [EventKind(**{"budget": kind["name"], **kind}) for kind in announced["events"]]
            self.takes_commands = bool(announced.get("commands"))
            is_partial = bool(announced.get("partial"))
            return is_partial or bool(announced.get("replay")), is_partial, tuple(announced["nodes"]), tuple(kinds)
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            reason = f"its first line must announce its nodes, as in {ANNOUNCEMENT}"
            raise UsageError(f"{command} prints {shorten(line)}; {reason}") from error

    # --- what the checker calls ---------------------------------------------------------------------------------------

    def initial(self, actor: ActorId) -> PipeState:
        """Return the state of *actor* after the event `start`."""
        nothing = PipeState(self, actor, "null", "")
        step = self._read_step(nothing, self._ask(nothing, nothing.first, START), START)
        if step is None or step.sends:
            raise ProgramError(f"{actor} must begin with a state and no message, not with {step}")
        return _state(step)

    def step(self, actor: ActorId, state: Any, event: Event) -> Step | None:
        """Return the reaction of *actor*. Raise NondeterminismError if the program has two different ones."""
        owner: PipeSystem = state.system
        if owner is not self:  # the state has come from another process, and brought its system along
            return owner.step(actor, state, event)
        if event in state.conflicts:
            raise NondeterminismError(state.conflicts[event])
        is_new, is_repeated = event not in state.steps, self._newest == (state, event)
        self._newest = (state, event) if is_new else None
        try:  # a replay goes by the first history: the last one may show a conflict now that it did not show before
            step = self._react(state, event, state.last if is_repeated else state.first)
            if is_new and step is not None:
                self._repeat_a_step(_state(step))
        except NondeterminismError as error:
            state.conflicts[event] = str(error)
            raise
        return step

    def read(self, state: PipeState, question: Callable[[Any], Any]) -> Any:
        """Return question(contents) for the contents of *state*."""
        return question(state.contents)

    def describe_message(self, message: Message) -> str:
        """Return the field `text` of *message*, if it has one, or all its fields."""
        return str(message["text"]) if isinstance(message, dict) and "text" in message else describe_as_message(message)

    # --- steps --------------------------------------------------------------------------------------------------------

    def _react(self, state: PipeState, event: Event, history: str) -> Step | None:
        """Return the reaction to *event* after *history*. Raise NondeterminismError if another one is known."""
        text = _event_text(event)
        if event in state.steps:
            known, step = state.steps[event]
            line = self._ask(state, history, text)
            if line != known and _encode(self._parse(line)) != _encode(json.loads(known)):  # the order may differ
                raise NondeterminismError(self._explain(state, text))
            return step
        line = self._ask(state, history, text)
        step = self._read_step(state, line, text)
        state.steps[event] = line, step
        if step is not None and self._replays and not self._is_partial:
            after, before = _state(step), state.last if len(state.last) < MAX_HISTORY else state.first
            after.last = max(after.last, _join(before, text), key=len)
        return step

    def _repeat_a_step(self, reached: PipeState) -> None:
        """Repeat a known step from *reached*, another one each time.

        The last history of *reached* may be new. Besides, the program may have kept something since.
        """
        if reached.steps:
            event = next(iter(reached.steps))
            reached.steps[event] = reached.steps.pop(event)
            self._react(reached, event, reached.last)

    # --- states that lack something -----------------------------------------------------------------------------------

    def _explain(self, state: PipeState, event: str) -> str:
        """Return a sentence about *state*, in which *event* has had two different answers."""
        conflict = self._find_conflict(state, event) if self._replays and not self._is_partial else None
        if conflict is None:
            causes = "a clock, a random number, an unsorted map, or something that the program keeps between requests"
            what = f"{state.actor} answers {self._describe([event])} differently the second time"
            return f"{what}; likely cause: {causes}"
        state, history, event = conflict
        first, history = _split(state.first), self._shorten_history(state, history, event)
        difference = _difference(*[self._answer(state, events, event) for events in (first, history)])
        ways = f"both after {self._describe(first)}, and after {self._describe(history)}"
        what = f"the state of {state.actor} lacks something: it is {shorten(state.text)} {ways}"
        return f"{what}; but on {self._describe([event])}, {difference}"

    def _find_conflict(self, state: PipeState, event: str) -> tuple[PipeState, list[str], str] | None:
        """Follow the last history of *state*, and then *event*, to the first answer that depends on the history.

        Return the state before it, the history up to there, and the event.
        """
        history = [*_split(state.last), event]
        for place in range(1, len(history)):
            text = _encode(self._answer(state, history[: place - 1], history[place - 1]).get("state"))
            reached = self._states[state.actor, text]
            before, event = history[:place], history[place]
            if self._answer(state, before, event) != self._answer(state, _split(reached.first), event):
                return reached, before, event
        return None

    def _shorten_history(self, state: PipeState, history: list[str], event: str) -> list[str]:
        """Return a part of *history* that leads to *state* too, and after which *event* has the same answer."""
        answer = self._answer(state, history, event)
        for place in range(len(history) - 1, 0, -1):  # the event start stays
            fewer = history[:place] + history[place + 1 :]
            reached = self._answer(state, fewer[:-1], fewer[-1]).get("state")
            if _encode(reached) == state.text and self._answer(state, fewer, event) == answer:
                history = fewer
        return history

    def _answer(self, state: PipeState, history: Sequence[str], event: str) -> Any:
        return self._parse(self._ask(state, ",".join(history), event))

    def _describe(self, events: Sequence[str]) -> str:
        """Return the events as a short text."""
        return ", ".join(
            f"{self.describe_message(event['message'])} from {event['from']}" if "message" in event else event["name"]
            for event in map(json.loads, events)
        )

    # --- answers ------------------------------------------------------------------------------------------------------

    def _read_step(self, state: PipeState, line: str, event: str) -> Step | None:
        """Return what *line* says about *event* in *state*. Raise ProgramError if the node failed."""
        answer = self._parse(line)
        if "error" in answer:
            raise ProgramError(answer["error"])
        if answer.get("impossible"):
            return None
        try:
            return Step(
                self.state(state.actor, _encode(answer["state"]), _join(state.first, event) if self._replays else ""),
                tuple([Send(one["to"], _frozen(one["message"])) for one in answer.get("sends") or ()]),
                tuple(answer.get("marks") or ()),
                tuple(map(_frozen, answer.get("outputs") or ())),
                disconnects=bool(answer.get("disconnects")),
            )
        except (TypeError, KeyError) as error:
            reason = f"it lacks {error}" if isinstance(error, KeyError) else str(error)
            raise ProgramError(f"the program printed {shorten(line)}, which is no answer: {reason}") from error

    def _parse(self, line: str) -> dict[str, Any]:
        """Return the fields of an answer. If *line* is none, they are an error."""
        try:
            answer = json.loads(line)
        except ValueError:
            answer = None
        if not isinstance(answer, dict):
            self._program = None  # the true answer may follow
            return {"error": f"the program printed {shorten(line)}, which is no JSON object"}
        for name in sorted(answer.keys() - ANSWER_FIELDS):
            hint = did_you_mean(name, sorted(ANSWER_FIELDS))
            return {"error": f"the program printed {shorten(line)}: an answer has no field {name!r}; {hint}"}
        return answer

    def states(self) -> list[PipeState]:
        """Return all states that were reached so far."""
        return list(self._states.values())

    def state(self, actor: ActorId, text: str, history: str) -> PipeState:
        """Return the state of *actor* with the contents *text*. *history* leads to it, if it is new."""
        key = actor, history if self._is_partial else text
        state = self._states.get(key)
        if state is None:
            state = self._states[key] = PipeState(self, actor, text, history)
        return state

    # --- the program --------------------------------------------------------------------------------------------------

    def _ask(self, state: PipeState, history: str, event: str) -> str:
        """Return the line that answers *event* in *state*, to which *history* leads.

        If the program fails, the line reports an error.
        """
        given = f'"events":[{_join(history, event)}]' if self._replays else f'"state":{state.text},"event":{event}'
        try:
            return self._running_program().ask(f'{{"node":{_encode(state.actor)},{given}}}\n')
        except ProgramError as error:
            self._program = None
            return _encode({"error": str(error)})

    def _running_program(self) -> Program:
        """Return the program. Each process starts one of its own."""
        if self._program is None or self._program.owner != os.getpid():
            self._program = Program(self._command, self._timeout_s)
        return self._program

    def __reduce__(self) -> Any:
        return _restore_system, (self._name, self._command, self._timeout_s)


_NUMBERS = count()
_SYSTEMS: WeakValueDictionary[str, PipeSystem] = WeakValueDictionary()


def _restore_system(name: str, command: tuple[str, ...], timeout_s: float) -> PipeSystem:
    """Return the system of this name. Another process has one of its own, which all states there share."""
    system = _SYSTEMS.get(name)
    if system is None:
        system = _SYSTEMS[name] = PipeSystem(command, timeout_s=timeout_s)
        system._name = name
    return system


def _restore_state(system: PipeSystem, actor: ActorId, text: str, history: str) -> PipeState:
    return system.state(actor, text, history)


def _state(step: Step) -> PipeState:
    state: PipeState = step.state  # type: ignore[assignment]  # `_read_step` made it
    return state


def _split(history: str) -> list[str]:
    return [_encode(event) for event in json.loads(f"[{history}]")]


def _join(history: str, event: str) -> str:
    return f"{history},{event}" if history else event


def _event_text(event: Event) -> str:
    """Return *event* as the program reads it."""
    if isinstance(event, Deliver):
        return f'{{"name":"message","from":{_encode(event.source)},"message":{_encode(event.message)}}}'
    if isinstance(event, Disconnected):
        return f'{{"name":"disconnected","from":{_encode(event.peer)}}}'
    if isinstance(event, ClientCommand):
        return f'{{"name":"client","client":{_encode(event.client)},"text":{_encode(event.text)}}}'
    return f'{{"name":{_encode(event.kind)},"number":{event.number}}}'


def _frozen(value: Any) -> Any:
    return freeze(value, lambda part: part)


def _difference(one: Any, other: Any, place: str = "") -> str:
    """Return the first difference between two answers."""
    if isinstance(one, dict) and isinstance(other, dict):
        for name in sorted(one.keys() | other.keys()):
            if one.get(name) != other.get(name):
                return _difference(one.get(name), other.get(name), f"{place}.{name}")
    return f"{place[1:]} is {shorten(_encode(one))}, then {shorten(_encode(other))}"
