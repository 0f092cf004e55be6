"""Edits the text of a scenario: keeps one of its instances, or only its beginning."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from checker.errors import UsageError
from scenarios.language.layout import Block, read_layout, split_lines
from scenarios.language.loaded import Instance
from scenarios.language.text import split_at, words_in

_DECLARATIONS = ("define", "use")
_KNOWN_BUG = re.compile(r"\s*known-bug\s*:\s*(?:line\s+(?P<number>\d{1,9})\b|(?:line\s+)?\$(?P<parameter>\w+))")
_PARAMETERS = re.compile(r"(\s*param\s*:([^=]*)=)(.*)")
_PLAIN_LINE = re.compile(
    r"^(crash|deliver|drop|duplicate|elect|flush|heal|heartbeat|isolate|restart|settle|timeout)\b.*$", re.MULTILINE
)
"""A line that declares nothing: no name, server or variable that a later line could use."""


def text_of_instance(text: str, instance: Instance) -> str:
    """Return *text* with only *instance*: each parameter has one value, and other cases are blank lines.

    No line moves. `known-bug:` is left out, because it is about the end of the whole file.
    """
    layout, lines = read_layout(instance.path, text), split_lines(text.removesuffix("\n"))
    values = dict(instance.binding)
    for line in layout.header:
        key, _, rest = line.code.partition(":")
        if key == "param":
            names = rest.partition("=")[0].split()
            lines[line.number - 1] = f"param: {' '.join(names)} = {' '.join(values[name] for name in names)}"
        elif key in ("known-bug", "assume", "pairwise"):
            lines[line.number - 1] = ""
    for block in layout.blocks:
        if block.verb == "case" and block.case_title != values["case"]:
            lines[block.line.number - 1 : _last_line(block)] = [""] * (_last_line(block) - block.line.number + 1)
    return _joined(lines)


def text_before(path: str, text: str, line: int) -> str:
    """Return the beginning of *text* without the statement on *line* and those after it, but with all defines."""
    lines = split_lines(text.removesuffix("\n"))
    layout = read_layout(path, without_plain_lines(text))  # a long text has few others
    later = [block for block in layout.blocks if block.line.number >= line and block.verb in _DECLARATIONS]
    kept = lines[: line - 1]
    while kept and (not kept[-1].strip() or kept[-1].startswith("#")):
        kept.pop()  # a comment above a statement is about that statement
    if len(kept) <= max((header.number for header in layout.header), default=0):
        kept.append("")
    for block in later:
        kept += lines[block.line.number - 1 : _last_line(block)]
    return _joined(kept)


def without_plain_lines(text: str) -> str:
    """Return *text* with blank lines in place of those that no later line needs to be read."""
    return _PLAIN_LINE.sub("", text)


def with_headers(path: str, text: str, headers: Mapping[str, str]) -> str:
    """Return *text* with these header lines, instead of those with the same keys."""
    lines, header = split_lines(text.removesuffix("\n")), read_layout(path, text).header
    places = {line.code.partition(":")[0]: line for line in header}
    for key, value in headers.items():
        if line := places.get(key):
            lines[line.number - 1] = f"{key}: {value}  {line.comment or ''}".rstrip()
    missing = [f"{key}: {value}" for key, value in headers.items() if key not in places]
    end = header[-1].number if header else 0
    lines[end:end] = missing
    return _joined(renumber(lines, lambda old: old + len(missing) if old > end else old))


def renumber(lines: list[str], new_number: Callable[[int], int]) -> list[str]:
    """Return *lines* with the new number of N in `known-bug: line N`. N may be a parameter.

    Raise UsageError if that parameter must change, and has another use.
    """
    bug = next(filter(None, map(_KNOWN_BUG.match, lines)), None)
    if bug is None:
        return lines

    def moved(text: str) -> str:
        return re.sub(r"\b\d{1,9}\b", lambda number: str(new_number(int(number[0]))), text, count=1)

    if bug["number"]:
        return [moved(line) if line == bug.string else line for line in lines]
    name = bug["parameter"]
    changed = [_with_changed_parameter(line, name, moved) for line in lines]
    uses = re.findall(rf"(?m)\${name}\b|(?:^assume *:| when )[^;#\n]*\b{name}\b", _joined(lines))
    if changed != lines and len(uses) > 1:
        raise UsageError(
            f"the line of `known-bug:` would move, and `{name}` has another use; give it its own parameter"
        )
    return changed


def _with_changed_parameter(line: str, name: str, change: Callable[[str], str]) -> str:
    """Return *line* with *change* applied to each value of the parameter *name*, if it declares that."""
    code = split_at(line, "#")[0]
    match = _PARAMETERS.match(code)
    if match is None or name not in (names := match[2].split()):
        return line
    separator, rows = "," if len(names) == 1 else ";", []
    for row in split_at(match[3], separator):
        cells = words_in(row)
        start, end = cells[names.index(name)].span() if len(cells) == len(names) else (0, len(row))
        rows.append(row[:start] + change(row[start:end]) + row[end:])
    return match[1] + separator.join(rows) + line[len(code) :]


def _last_line(block: Block) -> int:
    return _last_line(block.children[-1]) if block.children else block.line.number


def _joined(lines: list[str]) -> str:
    return "\n".join(lines) + "\n"
