"""Ends a command that waits too long for a plain system's step, a property, a model, an import, or a pipe.

The steps of an `ObjectSystem` and of a program have their own limits, and exceeding those is a violation. Other calls
are too many and too fast for a timer each, so a thread looks at the stack once a second.
"""

from __future__ import annotations

import _thread
import inspect
import os
import sys
import threading
import time
from contextlib import suppress
from traceback import walk_stack
from types import FrameType
from typing import Final, NamedTuple

from checker.model.introspection import module_of_frame
from checker.model.support.own_code import package_of

CALL_S: Final = 60.0
LOOKS: Final = 60  # within that time
LOADING_S: Final = 600.0  # for an import or a factory; a build by raftframe has its own limit
SILENCE_S: Final = 3600.0  # of a pipe, whose writer may record a whole test first
_LOADERS: Final = ("importlib", "_frozen_importlib", "scenarios.runner.user_code")
_DEBUGGERS: Final = ("pydevd", "debugpy")  # they pause a call without a frame of pdb


class _Wait(NamedTuple):
    """A *call* that may take *limit_s*. The message says what has *not_happened*, and gives *advice*."""

    call: FrameType
    limit_s: float
    not_happened: str
    advice: str


def watch_calls() -> None:
    """Start the thread that watches the calling one. It ends the process with the exit code 2."""
    _thread.start_new_thread(_watch, (threading.get_ident(),))


def _watch(thread: int) -> None:
    call, looks = None, 0  # the reference keeps a later call from getting the same frame
    while True:
        time.sleep(CALL_S / LOOKS)
        if (wait := _wait_of(thread)) is None:
            continue
        call, looks = wait.call, looks + 1 if wait.call is call else 1
        if looks > LOOKS * wait.limit_s / CALL_S:
            message = f"error: {wait.not_happened} for {wait.limit_s:g} s, which is the limit: {wait.advice}\n"
            with suppress(OSError):  # the reader has ended
                os.write(2, message.encode(errors="replace"))
            os._exit(2)


def _wait_of(thread: int) -> _Wait | None:
    """Return the call that raftframe waits for in *thread*, unless it has another limit or may take long."""
    foreign = getattr(sys.modules.get("checker.model.step_runner"), "NOT_USER_CODE", ("",))
    guard = getattr(sys.modules.get("checker.objects.world.guard"), "GUARD", None)
    if getattr(guard, "caller", None) or any(name in sys.modules for name in _DEBUGGERS):
        return None
    frames: list[FrameType] = []  # of the user, innermost first
    is_loading = False
    for frame, _ in walk_stack(sys._current_frames().get(thread)):
        module, code = module_of_frame(frame), frame.f_code
        package, is_loading = package_of(module), is_loading or module.startswith(_LOADERS)
        if (module, code.co_name) == ("checker.model.support.input_files", "_await_input"):
            return _Wait(frame, SILENCE_S, "no input has arrived", "close the pipe, or name a file")
        if package == "bdb" or (package == "scenarios" and not is_loading):
            return None
        if package in ("checker", "scenarios"):
            return _wait_for_user(frames, LOADING_S if is_loading else CALL_S) if frames else None
        is_users = not code.co_filename.startswith(foreign) and not code.co_flags & inspect.CO_GENERATOR
        if is_users or code.co_name == "<module>":  # the user's package may be installed
            frames.append(frame)
    return None


def _wait_for_user(frames: list[FrameType], limit_s: float) -> _Wait:
    call, place = frames[-1], f"see {frames[0].f_code.co_filename}:{frames[0].f_lineno}"
    if call.f_code.co_name != "<module>":
        return _Wait(call, limit_s, f"{call.f_code.co_qualname} has not returned", place)
    advice = f'{place}; start a server only below `if __name__ == "__main__":`'
    return _Wait(call, limit_s, f"the import of {call.f_globals.get('__name__')} has not ended", advice)
