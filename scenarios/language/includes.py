"""Collects the named blocks that a file may call: its own (`define`), and those of other files (`use "FILE"`).

A used file may contain only defines, and may use further files. Paths are relative to the file with the `use` line, and
must lead to scenarios of the same project. A cycle is an error. Errors in a used file list the `use` lines that led to
it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import lru_cache
from pathlib import Path

from attrs import evolve, frozen

from scenarios.language.assembler import Define
from scenarios.language.bounds import MOST_FILES, Diagnostics, stop
from scenarios.language.diagnostics import Via
from scenarios.language.files import reading_problem
from scenarios.language.header import check_keys, header_text, newer_format, read_header
from scenarios.language.layout import Block, SourceLayout, read_layout
from scenarios.language.project import NO_SCENARIO, is_scenario, problem_with_use, project_of, resolved
from scenarios.language.reader import LineContext, LineReader
from scenarios.language.vocabulary import Vocabulary

ReadText = Callable[[Path], str]
"""Returns the text of a file, or raises OSError or UnicodeDecodeError."""

_shared_layout = lru_cache(maxsize=32)(read_layout)  # the files of a suite use the same few files


@frozen
class Collected:
    """The defines by name, the steps of the file itself, and its `use` lines."""

    defines: Mapping[str, Define]
    steps: tuple[Block, ...]
    uses: tuple[Block, ...]


@frozen
class _IncludePosition:
    """A file being read, and the `use` lines and files that led to it."""

    path: str
    chain: tuple[Via, ...]
    stack: tuple[Path, ...]


class Includer:
    """Follows `use` lines, and reads each file once."""

    def __init__(self, read_text: ReadText, vocabulary: Vocabulary, found: Diagnostics) -> None:
        self._read_text = read_text
        self._vocabulary = vocabulary
        self._found = found
        self._defines: dict[str, Define] = {}
        self._project = Path()
        self._files: set[Path] = set()

    def collect(self, path: str, layout: SourceLayout) -> Collected:
        """Return all defines that *path* can call, and its own steps."""
        self._project = project_of(Path(path))
        place = _IncludePosition(path, (), (resolved(Path(path)),))
        steps, uses = self._file(place, layout)
        return Collected(self._defines, steps, uses)

    def _file(self, place: _IncludePosition, layout: SourceLayout) -> tuple[tuple[Block, ...], tuple[Block, ...]]:
        steps, uses = [], []
        for block in layout.blocks:
            if block.verb == "define":
                self._define(place, block)
            elif block.verb == "use":
                uses.append(block)
                self._use(place, block)
            else:
                steps.append(block)
        return tuple(steps), tuple(uses)

    def _reader(self, place: _IncludePosition, block: Block) -> LineReader:
        return LineContext(self._vocabulary, self._found, place.chain).reader(block.line)

    def _define(self, place: _IncludePosition, block: Block) -> None:
        reader = self._reader(place, block)
        parts = reader.read("define", len("define"), self._vocabulary.verbs["define"].syntax)
        if parts is None:
            return
        name, parameters = parts["name"], parts["parameters"]
        if not block.children:
            reader.error(
                "`define` needs a block", reader.line.span(), "add its lines below, indented by two more spaces"
            )
        if len(set(parameters)) < len(parameters):
            reader.error("two parameters have the same name", reader.line.span(), "rename one of them")
        if name in self._defines and self._defines[name].line != block.line:
            reader.error(
                f"`{name}` is defined twice", reader.line.span(), f"first at {self._defines[name].line.span()}"
            )
            return
        self._defines[name] = Define(name, parameters, block.line, block.children, place.chain)

    def _use(self, place: _IncludePosition, block: Block) -> None:
        reader = self._reader(place, block)
        parts = reader.read("quoted", len("use"), self._vocabulary.verbs["use"].syntax)
        if block.children:
            child = self._reader(place, block.children[0])
            child.error("`use` has no block", child.line.span(), "indent this line like the line above")
        if parts is None:
            return
        if "\0" in parts["text"]:
            reader.error("this is not a path", reader.line.span(), "remove the null character")
            return
        path = Path(place.path).parent / parts["text"]
        target = resolved(path)
        if target in place.stack:
            names = " -> ".join(file.name for file in (*place.stack[place.stack.index(target) :], target))
            reader.error("`use` leads back to the same file", reader.line.span(), names)
            return
        if target in self._files:
            return
        problem = problem_with_use(path, self._project)
        if problem is not None:
            reader.error(problem[0], reader.line.span(4), problem[1])
            return
        if len(self._files) == MOST_FILES:
            stop(reader.line, place.chain, f"more than {MOST_FILES} files are used")
        self._files.add(target)
        try:
            text = self._read_text(path)
        except (OSError, UnicodeDecodeError) as error:
            reader.error(f"cannot read `{path.as_posix()}`", reader.line.span(4), reading_problem(error))
            return
        if not is_scenario(text):
            reader.error(f"cannot use `{path.as_posix()}`", reader.line.span(4), NO_SCENARIO)
            return
        via = Via(reader.line.span(), block.line.code)
        self._included(_IncludePosition(path.as_posix(), (via, *place.chain), (*place.stack, target)), text)

    def _included(self, place: _IncludePosition, text: str) -> None:
        layout = _shared_layout(place.path, text)
        for found in layout.diagnostics:
            self._found.add(evolve(found, chain=place.chain))
        context = LineContext(self._vocabulary, self._found, place.chain)
        headers = [header_text(line, {}, context) for line in layout.header]
        newer = newer_format(headers)
        if newer is not None:
            self._found.add(evolve(newer, chain=place.chain))
            return
        check_keys(headers, self._vocabulary)
        read_header(headers, self._vocabulary, ())
        steps, _uses = self._file(place, layout)
        for block in steps[:1]:
            reader = self._reader(place, block)
            span = reader.line.span(0, len(block.verb))
            reader.error("a file loaded by `use` may contain only defines", span, "move this line into a define")


def unused(defines: Iterable[Define], called: Collection[str], path: str) -> list[Define]:
    """Return the defines of the file *path* that nothing calls."""
    return [define for define in defines if define.line.path == path and define.name not in called]
