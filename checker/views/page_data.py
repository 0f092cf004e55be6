"""Turns a trace into the compact JSON that the script of a page reads.

Each text is written once and then named by its place in a list. Each step has only what it changes: fields, and the end
of a log. So the size grows with what happens, not with the number of steps times the size of a state.

    {"actors": [TEXT, ...],                    with a state
     "lanes": [TEXT, ...],                     the columns of the diagram: the actors first, then clients and others
     "texts": [TEXT, ...],                     a T below is a place in this list
     "entries": [[TERM, T], ...],              an E below is a place in this list of log entries
     "before": {ACTOR: {T: T}},                the fields of each actor at the start; an ACTOR is a place in "lanes"
     "logs": {ACTOR: LOG},
     "messages": [[SOURCE, TARGET, T, T, STEP], ...]    the type, the rest of its line, and the step that sent it;
                                               a further T has the user's own fields
     "described": BOOLEAN,                     whether the system describes its states itself
     "opens": STEP, "headline": TEXT,
     "blamed": STEP,                           the step that the header quotes, or 0
     "losses": [STEP, ...],                    the steps that sent the lost messages which the header names
     "faultsEnd": STEP or null,                the last step before the recovery phase
     "loop": [STEP, STEP] or null,             the first and the last of the steps that repeat
     "recovery": [[STEP, STEP], ...] or null,  the first and the last step of each idle part of the recovery phase
     "about": [[TEXT, TEXT], ...],
     "violations": [[STEP, TEXT, TEXT, TEXT ...], ...],    the property, the reason, and the lines of its details
     "commands": [[STEP, INDEX, T, T, T, [[T, T, T], ...]], ...],    of an application: client, command, answer, changes
     "calls": [[LANE, STEP, STEP, T, TEXT, T, BOOLEAN, [STEP, ...]], ...],    of a service, each a `calls.CallBar`
     "steps": [{"kind": one of checker.traces.trace.StepKind,
                "text": T,                     the event, unless it is "deliver", "drop" or "duplicate" and the message
                "actor": LANE, "message": M, "sent": [M, ...], "lost": [M, ...],    an M is a place in "messages"
                "marks": [T, ...], "outputs": [T, ...], "printed": [T, ...], "line": N,
                "place": T,                    the user's line that has sent the message, as for an SQL statement
                "handshake": true,             if the message only opens or closes a connection
                "faults": [T, ...],            the marks of a crash or a failed write within the step, in words
                "source": [[T, [[N, TEXT, T, [T, ...], [[T, STEP], ...]], ...]], ...],    each a `listings.Listing`
                "unlisted": true,              if the run is too long to have the source of this step
                "fields": {ACTOR: {T: T or null}}, "logs": {ACTOR: LOG},
                "changed": {ACTOR: [T, ...]},  fields; only of systems that do not describe their states
                "parts": [[ACTOR, T, T, T], ...],    a part of a field that changed, its text before and after
                "changes": [T, ...],           for the row of the step, if the actors have no roles
                "departure": [T, [[T, T, T], ...]]}, ...]}    the reference; the name, the text here, the text there

    LOG = [KEPT, [E, ...], COMMIT, SNAPSHOT_INDEX, SNAPSHOT_TERM]    KEPT is the last index that stays as it was

A step omits what is empty. An actor with no fields in "fields" changed in a way that its texts do not show.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Final

from checker.model.describing.message_text import kind_of
from checker.model.describing.pickled import describe_pickled
from checker.model.describing.tracebacks import details_of
from checker.model.faults.write_faults import FAULT_MARKS
from checker.traces.hangs import idle_ranges, looping_steps, named_losses
from checker.traces.lines import message_line, messages_of, one_line
from checker.traces.log_changes import LogChange
from checker.traces.quotes import blamed_step
from checker.traces.recording import changed_fields
from checker.traces.trace import SCRIPT, ActorLog, AppliedCommand, Departure, LogEntry, StepKind, TraceStep
from checker.views.calls import CallBar, call_bars
from checker.views.columns import Fields
from checker.views.diagram import Diagram, DrawnStep, opening_step
from checker.views.listings import Listing, listings_of
from checker.views.plain_words import exact_marks, plain_change, plain_event, plain_mark

_BYTES: Final = re.compile(r"\bb'(?:\\.|[^'\\])*'")
_NOTHING: Final = ActorLog()


def page_data(diagram: Diagram, headline: str, listed: Collection[int]) -> dict[str, object]:
    """Return the data of a page under *headline*. The *listed* steps have their source."""
    return _Writer(diagram, dict(listings_of(diagram.trace, listed))).write(headline)


def _decoded(literal: re.Match[str]) -> str:
    """Return the value in a *literal* of bytes, if that is a pickle, as the commands in a message often are."""
    with suppress(SyntaxError, ValueError):  # it was shortened
        if text := describe_pickled(ast.literal_eval(literal[0])):
            return f"pickled {text}"
    return literal[0]


class _Writer:
    """Writes a trace, and remembers the texts, entries, messages and logs that it has written."""

    def __init__(self, diagram: Diagram, sources: Mapping[int, list[Listing]]) -> None:
        self.diagram, self.sources = diagram, sources
        self.texts: dict[str, int] = {}
        self.entries: dict[LogEntry, int] = {}
        self.logs: dict[str, ActorLog] = {}
        self.states: dict[str, Fields] = {}
        self.lanes = {lane: place for place, lane in enumerate(diagram.lanes)}
        self.messages = {number: place for place, number in enumerate(diagram.flights)}
        self.sent = messages_of(diagram.trace)

    def write(self, headline: str) -> dict[str, object]:
        trace = self.diagram.trace
        return {
            "actors": list(map(one_line, trace.actors)),
            "described": trace.described,
            "opens": opening_step(trace),
            "headline": headline,
            "blamed": blamed_step(trace.blamed or trace) if trace.violation else 0,
            "losses": [*named_losses(trace).values()] if trace.faults_end and SCRIPT not in trace.about else [],
            "faultsEnd": trace.faults_end if trace.violation else None,
            "loop": [loop[0], loop[-1]] if (loop := looping_steps(trace.blamed or trace)) else None,
            "recovery": [[steps[0], steps[-1]] for steps in idle_ranges(trace)] or None,
            "about": [[one_line(name), one_line(text)] for name, text in trace.about.items()],
            "violations": [
                [one.step, one_line(one.property), one.reason, *details_of(one.reason)] for one in trace.violations
            ],
            "before": self._fields(trace.before),
            "logs": self._logs(trace.logs),
            "messages": self._messages(),
            "commands": [self._command(step, command) for step, command in trace.applied],
            "calls": [self._call(bar) for bar in call_bars(trace)],
            "steps": [self._step(after) for after in self.diagram.steps[1:]],
            "entries": [[entry.term, self._text(entry.text)] for entry in self.entries],
            "texts": list(self.texts),  # last, since all others add to them
            "lanes": list(map(one_line, self.lanes)),
        }

    def _lane(self, name: str) -> int:
        return self.lanes.setdefault(name, len(self.lanes))

    def _text(self, text: str) -> int:
        return self.texts.setdefault(one_line(text), len(self.texts))

    def _all(self, texts: Iterable[str]) -> list[int]:
        return list(map(self._text, texts))

    def _fields(self, states: Mapping[str, Fields]) -> dict[int, dict[int, int | None]]:
        """Return the fields of each actor that have changed, with their whole texts. A field that is gone is None."""
        written = {}
        for actor, fields in states.items():
            before = self.states.get(actor, {})
            after = self.states[actor] = {name: getattr(text, "whole", text) for name, text in fields.items()}
            written[self._lane(actor)] = {
                self._text(name): self._text(after[name]) if name in after else None
                for name in changed_fields(before, after)
            }
        return written

    def _logs(self, logs: Mapping[str, ActorLog]) -> dict[int, list[object]]:
        written: dict[int, list[object]] = {}
        for actor, log in logs.items():
            change = LogChange.between(self.logs.get(actor, _NOTHING), log)
            self.logs[actor] = log
            appended = [self.entries.setdefault(entry, len(self.entries)) for entry in change.appended]
            written[self._lane(actor)] = [
                change.kept,
                appended,
                change.commit,
                change.snapshot_index,
                change.snapshot_term,
            ]
        return written

    def _messages(self) -> list[list[int]]:
        rows: list[list[int]] = []
        for flight in self.diagram.flights.values():
            message = flight.message
            kind = kind_of(message.text)
            rest = message_line(message)[len(kind) :].strip()
            ends = self._lane(message.source), self._lane(message.target)
            own = "" if message.own is None else _BYTES.sub(_decoded, message.own.description().text)
            rows.append([*ends, self._text(kind), self._text(rest), flight.sent_at, *self._all([own] * bool(own))])
        return rows

    def _step(self, after: DrawnStep) -> dict[str, object]:
        """Return one step, without what is empty."""
        step = after.step
        assert step is not None  # only the initial state has none
        message = None if step.message is None else self.sent.get(step.message)
        written: dict[str, object] = {
            "kind": step.kind.value,
            "text": self._event(step),
            "actor": None if step.actor is None else self._lane(step.actor),
            "message": None if step.message is None else self.messages.get(step.message),
            "sent": [self.messages[message.number] for message in step.sent],
            "lost": [self.messages[number] for number in step.lost if number in self.messages],
            "place": self._text(message.place) if message and message.place else None,
            "handshake": (message and message.is_connection_event) or None,
            "marks": self._all(exact_marks(step.marks)),
            "faults": self._all(plain_mark(mark) for mark in step.marks if mark in FAULT_MARKS),
            "outputs": self._all(step.outputs),
            "printed": self._all(step.printed),
            "line": step.line,
            "source": [*map(self._listing, self.sources.get(after.number, ()))],
            "unlisted": (after.number not in self.sources and any(self.sources.values())) or None,
            "fields": self._fields(step.after),
            "logs": self._logs(step.logs),
            "changed": self._changed(after),
            "parts": self._parts(after),
            "changes": [] if self.diagram.roles and self.diagram.trace.described else self._changes(after, step.actor),
            "departure": None if step.departure is None else self._departure(step.departure),
        }
        return {name: value for name, value in written.items() if value not in (None, [], {})}

    def _listing(self, listing: Listing) -> list[object]:
        lines = [
            [number, sign, self._text(text), self._all(notes), [[self._text(name), step] for name, step in reads]]
            for number, sign, text, notes, reads in listing.lines
        ]
        return [self._text(listing.title), lines]

    def _event(self, step: TraceStep) -> int | None:
        """Return the text of the event, unless its message tells all of it."""
        plain = step.kind in (StepKind.DELIVER, StepKind.DROP, StepKind.DUPLICATE) and step.name == step.kind.value
        return (
            None
            if plain and step.message in self.messages
            else self._text(plain_event(step, self.sent, is_raft=bool(self.diagram.trace.logs)))
        )

    def _changed(self, moment: DrawnStep) -> dict[int, list[int]]:
        """Return the fields that really changed, if their texts do not tell: a time until a timeout always differs."""
        if self.diagram.trace.described:
            return {}
        return {self._lane(actor): self._all(names) for actor, names in moment.changed.items()}

    def _parts(self, moment: DrawnStep) -> list[list[int]]:
        """Return the changes of parts of fields: the actor, the way to the part, and its texts before and after."""
        return [
            [self._lane(change.actor), *self._all((change.field, change.before, change.after))]
            for change in moment.changes
            if change.field != change.name
        ]

    def _changes(self, moment: DrawnStep, own: str | None) -> list[int]:
        """Return each change as a short text. It names its actor if that is not the one that took the step."""
        return [
            self._text(f"{'' if one.actor == own else f'{one.actor} '}{one.field}: {one.before} → {one.after}")
            for one in moment.changes
        ]

    def _command(self, step: int, one: AppliedCommand) -> list[object]:
        changes = [self._all((change.field, change.before, change.after)) for change in map(plain_change, one.changes)]
        return [step, one.index, *self._all((one.client, one.command, one.answer)), changes]

    def _call(self, bar: CallBar) -> list[object]:
        operation, result = self._all((bar.operation, bar.result))
        lane = self._lane(bar.client)
        return [lane, bar.first, bar.last, operation, bar.outcome, result, bar.is_unexplained, bar.arrivals]

    def _departure(self, departure: Departure) -> list[object]:
        rows = [self._all((one.name, one.here, one.reference)) for one in departure.differences]
        return [self._text(departure.reference), rows]
