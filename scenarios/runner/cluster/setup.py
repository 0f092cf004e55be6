"""The system of a run, and how a scenario reads its states and its messages."""

from __future__ import annotations

import re
from collections.abc import Collection, Hashable, Mapping, Sequence
from typing import ClassVar, Final

from checker.model.abilities import abilities_of
from checker.model.describing.message_text import describe_message, kind_of
from checker.model.faults.write_faults import FINISH_WRITE
from checker.model.network import Posting, rules_of
from checker.model.properties import Property
from checker.model.scripted_events import scripted_kinds
from checker.model.step_runner import StepObservers, run_step
from checker.model.system import ActorId, EventKind, Local, Message, State, System
from checker.model.temporal import TemporalProperty
from checker.traces.recording import describe_state
from checker.traces.trace import FieldChange
from scenarios.language.diagnostics import did_you_mean
from scenarios.language.loaded import Header
from scenarios.language.text import WORD, is_plain, name_in_line, quoted, unquoted, words_in
from scenarios.language.vocabulary import CONSTANTS, GROUP_SELECTORS, KEYWORDS, STAGES
from scenarios.runner.cluster.values import MISSING, Plain, attribute_of, is_equal
from scenarios.runner.cluster.values import shown as shown_value
from scenarios.runner.errors import ActionError

_SIMPLE_KIND: Final = re.compile(r"[A-Za-z_][\w.-]*( [\w.:=-]+)*")
_SIMPLE_WORD: Final = re.compile(r"(?:[A-Za-z_]\w*=(?![=<>]))?(?!\w+\.[A-Za-z_]|\d{16}|-\d{16})([^\"=<>!\\]|\\[a-z])+")
_NEVER_EVENTS: Final = ("try", "call", "define", "use", "case", "event", "show", "let")


class Setup:
    """A system with its network and its properties. `Dialect` adds the verbs, and is the class to derive from.

    `headers` and `references` have the header lines of a scenario that builds the same setup.
    """

    type_aliases: ClassVar[tuple[str, ...]] = ()
    """The names that `is_of_type` accepts, although no message has them."""
    traced_fields: ClassVar[Mapping[str, str]] = {}
    """The field of a trace that shows a field of a scenario, where their names differ."""

    def __init__(self, system: System, header: Header, needs: Collection[str] = ()) -> None:
        self.system, self.header, self.needs = system, header, needs
        self.actors: Mapping[str, ActorId] = {str(actor): actor for actor in system.actors}
        self.kinds: Mapping[str, EventKind] = {kind.name: kind for kind in system.local_kinds}
        self.network: str = header.network or abilities_of(system).network or "unordered"
        self.network_rules = rules_of(self.network)
        self.seed = header.seed or 0
        self.own_properties: tuple[Property, ...] = ()
        self.temporal_properties: tuple[TemporalProperty, ...] = ()
        self.references: Sequence[tuple[str, str]] = ()  # the headers that name code, with whole paths
        self.headers: dict[str, str] = {}
        self.completes_writes = False  # at once, because only a `sweep` has made the disks slow

    def kind(self, name: str) -> EventKind | None:
        """Return the event *name*, which may be one that only a line asks for, or None."""
        if name in self.kinds:
            return self.kinds[name]
        return next((kind for kind in scripted_kinds(self.system, [name]) if kind.name == name), None)

    def add_kind(self, kind: EventKind) -> None:
        """Allow an event that the system takes on request, but does not offer to searches."""
        self.kinds = {**self.kinds, kind.name: self.kinds.get(kind.name, kind)}

    @property
    def write_kinds(self) -> Sequence[str]:
        """The events that complete a pending write."""
        return (FINISH_WRITE,) if FINISH_WRITE in self.kinds else ()

    @property
    def standard_properties(self) -> tuple[Property, ...]:
        """The properties that every system of the dialect must have."""
        return ()

    @property
    def properties(self) -> tuple[Property, ...]:
        """The properties that must hold after every step."""
        return (*self.standard_properties, *self.own_properties)

    # States

    def field(self, name: str, state: State, field: str) -> Plain:
        """Return *field* of the server *name*: an attribute, a key, or a field that traces show.

        `state` is the whole state, unless it has such a field. Raise ActionError if there is no such field.
        """
        shown = attribute_of(state, "contents") if hasattr(type(state), "WRAPS_CONTENTS") else state
        value = attribute_of(shown, field) if field else MISSING
        if value is not MISSING:
            return value
        if field in ("", "state"):
            return shown
        described = describe_state(self.system, self.actors[name], state)
        if field not in described:
            names = [] if hasattr(shown.__class__, "IS_NAMESPACE") and not vars(shown) else [*described]
            hint = did_you_mean(field, names) or f"it has {', '.join(names) or 'none'}"
            raise ActionError(f"{name} has no field {field!r}; {hint}")
        text = described[field]
        return int(text) if re.fullmatch(r"-?\d+", text) else text

    def own_state(self, state: State) -> Plain:
        """Return the state of the user's own system in *state*. An adapter adds to it."""
        return state

    def is_down(self, name: str, state: State) -> bool:
        """Check whether *name* has crashed: the system has crashes, and *state* allows no further one."""
        if "crash" not in self.kinds:
            return False
        return not run_step(self.system, self.actors[name], state, Local("crash"), StepObservers())

    def comparable(self, servers: Mapping[str, State], acting: Collection[str]) -> Sequence[State]:
        """Return the states as `repeat forever` compares them. The servers *acting* take the steps that repeat."""
        return tuple(servers.values())

    def in_every_round(self, line: str) -> str:
        """Return *line* without the fields that `comparable` leaves out, since they differ from round to round."""
        return line

    def describe_change(self, change: FieldChange) -> str:
        """Return a change of a field in a few words, or an empty text if it follows from other changes."""
        return f"{change.field} {change.before} → {change.after}"

    def describe_output(self, output: Hashable) -> str:
        """Return an output of a step in a few words."""
        return f"returns {output}"

    def remark(self, before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
        """Return the changes between two descriptions of a state, for the comments of a counterexample."""
        return [f"{field}={text}" for field, text in after.items() if before.get(field) != text]

    # Messages

    def message_type(self, message: Message) -> str:
        """Return the type that names *message* in a line, or `any` if it has none."""
        return kind_of(describe_message(self.system, message)) or "any"

    def is_of_type(self, message: Message, text: str, wanted: str) -> bool:
        """Check whether *wanted* is the type of *message*, its class, its field `type`, or its *text*."""
        if wanted in (kind_of(text), message.__class__.__name__, text, message):
            return True
        return is_equal(attribute_of(message, "type"), wanted) or wanted == self.message_type(message)

    def message_field(self, message: Message, name: str) -> Plain:
        """Return the field *name* of *message*, or MISSING. Dots lead into it."""
        value: Plain = message
        for part in name.split("."):
            value = value if value is MISSING else attribute_of(value, part)
        return value

    def answer_of(self, message: Message) -> str | None:
        """Return `grant` or `reject` if *message* is such a response. Only a dialect can know that."""
        return None

    def has_word(self, message: Message, text: str, word: str) -> bool:
        """Check whether *word* is among the words of *text*, which describes *message*."""
        return any(unquoted(word) in (own[0], own[0].strip("'")) for own in words_in(text))

    def words_for(self, message: Message, text: str, rivals: Sequence[Message]) -> Sequence[str]:
        """Return the tests and words that name *message* in a line. *rivals* have the same type and ends."""
        words = [word[0] for word in words_in(text, len(kind_of(text))) if _reads_as_itself(word[0])]
        others = [rival for rival in rivals if rival is not message]
        return [word for word in words if not any(self._confuses(word, message, rival) for rival in others)]

    def _confuses(self, word: str, message: Message, rival: Message) -> bool:
        """Check whether the test *word* may hold for a *rival* that shows another value, as `value='1'` does for 1."""
        name, equals, _ = word.partition("=")
        if not equals:
            return False
        own, other = self.message_field(message, name), self.message_field(rival, name)
        if own is MISSING or other is MISSING:
            return False
        is_alike = is_equal(other, own) or shown_value(other) == shown_value(own)
        return is_alike and f" {word} " not in f" {describe_message(self.system, rival)} "

    # Lines

    def name_in_line(self, name: str) -> str:
        """Return the name of a server as a line writes it."""
        return name_in_line(name, (*KEYWORDS, *GROUP_SELECTORS, *CONSTANTS))

    def event_line(self, kind: str, name: str) -> str:
        """Return the line for a local event, as traces show it: `want ann`, `job it at ann`."""
        if not _SIMPLE_KIND.fullmatch(kind) or kind.split()[0] in _NEVER_EVENTS:
            return f"event {quoted(kind)} {self.name_in_line(name)}"
        return f"{kind}{' at' if ' ' in kind else ''} {self.name_in_line(name)}"

    def choosing_line(self, kind: str, name: str) -> str:
        """Return the line for a local event that has several outcomes. A choice can follow it."""
        return self.event_line(kind, name)

    def sending_line(self, kind: str, name: str, postings: Sequence[Posting]) -> str:
        """Return the line for a local event of which only the messages are known."""
        return self.choosing_line(kind, name)


def _reads_as_itself(word: str) -> bool:
    """Check whether a pattern can have *word*, which is a word of a message's text, without a meaning of its own."""
    name, equals, value = word.rpartition("=")
    is_reserved = value in GROUP_SELECTORS or (not equals and re.split(r"[^\w.-]", word)[0] in (*KEYWORDS, *STAGES))
    is_choice = not name and word.startswith("(")
    is_simple = _SIMPLE_WORD.fullmatch(word) and re.fullmatch(WORD, word) and word.count("'") % 2 == 0
    return bool(is_simple) and is_plain(word) and word.isascii() and not (is_reserved or is_choice)
