"""Records which lines of the user's files run in this process. A line that ran is never missing from the record.

The audit hook of `world/refusals.py` shows each module's code to the recorder before that code runs. A file that was
imported earlier is left out, since nobody knows what it has run. `sys.monitoring` reports each line once, beside any
other tool.

coverage.py only writes the result. Its tracer would compete with that of preemptions, and with the user's own.
"""

from __future__ import annotations

import atexit
import os
import sys
from collections import defaultdict
from types import CodeType, ModuleType
from typing import Any, Final

from attrs import frozen

from checker.model.introspection import codes_in
from checker.objects.ground.installation import is_user_file

TOOL: Final = 4  # Python reserves the ids 3 and 4 for no kind of tool
POINTS_TOOL: Final = 3  # for the lines of threads; their starts are seen under `TOOL`, which disables them
_MOST_COPIES: Final = 20_000  # of code objects of one file; a node may compile its file again at each start
_CODE_EVENTS: Final = ("exec", "function.__new__", "object.__setattr__")


def take_tool(tool: int) -> str:
    """Reserve an id of `sys.monitoring` for raftframe. Return what prevents that, or nothing."""
    if (owner := sys.monitoring.get_tool(tool)) is None:
        sys.monitoring.use_tool_id(tool, owner := "raftframe")
    return "" if owner == "raftframe" else f"{owner} has taken the tool id {tool} of sys.monitoring"


def add_local_events(tool: int, code: CodeType, events: int) -> None:
    """Turn on further *events* of a *tool* for *code*."""
    sys.monitoring.set_local_events(tool, code, sys.monitoring.get_local_events(tool, code) | events)


@frozen
class LineCoverage:
    """The `lines` that may have run, each with its file. They say nothing about the `unknown` files.

    With an `obstacle`, they say nothing at all.
    """

    lines: frozenset[tuple[str, int]] = frozenset()
    unknown: frozenset[str] = frozenset()
    obstacle: str = ""

    def __add__(self, other: LineCoverage) -> LineCoverage:
        return LineCoverage(self.lines | other.lines, self.unknown | other.unknown, self.obstacle or other.obstacle)

    def by_file(self) -> dict[str, set[int]]:
        """Return the lines of each file that was measured, by its real path."""
        files = defaultdict(set)
        paths = {file: os.path.realpath(file) for file in {file for file, _ in self.lines} | self.unknown}
        for file, line in self.lines:
            files[paths[file]].add(line)
        return {path: files[path] for path in sorted(files.keys() - map(paths.get, self.unknown))}


class LineRecorder:
    """Records nothing until `start`. Then it needs `on_audit_event` for its `events`."""

    def __init__(self) -> None:
        self.events: set[str] = set()
        self.is_on = False
        self.borrowed = LineCoverage()  # of workers
        self._codes: defaultdict[str, dict[int, CodeType]] = defaultdict(dict)
        self._reported: defaultdict[str, set[int]] = defaultdict(set)
        self._unknown: set[str] = set()
        self._obstacle = ""

    def start(self) -> None:
        """Record the files that are loaded from now on."""
        if self.is_on:
            return
        self.is_on = True
        atexit.register(self._stop)
        files = (vars(module).get("__file__") for module in [*sys.modules.values()] if type(module) is ModuleType)
        self._unknown.update(filter(is_user_file, filter(None, files)))
        self._obstacle = take_tool(TOOL)
        if not self._obstacle:
            sys.monitoring.register_callback(TOOL, sys.monitoring.events.LINE, self._on_line)
            self.events.update(_CODE_EVENTS)

    def _stop(self) -> None:
        """Ignore all further events. The audit hook outlives this module's variables when Python exits."""
        self.events.clear()

    def on_audit_event(self, arguments: tuple[Any, ...]) -> None:
        """Watch the code that is about to run, or to become a function. The audit hook calls this, also in steps."""
        if type(code := arguments[-1]) is CodeType and code.co_filename.endswith(".py"):
            self._watch(code)

    def _watch(self, outer: CodeType) -> None:
        file = outer.co_filename
        if not is_user_file(file) or object.__hash__(outer) in self._codes[file]:
            return
        if len(self._codes[file]) > _MOST_COPIES:
            self._unknown.add(file)
            return
        for code in reversed(list(codes_in(outer))):  # the outer one is last, because an alarm may interrupt this
            add_local_events(TOOL, code, sys.monitoring.events.LINE)
            self._codes[file][object.__hash__(code)] = code

    def _on_line(self, code: CodeType, line: int) -> Any:
        self._reported[code.co_filename].add(line)
        return sys.monitoring.DISABLE

    def result(self) -> LineCoverage:
        """Return the record so far."""
        lines = {(file, line) for file in [*self._codes] for line in [*self._reported[file]] if line}
        return LineCoverage(frozenset(lines), frozenset(self._unknown), self._obstacle) + self.borrowed


LINES: Final = LineRecorder()
