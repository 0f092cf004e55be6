"""Adds the user's code that never ran to the report of `raftframe check`, and writes coverage.py's data file."""

from __future__ import annotations

import ast
import os
import tempfile
import time
import warnings
from collections.abc import Iterator, Sequence, Set
from contextlib import suppress
from importlib.util import find_spec
from itertools import groupby
from pathlib import Path
from typing import Final

import click
from attrs import evolve

from checker.errors import UsageError
from checker.model.abilities import innermost_system
from checker.model.introspection import codes_in
from checker.objects.ground.line_coverage import LINES
from checker.objects.world.refusals import record_lines
from checker.search.facts import UnreachedCode
from checker.search.report import Report
from checker.traces.files import write_file
from scenarios.commands.check.flags import CheckOptions
from scenarios.commands.check.subject import Subject
from scenarios.dialects import is_instance_of

SWITCH: Final = "RAFTFRAME_LINE_COVERAGE"  # `on` or `off`; a command that owns its process turns it on
_STARTED_S: Final = time.time()  # before the user's code is loaded


def start_recording(options: CheckOptions) -> None:
    """Record the lines that run from now on. Call this before the user's code is loaded."""
    if options.coverage_file is not None and find_spec("coverage") is None:
        raise UsageError("--coverage-file needs coverage.py: pip install coverage")
    if os.environ.get(SWITCH) == "on" and (options.reference or options.app or options.start_file):
        record_lines()


def with_unreached(report: Report, options: CheckOptions, subject: Subject) -> Report:
    """Return *report* with the code that never ran, or with the reason why that is unknown."""
    if not LINES.is_on or (report.violations and not options.keep_going and not options.coverage_file):
        return report
    if is_instance_of(innermost_system(subject.system), "checker.pipes.system:PipeSystem"):
        return report
    coverage = LINES.result()
    if options.resume:
        return evolve(report, lines_not_measured="some steps ran in an earlier command")
    if options.engine == "ray" or coverage.obstacle:
        return evolve(report, lines_not_measured=coverage.obstacle or "the workers of Ray may have other paths")
    files, found = coverage.by_file(), list[UnreachedCode]()
    for path, lines in files.items():
        with suppress(OSError, SyntaxError, ValueError):
            if not _STARTED_S < Path(path).stat().st_mtime <= time.time():  # an edit moves the lines
                found += unreached_in(os.path.relpath(path), Path(path).read_bytes(), lines)
    return evolve(report, never_ran=tuple(sorted(found, key=lambda code: -code.lines)) if files else None)


def unreached_in(file: str, source: bytes, ran: Set[int]) -> Iterator[UnreachedCode]:
    """Yield the functions of *source*, and the runs of statements within functions, of which no line *ran*."""
    with warnings.catch_warnings(action="ignore"):  # the import has shown them
        tree = ast.parse(source)
        compiled = compile(tree, file, "exec", dont_inherit=True)
    executable = {line for code in codes_in(compiled) for _, _, line in code.co_lines()}

    def lines_of(block: Sequence[ast.stmt]) -> set[int]:
        return {line for one in block for line in range(one.lineno, (one.end_lineno or 0) + 1) if line in executable}

    def visit(node: ast.AST, function: str, owner: str = "") -> Iterator[UnreachedCode]:
        definition = node if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) else None
        function = owner + definition.name if definition else function
        owner = f"{node.name}." if isinstance(node, ast.ClassDef) else ""  # a subclass may have the same methods
        for part in "body", "orelse", "finalbody":
            block = [one for one in getattr(node, part, ()) if lines_of([one]) and not _does_nothing(one)]
            for is_unreached, group in groupby(block, lambda one: ran.isdisjoint(lines_of([one]))):
                if not is_unreached:
                    yield from (code for statement in group for code in visit(statement, function, owner))
                elif function:
                    lines = lines_of(list(group))
                    whole = definition if lines == lines_of(block) else None
                    first = whole.lineno if whole else min(lines)
                    yield UnreachedCode(
                        file, first, max(lines), len(lines), function, "function" if whole else "branch"
                    )
        for clause in (*getattr(node, "handlers", ()), *getattr(node, "cases", ())):
            yield from visit(clause, function)

    return visit(tree, "")


def _does_nothing(statement: ast.stmt) -> bool:
    """Check for `pass`, `...` or a docstring."""
    is_constant = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
    return is_constant or isinstance(statement, ast.Pass)


def write_coverage(file: Path, report: Report) -> dict[str, str]:
    """Write the lines that ran to *file*, if they are known. Return its entry among the files of the report."""
    if report.never_ran is None:
        reason = report.lines_not_measured or f"no node ran a Python file of your own, or {SWITCH} is off"
        click.echo(f"warning: {file} was not written: {reason}", err=True)
        return {}
    from coverage import CoverageData  # it is optional

    with tempfile.TemporaryDirectory() as folder:  # coverage.py would delete a link or a device at *file*
        data = CoverageData(Path(folder, "data"))
        data.add_lines(LINES.result().by_file())
        write_file(file, Path(data.data_filename()).read_bytes())
    return {"coverage": str(file)}
