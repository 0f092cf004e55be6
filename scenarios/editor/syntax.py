"""The rules of highlighting, derived from the tables of verbs and words, for Pygments and TextMate alike."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import cache
from typing import Any, Final, Literal, NamedTuple

from scenarios.dialects import NAMED_SYSTEMS, imported, standard_vocabulary
from scenarios.language.vocabulary import CONSTANTS, GROUP_SELECTORS, KEYWORDS, STAGES, Vocabulary

TokenKind = Literal[
    "comment", "header", "title", "verb", "keyword", "string", "variable", "field", "type", "server", "constant",
    "number", "operator",
]  # fmt: skip

SCOPES: Final[dict[TokenKind, str]] = {
    "comment": "comment.line.number-sign",
    "header": "entity.name.tag",
    "title": "string.unquoted",
    "verb": "keyword.control",
    "keyword": "keyword.other",
    "string": "string.quoted.double",
    "variable": "variable.parameter",
    "field": "variable.other.property",
    "type": "entity.name.type",
    "server": "support.variable",
    "constant": "constant.language",
    "number": "constant.numeric",
    "operator": "keyword.operator",
}
_PLACEHOLDER: Final = re.compile(r"[a-z]|name|value|field|servers|file|dir|[cs]\d|op\d")


class SyntaxRule(NamedTuple):
    """A pattern within one line, and the kind of each of its groups. Earlier rules win."""

    pattern: str
    kinds: tuple[TokenKind | None, ...]


def words_of_form(form: str) -> list[str]:
    """Return the words of a verb's syntax, or of an example, that are written as they stand."""
    words = re.findall(r"(?<![\w$.])[a-z][a-z_-]*\d*(?![\w.])", re.sub(r'"[^"]*"', "", form))
    return [word for word in words if not _PLACEHOLDER.fullmatch(word)]


def _one_of(words: Iterable[str]) -> str:
    return rf"((?:{'|'.join(map(re.escape, sorted(set(words), key=lambda word: (-len(word), word))))})(?![\w-]))"


@cache
def syntax_rules() -> tuple[SyntaxRule, ...]:
    """Return the rules for the words of all dialects."""
    named = map(imported, NAMED_SYSTEMS.values())
    vocabularies: list[Vocabulary] = [Vocabulary(), standard_vocabulary(), *named]
    verbs = [verb for one in vocabularies for verb in one.verbs.values()]
    servers = [word for one in vocabularies for word in one.role_selectors] + [*GROUP_SELECTORS - {"*"}]
    constants = [*CONSTANTS, *STAGES, *(role for one in vocabularies for role in one.roles)]
    keywords = [*KEYWORDS, "received", *(word for verb in verbs for word in words_of_form(verb.syntax)[1:])]
    keywords += [word for one in vocabularies for word in re.findall(r'"([a-z]+)"', one.grammar)]
    return (
        SyntaxRule(r"(?<![^ \t])(#.*)", ("comment",)),
        SyntaxRule(r"^([ \t]*)(\|.*)", (None, "string")),  # what `show` has recorded
        SyntaxRule(r"^(scenario|summary)([ \t]*:)((?:(?![ \t]#).)*)", ("header", "operator", "title")),
        SyntaxRule(r"^([A-Za-z][\w-]*)([ \t]*:)", ("header", "operator")),
        SyntaxRule(rf"^([ \t]*)((?:try[ \t]+)?){_one_of(verb.name for verb in verbs)}", (None, "keyword", "verb")),
        SyntaxRule(r'("(?:\\.|[^"\\\n])*"?)', ("string",)),
        SyntaxRule(r"(\$[A-Za-z_]\w*)", ("variable",)),
        SyntaxRule(r"(\.[A-Za-z_]\w*)", ("field",)),
        SyntaxRule(r"(\d+(?:\.\d+)?(?:ms|s|m)?(?!\w))", ("number",)),
        SyntaxRule(r"([sc]\d+(?![\w-]))", ("server",)),
        SyntaxRule(r"([A-Z]\w*[a-z]\w*)", ("type",)),
        SyntaxRule(_one_of(servers), ("server",)),
        SyntaxRule(_one_of(constants), ("constant",)),
        SyntaxRule(_one_of(keywords), ("keyword",)),
        SyntaxRule(r"(->|=>|[=!<>]=|[=<>|*])", ("operator",)),
        SyntaxRule(r"(\w+(?:-\w+)*)", (None,)),  # so that no rule begins within a word
    )


def tokens_of_line(line: str) -> Iterator[tuple[int, int, TokenKind]]:
    """Yield the start, the end and the kind of each highlighted part of *line*."""
    pattern, kinds = _joined_rules()
    for found in pattern.finditer(line):
        for group, text in enumerate(found.groups()):
            if text and (kind := kinds[group]):
                yield *found.span(group + 1), kind


@cache
def _joined_rules() -> tuple[re.Pattern[str], list[TokenKind | None]]:
    rules = syntax_rules()
    return re.compile("|".join(rule.pattern for rule in rules)), [kind for rule in rules for kind in rule.kinds]


def textmate_grammar() -> dict[str, Any]:  # Any: JSON
    """Return the rules as a grammar for VS Code and other editors that read TextMate's."""
    patterns = [
        {
            "match": rule.pattern,
            "captures": {
                str(group): {"name": f"{SCOPES[kind]}.scenario"} for group, kind in enumerate(rule.kinds, 1) if kind
            },
        }
        for rule in syntax_rules()
    ]
    return {
        "name": "raftframe scenario",
        "scopeName": "source.scenario",
        "fileTypes": ["scenario"],
        "patterns": patterns,
    }
