"""Records which lines of the user's files run in this process. A line that ran is never missing from the record.

The audit hook of `world/refusals.py` shows each module's code to the recorder before that code runs. A file that was
imported earlier is left out, since nobody knows what it has run. From Python 3.12 on, `sys.monitoring` reports each
line once, beside any other tool. Python 3.11 needs `inline_caches.py`.

coverage.py only writes the result. Its tracer would compete with that of preemptions, and with the user's own.
"""

from __future__ import annotations

import atexit
import os
import sys
from collections import defaultdict
from types import CodeType, FrameType, ModuleType
from typing import Any, Final

from attrs import frozen

from checker.model.introspection import codes_in, module_of_frame
from checker.model.support.own_code import package_of
from checker.objects.ground import raw_memory
from checker.objects.ground.inline_caches import possible_lines
from checker.objects.ground.installation import is_user_file

_MONITORING: Final[Any] = getattr(sys, "monitoring", None)
_TOOL: Final = 4  # Python reserves this id for no kind of tool
_MOST_COPIES: Final = 20_000  # of code objects of one file; a node may compile its file again at each start
_CODE_EVENTS: Final = ("exec", "function.__new__", "object.__setattr__")
_TRACER_EVENTS: Final = ("sys.settrace", "sys.setprofile")
_OTHER_TRACER: Final = "on Python 3.11, a debugger, a profiler or coverage.py hides the lines that run"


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
        if _MONITORING and _MONITORING.get_tool(_TOOL):
            self._obstacle = f"{_MONITORING.get_tool(_TOOL)} has taken the tool id {_TOOL} of sys.monitoring"
        elif _MONITORING:
            _MONITORING.use_tool_id(_TOOL, "raftframe")
            _MONITORING.register_callback(_TOOL, _MONITORING.events.LINE, self._on_line)
            self.events.update(_CODE_EVENTS)
        elif sys.gettrace() or sys.getprofile():
            self._obstacle = _OTHER_TRACER
        elif not raw_memory.can_quicken():
            self._obstacle = "this build of Python has an unknown memory layout"
        else:
            self.events.update(_CODE_EVENTS, _TRACER_EVENTS)

    def _stop(self) -> None:
        """Ignore all further events. The audit hook outlives this module's variables when Python exits."""
        self.events.clear()

    def on_audit_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Watch the code that is about to run, or to become a function. The audit hook calls this, also in steps."""
        if event in _TRACER_EVENTS:
            # If one of our trace functions raises, Python removes it, and the user's frame seems to be the caller.
            # A thread that ends while it is preempted does so after its step, when only the frame has that function.
            caller = sys._getframe(1).f_back
            tracer = sys.gettrace() or (caller and caller.f_trace)
            modules = caller and module_of_frame(caller), getattr(tracer, "__module__", None)
            if "checker" not in map(package_of, modules):
                self._obstacle = _OTHER_TRACER
        elif type(code := arguments[-1]) is CodeType and code.co_filename.endswith(".py"):
            self._watch(code)

    def _watch(self, outer: CodeType) -> None:
        file = outer.co_filename
        if not is_user_file(file) or object.__hash__(outer) in self._codes[file]:
            return
        if len(self._codes[file]) > _MOST_COPIES:
            self._unknown.add(file)
            return
        for code in reversed(list(codes_in(outer))):  # the outer one is last, because an alarm may interrupt this
            if _MONITORING:
                _MONITORING.set_local_events(_TOOL, code, _MONITORING.events.LINE)
            else:
                raw_memory.quicken_at_first_call(code)
            self._codes[file][object.__hash__(code)] = code

    def _on_line(self, code: CodeType, line: int) -> Any:
        self._reported[code.co_filename].add(line)
        return _MONITORING.DISABLE

    def note_traced(self, frame: FrameType) -> None:
        """Record the line of *frame*. Each trace function must call this, unless it only sees repeated steps."""
        if self.is_on:
            self._reported[frame.f_code.co_filename].add(frame.f_lineno)

    def result(self) -> LineCoverage:
        """Return the record so far."""
        lines: set[tuple[str, int]] = set()
        for file, codes in list(self._codes.items()):
            reported = self._reported[file]
            inferred = [] if _MONITORING else [possible_lines(code, reported) for code in list(codes.values())]
            lines.update((file, line) for line in reported.union(*inferred) if line)
        return LineCoverage(frozenset(lines), frozenset(self._unknown), self._obstacle) + self.borrowed


LINES: Final = LineRecorder()
