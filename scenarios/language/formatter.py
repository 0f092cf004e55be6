"""`raftframe fmt`: one layout for all scenario files.

Lines keep their order and their meaning. Spaces between tokens become canonical. Comments keep their column if the code
leaves room. Each level of blocks is indented by two spaces. Commands of clients and values of parameters stay as
they are. Several blank lines become one. Formatting a second time changes nothing. A file with errors in its layout,
such as unterminated strings or wrong indentation, stays unchanged, and the errors are reported.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Literal, TypeAlias

from attrs import evolve, frozen

from checker.errors import UsageError
from scenarios.language.diagnostics import Diagnostic, Severity
from scenarios.language.editing import renumber
from scenarios.language.layout import HEADER_LINE, SourceLayout, SourceLine, read_layout
from scenarios.language.project import NO_SCENARIO, is_scenario
from scenarios.language.terms import Span
from scenarios.language.text import split_at, with_single_blanks

_TOKEN = re.compile(r'"(?:\\.|[^"\\])*"|->|=>|[=!<>]=|[\w$*]+(?:-\w+)*(?:\.\d+\w*)?|\S')
_STRING = re.compile(r'"(?:\\.|[^"\\])*"')
_LISTS = frozenset({"tags", "covers", "options", "modes", "requires", "invariant", "eventually", "fairness"})
_COMPARISONS = frozenset({"=", "==", "!=", "<", "<=", ">", ">="})
_FUNCTIONS = frozenset({"count", "progress", "inflight", "received"})
_Tight: TypeAlias = Literal["all", "tests", "none"]


@frozen
class Formatted:
    """The formatted text of a file. With *diagnostics*, *text* is unchanged."""

    text: str
    diagnostics: tuple[Diagnostic, ...] = ()


def format_text(text: str, path: str = "<text>") -> Formatted:
    """Return the text of a scenario file in the canonical layout. Text that is not a scenario stays unchanged."""
    if not is_scenario(text):
        return Formatted(text, (Diagnostic(Severity.ERROR, NO_SCENARIO, Span(path, 1, 1, 1)),))
    layout = read_layout(path, text)
    if layout.diagnostics:
        return Formatted(text, layout.diagnostics)
    header = {line.number for line in layout.header}
    lines = _with_two_spaces(layout)
    depths = _comment_depths(lines)
    has_system = any(line.key == "system" for line in layout.header)
    result: list[str] = []
    numbers: dict[int, int] = {}
    for place, line in enumerate(lines):
        if not line.code and line.comment is None:
            if result and result[-1]:
                result.append("")
        else:
            starts_the_body = line.code and line.number - 1 in header and line.number not in header
            if starts_the_body and result[-1]:
                result.append("")
            result.append(_formatted_line(line, depths[place], line.number in header, has_system))
        numbers[line.number] = len(result)
    while result and not result[-1]:
        result.pop()
    try:
        return Formatted("".join(f"{line}\n" for line in renumber(result, lambda old: numbers.get(old, old))))
    except UsageError as error:
        return Formatted(text, (Diagnostic(Severity.ERROR, str(error), Span(path, 1, 1, 1)),))


def _with_two_spaces(layout: SourceLayout) -> list[SourceLine]:
    """Return the lines with two spaces for each level. A comment takes the level of the code with its indentation."""
    levels: dict[int, int] = {}
    pending = [(block, 0) for block in layout.blocks]
    while pending:
        block, level = pending.pop()
        levels[block.line.number] = level
        pending += [(child, level + 1) for child in block.children]
    unit = min((line.width for line in layout.lines if line.code and line.width), default=2)
    return [
        evolve(line, indent=2 * (levels.get(line.number, 0) if line.code else line.width // unit))
        for line in layout.lines
    ]


def _formatted_line(line: SourceLine, deepest: int, in_header: bool, has_system: bool) -> str:
    if not line.code:  # a comment stands as deep as it stood, but no deeper than the code around it
        return " " * min(line.indent // 2 * 2, deepest) + (line.comment or "")
    glued = "#" in _STRING.sub("", line.code)  # no comment as it stands: a blank before it would make it one
    tidy = line.code if glued else _header(line.code) if in_header else _statement(line.code, has_system)
    code = " " * line.indent + tidy
    if line.comment is None:
        return code
    column = line.raw.rstrip().rindex(line.comment)
    return code + " " * max(2, column - len(code)) + line.comment


def _comment_depths(lines: Sequence[SourceLine]) -> list[int]:
    """Return for each line how deep the code around it is: the line before or after it, whichever is deeper."""
    before, after = _depths(lines), _depths(lines[::-1])[::-1]
    return [max(pair) for pair in zip(before, after, strict=True)]


def _depths(lines: Sequence[SourceLine]) -> list[int]:
    """Return for each line the indentation of the last line with code."""
    depth, depths = 0, []
    for line in lines:
        depth = line.indent if line.code else depth
        depths.append(depth)
    return depths


def _header(code: str) -> str:
    match = HEADER_LINE.fullmatch(code)
    if match is None:
        return code
    key, text = match["key"], match["text"].strip()
    if key == "param" and "=" in text:
        names, _, values = text.partition("=")
        separator = "," if len(names.split()) == 1 else ";"
        rows = f"{separator} ".join(map(with_single_blanks, split_at(values, separator)))
        text = f"{' '.join(names.split())} = {rows}"
    elif key == "settings":
        text = ", ".join("=".join(part.strip() for part in split_at(item, "=")) for item in split_at(text, ","))
    elif key in _LISTS:
        text = _spaced(_TOKEN.findall(text), text, "all") if key == "options" else text
        text = re.sub(r" *, *", ", ", text) if '"' not in text else text
    return f"{key}: {text}".rstrip()


def _statement(code: str, has_system: bool) -> str:
    """Return a statement with canonical spaces. In the user's own words, only the number of blanks may change."""
    if code.startswith("|"):
        return code
    if re.match(r"(try +)?(client|await) ", code):
        return " => ".join(map(with_single_blanks, _split_once(code, "=>"))).rstrip()
    if re.match(r"vary ", code):
        return ", ".join(map(with_single_blanks, split_at(code, ","))).rstrip()
    if has_system or re.match(r"(try +)?(explore|call)\b", code) or "'" in _STRING.sub("", code):
        return with_single_blanks(code) if "'" not in code else code
    return _spaced(_TOKEN.findall(code), code, "none" if re.match(r"(let|set|given)\b", code) else "tests")


def _split_once(text: str, separator: str) -> list[str]:
    first = split_at(text, separator)[0]
    return [text] if first == text else [first, text[len(first) + len(separator) :]]


def _spaced(tokens: Sequence[str], code: str, tight: _Tight) -> str:
    """Join the tokens with canonical spaces. *tight* selects the comparisons that have none around them."""
    text = ""
    position = 0
    for place, token in enumerate(tokens):
        start = code.index(token, position)
        gap = start > position
        position = start + len(token)
        if place and _wants_blank(tokens, place, gap, tight):
            text += " "
        text += token
    return text


def _wants_blank(tokens: Sequence[str], place: int, gap: bool, tight: _Tight) -> bool:
    """Check whether a space belongs before `tokens[place]`. *gap* is true if the source has one."""
    before, token = tokens[place - 1], tokens[place]
    if token in (",", ")", "]", ";", ":", ".") or before in ("(", "[", "."):
        return False
    if token == "[" and not gap and _is_path(tokens, place - 1):
        return False
    if token == "(":
        return before not in _FUNCTIONS
    if token in _COMPARISONS:
        return not _is_tight(tokens, place, tight)
    if before in _COMPARISONS:
        return not _is_tight(tokens, place - 1, tight)
    if before in (",", ";", ":", ")", "]") or token in ("[", "|", "->", "=>") or before in ("|", "->", "=>"):
        return True
    return gap


def _is_tight(tokens: Sequence[str], place: int, tight: _Tight) -> bool:
    """Check whether the comparison at *place* is written without spaces.

    With "tests", these are the comparisons of a pattern: `entries>0`, but not `s1.commit > 0`.
    """
    if tight != "tests":
        return tight == "all"
    return place > 0 and tokens[place - 1].isidentifier() and not _is_path(tokens, place - 1)


def _is_path(tokens: Sequence[str], place: int) -> bool:
    """Check whether the token at *place* is the end of a field, such as `state` in `s1.state`."""
    return tokens[place] == "]" or (place > 0 and tokens[place - 1] == ".")
