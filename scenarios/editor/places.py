"""Converts files and places between the scenario language and the Language Server Protocol.

A `Span` counts lines and characters from 1, and ignores a byte order mark. The protocol counts from 0, in the code
units of an encoding that the editor chooses. It names files by URIs.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from attrs import frozen
from lsprotocol import types as lsp
from pygls.uris import to_fs_path

from scenarios.editor.document import ScenarioDocument
from scenarios.language.terms import Span

_CODECS: Final = {"utf-8": ("utf-8", 1), "utf-16": ("utf-16-le", 2), "utf-32": ("utf-32-le", 4)}  # bytes of a unit


def path_of(uri: str) -> Path:
    """Return the file of a document. One that was never saved counts as a file of the current folder."""
    path = to_fs_path(re.sub(r"(?i)^file://localhost/", "file:///", uri))
    return Path(path) if path else Path.cwd() / "".join(one if one.isalnum() else "_" for one in uri)


@frozen
class Positions:
    """The places in a *document*, for an editor that counts in *encoding*."""

    document: ScenarioDocument
    encoding: str

    def at(self, line: int, column: int) -> lsp.Position:
        """Return the position of a character. A column behind the line stands for its end."""
        line = max(line, 1)
        return lsp.Position(line - 1, self._units(self._mark(line) + self.document.line(line)[: max(column - 1, 0)]))

    def end_of(self, line: int) -> lsp.Position:
        """Return the position behind the last character of a line."""
        return self.at(line, len(self.document.line(line)) + 1)

    def range_of(self, span: Span) -> lsp.Range:
        """Return the range of *span*."""
        return lsp.Range(self.at(span.line, span.column), self.at(span.line, span.column + span.length))

    def cursor(self, position: lsp.Position) -> tuple[int, int]:
        """Return the line and the column of *position*."""
        line, column = position.line + 1, 1
        units = self._units(self._mark(line))
        for character in self.document.line(line):
            units += self._units(character)
            column += units <= position.character
        return line, column

    def _mark(self, line: int) -> str:
        return "\ufeff" if line == 1 and self.document.text.startswith("\ufeff") else ""

    def _units(self, text: str) -> int:
        codec, size = _CODECS[self.encoding]
        return len(text) if text.isascii() else len(text.encode(codec, "surrogatepass")) // size
