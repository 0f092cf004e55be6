"""Schedules as text: one line for each action, as traces show it, such as `deliver ask ann -> bob at=1`.

A schedule names messages by their text. If several messages have the same text, ` nth 2` means the second one. If a
line no longer applies as it is written, `matching.py` selects the most similar step.

The lines are those of a scenario. The spellings ` #2` and `lose the connection of a and b` are read too.

If a line could be read in two ways, or would lose characters, all its texts are JSON strings:
`event "want" "ann" ("a\\nb")`, `deliver "ann" -> "bob" "ask #2" nth 2`.

The lines below `repeat forever` are the loop of a run that never ends.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import combinations, product
from typing import Final

from attrs import evolve, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.channels import place_of
from checker.model.describing.description import describe_as_message
from checker.model.describing.message_text import describe_message, kind_of
from checker.model.faults.without import event_hint
from checker.model.late_threads import request_if_named
from checker.model.scripted_events import replayable_kinds
from checker.model.state_space import (
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    Action,
    Delivery,
    Disconnect,
    Drop,
    Duplication,
    GlobalState,
    LocalEvent,
    StateSpace,
    Transition,
)
from checker.model.system import ActorId, Message, System
from checker.traces.lines import event_line, message_line, one_line
from checker.traces.matching import (
    DELIVER,
    DISCONNECT,
    DROP,
    DUPLICATE,
    EVENT,
    MESSAGE_VERBS,
    SavedStep,
    StepMatcher,
    rank_choices,
)
from checker.traces.recording import choice_text, disconnect_text
from checker.traces.trace import SentMessage, StepKind, TraceStep

REPEAT: Final = "repeat forever"
_MessageAction = Delivery | Drop | Duplication
_VERBS: Final = {Delivery: DELIVER, Drop: DROP, Duplication: DUPLICATE}
_FAULTS: Final = {DROP: DROPS, DUPLICATE: DUPLICATES}
_STRING: Final = r'"(?:[^"\\]|\\.)*"'
_ENDS: Final = rf"(?:deliver|drop|duplicate) {_STRING} -> {_STRING} {_STRING}(?: nth \d+)?"
_QUOTED: Final = re.compile(rf"((?:event|disconnect) {_STRING} {_STRING}|{_ENDS})(?: \(({_STRING})\))?")


def schedule_of(system: System, states: Sequence[GlobalState], transitions: Iterable[Transition]) -> tuple[str, ...]:
    """Return the schedule of an execution. Each of *transitions* starts in the state at the same place in *states*."""
    actions = [transition.action for transition in transitions]
    events = _local_lines(system, (action.kind for action in actions if isinstance(action, LocalEvent)))
    others = Counter([*events, *(disconnect_text(*pair) for pair in combinations(system.actors, 2))])
    return tuple(_line(system, state, action, others) for state, action in zip(states, actions, strict=False))


def _line(system: System, state: GlobalState, action: Action, others: Counter[str]) -> str:
    """Return the plain line of *action* if it is read back as *action*, and else the quoted one.

    *others* are the lines of all actions without a message.
    """
    choice = action.choice if isinstance(action, LocalEvent | Delivery) else ""
    line = _plain_line(system, state, action) + choice_text(choice)
    rivals, has_route = Counter[str](), True
    if isinstance(action, _MessageAction):
        texts = [describe_message(system, one) for one in _rivals(state, action)]
        lines = Counter(_message_line(action, text) for text in texts)
        rivals.update(_nth(one, number + 1) for one, count in lines.items() for number in range(count))
        has_route = line.count(" -> ") == 1  # else it may be a line of another channel too
    beginnings = (line, *(line[: bracket.start()] for bracket in re.finditer(r" \(", line)))
    readings = sum(others[text] + rivals[text] for text in beginnings)
    survives = line.isprintable() and line == _respelt(line.strip()) and line[:1] not in "#" and line != REPEAT
    if readings == 1 and has_route and survives and not _QUOTED.fullmatch(line):
        return line
    return _quoted_line(system, state, action) + choice_text(choice and _quoted(choice))


def _plain_line(system: System, state: GlobalState, action: Action) -> str:
    """Return the line of *action*, which is possible in *state*, without its choice."""
    if isinstance(action, LocalEvent):
        return _local_line(action.kind, action.actor)
    if isinstance(action, Disconnect):
        return disconnect_text(action.source, action.target)
    return _numbered(system, state, action, partial(_message_line, action))


def _quoted_line(system: System, state: GlobalState, action: Action) -> str:
    """Return the line of *action* with its texts in quotes, without its choice."""
    if isinstance(action, LocalEvent):
        return _quoted_event(action.kind, action.actor)
    source, target = _quoted(action.source), _quoted(action.target)
    if isinstance(action, Disconnect):
        return disconnect_text(source, target)
    verb = _VERBS[type(action)]
    return _numbered(system, state, action, lambda text: f"{verb} {source} -> {target} {_quoted(text)}")


def _quoted_event(kind: str, actor: ActorId) -> str:
    return f"event {_quoted(kind)} {_quoted(actor)}"


def _quoted(thing: object) -> str:
    return json.dumps(str(thing), ensure_ascii=not str(thing).isprintable())


def _numbered(system: System, state: GlobalState, action: _MessageAction, line_of: Callable[[str], str]) -> str:
    """Return *line_of* the text of the message, with its place among those of its channel that have the same line."""
    contents = _rivals(state, action)
    line = line_of(describe_message(system, contents[place_of(action.message, contents)]))
    same = [message for message in contents if line_of(describe_message(system, message)) == line]
    return _nth(line, place_of(action.message, same) + 1)


def _rivals(state: GlobalState, action: _MessageAction) -> Sequence[Message]:
    """Return the messages that can arrive next on the channel of *action*. A notice may overtake an answer there."""
    choices = dict(state.channels)[action.source, action.target].choices()
    return choices if action.message in choices else (action.message,)


def _nth(line: str, number: int) -> str:
    return f"{line} nth {number}" if number > 1 else line


def _local_line(kind: str, actor: ActorId) -> str:
    return one_line(event_line(TraceStep(StepKind.LOCAL, kind, str(actor)), {}))


def _local_lines(system: System, named: Iterable[str] = ()) -> list[str]:
    """Return the line of each local event at each actor. `replayable_kinds` gets *named*."""
    return [_local_line(kind.name, actor) for kind in replayable_kinds(system, named) for actor in system.actors]


def _message_line(action: _MessageAction, text: str) -> str:
    sent = SentMessage(1, str(action.source), str(action.target), text)
    return one_line(f"{_VERBS[type(action)]} {message_line(sent)}").strip()


def exact_transition(space: StateSpace, state: GlobalState, line: str) -> Transition | None:
    """Return the transition of *state* that *line* describes, or None if it is impossible."""
    if quoted := _QUOTED.fullmatch(line):
        action = next(
            (
                one
                for one in space.replayable_actions(state, line)
                if _quoted_line(space.system, state, one) == quoted[1]
            ),
            None,
        )
        if quoted[2] and isinstance(action, LocalEvent | Delivery):
            action = evolve(action, choice=json.loads(quoted[2]))
        return None if action is None else space.apply(state, action)
    actions = {_plain_line(space.system, state, action): action for action in space.replayable_actions(state, line)}
    for action in [*actions.values()]:  # a file may name a message by its plain text, where the system has a better one
        if isinstance(action, _MessageAction):
            actions.setdefault(_message_line(action, describe_as_message(action.message)), action)
    for written, action in actions.items():
        found = None
        if line == written:
            found = space.apply(state, action)
        elif isinstance(action, LocalEvent | Delivery) and line.startswith(f"{written} ("):
            found = space.apply(state, evolve(action, choice=line[len(written) + 2 : -1]))
        if found is not None:
            return found
    return None


def similar_transition(space: StateSpace, state: GlobalState, line: str) -> Transition | None:
    """Return the possible transition of *state* that `matching.py` ranks first for *line*, or None."""
    step = saved_step(space.system, line)
    if step is None:
        return None
    actions = space.replayable_actions(state, line)
    candidates: Sequence[Action]
    if step.verb == EVENT:
        candidates = [
            one
            for one in actions
            if isinstance(one, LocalEvent) and (one.kind, str(one.actor)) == (step.kind, step.target)
        ]
    else:
        wanted = step.verb, step.source, step.target
        channel = [
            move
            for move in actions
            if isinstance(move, _MessageAction) and (_VERBS[type(move)], str(move.source), str(move.target)) == wanted
        ]
        candidates = StepMatcher(space.system).rank(step, channel)
    for action in candidates:
        outcomes = {getattr(outcome.action, "choice", ""): outcome for outcome in space.perform(state, action)}
        if outcomes:
            return outcomes[rank_choices(step.choice, list(outcomes))[0]]
    return None


def saved_step(system: System, line: str) -> SavedStep | None:
    """Return the parts of *line*, or None if it names an event or an actor that *system* does not have."""
    names = sorted(map(str, system.actors), key=len, reverse=True)  # `backup 1` comes before `backup`
    verb, _, rest = line.partition(" ")
    if quoted := _QUOTED.fullmatch(line):
        first, second, *message = map(json.loads, re.findall(_STRING, quoted[1]))
        choice, nth = json.loads(quoted[2] or '""'), quoted[1].rpartition('"')[2]
        step = _message_step(verb, first, second, "".join(message) + nth, choice)
        step = SavedStep(EVENT, second, second, first, choice=choice) if verb == EVENT else step
        return step if step.source in names and step.target in names else None
    for kind, name in product(replayable_kinds(system, [line]), names):
        event = _local_line(kind.name, name)
        if line == event or line.startswith(f"{event} ("):
            return SavedStep(EVENT, name, name, kind.name, choice=line[len(event) + 2 : -1])
    for source, target in product(names, repeat=2):
        before, route, after = f" {rest} ".partition(f" {source} -> {target} ")
        if route and verb in MESSAGE_VERBS:
            text, _, choice = f" {after}".rpartition(" (") if after.endswith(") ") else (after, "", "")
            return _message_step(verb, source, target, f"{before.strip()} {text.strip()}", choice[:-2])
        if line == disconnect_text(source, target):
            return SavedStep(DISCONNECT, source, target)
    return None


def _message_step(verb: str, source: str, target: str, text: str, choice: str) -> SavedStep:
    numbered = re.fullmatch(r"(.*) nth ([0-9]{1,9})", text, re.DOTALL)
    text, nth = (numbered[1], int(numbered[2])) if numbered else (text, 1)
    kind = kind_of(text)
    return SavedStep(verb, source, target, kind, tuple(text[len(kind) :].split()), nth, choice)


def _respelt(line: str) -> str:
    """Return *line* as `schedule_of` spells it."""
    if _QUOTED.fullmatch(line):
        return line
    line = re.sub(r"^lose the connection of (.*) and (.*)$", r"disconnect \1 \2", line)
    return re.sub(r"^((?:deliver|drop|duplicate) .*) #(\d+)(?=$| \()", r"\1 nth \2", line)


@frozen
class Schedule:
    """The lines of a schedule, for one system. Those from the number *loop* on repeat for ever."""

    system: System
    lines: tuple[str, ...]
    loop: int | None = None

    @classmethod
    def parse(cls, system: System, text: str) -> Schedule:
        """Read one action from each line. Lines that begin with `#` are comments.

        Raise UsageError for a line that names an event or an actor which the system does not have.
        """
        stripped = (line.strip() for line in text.splitlines())
        lines = [_respelt(line) for line in stripped if line and not line.startswith("#")]
        loop = lines.index(REPEAT) if REPEAT in lines else None
        schedule = cls(system, tuple(line for line in lines if line != REPEAT), loop)
        for number, line in enumerate(schedule.lines, start=1):
            if schedule._budget(line) is None and not line.startswith("deliver "):
                request_if_named(system, re.findall(r"\w+", line)[:2])
                raise UsageError(
                    f"the schedule no longer fits the code: step {number} is {line!r}, and the system has no such "
                    f"event; {event_hint(line) or did_you_mean(line, _local_lines(system))}"
                )
        return schedule

    def budgets(self, first: int = 0) -> dict[str, int]:
        """Return how often the lines from number *first* on spend each budget."""
        return dict(Counter(filter(None, map(self._budget, self.lines[first:]))))

    def saved_steps(self) -> list[SavedStep]:
        """Return the steps of the lines that name the system's actors and events."""
        return [step for line in self.lines if (step := saved_step(self.system, line))]

    def _budget(self, line: str) -> str | None:
        """Return the budget that *line* spends, "" if its event has none, and None if there is no such event."""
        is_quoted = _QUOTED.fullmatch(line)
        for kind in replayable_kinds(self.system, [line]):
            for actor in self.system.actors:
                event = (_quoted_event if is_quoted else _local_line)(kind.name, actor)
                if line == event or line.startswith(f"{event} ("):
                    return kind.budget or ""
        for verb, budget in _FAULTS.items():
            if line.startswith(f"{verb} "):
                return budget
        pairs = product(map(_quoted, self.system.actors) if is_quoted else self.system.actors, repeat=2)
        return DISCONNECTS if any(line == disconnect_text(*pair) for pair in pairs) else None
