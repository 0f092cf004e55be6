"""Records a run in two forms: as the steps of a trace, and as events that can be replayed.

A replayable event is one that a single line of a scenario can cause: `want ann`, `deliver ask ann -> bob`. Every run
has a list of them, also if `settle`, the scheduler or a search has chosen the events. Minimising works on this list,
and a counterexample file consists of it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from attrs import evolve, field, frozen

from checker.model.state_space import Action, Delivery, Disconnect, Drop, Duplication, LocalEvent
from checker.model.system import State, Step
from checker.traces.departures import departure_of, has_departures
from checker.traces.recording import empty_trace, with_change
from checker.traces.trace import Departure, SentMessage, StepKind, Trace, TraceStep
from scenarios.language.text import is_plain, is_string, name_in_line, quoted
from scenarios.language.vocabulary import GROUP_SELECTORS, KEYWORDS
from scenarios.runner.cluster.messages import Envelope, Matcher
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.errors import ActionError

COMMAND = "client command"  # the verb of the event for a `ClientCommand`
MOST_STEPS = 40_000
"""The limit on the steps of a run. A line that needs more, such as `advance 1000000s`, is a mistake and would hang."""


@frozen
class MessageName:
    """The name of a message in a scenario: type, ends and words, and `nth` among those that have all of these."""

    type: str
    source: str
    target: str
    words: tuple[str, ...]
    nth: int | None = None

    def matcher(self, setup: Setup, *, loose: bool = False) -> Matcher:
        """Return a matcher for this name. A *loose* one compares only the type and the two ends."""
        plain = Matcher(setup, self.type, frozenset({self.source}), frozenset({self.target}))
        return plain if loose else evolve(plain, words=self.words, nth=self.nth)

    def __str__(self) -> str:
        source, target = (name_in_line(name, (*KEYWORDS, *GROUP_SELECTORS)) for name in (self.source, self.target))
        kind = self.type if self.type == "any" else name_in_line(self.type, KEYWORDS)
        return " ".join([kind, source, "->", target, *self.words, *([f"nth {self.nth}"] if self.nth else [])])


def name_of(setup: Setup, envelope: Envelope, others: Iterable[Envelope]) -> MessageName:
    """Return a name that selects *envelope* among *others*, the messages in flight.

    The name is for a replay, which has no holds and no `reorder`. So messages are in the order in which they were sent.
    """
    source, target, kind = envelope.source, envelope.target, setup.message_type(envelope.message)
    rivals = [other for other in others if other.source == source and other.target == target]
    rivals = [
        one for one in rivals if one is envelope or kind == "any" or setup.is_of_type(one.message, one.text, kind)
    ]
    words = tuple(setup.words_for(envelope.message, envelope.text, [rival.message for rival in rivals]))
    name = MessageName(kind, source, target, words)
    if len(rivals) == 1:
        return name
    matcher = name.matcher(setup)
    rivals = sorted(filter(matcher.matches, rivals), key=lambda rival: (not rival.live, rival.live and rival.first))
    return evolve(name, nth=rivals.index(envelope) + 1) if len(rivals) > 1 else name


def choice_in_line(choice: str) -> str:
    """Return what a line has behind its event to select the outcome *choice*."""
    is_simple = is_plain(choice) and not re.search(r"[()\[\]{}]", choice) and not is_string(choice)
    return f" ({choice if is_simple else quoted(choice)})" if choice else ""


@frozen
class ReplayableEvent:
    """An event that one line of a scenario can cause. `str()` gives the line.

    `server` takes the step. `message` belongs to the verbs about messages. The line is `text`, or else the verb, the
    message or server, and `detail`. `detail` is the kind if the verb is `event`. `payload` is the message itself, or
    what a dialect needs to carry the event out again. `serial` is for dialects.
    """

    verb: str
    server: str | None = None
    detail: str = ""
    message: MessageName | None = None
    choice: str = ""
    text: str = ""
    payload: Any = None
    line: int | None = field(default=None, eq=False)
    serial: int = field(default=0, eq=False)

    def __str__(self) -> str:
        subject = str(self.message) if self.message else name_in_line(self.server or "", (*KEYWORDS, *GROUP_SELECTORS))
        return (self.text or " ".join(filter(None, (self.verb, subject, self.detail)))) + choice_in_line(self.choice)

    def as_action(self, setup: Setup) -> Action | None:
        """Return the event as an action of a search, or None if a search has no such action, as for `flush`."""
        actors = setup.actors
        if self.message is not None:
            ends = actors[self.message.source], actors[self.message.target], self.payload
            if self.verb not in ("drop", "duplicate"):
                return Delivery(*ends, self.choice)
            return Drop(*ends) if self.verb == "drop" else Duplication(*ends)
        if self.verb == "disconnect":
            return Disconnect(*(actors[name] for name in actors if name in (self.server, self.payload)))
        kind = self.detail if self.verb == "event" else self.verb
        return LocalEvent(actors[str(self.server)], kind, self.choice) if kind in setup.kinds else None


class TraceRecorder:
    """Records the steps and the replayable events of one run, in order."""

    def __init__(self, setup: Setup, title: str, servers: Mapping[str, State]) -> None:
        self.setup = setup
        self.steps: list[TraceStep] = []
        self.replayable_events: list[ReplayableEvent] = []
        self.line: int | None = None
        self.loop: int | None = None  # the steps after this number repeat for ever
        self.beginning = empty_trace(setup.system, {setup.actors[name]: one for name, one in servers.items()}, title)
        self._has_departures = has_departures(setup.system)
        self._reactions: dict[int, tuple[State, Any, Step | str]] = {}  # by step, until they are compared

    def event(self, verb: str, server: str | None = None, detail: str = "", **others: Any) -> None:
        """Record a replayable event. The arguments are those of `ReplayableEvent`."""
        self.replayable_events.append(ReplayableEvent(verb, server, detail, line=self.line, **others))

    def step(
        self,
        kind: StepKind,
        name: str,
        actor: str | None = None,
        *,
        message: Envelope | None = None,
        sent: Collection[Envelope] = (),
        marks: tuple[str, ...] = (),
        outputs: tuple[str, ...] = (),
        change: tuple[State, State] | None = None,
        lost: Collection[Envelope] = (),
    ) -> None:
        """Record a step. *change* has the actor's states before and after it, *lost* the messages that it lost.

        Raise ActionError if the run has too many steps.
        """
        if len(self.steps) >= MOST_STEPS:
            raise ActionError(f"this would be step {MOST_STEPS + 1:,} of one run, and no run takes more: ask for less")
        number = message.number if message is not None else None
        sent_messages, lost_numbers = tuple(map(sent_message, sent)), tuple(envelope.number for envelope in lost)
        step = TraceStep(kind, name, actor, number, sent_messages, marks, outputs, {}, self.line, lost_numbers)
        self.steps.append(step if change is None or actor is None else self._with_change(step, actor, *change))

    def _with_change(self, step: TraceStep, name: str, was: State, now: State) -> TraceStep:
        return with_change(self.setup.system, step, self.setup.actors[name], was, now)

    def remember_reaction(self, before: State, event: Any, result: Step | str) -> None:  # Any: see `departure_of`
        """Remember the next step, for a comparison with the reference: its *result* is a text if the code raised."""
        if self._has_departures:
            self._reactions[len(self.steps)] = before, event, result

    def departure_of(self, name: str, before: State, event: Any, result: Step | str) -> Departure | None:
        """Return how a reaction departs from the reference, or None. A dialect may have other kinds of *event*."""
        return departure_of(self.setup.system, self.setup.actors[name], before, event, result)

    def trace(self, about: Mapping[str, str]) -> Trace:
        """Return the trace of the run so far."""
        self._reactions.pop(len(self.steps), None)  # of a step that was refused, because there were too many
        for number in [*self._reactions]:
            step = self.steps[number]
            self.steps[number] = evolve(
                step, departure=self.departure_of(str(step.actor), *self._reactions.pop(number))
            )
        return evolve(self.beginning, steps=tuple(self.steps), about=dict(about), loop=self.loop)


def sent_message(envelope: Envelope) -> SentMessage:
    """Return *envelope* as the trace shows it."""
    return SentMessage(envelope.number, envelope.source, envelope.target, envelope.text)
