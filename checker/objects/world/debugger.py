"""Python's debugger within a step. It works in the real world, and evaluates expressions in that of the node."""

from __future__ import annotations

import bdb
import pdb
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from types import FrameType, TracebackType
from typing import Any

from checker.model.introspection import module_of_frame
from checker.model.support.own_code import package_of
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.libraries import is_service_module
from checker.objects.ground.redirects import RUNNING, outside, real_thread
from checker.objects.world.guard import GUARD


def _is_shown(frame: FrameType) -> bool:
    """Check whether *frame* runs the service. A generated method has no source, and a hook of imports is foreign."""
    name, code = module_of_frame(frame), frame.f_code
    if not is_service_module(name) or package_of(name) in ("raftframe", "scenarios", "raftframe_entry"):
        return False
    if code.co_filename.startswith("<") and code.co_name.startswith("__"):
        return False
    return is_user_file(code.co_filename) or not _is_within_an_import(frame)


def _is_within_an_import(frame: FrameType | None) -> bool:
    while frame is not None and frame is not GUARD.caller:
        if frame.f_code.co_filename.startswith("<frozen importlib"):
            return True
        frame = frame.f_back
    return False


class StepDebugger(pdb.Pdb):
    """Stops only in the code of the service, and shows no frame outside of the step."""

    def __init__(self, streams: tuple[Any, Any], flush: Callable[[], None], is_on_a_node: bool) -> None:
        with outside():
            super().__init__(stdout=streams[0], nosigint=True)
        self.use_rawinput, self._streams, self._flush = True, streams, flush
        self._world = _on_the_node if is_on_a_node else nullcontext

    def trace_dispatch(self, frame: FrameType, event: str, arg: Any) -> Any:
        """Let the debugger look at a line or a call."""
        if not _is_shown(frame):
            return None
        with outside():
            return super().trace_dispatch(frame, event, arg)

    def get_stack(self, f: FrameType | None, t: TracebackType | None) -> tuple[list[tuple[FrameType, int]], int]:
        """Return the frames of the service within the step, and the place of the innermost one."""
        stack = super().get_stack(f, t)[0]
        first = next((place for place, (frame, _) in enumerate(stack) if frame is GUARD.caller), 0)
        stack = [entry for entry in stack[first:] if _is_shown(entry[0])] or stack
        return stack, len(stack) - 1

    def interaction(self, *given: Any) -> None:
        """Read commands. The time that this takes does not count as the step's."""
        inside = sys.stdout, sys.stderr
        sys.stdout, sys.stderr = self._streams
        try:
            with outside(), GUARD.paused():
                self._flush()
                super().interaction(*given)
        finally:
            sys.stdout, sys.stderr = inside

    def default(self, line: str) -> None:
        """Run a statement on the node."""
        with self._world():
            super().default(line)

    def _getval(self, arg: str) -> Any:
        with self._world():
            return super()._getval(arg)

    def stop_in(self, frame: FrameType) -> None:
        """Stop at the next line that the service runs, in *frame* or in a function that it calls."""
        with outside():
            self.set_trace(frame)

    def inspect(self, error: BaseException) -> None:
        """Show the frames of *error*, or of its first member if it is a group."""
        while isinstance(error, BaseExceptionGroup) and error.exceptions[0].__traceback__ is not None:
            error = error.exceptions[0]
        if not isinstance(error, bdb.BdbQuit):
            with outside():
                self.reset()
                self._flush()
                self.message(f"{type(error).__name__}: {error}")
                self.interaction(None, error.__traceback__)


@contextmanager
def _on_the_node() -> Iterator[None]:
    thread = RUNNING.thread
    RUNNING.set_thread(real_thread())
    try:
        yield
    finally:
        RUNNING.set_thread(thread)
