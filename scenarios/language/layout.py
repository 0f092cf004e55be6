"""Splits the text of a file into lines, and the lines into a header and blocks. It does not know the verbs.

Files are read as editors save them: a byte order mark and carriage returns are ignored, and outside strings a tab or a
no-break space is a blank. As in Python, a block is indented by any amount, and all its lines by the same.

An error does not stop it. A line with wrong indentation is reported once, and then placed in the most likely block, so
that it causes no further errors.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from itertools import starmap, takewhile

from attrs import field, frozen

from scenarios.language.diagnostics import Diagnostic, Severity
from scenarios.language.terms import Span
from scenarios.language.text import STRING

HEADER_LINE = re.compile(r"(?P<key>[A-Za-z][\w-]*) *: *(?P<text>.*)")
MOST_LINE_CHARACTERS = 10_000
_MOST_LEVELS = 20
_OTHER_BLANK = re.compile(rf"({STRING})|[\t\xa0]")
_CODE = re.compile(rf'(?:[^"#]+|{STRING}|(?<=[^ ])#)*')  # A `#` within a word begins no comment.
_VARIABLE = re.compile(r"(?<!\\)\$([A-Za-z_]\w*)")


@frozen
class SourceLine:
    """One line of a file. *code* is the line without indentation, comment and trailing blanks."""

    path: str
    number: int
    indent: int
    code: str
    comment: str | None
    raw: str = field(eq=False, repr=False)
    width: int = 0  # of the indentation on the screen, where a tab reaches the next multiple of four

    def span(self, start: int = 0, end: int | None = None) -> Span:
        """Return the span of `code[start:end]`."""
        end = len(self.code) if end is None else end
        return Span(self.path, self.number, self.indent + start + 1, max(0, end - start))

    @property
    def key(self) -> str:
        """The word before the colon of a header line."""
        return self.code.partition(":")[0].strip()


@frozen
class Block:
    """A line and the lines indented below it."""

    line: SourceLine
    children: tuple[Block, ...] = ()

    @property
    def verb(self) -> str:
        """The first word of the line."""
        return self.line.code.split()[0]

    @property
    def case_title(self) -> str:
        """The title of a `case` block, without its quotes."""
        return self.line.code.removeprefix("case").strip().strip('"')


@frozen
class SourceLayout:
    """A file split into lines. *header* and *blocks* hold the lines with code, *lines* holds all lines."""

    header: tuple[SourceLine, ...]
    blocks: tuple[Block, ...]
    diagnostics: tuple[Diagnostic, ...]
    lines: tuple[SourceLine, ...]

    @property
    def header_texts(self) -> dict[str, str]:
        """The text of each header line, by its key."""
        return {line.key: line.code.partition(":")[2].strip() for line in self.header}


@frozen
class CodeLine:
    """A line with its parameters filled in.

    *origins* has the start and end of each character in the source, or is None if nothing was replaced. *used* has the
    replaced parameters with their values.
    """

    source: SourceLine
    text: str
    origins: tuple[tuple[int, int], ...] | None = None
    used: tuple[tuple[str, str], ...] = ()

    def span(self, start: int = 0, end: int | None = None) -> Span:
        """Return the span that `text[start:end]` has in the source. The end of the line is one column after it."""
        end = len(self.text) if end is None else end
        if not self.origins:
            return self.source.span(start, end)
        if start >= len(self.text):
            return self.source.span(len(self.source.code), len(self.source.code) + 1)
        return self.source.span(self.origins[start][0], self.origins[max(start, end - 1)][1])


def expand(line: SourceLine, values: Mapping[str, str]) -> CodeLine:
    """Return *line* with the *values* of its parameters. A `$name` without a value stays.

    This stops when the line has more than MOST_LINE_CHARACTERS, because nested calls can double it again and again.
    """
    if "$" not in line.code:
        return CodeLine(line, line.code)
    text, origins, used, position = "", [], [], 0
    for match in _VARIABLE.finditer(line.code):
        if match[1] not in values:
            continue
        if len(text) > MOST_LINE_CHARACTERS:
            break
        text += line.code[position : match.start()] + values[match[1]]
        origins += [(place, place + 1) for place in range(position, match.start())]
        origins += [match.span()] * len(values[match[1]])
        used.append((match[1], values[match[1]]))
        position = match.end()
    text += line.code[position:]
    origins += [(place, place + 1) for place in range(position, len(line.code))]
    return CodeLine(line, text, tuple(origins), tuple(dict.fromkeys(used)))


def variables(text: str) -> Iterable[re.Match[str]]:
    """Return the matches of `$name` in *text*, outside strings. Group 1 is the name."""
    blanked = re.sub(r'"(\\.|[^"\\])*"', lambda match: " " * len(match[0]), text)
    return _VARIABLE.finditer(blanked)


def split_lines(text: str) -> list[str]:
    """Return the lines of a file as their numbers count them.

    The last one is empty if the file ends with a line break.
    """
    return re.split(r"\r\n?|\n", text.removeprefix("\ufeff"))


def read_layout(path: str, text: str) -> SourceLayout:
    """Split *text*, the content of the file at *path*. Errors are in the diagnostics of the result."""
    return _Splitter(path).split(text)


class _Splitter:
    """Splits one file."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._found: list[Diagnostic] = []

    def split(self, text: str) -> SourceLayout:
        lines = tuple(filter(None, starmap(self._line, enumerate(split_lines(text), 1))))
        code = [line for line in lines if line.code]
        header = tuple(takewhile(lambda line: line.width == 0 and HEADER_LINE.fullmatch(line.code), code))
        blocks = self._blocks(code[len(header) :])
        return SourceLayout(header, blocks, tuple(self._found), lines)

    def _line(self, number: int, raw: str) -> SourceLine | None:
        """Return the line, or report an error and return None if it cannot be read."""
        if len(raw) > MOST_LINE_CHARACTERS:
            hint = f"the maximum is {MOST_LINE_CHARACTERS:,}"
            self._error(f"a line of {len(raw):,} characters", Span(self._path, number, 1, 1), raw[:60] + " ...", hint)
            return None
        width = len(re.sub(r"\S.*", "", raw).expandtabs(4))
        raw = _OTHER_BLANK.sub(lambda found: found[1] or " ", raw)
        stripped = raw.lstrip(" ")
        indent = len(raw) - len(stripped)
        code, rest = _split_code(stripped)
        if rest.startswith('"'):
            span = Span(self._path, number, indent + len(code) + 1, len(rest))
            self._error("unterminated string", span, raw, 'add the closing "')
            return None
        line = SourceLine(self._path, number, indent, code.rstrip(), rest or None, raw, width)
        for place, character in enumerate("" if line.code.isprintable() else line.code):
            if (ord(character) < 32 and character != "\t") or character in "\x7f\x85\u2028\u2029\ufeff":
                self._error(
                    f"control character U+{ord(character):04X}",
                    line.span(place, place + 1),
                    raw,
                    "replace it by a space",
                )
                return None
        return line

    def _blocks(self, lines: list[SourceLine]) -> tuple[Block, ...]:
        """Nest the lines by their indentation."""
        root: list[_Open] = []
        stack: list[tuple[int, list[_Open]]] = [(0, root)]
        for line in lines:
            depth, siblings = stack[-1]
            if line.width >= depth + 2 and siblings:
                if len(stack) > _MOST_LEVELS:
                    self._error("nested too deeply", line.span(), line.raw, f"the maximum is {_MOST_LEVELS} levels")
                    continue
                stack.append((line.width, siblings[-1].children))
            while stack[-1][0] > line.width:
                stack.pop()
            self._check_indent(line, stack[-1][0])
            stack[-1][1].append(_Open(line))
        return tuple(entry.closed() for entry in root)

    def _check_indent(self, line: SourceLine, expected: int) -> None:
        if line.width == expected:
            return
        span = Span(self._path, line.number, 1, max(1, line.indent))
        message = f"indented by {line.width} spaces, expected {expected}"
        self._error(
            message, span, line.raw, "the lines of a block begin in one column, at least two after its first line"
        )

    def _error(self, message: str, span: Span, raw: str, hint: str) -> None:
        # A tab would move the carets of every terminal differently, so it is drawn as one blank.
        self._found.append(Diagnostic(Severity.ERROR, message, span, raw.replace("\t", " "), label=hint))


@frozen
class _Open:
    """A block that can still get children."""

    line: SourceLine
    children: list[_Open] = field(factory=list)

    def closed(self) -> Block:
        return Block(self.line, tuple(child.closed() for child in self.children))


def _split_code(text: str) -> tuple[str, str]:
    """Split a line into its code and the rest, which is empty, a comment or an unterminated string."""
    if text.startswith("|"):  # recorded output: nothing in it is a comment or a string
        return text, ""
    code = _CODE.match(text)
    assert code is not None, "the pattern also matches no text"
    return code[0], text[code.end() :].rstrip()
