"""The verbs that a service adds, and their reader. Each form is one that the dialects of Raft have too."""

from __future__ import annotations

from typing import ClassVar, Final

from attrs import frozen
from lark import Token

from checker.model.support.advice import phrase
from scenarios.language import tree
from scenarios.language.diagnostics import suggest
from scenarios.language.parsing import SyntaxProblem
from scenarios.language.reader import LineReader, Parts
from scenarios.language.terms import Node, Selector, Span, Value
from scenarios.language.text import split_at, words_in
from scenarios.language.verbs import GROUPS, SIM, Verb, by_name
from scenarios.language.vocabulary import Vocabulary

OUTCOMES: Final = ("ok", "failed", "unknown")


@frozen
class ExpectedOutcome(Node):
    """The end of a call. The texts of *words* together are its result, if the line names one."""

    outcome: str
    words: tuple[Value, ...] = ()


@frozen
class ServiceCall(tree.ServersStatement):
    """A call of *client* to one server. With *via*, its request stays in flight."""

    client: str
    words: tuple[Value, ...]
    via: bool = False
    choice: str | None = None
    expected: ExpectedOutcome | None = None

    @property
    def is_check(self) -> bool:
        """True if the line expects an outcome."""
        return self.expected is not None


@frozen
class AwaitCall(tree.Statement):
    """Wait for the end of the latest call of *client*."""

    client: str
    expected: ExpectedOutcome | None = None
    is_check: ClassVar[bool] = True


@frozen
class ServiceRecovers(tree.Statement):
    """Check that the service would recover if all faults ended."""

    loses_messages: bool = False
    seed: int = 0
    is_check: ClassVar[bool] = True


_VERBS: Final = (
    Verb(
        "client c1 OPERATION to|via n [=> ok [RESULT]|failed|unknown]",
        ServiceCall,
        "client c1 put x 5 to a => ok",
        "call an operation at n; with via, the request stays in flight; with =>, wait for its outcome",
        rule="service_call",
    ),
    Verb(
        "await c1 [=> ok [RESULT]|failed|unknown]",
        AwaitCall,
        "client c1 get x to a\nawait c1 => ok none",
        "deliver messages and fire timers until the latest call of c1 ends",
        rule="await_call",
    ),
    Verb(
        "recovers [losing messages] [seed k]",
        ServiceRecovers,
        "recovers losing messages",
        "check that the service would recover if all faults ended",
        modes=SIM,
    ),
)
_GRAMMAR: Final = r"""
service_call: NAME REST
await_call: NAME [outcome]
outcome: "=>" NAME [REST]
recovers: [LOSING "messages"] ["seed" NUMBER]
LOSING.3: /losing(?![\w.-])/
"""


class ServiceReader(LineReader):
    """Reads the verbs of a service."""

    def _service_call(self, _span: Span, client: Token, rest: Token) -> Parts:
        start = rest.start_pos or 0
        end = start + len(split_at(rest, "=>")[0])
        words = words_in(self.line.text, start, end)
        last = max((place for place, word in enumerate(words[:-1]) if word[0] in ("to", "at", "via")), default=0)
        if not last:
            raise SyntaxProblem("expected an operation, and `to` with a server", start, max(end, start + 1), "")
        target = self._part("actors", words[last].end(), end)
        servers: tuple[Selector, ...] = target["servers"]
        if len(servers) > 1:
            self.error("a call goes to one server", servers[1].span)
        return {
            "client": self._client(client),
            "words": self._texts(words[:last]),
            "via": words[last][0] == "via",
            "expected": self._part("outcome", end) if end < len(self.line.text) else None,
            **target,
        }

    def _await_call(self, _span: Span, client: Token, expected: ExpectedOutcome | None) -> Parts:
        return {"client": self._client(client), "expected": expected}

    def _client(self, name: Token) -> str:
        if self.vocabulary.selector_kind(name) != "server":
            self.error(
                f"`{name}` is not a client",
                self._at(name),
                "clients are c1, c2, ..." + phrase("more_clients", "; Service(clients=...) adds more"),
            )
        return str(name)

    def _outcome(self, span: Span, word: Token, rest: Token | None) -> ExpectedOutcome:
        if word not in OUTCOMES:
            notes = (f"for a result, write: => ok {word}",)
            self.error(f"unknown outcome `{word}`", self._at(word), suggest(word, OUTCOMES), notes)
        return ExpectedOutcome(str(word), self._texts_of_rest(rest), span=span)

    def _recovers(self, _span: Span, losing: Token | None, seed: Token | None) -> Parts:
        return {"loses_messages": losing is not None, "seed": 0 if seed is None else self._integer(seed)}


SERVICE: Final = Vocabulary(verbs=by_name({**GROUPS, "clients": _VERBS}), grammar=_GRAMMAR, reader=ServiceReader)
