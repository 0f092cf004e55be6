"""Bounds on what loading one file may take, so that no small file keeps the loader busy or fills the memory.

Calls, parameters and instances multiply text: 28 defines that each call the next one twice are 1 kB of text and 134
million lines. The loader therefore counts every character as often as it reads it, and stops when a bound is reached.
The error names the bound and the line.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NoReturn

from attrs import define, evolve, field

from scenarios.language.diagnostics import Diagnostic, Severity, Via
from scenarios.language.layout import MOST_LINE_CHARACTERS, CodeLine
from scenarios.language.terms import Span

MOST_FILE_CHARACTERS = 1_000_000
MOST_READ_CHARACTERS = 1_000_000
SHORTEST_LINE = 80  # characters: to read a line takes some time, however short it is
MOST_ERRORS = 100
MOST_LEVELS = 50
MOST_FILES = 50


class BoundReached(Exception):
    """Raised when a file exceeds a bound. *diagnostic* names the line and the bound."""

    def __init__(self, diagnostic: Diagnostic) -> None:
        super().__init__(diagnostic.message)
        self.diagnostic = diagnostic


@define
class Diagnostics:
    """The diagnostics of one file, and the number of characters read so far.

    Equal messages about the same place count once, even if several instances or calls cause them.
    """

    _kept: dict[tuple[str, Span], Diagnostic] = field(factory=dict)
    error_count: int = 0
    _characters: int = 0

    def add(self, diagnostic: Diagnostic) -> None:
        """Keep *diagnostic*. Raise BoundReached if it is one error too many."""
        key = (diagnostic.message, diagnostic.span)
        if key in self._kept:
            return
        if diagnostic.is_error and self.error_count == MOST_ERRORS:
            raise BoundReached(
                evolve(diagnostic, message=f"more than {MOST_ERRORS} errors", label="the rest is not read")
            )
        self.error_count += diagnostic.is_error
        self._kept[key] = diagnostic

    def relabel(self, line: Span, label: str) -> None:
        """Give the first error in *line* a hint about the whole line. It replaces all other advice about that line."""
        errors = (one for one in self._kept.values() if one.is_error)
        in_line = [one for one in errors if (one.span.path, one.span.line) == (line.path, line.line)]
        for one in in_line:
            del self._kept[one.message, one.span]
        self.error_count -= len(in_line)
        for first in sorted(in_line, key=lambda one: one.span.column)[:1]:
            self.add(evolve(first, label=label, notes=()))

    def count(self, line: CodeLine, chain: tuple[Via, ...] = ()) -> None:
        """Count the characters of *line* as read once more. Raise BoundReached if they are too many."""
        self._characters += max(SHORTEST_LINE, len(line.text))
        if len(line.text) > MOST_LINE_CHARACTERS:
            stop(line, chain, f"with its parameters this line has more than {MOST_LINE_CHARACTERS:,} characters")
        if self._characters > MOST_READ_CHARACTERS:
            most = f"{MOST_READ_CHARACTERS // SHORTEST_LINE:,} lines, or {MOST_READ_CHARACTERS:,} characters"
            stop(line, chain, f"with all calls and parameters this file has more than {most}")

    def sorted(self, last: Iterable[Diagnostic] = ()) -> tuple[Diagnostic, ...]:
        """Return all diagnostics and *last*, in the order of the file, those of other files behind them.

        Warnings are left out as long as there are errors.
        """
        found = [*self._kept.values(), *last]
        wrong = any(one.is_error for one in found)
        chosen = [one for one in found if one.is_error or not wrong]
        return tuple(sorted(chosen, key=lambda one: (one.chain != (), one.span.path, one.span.line, one.span.column)))


def stop(line: CodeLine, chain: tuple[Via, ...], message: str) -> NoReturn:
    """Raise BoundReached with *message* about *line*."""
    found = Diagnostic(Severity.ERROR, message, line.span(), line.source.raw, chain=chain, binding=line.used)
    raise BoundReached(found)
