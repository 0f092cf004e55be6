"""Makes the lines of a node's threads points, and keeps a debugger or coverage.py working across their switches.

The points use local events of `sys.monitoring`. `sys.settrace` would make Python instrument all code anew at the start
and the end of each step, which takes longer than the step.
"""

from __future__ import annotations

import atexit
import bdb
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from sys import monitoring
from types import CodeType, FrameType
from typing import Any, Final

from greenlet import getcurrent

from checker.errors import UsageError
from checker.model.describing.source_lines import LineTracer
from checker.model.introspection import frames_from, module_of_frame
from checker.objects.ground.line_coverage import POINTS_TOOL, TOOL, take_tool
from checker.objects.ground.redirects import RUNNING
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads.stacks import runs_for_signal

_EVENTS: Final = monitoring.events
_STARTS: Final = _EVENTS.PY_START | _EVENTS.PY_RESUME
# Without the events of starts, Python reports the line of a lambda only until it has specialized the code.
_LOCAL_EVENTS: Final = _EVENTS.LINE | _EVENTS.JUMP | _STARTS
_MOST_WAITING: Final = 10_000


class _LineEvents:
    """Sees each code object once, and turns on the events of its lines while `is_own` accepts it.

    A line outside of a traced step turns them off again, so that its code waits for the next such step.
    """

    def __init__(self) -> None:
        self.is_own: Callable[[str, str], bool] | None = None  # of the step that is traced now
        self._owner: object = None  # the earlier code was sorted by its `is_own`
        self._waiting: list[tuple[str, CodeType]] = []
        self._latest: object = None  # the frame of the last point, whose stack need not be searched again

    def begin(self, owner: object, is_own: Callable[[str, str], bool]) -> None:
        """Report the lines of all code that *is_own*. Each such function has an *owner* of its own."""
        if owner is not self._owner:
            self._register()
            self._owner = owner
        self.is_own = is_own
        while self._waiting:
            self.watch(*self._waiting.pop())

    def _register(self) -> None:
        if obstacle := take_tool(TOOL) or take_tool(POINTS_TOOL):
            raise UsageError(f"threads cannot be preempted, since {obstacle}: run the test without that tool")
        for event in (_EVENTS.PY_START, _EVENTS.PY_RESUME):
            monitoring.register_callback(TOOL, event, self._on_start)
        for event in (_EVENTS.LINE, _EVENTS.JUMP):
            monitoring.register_callback(POINTS_TOOL, event, self.on_line)
        monitoring.set_events(TOOL, _STARTS)
        monitoring.restart_events()

    def watch(self, module: str, code: CodeType) -> None:
        """Turn on the lines of *code*, if it is the node's own. Outside of a traced step, let it wait."""
        if self.is_own is not None:
            if self.is_own(module, code.co_filename):
                monitoring.set_local_events(POINTS_TOOL, code, _LOCAL_EVENTS)
        elif len(self._waiting) < _MOST_WAITING:
            self._waiting.append((module, code))
        else:  # The search has ended, or compiles its code at each start. The next traced step begins anew.
            monitoring.set_events(TOOL, _EVENTS.NO_EVENTS)
            self._owner, self._waiting = None, []

    def _on_start(self, code: CodeType, _offset: int) -> object:
        # The generated code of a named tuple has no file, and the scheduler's own ones run it too.
        if not (module := module_of_frame(sys._getframe(1))).startswith(("checker.objects.", "namedtuple_")):
            self.watch(module, code)
        return monitoring.DISABLE

    def on_line(self, code: CodeType, source: int, target: int | None = None) -> object:
        """Let the thread be held before a line. A jump back to *target* within a line counts as a further line."""
        if target is not None and (target > source or _line_at(code, target) != _line_at(code, source)):
            return monitoring.DISABLE
        frame = sys._getframe(1)
        module = module_of_frame(frame)
        if self.is_own is None or not self.is_own(module, code.co_filename):
            monitoring.set_local_events(POINTS_TOOL, code, _EVENTS.NO_EVENTS)
            self.watch(module, code)
        elif RUNNING.is_here and ((identity(frame), code) == self._latest or not runs_for_signal(frame)):
            self._latest, scheduler = (identity(frame), code), RUNNING.node.memory.runtime
            if scheduler is not None and scheduler.is_held_before_line(frame):
                if isinstance(tracer := sys.gettrace(), LineTracer):  # Python has shown it the line already
                    tracer.withdraw_line()
                sys.call_tracing(scheduler.suspend, ())  # or no thread has events while this one is held
                if isinstance(tracer := sys.gettrace(), LineTracer):
                    tracer(frame, "line", None)
        return None


_LINES: Final = _LineEvents()
for _tool in (TOOL, POINTS_TOOL):
    atexit.register(monitoring.clear_tool_id, _tool)  # the callbacks would outlive this module's variables


def _line_at(code: CodeType, offset: int) -> int | None:
    return next(line for _, end, line in code.co_lines() if offset < end)


class Follower:
    """Follows the threads of one system. The lines of a module that *is_own* can be points."""

    def __init__(self, is_own: Callable[[str, str], bool]) -> None:
        self._is_own, self._token = cache(is_own), object()  # the events must not keep the system alive

    @contextmanager
    def tracing_lines(self) -> Iterator[None]:
        """Make the lines within this context points."""
        _LINES.begin(self._token, self._is_own)
        try:
            yield
        finally:
            _LINES.is_own = None

    def adopt(self, frames: list[FrameType]) -> None:
        """Trace the lines of *frames*, which may have begun before the first traced step."""
        for frame in frames:
            _LINES.watch(module_of_frame(frame), frame.f_code)

    def resume(self) -> None:
        """Trace the greenlet that goes on. Only a new trace function reaches frames that run.

        Python 3.15 crashes on an exception in a frame that the trace function has not reached.
        """
        tracer = sys.gettrace()
        sys.settrace(None)
        sys.settrace(tracer)

    def follow(self, stack: Any, switch: Callable[[], Any]) -> None:
        """Switch to the greenlet *stack*, while there is a trace function."""
        tracer: Any = sys.gettrace()
        if isinstance(getattr(tracer, "__self__", None), bdb.Bdb):
            for frame in frames_from(stack.gr_frame):
                frame.f_trace = tracer
        if not _is_coverage(tracer) or tracer.concur_id_func is not None:
            switch()
            return
        tracer.concur_id_func = getcurrent  # it keeps a stack of files for each result of this function
        try:
            switch()
        finally:
            tracer.concur_id_func = None


def _is_coverage(tracer: object) -> bool:
    return type(tracer).__name__ == "CTracer"
