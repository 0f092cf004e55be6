"""Reads the rules of `raft.lark`, and the commands of clients.

A command is the user's text. It reaches the application as it stands, with three exceptions: a word that is one string
loses its quotes, `$name` is the value of a variable, and a word such as `s1.commit` is the value of this field.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any, ClassVar, Final, cast

from attrs import evolve
from lark import Token

from checker.raft.deadlines import METRICS
from scenarios.language.diagnostics import suggest
from scenarios.language.hints import has_similar, suggest_word
from scenarios.language.parsing import SyntaxProblem
from scenarios.language.reader import LineReader, Parts, is_word, operator_of, split_pattern
from scenarios.language.terms import (
    Amount,
    Condition,
    FieldRef,
    Items,
    Number,
    Pattern,
    Selector,
    Selectors,
    Span,
    Value,
    Word,
)
from scenarios.language.text import is_plain, is_string, quoted, split_at, unquoted, words_in
from scenarios.language.tree import VaryItem
from scenarios.raft.tree import (
    Change,
    CommittedMatch,
    Has,
    LeaderCount,
    LogLine,
    LogsMatch,
    LogTerms,
    Outcome,
    OutcomeIs,
    PauseOn,
    ProgressIs,
    TakesCommands,
    VaryRequest,
    Voters,
)
from scenarios.raft.words import (
    AGAIN,
    ANY_OUTCOME,
    DISK_KINDS,
    FIELDS,
    MESSAGE_TYPES,
    OUTCOMES,
    ROLE_SELECTORS,
    ROLES,
    SETTABLE,
    TIMERS,
)

_FIELD_WORD: Final = re.compile(rf"(s[1-9]\d*|leader|follower|candidate|\$\w+)\.({'|'.join(FIELDS)})")
_TARGET: Final = re.compile(rf"s[1-9]\d*|\$\w+|{'|'.join((*ROLE_SELECTORS, 'others', 'majority', 'minority'))}")
_HEADINGS: Final = ("to", "via", "at")  # traces of a search say `at`


def written_command(text: str) -> str:
    """Return the words with which a line sends the command *text*: *text* itself, or a string."""
    words = [word[0] for word in words_in(text)]
    has_meaning = any(is_string(word) or _FIELD_WORD.fullmatch(word) for word in words)
    has_tail = len(words) > 2 and (words[-2] == "as" or (words[-2] in _HEADINGS and _TARGET.fullmatch(words[-1])))
    is_split = any(len(split_at(text, separator)) > 1 for separator in ("=>", ","))
    is_other = text.startswith(AGAIN) or text in ("again", "to", "via", "as") or words[-1:] == ["as"]
    is_open = sum(map(text.count, "([{")) != sum(map(text.count, ")]}"))
    return text if is_plain(text) and not (has_meaning or has_tail or is_split or is_other or is_open) else quoted(text)


class RaftLineReader(LineReader):
    """Reads one line of a scenario about Raft."""

    field_word = _FIELD_WORD
    keyword_rules: ClassVar[Mapping[str, tuple[str, ...]]] = {
        **LineReader.keyword_rules,
        "await": ("operation", "outcome"),
        "leave": ("target",),
        "link": ("source", "target"),
        "transfer": ("source", "target"),
        "snapshot": ("server", "target"),
        "forget": ("server",),
    }

    def _list(self, span: Span, first: tuple[Value, ...], second: tuple[Value, ...] | None) -> Value:
        """Read the voters of a configuration, or any other list."""
        items = first + (second or ())
        servers = [item.name for item in items if isinstance(item, Selector) and item.kind == "server"]
        if second is None and (not items or len(servers) < len(items)):
            return Items(items, span=span)
        if second is not None and len(servers) < len(items):
            self.error("a joint configuration has only servers", span, "write: [s1 s2 | s1]")
        return Voters(tuple(servers[: len(first)]), None if second is None else tuple(servers[len(first) :]), span=span)

    def _field(self, span: Span, *parts: Any) -> FieldRef:
        """Read a field. The built-in Raft also takes an adapter's name for `voted_for`."""
        ref = super()._field(span, *parts)
        return evolve(ref, name="voted_for") if ref.name == "vote" and self._closed(self.vocabulary.fields) else ref

    def _state_is(self, span: Span, *parts: Any) -> Condition:
        """Read `s1 is leader` or `op1 is ok`. The subject decides: a server has a role, an operation an outcome."""
        subject, negated, word = parts[0], parts[-2] is not None, parts[-1]
        is_message = subject.name == "any" or subject.name in MESSAGE_TYPES
        if len(parts) == 3 and is_word(subject) and not is_message and word not in ROLES:
            return OutcomeIs(subject.name, self._choose("outcome", word, (*OUTCOMES, "started")), negated, span=span)
        return super()._state_is(span, *parts)

    # --- clients ------------------------------------------------------------------------------------------------------

    def _client(self, _span: Span, client: Token, rest: Token) -> Parts:
        if self.vocabulary.selector_kind(client) != "client":
            self.error(f"`{client}` is not a client", self._at(client), "clients are c1, c2, ...")
        start = rest.start_pos or 0
        end = start + len(split_at(rest, "=>")[0])
        is_any = self.line.text[end:].replace("=>", "=> ").split() == ANY_OUTCOME.split()
        outcome = self._part("outcome", end) if end < len(self.line.text) and not is_any else None
        words: Sequence[re.Match[str]] = words_in(self.line.text, start, end)
        name = None
        if len(words) > 2 and words[-2][0] == "as" and re.fullmatch(r"[A-Za-z_][\w-]*", words[-1][0]):
            words, name = words[:-2], words[-1][0]
        via = len(words) > 2 and words[-2][0] == "via"
        words, target = self._without_target(words)
        if not words:
            raise SyntaxProblem("expected a command", start, start + 1, "")
        named = {"client": str(client), "target": target, "via": via and target is not None, "name": name}
        return {**named, **self._command(words), "outcome": outcome, "allows_any_outcome": is_any}

    def _without_target(self, words: Sequence[re.Match[str]]) -> tuple[Sequence[re.Match[str]], Selector | None]:
        """Split `to SERVER` or `via SERVER` from the end of a command. `move 5 to bob` has no server."""
        if len(words) < 3 or words[-2][0] not in _HEADINGS or not _TARGET.fullmatch(words[-1][0]):
            return words, None
        return words[:-2], self._selector(self.line.span(*words[-1].span()), self._token(*words[-1].span()))

    def _command(self, words: Sequence[re.Match[str]]) -> Parts:
        repeats = len(words) > 1 and f"{words[0][0]} " == AGAIN
        return {"words": self._texts(words[repeats:]), "repeats": repeats}

    def _outcome(self, span: Span, word: Token, rest: Token | None) -> Outcome:
        if word not in OUTCOMES:
            hints = [f"for an answer, write: => ok {word}"]  # also beside a similar outcome: `reserved` is no typo
            if has_similar("outcome", word, OUTCOMES, self.vocabulary):
                hints.insert(0, suggest_word("outcome", word, OUTCOMES, self.vocabulary))
            self.error(f"unknown outcome `{word}`", self._at(word), hints[0], tuple(hints[1:]))
            return Outcome("ok", span=span)
        if rest is not None and word == "redirected":
            return Outcome(str(word), (self._part("value", rest.start_pos or 0),), span=span)
        return Outcome(str(word), self._texts_of_rest(rest), span=span)

    def _vary_item(self, span: Span, kind: str, words: Sequence[re.Match[str]]) -> VaryItem:
        if kind != "client" or self.vocabulary.is_open:
            return super()._vary_item(span, kind, words[:1] if kind == "client" else words)
        has_client = len(words) > 1 and self.vocabulary.selector_kind(words[1][0]) == "client"
        command, target = self._without_target(words[1 + has_client :])
        client = words[1][0] if has_client else "c1"
        return VaryRequest(kind, target=target, client=client, **self._command(command), span=span)

    # --- conditions and other lines -----------------------------------------------------------------------------------

    def _leader_count(self, span: Span, quantity: Token) -> LeaderCount:
        return LeaderCount(cast(Any, str(quantity)), span=span)

    def _logs_match(self, span: Span, *servers: Selector) -> LogsMatch:
        return LogsMatch(self._servers_only(servers), span=span)

    def _committed_match(self, span: Span, *servers: Selector) -> CommittedMatch:
        return CommittedMatch(self._servers_only(servers), span=span)

    def _progress_is(
        self, span: Span, measure: Token, source: Selector, target: Selector, operator: Token, value: Value
    ) -> ProgressIs:
        source, target = self._one_server(source), self._one_server(target)
        return ProgressIs(cast(Any, str(measure)), source, target, operator_of(operator), value, span=span)

    def _elect(self, _span: Span, *parts: Any) -> Parts:
        *servers, voters, outcome = parts
        if outcome is not None and outcome != Outcome("refused"):
            self.error("`elect` has only one outcome to check", outcome.span, "write: elect s3 => refused")
        if outcome is not None and not servers:
            self.error("`=> refused` needs a server", outcome.span, "write: elect s3 => refused")
        return {"servers": self._servers_only(servers), "refused": outcome is not None, "voters": voters or ()}

    def _tick(self, _span: Span, *parts: Any) -> Parts:
        """Read `tick`. The last variable may be the number, as in `tick s1 $k heartbeats`."""
        *servers, number, unit = parts
        named: Parts = {}
        if number is not None:
            named["count"] = self._count(self._at(number), number)
            named |= self._tick_unit(unit, self._at(unit)) if unit is not None else {}
        elif len(servers) > 2 and servers[-1].kind == "word" and servers[-2].kind == "variable":
            named = {"count": servers[-2], **self._tick_unit(servers[-1].name, servers[-1].span)}
            del servers[-2:]
        elif len(servers) > 1 and servers[-1].kind == "variable":
            named["count"] = servers.pop()
        return {"servers": self._servers_only(servers), **named}

    def _tick_unit(self, unit: str, span: Span) -> Parts:
        word = unit if unit.endswith("s") else f"{unit}s"
        if word not in ("ticks", "heartbeats", "elections"):
            self.error(f"unknown unit `{unit}`", span, suggest(unit, ("ticks", "heartbeats", "elections")))
        return {"unit": str(word)}

    def _on_event(self, span: Span, kind: Token, value: Value) -> PauseOn:
        self._choose("pause point", kind, self._closed(("role", "substate", "timer", "commit", "apply")))
        closed: Mapping[str, Collection[str]] = {
            "role": ROLES,
            "substate": self.vocabulary.marks or (),
            "timer": TIMERS,
        }
        word = value.name if isinstance(value, Selector) else value.text if isinstance(value, Word) else ""
        if closed.get(kind) and word not in closed[kind]:
            self.error(f"unknown {kind} `{word}`", value.span, suggest(word, closed[kind]))
        if kind in ("commit", "apply") and not isinstance(value, Number | Selector):
            self.error(f"`on {kind}` needs an index", value.span, f"write: on {kind} 3")
        return PauseOn(cast(Any, str(kind)), value, span=span)

    def _crash(self, span: Span, *parts: Any) -> Parts:
        *servers, losing, what, choice = parts
        if what is not None and what != "unsynced":
            self.error(f"unexpected `{what}`", self._at(what), "did you mean `unsynced`?")
        return {**self._actors(span, *servers, choice), "losing_unsynced": losing is not None}

    def _recovers(self, _span: Span, gone: Selector | None, *parts: Any) -> Parts:
        keeping, losing, reading, strictly, seed, *commands = parts
        return {
            "gone": self._argument(gone),
            "loses_messages": losing is not None,
            "reads_at_followers": reading is not None,
            "keeps_faults": keeping is not None,
            "is_strict": strictly is not None,
            "seed": int(seed or 0),
            "commands": tuple(map(unquoted, commands)),
        }

    def _start(self, _span: Span, *parts: Any) -> Parts:
        return {"servers": self._servers_only(parts[:-1]), "empty": parts[-1] is not None}

    def _disk(self, _span: Span, *parts: Any) -> Parts:
        *servers, action, kind, count = parts
        if kind is not None:
            self._choose("kind of write", kind, DISK_KINDS)
        return {
            "servers": self._servers_only(servers),
            "action": str(action),
            "kind": self._argument(kind),
            "count": count,
        }

    def _change(self, span: Span, action: Token, *servers: Selector) -> Change:
        return Change(cast(Any, str(action)), self._servers_only(servers), span=span)

    def _reconfigure(self, _span: Span, *parts: Any) -> Parts:
        *changes, style, leave, target, outcome = parts
        if leave is not None:
            self._choose("transition", leave, ("auto", "implicit", "explicit"))
            if style != "joint":
                self.error(f"`{leave}` works only with `joint`", self._at(leave), f"write: joint {leave}")
        return {
            "changes": tuple(changes),
            "style": self._argument(style),
            "leave": self._argument(leave),
            "target": self._argument(target),
            "outcome": outcome,
        }

    def _given(self, span: Span, *parts: Any) -> Parts:
        return {} if len(parts) == 1 else self._set(span, *parts)

    def _set(self, _span: Span, target: FieldRef, operator: Token, value: Value) -> Parts:
        if operator != "=":
            self.error(f"unexpected `{operator}`", self._at(operator), "did you mean `=`?")
        if target.name in FIELDS and target.name not in SETTABLE:
            self.error(f"`{target.name}` cannot be set", target.span, suggest(target.name, SETTABLE))
        if target.path:
            self.error("a part of a field cannot be set", target.span, f"set the whole of `{target.name}`")
        return {"target": target, "value": value}

    def _row(self, span: Span, server: Token, *terms: Token) -> LogLine:
        selector = self._one_server(self._selector(self._at(server), server))
        log = LogTerms(tuple(self._integer(term) for term in terms), span=span)
        if list(log.terms) != sorted(log.terms):
            self.error("the terms of a log never decrease", span, "write them in ascending order")
        return LogLine(selector, log, span=span)

    _voters = LineReader._group

    def _campaign(self, _span: Span, server: Selector, voters: Selectors | None) -> Parts:
        return {"server": self._one_server(server), "voters": voters or ()}

    def _exchange(self, _span: Span, *parts: Any) -> Parts:
        return {"servers": self._servers_only(parts[:-1]), "until": parts[-1]}

    def _amount(self, span: Span, first: Any, unit: Token | None = None) -> Amount:
        is_timed = unit in ("timeout", "timeouts")
        return Amount(first, "timeouts", span=span) if is_timed else super()._amount(span, first, unit)

    def _elapse(self, _span: Span, *parts: Any) -> Parts:
        *servers, amount = parts
        if amount is not None and amount.unit != "timeouts" and not self.vocabulary.is_open:
            self.error("`elapse` counts election timeouts", amount.span, "write: elapse for 3 timeouts")
        return {"servers": self._servers_only(servers), "timeouts": amount and amount.value}

    def _measure(self, _span: Span, metric: Token, condition: Condition) -> Parts:
        if metric not in METRICS:
            self.error(f"unknown time `{metric}`", self._at(metric), suggest(metric, METRICS))
        return {"metric": str(metric), "condition": condition}

    def _resend(self, _span: Span, pattern: Pattern) -> Parts:
        return split_pattern(pattern, "reversed", "is_reversed")

    def _has(self, span: Span, *parts: Any) -> Has:
        names = [str(part) for part in parts if isinstance(part, Token)]
        stage = names.pop(0) if len(names) > 1 and names[0] in ("committed", "applied") else "stored"
        return Has(
            self._servers_only([part for part in parts if isinstance(part, Selector)]), stage, (*names,), span=span
        )

    def _takes(self, span: Span, *servers: Selector) -> TakesCommands:
        return TakesCommands(self._servers_only(servers), span=span)

    def _lacks(self, span: Span, *parts: Any) -> Has:
        found = self._has(span, *parts)
        if found.stage != "stored":
            self.error(f"`lacks` takes no `{found.stage}`", span, f"write: not s1 has {found.stage} x")
        return evolve(found, stage="lacking")

    def _compact(self, _span: Span, *parts: Any) -> Parts:
        return {"servers": self._servers_only(parts[:-1]), "index": parts[-1]}
