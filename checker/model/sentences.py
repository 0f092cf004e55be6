"""Reduces the sentence of a violated property to its words, for the failure's signature.

A word counts unless it is known to be a value, so that a doubt makes a failure new. Values are numbers, the names of
nodes, and the single words that the checked data holds. A word of a string literal in the property is no value.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from checker.model.describing.description import strings_in

VALUE: Final = "{}"
RETURNS: Final = "returns"
CAUSE_SEPARATOR: Final = "; "
PLACEHOLDER: Final = re.compile(r"\{[^{}]*\}|%(?:\(\w+\)|\[\d+\])?[-+#\d.]*[a-zA-Z]")  # of Python's and Go's formats
_WORD: Final = re.compile(r"\w+|(?<= )(?:[<>!=]=|[<>])(?= )")
_CONSTANT: Final = re.compile(r"\w*\d\w*|None|True|False|nil|true|false")
# These words belong to the notation of a value: `Entry(term=1)`, `map[a:{Term:1}]`, `b'x'`, `Role.LEADER`, a UUID.
_NOTATION: Final = re.compile(
    r"\b(?:(?![\w]*(?:Error|Exception)\()[A-Z]\w*\(|(?:set|frozenset|deque)\(|map\[|b['\"]|[A-Z]\w*\.(?=[A-Z_]+\b))"
    r"|\b\w+[=:](?=\S[^;\n]{0,200}[)}\]])|\b[\da-f]{8}(?:-[\da-f]{4,12}){4}"
)
_PUNCTUATION: Final = re.compile(r"[,:.]? |['./-]")
_REPETITION: Final = re.compile(r"(?<!\S)(\S.{0,200}?)(?:,?(?: \{\})?(?: and)? \1(?!\w))+")


def without_panic_place(sentence: str) -> str:
    """Return the *sentence* of a property in Go without the place of its panic, which changes with every edit."""
    return re.sub(r", at .*\.go:\d+ in .*", "", sentence)


def condition_for(
    reason: str, data: object, literals: Iterable[str], nodes: Collection[str], *, verb: str = RETURNS
) -> str:
    """Return the words of each sentence in *reason*, as in `returns '{} has {} fees'`, or "" if it has only values.

    A property with these string *literals* has returned *reason* for *data*. A semicolon or a newline ends a sentence.
    """
    formats = (PLACEHOLDER.split(literal) for literal in literals if literal not in nodes)
    fragments = {part for parts in formats if all(part in reason for part in parts) for part in parts}
    written = _places_of((part for part in fragments if not part.isdecimal()), reason)
    values = _places_of(nodes, reason) | {at for match in _NOTATION.finditer(reason) for at in range(*match.span())}
    words, doubtful = [], []
    for word in _WORD.finditer(reason):
        if written.issuperset(range(*word.span())):
            words.append(word)
        elif word.start() not in values and not _CONSTANT.fullmatch(word[0]):
            doubtful.append(word)
    if doubtful:  # reading the data is slow
        held = _places_of((text for text in strings_in(data) if " " not in text), reason)
        words += [word for word in doubtful if word.start() not in held]
    if verb == RETURNS and not words:  # a node's own error code may be the whole sentence
        words = doubtful
    words.sort(key=re.Match.start)
    return " and ".join(sorted({f"{verb} '{shape}'" for shape in _shapes(reason, words)}))


def sentences_of(condition: str) -> list[str]:
    """Return the condition of each sentence or cause that *condition* names."""
    return re.split(f" and (?=returns )|{CAUSE_SEPARATOR}(?=return |if |assert )", condition)


def _places_of(texts: Iterable[str], reason: str) -> set[int]:
    """Return the indices in *reason* that one of *texts* covers without splitting a word."""
    edge = r"(?:(?<!\w)|(?!\w))"
    patterns = {edge + re.escape(text) + edge for text in texts if text and text in reason}
    return {at for pattern in patterns for match in re.finditer(pattern, reason) for at in range(*match.span())}


def _shapes(reason: str, words: list[re.Match[str]]) -> Iterator[str]:
    """Yield each sentence that has some of *words*, with VALUE for all else. A repeated phrase counts once."""
    waiting = words[::-1]
    for sentence in re.finditer(r" ?([^;\n]+)", reason):
        shape, end = "", sentence.start(1)
        while waiting and waiting[-1].start() < sentence.end():
            word = waiting.pop()
            gap = reason[end : word.start()]
            shape += (gap if not gap or (shape and _PUNCTUATION.fullmatch(gap)) else f" {VALUE} ") + word[0]
            end = word.end()
        if shape:
            rest = "" if reason[end : sentence.end()] in ("", ".") else f" {VALUE}"
            yield _REPETITION.sub(r"\1", shape).strip() + rest
