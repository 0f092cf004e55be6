"""Lists the user's functions that ran in a step, for pages and for `replay`.

A listing has the whole function, because a bug is often a branch that was not taken, or a line that is missing.
"""

from __future__ import annotations

import ast
import linecache
import re
import warnings
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

from checker.model.describing.source_lines import PythonLine, StepSource
from checker.traces.lines import one_line
from checker.traces.quotes import blamed_step, quoted_steps, variables_in
from checker.traces.trace import FieldChange, Trace
from checker.views.own_fields import PREFIX
from checker.views.plain_words import plain_change

_MOST_STEPS: Final = 200
_MOST_WORK: Final = 800_000  # of the tracer in one run, which takes about a second


class ListedLine(NamedTuple):
    """A line in one step. Its `sign` is `>` if it ran, `*` if it also wrote or sent something, and else a blank.

    `reads` has the fields that the line names, each with the earlier step that changed it last.
    """

    number: int
    sign: str
    text: str
    notes: Sequence[str]
    reads: Sequence[tuple[str, int]]


class Listing(NamedTuple):
    """A function, or the top-level statements of a file that ran."""

    title: str
    lines: Sequence[ListedLine]


class _Block(NamedTuple):
    name: str
    first: int
    body: int  # The lines before this one also run when the function is only defined.


def sourced_steps(trace: Trace) -> set[int]:
    """Find the source of the steps that a page lists, and return their numbers.

    Each step is taken again, so a long run gets only its first steps, and those that its report names.
    """
    blamed, work = trace.blamed or trace, 0
    numbers = {*quoted_steps(blamed), blamed_step(blamed), trace.violation.step if trace.violation else 0}
    for number, step in enumerate(trace.steps, 1):
        if number in numbers or (number <= _MOST_STEPS and work < _MOST_WORK):
            numbers.add(number)
            work += step.source().work
    return numbers - {0}


def listings_of(trace: Trace, numbers: Collection[int]) -> Iterator[tuple[int, list[Listing]]]:
    """Yield each of the steps *numbers* with its listings. *trace* is a result of `with_own_fields`."""
    changed_at: dict[str | None, dict[str, int]] = {}
    for number, step in enumerate(trace.steps, 1):
        # The fields of an adapter's view are not the user's variables.
        changes = [change for change in step.changes if step.own is None or change.field.startswith(PREFIX)]
        earlier = changed_at.setdefault(step.actor, {})
        if number in numbers:
            yield number, [*_listings(step.source(), changes, earlier)]
        earlier.update((change.field.removeprefix(PREFIX).partition("[")[0], number) for change in changes)


def _listings(source: StepSource, changes: Sequence[FieldChange], earlier: Mapping[str, int]) -> Iterator[Listing]:
    signs = {(line.path, line.number): ">" for line in source.executed}
    signs |= {(line.path, line.number): "*" for line in source.effects}
    notes: dict[tuple[str, int], dict[str, None]] = {}
    for line, note in _notes(source, changes):
        notes.setdefault((line.path, line.number), {})[note] = None
    for (path, name, _), numbers in _executed_blocks(source).items():
        unread = dict(earlier)
        texts = {number: linecache.getline(path, number).expandtabs(4).rstrip() for number in numbers}
        indent, lines = min(len(text) - len(text.lstrip()) for text in texts.values() if text), []
        for number, text in texts.items():
            names = ".".join(re.findall(r"\bself\.([\w.]+)", text)).split(".") if (path, number) in signs else []
            reads = [(field, unread.pop(field)) for field in [*unread] if field.rpartition(".")[2] in names]
            sign, said = signs.get((path, number), " "), [*notes.get((path, number), ())]
            lines += [ListedLine(number, sign, text[indent:], said, reads)] if text else []
        yield Listing(f"{Path(path).name}:{numbers[0]} in {name}", lines)


def _notes(source: StepSource, changes: Sequence[FieldChange]) -> Iterator[tuple[PythonLine, str]]:
    for line in source.effects:
        for name in line.sets:
            made = [change for change in changes if variables_in(change.field)[-1] == name]
            yield line, str(plain_change(made[0])).removeprefix(PREFIX) if len(made) == 1 else f"changes {name}"
        if line.sends:
            yield line, "sends"
    yield from ((line, "a task or thread is here after the step") for line in source.waits)
    if source.disk_fault:
        yield source.disk_fault, "meets the disk fault"


def _executed_blocks(source: StepSource) -> dict[tuple[str, str, int], list[int]]:
    """Return the line numbers of each listing by its path, name and body, in the order of execution."""
    files = {path: _blocks("".join(linecache.getlines(path))) for path in {line.path for line in source.executed}}
    found: dict[tuple[str, str, int], set[_Block]] = {}
    for line in source.executed:
        block = files[line.path].get(line.number)
        if block and (line.number >= block.body or line.function == block.name):
            found.setdefault((line.path, block.name, block.body), set()).add(block)
    return {key: sorted(number for number, block in files[key[0]].items() if block in found[key]) for key in found}


@lru_cache(maxsize=64)
def _blocks(text: str) -> dict[int, _Block]:
    """Return the innermost function or top-level statement of each line of the file *text*."""
    blocks: dict[int, _Block] = {}
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):  # A template is no Python.
        module = ast.parse(text)
        for node in (node for node in ast.walk(module) if isinstance(node, ast.stmt)):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                first = min(part.lineno for part in (node, *node.decorator_list))
                block = _Block(node.name, first, max(node.body[0].lineno, node.lineno + 1))
            elif node.col_offset == 0 and not isinstance(node, ast.ClassDef | ast.Import | ast.ImportFrom):
                block = _Block("<module>", node.lineno, 0)
            else:
                continue
            blocks.update(dict.fromkeys(range(block.first, (node.end_lineno or 0) + 1), block))
    return blocks


def listing_lines(number: int, listings: Sequence[Listing]) -> Iterator[str]:
    """Yield the *listings* of step *number* for the terminal."""
    for listing in listings:
        yield one_line(f"step {number}, {listing.title}")
        for line in listing.lines:
            notes = [*line.notes, *(f"{field} changed in step {step}" for field, step in line.reads)]
            yield one_line(f"  {line.sign} {line.number:>4}  {line.text}{'  # ' if notes else ''}{'; '.join(notes)}")
