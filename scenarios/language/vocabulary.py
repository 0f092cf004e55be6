"""The words of a dialect: its verbs, and the closed lists by which the reader tells a word from a typo.

`Vocabulary()` has the words that work for every system. A dialect adds to them. A list that is None is open: any word
fits, and the run finds out what it means.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cached_property
from typing import Any, Final, NamedTuple, TypeAlias

from attrs import evolve, field, frozen

from scenarios.language.terms import Node, SelectorKind
from scenarios.language.tree import Statement, Try
from scenarios.language.verbs import CLIENTS, GROUPS, Verb, by_name

STAGES: Final = ("sent", "in-flight", "arrived", "handled", "dropped", "held")
MODES: Final = ("sim", "threads", "udp")
NETWORK_BUDGETS: Final = {"drop": "drops", "duplicate": "duplicates", "disconnect": "disconnects"}
PROCESS_STATES: Final = ("paused", "running", "crashed")
GROUP_SELECTORS: Final = frozenset({"all", "*", "others", "majority", "minority"})
SEARCH_LIMITS: Final = ("depth", "states", "time", "steps", "runs")
UNITS: Final[Mapping[str, float]] = {"ms": 1, "s": 1000, "m": 60_000}
CONSTANTS: Final = {"none": None, "true": True, "false": False, "None": None, "True": True, "False": False}
KEYWORDS: Final = frozenset(
    {"after", "and", "any", "as", "at", "because", "before", "by", "count", "eventually", "from", "in", "is", "mark"}
    | {"not", "nth", "on", "or", "quiet", "to", "until", "when", "within"}
)  # fmt: skip
"""Words of the grammar. An actor or a type of message with such a name is written in quotes."""

BUILTIN_PARAMETERS: Final = ("servers", "peers", "quorum")
"""`$servers`, `$peers` (all but one) and `$quorum` (the smallest majority) follow from `servers:`."""

ORIGINAL_VERBS: Final = frozenset(
    {"advance", "always", "await", "call", "campaign", "case", "client", "crash", "cut", "define", "delay", "deliver"}
    | {"disconnect", "disk", "drop", "duplicate", "elect", "event", "eventually", "exchange", "expect", "expire"}
    | {"explore", "flush", "for", "heal", "heartbeat", "hold", "ignore", "isolate", "let", "limit", "never", "note"}
    | {"on", "partition", "pause", "prune", "reach", "reconfigure", "release", "reorder", "repeat", "resend", "restart"}
    | {"resume", "run", "section", "settle", "show", "sometimes", "step", "tick", "timeout", "transfer", "use", "vary"}
    | {"when", "whenever"}
)  # fmt: skip
"""The verbs that are as old as scenarios about users' systems. Never add one.

Only these may win over a user's event of the same name, as in `release all`. Any other verb came later, so
`sweep all` must stay the event.
"""

_COMMON_VERBS: Final = by_name({**GROUPS, **CLIENTS})

Features: TypeAlias = Mapping[str, str | None]
"""Words, each with the feature that it needs, or None."""
Topic: TypeAlias = Mapping[tuple[str, ...], str]
"""Forms that can be copied into a scenario, and their meaning."""


class Grammar(NamedTuple):
    """The rules that a dialect adds to `scenario.lark`, and all rules with which a line or a part of it is read."""

    text: str
    starts: tuple[str, ...]


@frozen(kw_only=True, eq=False, slots=False)
class Vocabulary:
    """The words that a scenario may use."""

    verbs: Mapping[str, Verb] = _COMMON_VERBS
    grammar: str = ""  # rules that are added to `scenario.lark`
    reader: type[Any] | None = None  # the subclass of `LineReader` that reads them
    checks: tuple[Callable[..., None], ...] = ()  # each gets the arguments of `checks.check`
    lints: tuple[Callable[..., None], ...] = ()  # like `checks`, but they only warn, and run without an import too
    needs_of: Callable[[Node], Iterable[str | None]] = lambda _node: ()  # the features that a node of the dialect needs
    on_refused_words: Callable[[Iterable[str]], None] = lambda _words: None  # gets those of the lines with errors
    is_open: bool = False  # the system was not imported, so its actors and events are unknown

    actors: tuple[str, ...] = ()
    default_servers: int = 0  # without `servers:` and without actors
    name_patterns: Mapping[SelectorKind, str] = field(factory=dict)  # of further servers, and of clients
    role_selectors: Collection[str] = ()
    roles: Features = field(factory=lambda: dict.fromkeys(PROCESS_STATES))
    fields: Features | None = None
    events: tuple[str, ...] = ()  # the kinds of local events that are verbs
    budgets: Mapping[str, str | None] = field(factory=dict)  # of each kind that `vary` takes
    limits: tuple[str, ...] = ()  # beside the budgets and `SEARCH_LIMITS`

    message_types: Features | None = None
    message_fields: Collection[str] | None = None
    message_words: Collection[str] | None = None
    marks: Collection[str] | None = None
    invariants: Collection[str] = ("no_handler_error", "deterministic_step")
    facets: tuple[str, ...] = ("state", "messages")

    headers: Collection[str] = ("network", "eventually", "recovered", "fairness", "settings")  # the optional ones
    features: Collection[str] = ()
    built: frozenset[str] = frozenset()  # the features that the system has; a file that needs another is skipped
    left_out: frozenset[str] = frozenset()  # by `without`; a file that requires one of these is skipped
    settings: tuple[str, ...] = ()  # the names of those that the system declares
    options: Features = field(factory=dict)
    option_needs: Mapping[str, str] = field(factory=dict)  # the feature that `name=value` needs
    option_values: Mapping[str, tuple[str, str]] = field(factory=dict)  # as a pattern, and in words
    catalogue: Callable[[], Collection[str]] = tuple  # returns the ids that `covers:` takes

    synonyms: Mapping[str, Mapping[str, str]] = field(factory=dict)  # by list, then by our word: those of other tools
    other_lines: Mapping[str, str] = field(factory=dict)  # by a line of ours: the verbs that other tools have for it
    rewrites: tuple[tuple[str, str], ...] = ()  # like `hints.REWRITES`
    advice: tuple[tuple[str, str], ...] = ()  # like `hints.ADVICE`
    conditions: Topic = field(factory=dict)
    patterns: Topic = field(factory=dict)

    @cached_property
    def rules(self) -> Grammar:
        """The grammar of the dialect."""
        rules = {verb.rule for verb in (*self.verbs.values(), *_COMMON_VERBS.values())} - {"call"}
        parts = {"value", "varied", *re.findall(r"^(outcome|row):", self.grammar, re.MULTILINE)}
        return Grammar(self.grammar, tuple(sorted(rules | parts)))

    @cached_property
    def statement_verbs(self) -> tuple[str, ...]:
        """The first words of statements."""
        return (*(name for name, verb in self.verbs.items() if verb.place != "option"), "try")

    @cached_property
    def option_verbs(self) -> tuple[str, ...]:
        """The first words of the lines below `explore` and `reach`."""
        return tuple(name for name, verb in self.verbs.items() if verb.place != "statement")

    @cached_property
    def _verbs_by_node(self) -> Mapping[type[Statement] | None, Verb]:
        return {node: verb for verb in self.verbs.values() for node in (verb.node, verb.table)}

    def verb_of(self, statement: Statement) -> Verb:
        """Return the row of *statement*; for a `try`, the row of its inner statement."""
        if isinstance(statement, Try):
            return self.verb_of(statement.statement)
        return self._verbs_by_node.get(type(statement)) or _COMMON_VERBS["event"]

    def selector_kind(self, word: str) -> SelectorKind | None:
        """Return the kind of servers or clients that *word* selects, or None if it selects none."""
        if word in GROUP_SELECTORS:
            return "group"
        if word in self.actors:
            return "server"
        for kind, pattern in self.name_patterns.items():
            if re.fullmatch(pattern, word):
                return kind
        return "role" if word in self.role_selectors else None

    @property
    def ignorable(self) -> set[str]:
        """The names that `--ignore` and `ignore:` accept. No result means anything without deterministic steps."""
        return {*self.invariants, "recovers"} - {"deterministic_step", "unchanged_input"}

    def extended(self, *, invariants: Iterable[str]) -> Vocabulary:
        """Return this vocabulary with more invariants."""
        added = tuple(invariants)
        return evolve(self, invariants=(*self.invariants, *added)) if added else self
