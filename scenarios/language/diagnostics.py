"""Errors, warnings and failed checks, each with its place and a hint, and the function that prints them.

    path:line:col: error: unknown verb `delivr`
       12 | delivr ask
          | ^^^^^^ did you mean `deliver`?
          = used from examples/05.scenario:9:1: call served ann 3
          = with N=3, point=after

Failed checks of a run (`Severity.FAILED`) look the same. Their headline names the statement, and the carets underline
the false part of its condition.
"""

from __future__ import annotations

import difflib
import enum
from collections.abc import Collection, Iterable
from functools import lru_cache

from attrs import field, frozen

from scenarios.language.terms import Span


class Severity(enum.Enum):
    """The severity of a diagnostic. The value is the word that is printed."""

    ERROR = "error:"
    WARNING = "warning:"
    FAILED = "FAILED"


@frozen
class Via:
    """A `use` or `call` line that led to another line."""

    span: Span
    text: str


@frozen
class Diagnostic:
    """One error, warning or failed check.

    The headline shows *span*; the carets underline *mark*, or *span* without one. *label*, a value or a hint, follows
    the carets. *notes* become `=` lines. *chain* lists the `call` and `use` lines that led here, innermost first.
    *binding* holds the parameters that the line uses.
    """

    severity: Severity
    message: str
    span: Span
    source: str = ""
    mark: Span | None = None
    label: str = ""
    notes: tuple[str, ...] = ()
    chain: tuple[Via, ...] = ()
    binding: tuple[tuple[str, str], ...] = field(default=(), eq=False)

    @property
    def is_error(self) -> bool:
        return self.severity is Severity.ERROR

    def __str__(self) -> str:
        return render(self)


def render(diagnostic: Diagnostic) -> str:
    """Return *diagnostic* as plain text, without a final newline."""
    lines = [f"{diagnostic.span}: {diagnostic.severity.value} {diagnostic.message}"]
    if diagnostic.source:
        lines += _source_lines(diagnostic)
    elif diagnostic.label:
        lines.append(f"      = {diagnostic.label}")
    lines += [f"      = {note}" for note in _notes(diagnostic)]
    return "\n".join(lines)


def render_all(diagnostics: Iterable[Diagnostic]) -> str:
    """Return all diagnostics as plain text, each with a final newline."""
    return "".join(render(diagnostic) + "\n" for diagnostic in diagnostics)


class Suggestion(str):
    """A label that proposes another `word`, which an editor can put in."""

    word: str


def suggestion_of(word: str) -> Suggestion:
    """Return the label that proposes *word*."""
    label = Suggestion(f"did you mean `{word}`?")
    label.word = word
    return label


def did_you_mean(word: str, choices: Collection[str]) -> str:
    """Return ``did you mean `deliver`?`` if one of *choices* is close to *word*, else an empty text."""
    return _closest(word, tuple(sorted(choices)))


@lru_cache(maxsize=1024)  # the instances of a file mostly share their mistakes
def _closest(word: str, choices: tuple[str, ...]) -> str:
    lower = {choice.lower(): choice for choice in choices}
    begun = [choice for choice in lower if len(word) > 2 and choice.startswith(word.lower())]
    close = begun[:1] if len(begun) == 1 else difflib.get_close_matches(word.lower(), lower, n=1, cutoff=0.6)
    return suggestion_of(lower[close[0]]) if close else ""


def suggest(word: str, choices: Collection[str]) -> str:
    """Return a hint for the unknown *word*: the closest of *choices*, or all of them if there are at most 30."""
    close = did_you_mean(word, choices)
    if close or not choices or len(choices) > 30:
        return close
    return "one of: " + ", ".join(sorted(choices))


def _source_lines(diagnostic: Diagnostic) -> list[str]:
    mark = diagnostic.mark or diagnostic.span
    carets = " " * (mark.column - 1) + "^" * max(1, mark.length)
    label = f" {diagnostic.label}" if diagnostic.label else ""
    number = f"{mark.line:5}"
    return [f"{number} | {diagnostic.source}", f"{' ' * len(number)} | {carets}{label}"]


def _notes(diagnostic: Diagnostic) -> list[str]:
    notes = list(diagnostic.notes)
    notes += [f"from {via.span}: {via.text}" for via in diagnostic.chain]
    if diagnostic.binding:
        notes.append("with " + ", ".join(map("=".join, diagnostic.binding)))
    return notes
