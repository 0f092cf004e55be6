"""Records the trace of a run, and prints its moves as the lines of a scenario.

A replayable event is a printed move: `want ann`, `deliver ask ann -> bob`. A counterexample file consists of them.
A move without a `Wording` has no line, because another line implies it: `crash` also loses the outbox.

States are described only when the trace is read. A description grows with its state, and most runs pass.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, NamedTuple

from attrs import evolve, field, frozen

from checker.model.state_space import Action, Delivery, Disconnect, Drop, Duplication, LocalEvent
from checker.model.step_runner import Outcomes
from checker.model.system import Event
from checker.runs.moves import DISCONNECT, Move
from checker.runs.run import Run
from checker.traces.recorder import Recorder
from checker.traces.recording import OWN_KINDS
from checker.traces.trace import StepKind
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


class Wording(NamedTuple):
    """The fields of a `ReplayableEvent` that its move does not have. They depend on the dialect and on the moment."""

    verb: str
    detail: str = ""
    message: MessageName | None = None
    text: str = ""
    payload: Any = None
    serial: int = 0
    names_plain: bool = False
    choice: str | None = None  # that of a later move, for which the line stands too
    line: int | None = None


@frozen
class ReplayableEvent:
    """A move as one line of a scenario. `str()` gives the line.

    `server` takes the step. `message` belongs to the verbs about messages. The line is `text`, or else the verb, the
    message or server, and `detail`. `detail` is the kind if the verb is `event`. `payload` is the message itself, or
    what a dialect needs to carry the event out again. `serial` is for dialects. `names_plain` says that the line must
    select the outcome without a choice, since the seed would select one otherwise.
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
    names_plain: bool = field(default=False, eq=False)

    def __str__(self) -> str:
        subject = str(self.message) if self.message else name_in_line(self.server or "", (*KEYWORDS, *GROUP_SELECTORS))
        choice = choice_in_line(self.choice) or ' ("")' * self.names_plain
        return (self.text or " ".join(filter(None, (self.verb, subject, self.detail)))) + choice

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
        return LocalEvent(actors[str(self.server)], kind, self.choice) if setup.kind(kind) else None


@frozen
class StepCause:
    """The reason why a server takes a step.

    The system sees `checker_event`, the trace shows `label`. `envelope` is the message, if the server handles one. With
    `send_at_once`, the messages of the step go onto the wire at once. `choice` selects one of several outcomes; without
    it, the seed does. `lost` has the messages that a crash has lost. `wording` is that of a local event's move.
    """

    checker_event: Event
    label: str
    envelope: Envelope | None = None
    send_at_once: bool = False
    choice: str | None = None
    lost: tuple[Envelope, ...] = ()
    wording: Wording | None = None

    @property
    def kind(self) -> StepKind:
        """The kind of the step in the trace."""
        return OWN_KINDS.get(self.label, StepKind.LOCAL) if self.envelope is None else StepKind.DELIVER


def choices_of(outcomes: Outcomes) -> str:
    """Return what a line can write to select one of *outcomes*."""
    choices = [choice_in_line(outcome.step.choice).strip() for outcome in outcomes if outcome.step.choice]
    return f"write one of {', '.join(choices)} after it" if choices else "leave the choice out"


class TraceRecorder(Recorder):
    """Records the steps of a trace, and prints the moves of *run*."""

    def __init__(self, setup: Setup, title: str, run: Run) -> None:
        super().__init__(setup.system, dict(zip(run.rules.actors, run.states, strict=True)), title)
        self._setup, self._run = setup, run

    @property
    def replayable_events(self) -> tuple[ReplayableEvent, ...]:
        """The moves so far, as lines."""
        return self.events_since(0)

    def events_since(self, index: int) -> tuple[ReplayableEvent, ...]:
        """Return the moves from *index* on, as lines."""
        return tuple(self._event_of(move) for move in self._run.moves[index:] if move.wording is not None)

    def _event_of(self, move: Move) -> ReplayableEvent:
        fields, actors = move.wording._asdict(), self._run.rules.actors
        if move.has_message:
            fields["payload"] = move.message
        else:
            fields["server"] = str(actors[move.actor])
        if move.verb == DISCONNECT:
            peer = str(actors[move.peer])
            fields.update(detail=self._setup.name_in_line(peer), payload=peer)
        fields["choice"] = fields["choice"] or move.choice or ""
        return ReplayableEvent(**fields)

    def act(self, verb: str, server: str, detail: str = "", **others: Any) -> None:
        """Add a move that is no step of *server*, although steps may follow. The arguments are those of `Wording`."""
        actor = self._run.rules.indexes[self._setup.actors[server]]
        self._run.record_act(actor, Wording(verb, detail, line=self.line, **others))

    def word_last_move(self, wording: Wording | None) -> None:
        """Give the latest move its *wording*, with the current line."""
        if wording is not None:
            self._run.set_wording(-1, wording._replace(line=self.line))

    def last_worded(self) -> int:
        """Return the index of the latest move that has a line."""
        moves = self._run.moves
        return next(index for index in reversed(range(len(moves))) if moves[index].wording is not None)

    def reword(self, index: int, **changes: Any) -> None:
        """Change fields in the wording of the move at *index*."""
        self._run.set_wording(index, self._run.moves[index].wording._replace(**changes))

    def step(self, kind: StepKind, name: str, actor: str | None = None, **others: Any) -> None:
        """Record a step. Raise ActionError if the run has too many."""
        if len(self.steps) >= MOST_STEPS:
            raise ActionError(f"this would be step {MOST_STEPS + 1:,} of one run, and no run takes more: ask for less")
        super().step(kind, name, actor, **others)
