"""A trace: the recorded steps of one execution, ready to be printed, drawn or saved.

Traces come from searches (a counterexample), from scenarios in any mode, and from files. They contain only texts and
numbers. So a view needs neither the system nor its code, and a trace can be stored as JSON.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Mapping
from enum import StrEnum
from functools import partial
from typing import Any, Final

from attrs import evolve, field, frozen

from checker.errors import USER_ERRORS
from checker.model.describing.debugging import HandlerCall
from checker.model.describing.description import Description
from checker.model.describing.source_lines import LazySource
from raftframe.release import RELEASE


class StepKind(StrEnum):
    """The kind of one step of a trace."""

    LOCAL = "local"  # a timeout, heartbeat, client command ...: `name` says which
    CRASH = "crash"
    RESTART = "restart"
    DELIVER = "deliver"  # a message reached its target and was handled
    DROP = "drop"
    DUPLICATE = "duplicate"
    PAUSE = "pause"
    RESUME = "resume"
    NETWORK = "network"  # a partition, a heal, a cut link: `name` says which
    NOTE = "note"  # a section or remark of a scenario; changes nothing


class OwnFields:
    """The user's own fields of a state or a message, if the system shows only a view of it.

    Only pages show them. They are read on first use, since that can cost a replay.
    """

    __slots__ = ("_description", "_read")

    def __init__(self, read: Callable[[], Description]) -> None:
        self._read = read
        self._description: Description | None = None

    def description(self) -> Description:
        """Return the fields. If the user's code raises, return only a text that says so."""
        if self._description is None:
            try:
                self._description = self._read()
            except USER_ERRORS as error:
                self._description = Description(f"reading the fields raised {type(error).__name__}")
        return self._description

    def skip(self) -> None:
        """Leave the fields unread, because no page will show them."""
        self._description = self._description or Description("")

    def __reduce__(self) -> Any:
        description = self.description()
        return OwnFields, (partial(Description, description.text, description.parts),)


@frozen
class SentMessage:
    """One message of a trace.

    `number` is unique in the trace and counts from 1 in the order of sending. A duplicate has a number of its own.
    """

    number: int
    source: str
    target: str
    text: str  # one line, the message's type first
    own: OwnFields | None = field(default=None, eq=False, repr=False)
    is_connection_event: bool = field(default=False, eq=False, repr=False)  # as TCP's SYN or FIN; no file stores this
    place: str = field(default="", eq=False, repr=False)  # the user's line that has sent a request to a real server
    edge: str = field(default="", eq=False, repr=False)  # of a transaction, as in the `Label` of such a request
    connection: Hashable = field(default=None, eq=False, repr=False)  # on which that request or its reply travels

    @property
    def is_statement(self) -> bool:
        """True for a request to a real server, or its reply, that is no part of a handshake."""
        return self.connection is not None and not self.is_connection_event


@frozen
class FieldChange:
    """A part of an actor's state that changed. `field` is the way to it, such as `peers['bob'].next`."""

    actor: str
    field: str
    before: str
    after: str

    @property
    def name(self) -> str:
        """Return the name of the actor's field that contains the part."""
        return re.split(r"[.\[]", self.field, maxsplit=1)[0] or self.field

    def __str__(self) -> str:
        return f"{self.field}: {self.before} -> {self.after}"


@frozen
class AppliedCommand:
    """A command of a replicated application: its place in the log, its answer, and what it changed in the state."""

    index: int
    client: str
    command: str
    answer: str
    changes: tuple[FieldChange, ...] = ()


@frozen
class LogEntry:
    """An entry of a replicated log. `text` is its command for people: `no-op`, `credit 5 by c1`."""

    term: int
    text: str


@frozen
class ActorLog:
    """The replicated log of an actor. A snapshot may replace its beginning, up to `snapshot_index`.

    Entry i of `entries`, from 0, has the index `snapshot_index` + i + 1. `commit` is 0 if the actor knows of no
    committed entry, as a server that is down.
    """

    entries: tuple[LogEntry, ...] = ()
    commit: int = 0
    snapshot_index: int = 0
    snapshot_term: int = 0

    @property
    def last_index(self) -> int:
        """The index of the last entry, here or in the snapshot."""
        return self.snapshot_index + len(self.entries)


FAULTS_END, FAILING_RUNS, STRATEGY = "faults end after step", "failing runs", "strategy"  # keys of `Trace.about`
SCRIPT = "script"  # another key: the lines of a scenario from which all steps follow, joined by semicolons
FOUND_BY: Final = "found by"  # another key: the call of `raftframe check` that names the system and its properties
FAILED_LINE: Final = "failed line"  # another key, only of `Trace.blamed`: the check of a scenario that has failed
NOTHING: Final = "nothing"
MARKS: Final = "marks"


@frozen
class ResultDifference:
    """One thing that the rules of this run do otherwise than the reference. `name` is a field of the actor, or `sends`,
    `output`, `raises` or `marks`.

    `here` has the text of this run, `reference` that of the reference system. If only one of them sends something, the
    text of the other is `nothing`.
    """

    name: str
    here: str
    reference: str


@frozen
class Departure:
    """A step whose result differs from that of a reference system, such as `standard Raft`, for the same state and
    event. This is a difference, not a proof that the step is wrong. The most important difference comes first.
    """

    reference: str
    differences: tuple[ResultDifference, ...]


@frozen
class TraceStep:
    """One step. `actor` is None if no actor took part, for instance when the network changed.

    `message` is the number of the message that was delivered, dropped or duplicated. `sent` has the messages that were
    sent in this step; for a DUPLICATE, the copy. `lost` has the numbers of the messages that a crash discarded, from
    the actor's outbox and inbox. `after` has all fields of every actor whose state changed. `changes` has the parts of
    these fields that differ from before; it may be empty, since the fields themselves tell. `logs` has the log of every
    actor whose log or commit index changed. `applied` has the commands that the actor is the first to apply.
    """

    kind: StepKind
    name: str  # "timeout", "deliver", "partition s1 | s2 s3" ...
    actor: str | None = None
    message: int | None = None
    sent: tuple[SentMessage, ...] = ()
    marks: tuple[str, ...] = ()
    outputs: tuple[str, ...] = ()
    after: Mapping[str, Mapping[str, str]] = field(factory=dict)
    line: int | None = None  # of the scenario file that made it happen
    lost: tuple[int, ...] = ()
    changes: tuple[FieldChange, ...] = ()
    logs: Mapping[str, ActorLog] = field(factory=dict)
    departure: Departure | None = None
    printed: tuple[str, ...] = ()  # what the actor printed and logged; only a run that is debugged keeps that
    calls: tuple[HandlerCall, ...] = field(default=(), eq=False, repr=False)  # of the user's code, in such a run
    applied: tuple[AppliedCommand, ...] = ()
    own: tuple[OwnFields, OwnFields] | None = field(default=None, eq=False, repr=False)  # of `actor`: before, after
    source: LazySource = field(default=LazySource(), eq=False, repr=False)  # call it for the user's lines

    def skip_own_fields(self) -> None:
        """Leave the own fields of this step unread. Otherwise pickling reads them."""
        for own in filter(None, (*(self.own or ()), *(message.own for message in self.sent))):
            own.skip()


@frozen
class Violation:
    """A property that does not hold, or a check that failed: its name, and a sentence that says why.

    `step` is the step that violated it, counted from 1; 0 means the initial state.
    """

    property: str
    reason: str
    step: int


@frozen
class Trace:
    """One execution from its initial state. `before` has the initial state of each actor, as texts by field name.

    Views open at `violation`; `others` has the other violations of the same execution. `in_flight` has messages that
    were sent before the first step: a search that begins in the middle of a scenario has some. `described` is False if
    the system has no `describe_state`, so that views must show what matters in its states. `schedule` has the
    actions as `checker.traces.schedule` reads them; a trace without them cannot be replayed. `logs` has the initial log
    of each actor that has one.

    If `loop` is a number, the run never ends: the steps after that number repeat for ever. If there are none, nothing
    more happens. If a line of a scenario has failed, `blamed` is the run up to there. Its violation is at the step to
    blame, and after a wait it has the recurring steps as an unproven loop. No file stores it.
    """

    title: str
    actors: tuple[str, ...]
    before: Mapping[str, Mapping[str, str]]
    steps: tuple[TraceStep, ...] = ()
    violation: Violation | None = None
    about: Mapping[str, str] = field(factory=dict)  # network, bounds, seed, how to reproduce ...
    in_flight: tuple[SentMessage, ...] = ()
    others: tuple[Violation, ...] = ()
    described: bool = True
    schedule: tuple[str, ...] = ()
    logs: Mapping[str, ActorLog] = field(factory=dict)
    loop: int | None = None
    blamed: Trace | None = field(default=None, eq=False, repr=False)
    release: str | None = field(default=RELEASE, eq=False)  # that has recorded the run; None if a file does not say

    @property
    def faults_end(self) -> int | None:
        """The last step before the recovery phase, if the run ends in one."""
        text = self.about.get(FAULTS_END, "")
        return int(text) if text.isdecimal() and len(text) < 10 and int(text) <= len(self.steps) else None

    @property
    def violations(self) -> tuple[Violation, ...]:
        """Return all violations, in the order of their steps."""
        first = () if self.violation is None else (self.violation,)
        return tuple(sorted((*first, *self.others), key=lambda violation: violation.step))

    @property
    def departures(self) -> Mapping[int, Departure]:
        """Return the departures by the number of their step, from 1."""
        return {number: step.departure for number, step in enumerate(self.steps, 1) if step.departure is not None}

    @property
    def applied(self) -> tuple[tuple[int, AppliedCommand], ...]:
        """Return the commands of the application in the order of the log, each behind the number of its step."""
        return tuple((number, one) for number, step in enumerate(self.steps, 1) for one in step.applied)

    def with_output_of(self, other: Trace) -> Trace:
        """Return this trace with the printed lines of *other*, if that has the same steps."""
        if [step.name for step in self.steps] != [step.name for step in other.steps]:
            return self
        pairs = zip(self.steps, other.steps, strict=True)
        steps = tuple(evolve(step, printed=shown.printed) for step, shown in pairs)
        return evolve(self, steps=steps, about={**other.about, **self.about})

    def violations_at(self, step: int) -> tuple[Violation, ...]:
        """Return the violations in *step*; 0 is the initial state."""
        return tuple(violation for violation in self.violations if violation.step == step)
