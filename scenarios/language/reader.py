"""Turns parse trees into nodes. Each rule of the grammar has a method that is named after it, or a row in a table.

The methods for parts (`value`, `pattern`, conditions) return nodes. The methods for whole lines return keyword
arguments for the verb's tree class, so verbs of the same form share a rule.

These methods also check the closed lists. They report an unknown word and continue, so one line can give several
errors. A file with errors never runs, so the value returned after an error does not matter.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from types import MappingProxyType
from typing import Any, ClassVar, cast

from attrs import evolve, frozen
from lark import Token, Tree

from checker.model.environment import is_environment
from checker.model.faults.without import event_hint
from checker.model.faults.write_faults import armed_by
from scenarios.language.bounds import Diagnostics
from scenarios.language.diagnostics import Diagnostic, Severity, Suggestion, Via, did_you_mean, suggest, suggestion_of
from scenarios.language.hints import suggest_word
from scenarios.language.layout import CodeLine, SourceLine, expand, variables
from scenarios.language.parsing import SyntaxProblem, parse_line, typed_sign
from scenarios.language.terms import (
    Amount,
    And,
    Compare,
    Condition,
    Contains,
    Count,
    Duration,
    FieldRef,
    InvariantHolds,
    Items,
    Key,
    MarkSeen,
    MessageCount,
    MessageIs,
    MessageTest,
    Node,
    Not,
    Number,
    Operator,
    Or,
    Pattern,
    Quiet,
    Received,
    RoleIs,
    Selector,
    SelectorKind,
    Selectors,
    Span,
    Stage,
    Starts,
    Text,
    Unchanged,
    Value,
    Word,
)
from scenarios.language.text import STRING, is_string, split_at, unquoted, words_in
from scenarios.language.tree import LimitItem, PauseAtMessage, PauseOnMessage, PausePoint, PauseWhen, VaryItem
from scenarios.language.vocabulary import NETWORK_BUDGETS, SEARCH_LIMITS, STAGES, UNITS, Vocabulary

Parts = dict[str, Any]  # Any: keyword arguments of whichever class the verb makes
_LARGEST_NUMBER_DIGITS = 15
_CONDITIONS = "`raftframe help conditions` lists the forms of a condition"
_ANY_TYPE = "`any` matches all types"
_PATH_PART = re.compile(rf'\. *(\w+)|\[((?:{STRING}|[^\]"])*)\]')

_NODES: Mapping[str, type[Node]] = {
    "negation": Not,
    "quiet": Quiet,
    "received": Received,
    "contains": Contains,
    "starts": Starts,
    "unchanged": Unchanged,
    "on_condition": PauseWhen,
    "on_message": PauseOnMessage,
}
"""Rules whose parts are the attributes of a node."""

_KEYWORDS: Mapping[str, tuple[str, ...]] = {
    "from_server": ("source",),
    "to_server": ("target",),
    "disconnect": ("first", "second"),
    "advance": ("duration",),
    "one_pattern": ("pattern",),
    "delay": ("pattern", "amount"),
    "hold": ("pattern", "name"),
    "run": ("condition", "within"),
    "expect": ("condition", "because"),
    "whenever": ("cause", "effect", "because"),
    "let": ("name", "value"),
    "when": ("condition",),
    "reach": ("condition", "within"),
}
"""Rules whose parts are keyword arguments, and the names of these."""


@frozen
class LineContext:
    """The context that errors of a line need: the `call` and `use` lines that led to it, and the diagnostics to add
    to.
    """

    vocabulary: Vocabulary
    found: Diagnostics
    chain: tuple[Via, ...] = ()

    def reader(self, line: SourceLine, values: Mapping[str, str] = MappingProxyType({})) -> LineReader:
        """Return a reader of *line* with the parameters *values* filled in. Raise BoundReached if that is too much."""
        reader: type[LineReader] = self.vocabulary.reader or LineReader
        return reader(expand(line, values), self)


class LineReader:
    """Reads one line. A dialect adds methods for its rules in a subclass."""

    field_word: ClassVar[re.Pattern[str] | None] = None  # the words of a command that stand for a field
    keyword_rules: ClassVar[Mapping[str, tuple[str, ...]]] = _KEYWORDS

    def __init__(self, line: CodeLine, context: LineContext) -> None:
        context.found.count(line, context.chain)
        self.line = line
        self._context = context
        self.vocabulary = context.vocabulary
        self.clean = True

    def error(self, message: str, span: Span, label: str = "", notes: tuple[str, ...] = ()) -> None:
        self.clean = False
        self._report(Severity.ERROR, message, span, label, notes)

    def _report(self, severity: Severity, message: str, span: Span, label: str, notes: tuple[str, ...] = ()) -> None:
        source, chain = self.line.source.raw, self._context.chain
        self._context.found.add(Diagnostic(severity, message, span, source, None, label, notes, chain, self.line.used))

    def count_again(self) -> None:
        """Count the line as read once more. Raise BoundReached if that is too much."""
        self._context.found.count(self.line, self._context.chain)

    def warn(self, message: str, span: Span, label: str = "") -> None:
        self._report(Severity.WARNING, message, span, label)

    def check_variables(self, known: Collection[str], parameters: Collection[str] = ()) -> set[str]:
        """Return the variables of the line, and report those that are not *known*. Hints also offer *parameters*."""
        matches = list(variables(self.line.text))
        for match in matches:
            if match[1] not in known:
                hint = suggest(match[0], {f"${name}" for name in (*known, *parameters)})
                self.error(f"unknown parameter `{match[0]}`", self.line.span(*match.span()), hint)
        return {match[1] for match in matches}

    def read(self, rule: str, start: int, syntax: str) -> Any:
        """Read the line from *start* with the grammar's *rule*, and return keyword arguments or a node.

        Report a syntax error and return None.
        """
        try:
            return self._part(rule, start)
        except SyntaxProblem as problem:
            self._report_syntax(problem if rule != "eventually" else self._misspelt_always(start) or problem, syntax)
        except RecursionError:
            self.error("nested too deeply", self.line.span())
        return None

    def fits(self, rule: str, start: int) -> bool:
        """Check whether *rule* can read the line from *start*. Report nothing."""
        try:
            parse_line(self.vocabulary, rule, " " * start + self.line.text[start:])
        except SyntaxProblem:
            return False
        return True

    def _part(self, rule: str, start: int, end: int | None = None) -> Any:
        """Read `text[start:end]` with *rule*. Raise SyntaxProblem if it does not fit."""
        return self._node(parse_line(self.vocabulary, rule, " " * start + self.line.text[start:end]))

    def _report_syntax(self, problem: SyntaxProblem, syntax: str) -> None:
        span = self.line.span(problem.start, problem.end)
        forms = (_CONDITIONS,) if "C" in syntax.split() and not problem.hint else ()
        self.error(problem.message, span, problem.hint, (f"write: {syntax}", *forms))

    def _misspelt_always(self, start: int) -> SyntaxProblem | None:
        """Return the problem that the first word from *start* on should be `always`, if it looks so.

        The grammar takes it for the name of a server, and complains about the end of the line.
        """
        word = re.match(r" *(\w+)", self.line.text[start:])
        hint = "" if word is None or word[1] == "always" else did_you_mean(word[1], ("always",))
        if word is None or not hint:
            return None
        return SyntaxProblem(f"unexpected `{word[1]}`", start + word.start(1), start + word.end(1), hint)

    def _node(self, parsed: Tree[Token]) -> Any:
        parts = [self._node(part) if isinstance(part, Tree) else part for part in parsed.children]
        span = self.line.span() if parsed.meta.empty else self.line.span(parsed.meta.start_pos, parsed.meta.end_pos)
        if parsed.data in _NODES:
            return _NODES[parsed.data](*parts, span=span)
        if parsed.data in self.keyword_rules:
            return dict(zip(self.keyword_rules[parsed.data], map(self._argument, parts), strict=True))
        return getattr(self, f"_{parsed.data}")(span, *parts)

    def _argument(self, part: Any) -> Any:
        if isinstance(part, Selector):
            return self._one_server(part)
        return str(part) if isinstance(part, Token) else part

    def _at(self, token: Token) -> Span:
        return self.line.span(token.start_pos or 0, token.end_pos)

    def _choose(self, kind: str, token: Token, choices: Collection[str] | None, other_way: str = "") -> str:
        """Return the word without quotes, and report it unless it is one of *choices*. None allows any word.

        If no choice is similar, the error names *other_way* too.
        """
        word = unquoted(str(token))
        if choices is not None and word not in choices:
            hint = event_hint(word) or suggest_word(kind, word, choices, self.vocabulary)
            notes = (other_way,) if other_way and not isinstance(hint, Suggestion) else ()
            self.error(f"unknown {kind} `{word}`", self._at(token), hint, notes)
        return word

    def _closed(self, choices: Collection[str] | None) -> Collection[str] | None:
        """Return *choices*, or None if the system, which was not imported, may have others."""
        return None if self.vocabulary.is_open else choices

    def _token(self, start: int, end: int) -> Token:
        return Token("WORD", self.line.text[start:end], start_pos=start, end_pos=end)

    def _integer(self, token: Token) -> int:
        if len(token) > _LARGEST_NUMBER_DIGITS:
            self.error("number too large", self._at(token), f"the maximum is {_LARGEST_NUMBER_DIGITS} digits")
            return 0
        return int(token)

    # --- values -------------------------------------------------------------------------------------------------------

    def _selector(self, span: Span, token: Token) -> Selector:
        if token.startswith("$"):
            return Selector(str(token[1:]), "variable", span=span)
        name = unquoted(str(token))
        is_actor = is_string(token) and (name in self.vocabulary.actors or self.vocabulary.is_open)
        kind = "server" if is_actor else self.vocabulary.selector_kind(name)
        # Other words may be values or invariants. Where only servers fit, `_servers_only` rejects them.
        return Selector("all" if token == "*" else name, cast(SelectorKind, kind or "word"), span=span)

    def _servers_only(self, selectors: Collection[Selector | None]) -> Selectors:
        kept = tuple(selector for selector in selectors if selector is not None)
        for selector in kept:
            if is_word(selector) and not self.vocabulary.is_open:
                self.error(f"`{selector.name}` is not a server", selector.span, self._suggest_server(selector.name))
        return kept

    def _suggest_server(self, word: str) -> str:
        actors, number = self.vocabulary.actors, re.search(r"\d+$", word)
        if numbered := [actor for actor in actors if number and actor.endswith(number[0])]:
            return suggestion_of(numbered[0])
        return suggest(
            word, (*actors, *(one for one in self.vocabulary.role_selectors if one[-1] != "s"), "others", "all")
        )

    def _one_server(self, selector: Selector) -> Selector:
        return self._servers_only((selector,))[0]

    def _field(self, span: Span, *parts: Any) -> FieldRef:
        path: list[str | Key] = []
        name, offset = "", parts[-1].start_pos
        for part in _PATH_PART.finditer(parts[-1]):
            start, end = (offset + place for place in part.span(1 if part[1] else 2))
            if not part[1]:
                path.append(Key(self._word_value(self._token(start, end)), part[2], span=self.line.span(start, end)))
            elif part.start():
                path.append(part[1])
            else:
                other_way = f"for a field of the application, write: state.{part[1]}"
                name = self._choose("field", self._token(start, end), self._closed(self.vocabulary.fields), other_way)
        if not name and self._closed(self.vocabulary.fields) is not None:
            self.error("a field must come before the brackets", self._at(parts[-1]), "write: .state[...]")
        return FieldRef(self._servers_only(parts[:-1]), name, tuple(path), span=span)

    def _value(self, span: Span, first: Any, path: Token | None = None) -> Value:
        if path is not None:
            return self._field(
                span, self._selector(self._at(first), first) if isinstance(first, Token) else first, path
            )
        if isinstance(first, Selector) and is_word(first):
            return Word(first.name, span=span)
        return first if isinstance(first, Value) else self._literal(span, first)

    def _word_value(self, word: Token) -> Value:
        """Return the value in a test of a message or in a key. A word that is no value of the language is a text."""
        start, end = word.start_pos or 0, word.end_pos
        owner = re.match(r"[\w$]+(?=\.[A-Za-z_])", word)
        is_field = owner is not None and (word[0] == "$" or self.vocabulary.selector_kind(owner[0]))
        if is_field or (re.fullmatch(rf"-?\d+(\.\d+)?|\$?[A-Za-z_]\w*|{STRING}", word.strip()) and word.isascii()):
            return cast(Value, self._part("value", start, end))
        if re.fullmatch(r"\[[\w, ]*\]", word) and word.isascii():
            with suppress(SyntaxProblem):
                return cast(Value, self._part("value", start, end))
        is_in_apostrophes = re.fullmatch(r"'[^']*'", word) is not None
        return Text(word[1:-1] if is_in_apostrophes else unquoted(str(word)), span=self._at(word))

    def _literal(self, span: Span, token: Token) -> Value:
        if token.type == "NUMBER":
            return Number(self._integer(token), span=span)
        if token.type == "DECIMAL":
            return Number(float(token) if "." in token else self._integer(token), span=span)
        if token.type == "LENGTH":
            return self._duration(token)
        return Text(unquoted(token), span=span)

    def _duration(self, token: Token) -> Duration:
        digits = token.rstrip("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")
        unit = token[len(digits) :]
        try:
            number = float(digits) if len(digits) <= _LARGEST_NUMBER_DIGITS else 0.0
        except ValueError:
            number, unit = 0.0, token
        if unit not in UNITS:
            self.error(f"unknown unit `{unit}`", self._at(token), suggest(unit, tuple(UNITS)))
        return Duration(round(number * UNITS.get(unit, 1)), span=self._at(token))

    def _length(self, _span: Span, token: Token) -> Duration:
        return self._duration(token)

    def _count(self, span: Span, token: Token) -> Count:
        if token.type == "NUMBER":
            return Number(self._integer(token), span=span)
        return Selector(str(token[1:]), "variable", span=span)

    def _amount(self, span: Span, first: Any, unit: Token | None = None) -> Amount:
        if unit is None:
            duration = self._duration(first)
            return Amount(Number(duration.milliseconds, span=span), "ms", span=span)
        word = unit if unit.endswith("s") else f"{unit}s"
        if word not in ("steps", "ticks"):
            self.error(f"unknown unit `{unit}`", self._at(unit), suggest(unit, ("steps", "ticks")))
        return Amount(first, "ticks" if word == "ticks" else "steps", span=span)

    def _half(self, _span: Span, *items: Value) -> tuple[Value, ...]:
        return items

    def _list(self, span: Span, first: tuple[Value, ...], second: tuple[Value, ...] | None) -> Value:
        if second is not None:
            self.error("unexpected `|` in a list", span, "separate its items by commas")
        return Items(first, span=span)

    # --- patterns -----------------------------------------------------------------------------------------------------

    def _nth(self, _span: Span, count: Count) -> Parts:
        if count == Number(0):
            self.error("`nth` counts from 1", count.span, "write: nth 1")
        return {"nth": count}

    def _route(self, _span: Span, source: Token, target: Selector) -> Parts:
        return {
            "source": self._one_server(self._selector(self._at(source), source)),
            "target": self._one_server(target),
        }

    def _message_test(self, span: Span, name: Token, operator: Token, value: Token) -> MessageTest:
        self._choose("field of a message", name, self._closed(self.vocabulary.message_fields))
        return MessageTest(str(name), operator_of(operator), self._word_value(value), str(value), span=span)

    def _untyped(self, span: Span, *qualifiers: Parts | MessageTest | Token) -> Pattern:
        return self._pattern(span, None, *qualifiers)

    def _pattern(self, span: Span, kind: Token | None, *qualifiers: Parts | MessageTest | Token | None) -> Pattern:
        """Read a pattern. Its last words may belong to the verb, which then takes them away."""
        named: Parts = {}
        for qualifier in qualifiers:
            if isinstance(qualifier, dict):
                for key in named.keys() & qualifier.keys():
                    self.error(f"the pattern has two restrictions of its {key}", span, "remove one")
                named |= qualifier
        types = self._closed(self.vocabulary.message_types)
        name = "any" if kind is None or kind == "any" else self._choose("message type", kind, types, _ANY_TYPE)
        tests = tuple(test for test in qualifiers if isinstance(test, MessageTest))
        words = [word for word in qualifiers if isinstance(word, Token)]
        for word in words:
            self._check_message_word(word)
        return Pattern(name, tests=tests, words=tuple(map(str, words)), **named, span=span)

    def _check_message_word(self, word: Token) -> None:
        """Report *word* if no message has it, and the line has no other use for it."""
        known, text = self._closed(self.vocabulary.message_words), self.line.text
        is_stage = word in STAGES and text[word.end_pos :].lstrip().startswith(")")
        is_of_verb = re.match(r"(try +)?deliver ", text) and (word == "all" or word.startswith("("))
        is_of_verb = is_of_verb or (word == "reversed" and re.match(r"(try +)?resend ", text))
        if not is_string(word) and (sign := typed_sign(word)) is not None:
            self.error(sign.message, self._at(word), sign.hint)
        elif known is not None and word not in known and not is_stage and not is_of_verb and not typed_sign(text):
            is_counted = "count(" in text.replace(" ", "")
            hint = suggest_word("stage", word, (*known, *(STAGES if is_counted else ("all",))), self.vocabulary)
            hint = f"write `from {word}` or `to {word}`" if self.vocabulary.selector_kind(word) else hint
            self.error(f"unexpected `{word}`", self._at(word), hint)

    # --- conditions ---------------------------------------------------------------------------------------------------

    def _disjunction(self, span: Span, *parts: Condition) -> Or:
        return Or(parts, span=span)

    def _conjunction(self, span: Span, *parts: Condition) -> And:
        return And(parts, span=span)

    def _stage(self, token: Token) -> Stage:
        return cast(Stage, self._choose("stage", token, STAGES))

    def _message_count(self, span: Span, pattern: Pattern, operator: Token, value: Value) -> MessageCount:
        if not pattern.words or pattern.words[-1] not in STAGES:
            return MessageCount(pattern, operator_of(operator), value, span=span)
        shorter, stage = evolve(pattern, words=pattern.words[:-1]), cast(Stage, pattern.words[-1])
        return MessageCount(shorter, operator_of(operator), value, stage, span=span)

    def _message_is(self, span: Span, pattern: Pattern, negated: Token | None, stage: Token) -> MessageIs:
        return MessageIs(pattern, self._stage(stage), negated is not None, span=span)

    def _state_is(self, span: Span, *parts: Any) -> Condition:
        subjects, negated, word = parts[:-2], parts[-2] is not None, parts[-1]
        if subjects[0].name in ("any", *(self.vocabulary.message_types or ())):
            return MessageIs(Pattern(subjects[0].name, span=subjects[0].span), self._stage(word), negated, span=span)
        if self.vocabulary.selector_kind(word) == "server" and word not in self.vocabulary.roles:
            hint = f"write: {word} is {subjects[0].name}"
            self.error(f"`{word}` is a server, not a role", self._at(word), hint)
            return RoleIs((), str(word), span=span)
        role = self._choose("role", word, self.vocabulary.roles)
        return RoleIs(self._servers_only(subjects), role, negated, span=span)

    def _compare(self, span: Span, left: FieldRef, operator: Token, right: Value) -> Compare:
        return Compare(left, operator_of(operator), right, span=span)

    def _mark_seen(self, span: Span, mark: Token, *servers: Selector | None) -> MarkSeen:
        return MarkSeen(
            self._choose("mark", mark, self._closed(self.vocabulary.marks)), self._servers_only(servers), span=span
        )

    def _invariant(self, span: Span, name: Token) -> InvariantHolds:
        known = self._closed(self.vocabulary.invariants)
        return InvariantHolds(self._choose("invariant", name, known, _CONDITIONS), span=span)

    # --- lines: events, messages, flow --------------------------------------------------------------------------------

    def _servers(self, _span: Span, *servers: Selector) -> Parts:
        return {"servers": self._servers_only(servers)}

    _maybe_servers = _servers

    def _step(self, _span: Span, count: Count | None) -> Parts:
        return {} if count is None else {"count": count}

    def _event(self, _span: Span, kind: Token, actors: Parts) -> Parts:
        kinds = {*self.vocabulary.events, *self.vocabulary.budgets}  # also those that have a verb in a dialect
        if armed_by(name := unquoted(kind)) or is_environment(name):  # these take any number
            kinds.add(name)
        return {"kind": self._choose("event", kind, self._closed(kinds)), **actors}

    def _elapse_for(self, _span: Span, amount: Amount) -> Parts:
        if amount.unit not in ("ms", "ticks"):
            self.error("`elapse` counts time or ticks", amount.span, "write: elapse for 2s")
        return {"amount": amount}

    def _actors(self, _span: Span, *parts: Any) -> Parts:
        choice = None if parts[-1] is None else unquoted(parts[-1][1:-1])
        return {"servers": self._servers_only(parts[:-1]), "choice": choice}

    def _client_command(self, _span: Span, client: Token, rest: Token) -> Parts:
        if not re.fullmatch(r"c[1-9]\d*", client):
            self.error(f"`{client}` is not a client", self._at(client), "clients are c1, c2, ...")
        words = words_in(self.line.text, rest.start_pos or 0)
        last = max((place for place, word in enumerate(words[:-1]) if word[0] in ("to", "at")), default=0)
        if not last:
            raise SyntaxProblem("expected a command, and `to` with a server", words[0].start(), len(self.line.text), "")
        return {"client": str(client), "words": self._texts(words[:last]), **self._part("actors", words[last].end())}

    def _texts(self, words: Sequence[re.Match[str]]) -> tuple[Value, ...]:
        """Return values whose texts, one after the other, are the text of *words*."""
        values: list[Value] = []
        for word in words:
            span, done = self.line.span(*word.span()), 0
            values += [Text(" ", span=span)] * bool(values)
            if self.field_word is not None and self.field_word.fullmatch(word[0]):
                values.append(self._part("value", *word.span()))
                continue
            for variable in variables(word[0]):
                values += [
                    Text(word[0][done : variable.start()], span=span),
                    Selector(variable[1], "variable", span=span),
                ]
                done = variable.end()
            values.append(Text(unquoted(word[0][done:]), span=span))
        return tuple(values)

    def _texts_of_rest(self, rest: Token | None) -> tuple[Value, ...]:
        return () if rest is None else self._texts(words_in(self.line.text, rest.start_pos or 0))

    def _deliver(self, _span: Span, pattern: Pattern) -> Parts:
        return split_pattern(pattern, "all", "every")

    def _reorder(self, span: Span, pattern: Pattern, *numbers: Token) -> Parts:
        order = tuple(self._integer(number) for number in numbers)
        if sorted(order) != list(range(1, len(order) + 1)):
            self.error(
                f"the order must have each number from 1 to {len(order)} once", span, "write: reorder P as 3, 1, 2"
            )
        return {"pattern": pattern, "order": order}

    def _release(self, _span: Span, name: Token) -> Parts:
        return {"name": None if name == "all" else str(name)}

    def _pause(self, span: Span, *parts: Any) -> Parts:
        point: PausePoint | None = parts[-1]
        if len(parts) == 1 and point is not None and not isinstance(point, PauseOnMessage):
            example = f"pause {next(iter(self.vocabulary.actors), 'all')} {self.line.text.partition('pause ')[2]}"
            self.error("this pause point needs a server", span, f"write: {example}")
        return {"servers": self._servers_only(parts[:-1]), "point": point}

    def _at_message(self, span: Span, side: Token, moment: Token, pattern: Pattern) -> PauseAtMessage:
        self._choose("moment", moment, ("sending", "receiving", "handling"))
        return PauseAtMessage(cast(Any, str(side)), cast(Any, str(moment)), pattern, span=span)

    # --- lines: faults ------------------------------------------------------------------------------------------------

    def _group(self, _span: Span, *servers: Selector) -> Selectors:
        return self._servers_only(servers)

    def _groups(self, _span: Span, *parts: Any) -> Parts:
        groups = tuple(part for part in parts if isinstance(part, tuple))
        return {"groups": groups, "one_way": any(isinstance(part, Token) for part in parts)}

    _maybe_groups = _groups

    # --- lines: white box, checks -------------------------------------------------------------------------------------

    def _show(self, _span: Span, *words: Selector) -> Parts:
        facets = self.vocabulary.facets
        selectors = tuple(word for word in words if word.name not in facets or word.kind == "server")
        for selector in selectors:
            if is_word(selector) and not self.vocabulary.is_open:
                self.error(f"unknown facet `{selector.name}`", selector.span, suggest(selector.name, facets))
        return {"servers": selectors, "facets": tuple(word.name for word in words if word not in selectors)}

    def _eventually(
        self, _span: Span, always: Token | None, condition: Condition, within: Amount | None, because: str | None
    ) -> Parts:
        return {"condition": condition, "lasting": always is not None, "within": within, "because": because}

    def _because(self, _span: Span, text: Token) -> str:
        return unquoted(text)

    def _watch(self, _span: Span, *parts: Condition | None) -> Parts:
        return {"conditions": parts[:-1], "until": parts[-1]}

    def _ignore(self, _span: Span, name: Token) -> Parts:
        return {"name": self._choose("invariant", name, self._closed(self.vocabulary.invariants))}

    # --- lines: structure and search ----------------------------------------------------------------------------------

    def _quoted(self, _span: Span, text: Token) -> Parts:
        return {"text": unquoted(text)}

    def _repeat(self, _span: Span, count: Count | Token) -> Parts:
        if not isinstance(count, Token):
            return {"count": count}
        if count != "forever":
            hint = did_you_mean(count, ("forever",)) or "write: repeat 3, or repeat forever"
            self.error(f"`{count}` is not a number of times", self._at(count), hint)
        return {"count": None}

    def _sweep(self, _span: Span, fault: Token, server: Selector, point: Count | None) -> Parts:
        word = self._choose("fault", fault, ("crash", "power_failure", "fail"))
        return {"fault": word, "server": self._one_server(server), "point": point}

    def _for(self, _span: Span, name: Token, *items: Value) -> Parts:
        return {"name": str(name), "items": items}

    def _define(self, _span: Span, name: Token, *parameters: Token) -> Parts:
        return {"name": str(name), "parameters": tuple(str(token[1:]) for token in parameters)}

    def _explore(self, _span: Span, name: Token | None = None) -> Parts:
        return {"name": "" if name is None else " ".join(name.split())}

    def _vary(self, _span: Span, rest: Token) -> Parts:
        items, start = [], rest.start_pos or 0
        for text in split_at(rest, ","):
            words = words_in(self.line.text, start, start + len(text))
            if not words:
                raise SyntaxProblem("expected a kind of event", start, start + 1, "remove a comma")
            kind, span = self._token(*words[0].span()), self.line.span(words[0].start(), words[-1].end())
            self._choose("kind of event", kind, self._closed(("deliver", *self.vocabulary.budgets)))
            items.append(self._vary_item(span, unquoted(str(kind)), words))
            start += len(text) + 1
        return {"items": tuple(items)}

    def _vary_item(self, span: Span, kind: str, words: Sequence[re.Match[str]]) -> VaryItem:
        """Read one item of `vary`. *words* begin with its kind."""
        start, end = words[0].end(), words[-1].end()
        first = unquoted(words[1][0]) if len(words) > 1 else "all"
        if kind in ("deliver", *NETWORK_BUDGETS) and first[:1] != "$" and not self.vocabulary.selector_kind(first):
            return VaryItem(kind, **self._part("one_pattern", start, end), span=span)
        return VaryItem(kind, **self._part("varied", start, end), span=span)

    def _varied(self, _span: Span, *parts: Selector | None) -> Parts:
        return {"servers": self._servers_only(parts[:-1]), "target": self._argument(parts[-1])}

    def _limit_item(self, span: Span, kind: Token, amount: Token) -> LimitItem:
        budgets = filter(None, self.vocabulary.budgets.values())
        self._choose("limit", kind, self._closed({*SEARCH_LIMITS, *self.vocabulary.limits, *budgets}))
        at = self._at(amount)
        value = self._count(at, amount) if amount.type == "VARIABLE" else self._literal(at, amount)
        if not isinstance(value, Selector) and isinstance(value, Duration) != (kind == "time"):
            needed, example = ("a duration", "10s") if kind == "time" else ("a number", "3")
            self.error(f"`{kind}` needs {needed}", at, f"write: {kind} {example}")
        return LimitItem(unquoted(str(kind)), cast(Any, value), span=span)

    def _limit(self, _span: Span, *items: LimitItem) -> Parts:
        return {"items": items}

    def _conditions(self, _span: Span, *conditions: Condition) -> Parts:
        return {"conditions": conditions}

    def _on(self, _span: Span, *parts: Token | None) -> Parts:
        tokens = {part.type: part for part in parts if part is not None}
        return {"write": unquoted(tokens["STRING"]) if "STRING" in tokens else None, "minimise": "MINIMISE" in tokens}


def operator_of(token: Token) -> Operator:
    """Return the comparison in *token*. `=` means `==`."""
    return cast(Operator, "==" if token == "=" else str(token))


def split_pattern(pattern: Pattern, word: str, flag: str) -> Parts:
    """Take the `(choice)` and the verb's own *word* off the end of *pattern*. *flag* says whether it had the word."""
    words = list(pattern.words)
    choice = unquoted(words.pop()[1:-1]) if words and words[-1][0] + words[-1][-1] == "()" else None
    if has_word := words[-1:] == [word]:
        words.pop()
    return {"pattern": evolve(pattern, words=tuple(words)), flag: has_word, "choice": choice}


def is_word(selector: Selector) -> bool:
    """Check whether the grammar took a word for *selector* that selects no server."""
    return cast(str, selector.kind) == "word"
