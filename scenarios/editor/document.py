"""One version of a scenario file in an editor, and what can be said about it without importing code of the user."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import chdir
from functools import cached_property
from pathlib import Path

from attrs import evolve, frozen

from scenarios.language.assembler import Define
from scenarios.language.bounds import BoundReached, Diagnostics
from scenarios.language.diagnostics import Diagnostic, Suggestion
from scenarios.language.files import read_text
from scenarios.language.includes import Includer, ReadText
from scenarios.language.layout import Block, SourceLayout, read_layout, split_lines
from scenarios.language.loaded import LoadedFile
from scenarios.language.loader import load, vocabulary_without_import
from scenarios.language.project import project_of
from scenarios.language.terms import Span
from scenarios.language.vocabulary import Vocabulary
from scenarios.runner.setting_up import header_errors


@frozen
class EditorProblem:
    """A diagnostic as an editor shows it: at a place in the open file. *origin* is its place in a file that is used."""

    span: Span
    text: str
    is_error: bool
    origin: Span | None = None
    replacement: str | None = None  # of the text at the span, which mends the mistake


def problem_in(path: str, diagnostic: Diagnostic, *, is_error: bool) -> EditorProblem:
    """Return *diagnostic* for the file at *path*. One of another file stands at the line that leads there."""
    span = diagnostic.mark or diagnostic.span
    values = ", ".join(map("=".join, diagnostic.binding))
    lines = [diagnostic.message, diagnostic.label, *diagnostic.notes, values and f"with {values}"]
    text = "\n".join(filter(None, lines))
    if span.path == path:
        meant = diagnostic.label.word if isinstance(diagnostic.label, Suggestion) else None
        is_word = f"`{diagnostic.source[span.column - 1 :][: span.length]}`" in diagnostic.message
        return EditorProblem(span, text, is_error, replacement=meant if is_word else None)
    leading = next((via.span for via in diagnostic.chain if via.span.path == path), Span(path, 1, 1, 0))
    return EditorProblem(leading, f"{Path(span.path).name}:{span.line}: {text}", is_error, origin=span)


def reader_of(texts: Mapping[str, str]) -> ReadText:
    """Return a function that reads files, and prefers *texts*: the content of open ones, by path."""
    known = {Path(path).resolve(): text for path, text in texts.items()}
    return lambda path: known[path.resolve()] if path.resolve() in known else read_text(path)


class ScenarioDocument:
    """The *text* of the file at *path*. Lines and columns count from 1, as in a `Span`."""

    def __init__(self, path: Path, text: str, read: ReadText = read_text) -> None:
        self.path, self.text, self._read = path.absolute().as_posix(), text, read
        self.lines = split_lines(text)

    def line(self, number: int) -> str:
        """Return a line, or an empty text if there is none with this number."""
        return self.lines[number - 1] if 0 < number <= len(self.lines) else ""

    @cached_property
    def loaded(self) -> LoadedFile:
        """The file as `raftframe lint` reads it in the folder of its project."""
        project = project_of(Path(self.path))
        with chdir(project if project.is_dir() else "."):
            loaded = load(self.path, text=self.text, read=self._read)
            return evolve(loaded, diagnostics=(*loaded.diagnostics, *header_errors(loaded)))

    @cached_property
    def layout(self) -> SourceLayout:
        """The header and the blocks."""
        return read_layout(self.path, self.text)

    @cached_property
    def vocabulary(self) -> Vocabulary:
        """The words of the file, also if it has errors."""
        if self.loaded.instances:
            return self.loaded.instances[-1].vocabulary
        header = self.loaded.header
        return evolve(vocabulary_without_import(self.path, header), actors=header.servers)

    @cached_property
    def defines(self) -> Mapping[str, Define]:
        """The blocks that the file can call."""
        try:
            return Includer(self._read, self.vocabulary, Diagnostics()).collect(self.path, self.layout).defines
        except BoundReached:
            return {}

    def problems(self) -> list[EditorProblem]:
        """Return the errors and warnings."""
        return [problem_in(self.path, one, is_error=one.is_error) for one in self.loaded.diagnostics]

    def blocks(self) -> Iterator[Block]:
        """Yield all statements in the order of their lines."""
        waiting = [*reversed(self.layout.blocks)]
        while waiting:
            yield (block := waiting.pop())
            waiting += reversed(block.children)

    def is_in_header(self, number: int) -> bool:
        """Check whether no statement comes before this line."""
        return not self.layout.blocks or number <= self.layout.blocks[0].line.number

    def paragraphs(self) -> Iterator[int]:
        """Yield the first line of each group of statements that the run passes once."""
        before = 0
        for block in self.layout.blocks:
            number = block.line.number
            is_first = not before or any(not line.strip() for line in self.lines[before : number - 1])
            if block.verb not in ("define", "use", "case"):
                if is_first:
                    yield number
                before = number

    def variables(self, before: int) -> dict[str, Span]:
        """Return the variables that are bound up to the line *before*, each with its latest binding."""
        found: dict[str, Span] = {}
        for line in (*self.layout.header, *(block.line for block in self.blocks())):
            names = re.match(r"param *:([^=]*)|(?:let|for) +(\w+)|define +[\w-]+(.*)", line.code)
            if names is not None and (line.number <= before or names.lastindex == 1):
                words = re.compile(r"\w+").finditer(line.code, *names.span(names.lastindex or 0))
                found |= {word[0]: line.span(*word.span()) for word in words}
        return found
