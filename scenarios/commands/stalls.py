"""Ends a command whose call of the user's code never returns: a plain system's step, a property, or a model.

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
from traceback import walk_stack
from types import FrameType
from typing import Final

CALL_S: Final = 60.0
LOOKS: Final = 60  # within that time
_DEBUGGERS: Final = ("pydevd", "debugpy")  # they pause a call without a frame of pdb


def watch_calls() -> None:
    """Start the thread that watches the calling one. It ends the process with the exit code 2."""
    _thread.start_new_thread(_watch, (threading.get_ident(),))


def _watch(thread: int) -> None:
    call, looks = None, 0  # the reference keeps a later call from getting the same frame
    while True:
        time.sleep(CALL_S / LOOKS)
        frames = _calls_of_user(thread)
        if frames and frames[-1] is not call:
            call, looks = frames[-1], 0
        looks += bool(frames)
        if looks > LOOKS:
            name, place = frames[-1].f_code.co_qualname, f"{frames[0].f_code.co_filename}:{frames[0].f_lineno}"
            os.write(2, f"error: {name} has not returned for {CALL_S:g} s, which is the limit: see {place}\n".encode())
            os._exit(2)


def _calls_of_user(thread: int) -> list[FrameType]:
    """Return the user's frames that run now for a call by the checker, innermost first, unless they may take long."""
    foreign = getattr(sys.modules.get("checker.model.step_runner"), "NOT_USER_CODE", None)
    guard = getattr(sys.modules.get("checker.objects.world.guard"), "GUARD", None)
    if foreign is None or getattr(guard, "caller", None) or any(name in sys.modules for name in _DEBUGGERS):
        return []
    frames: list[FrameType] = []
    for frame, _ in walk_stack(sys._current_frames().get(thread)):
        package, code = str(frame.f_globals.get("__name__")).partition(".")[0], frame.f_code
        if package in (
            "bdb",
            "importlib",
            "_frozen_importlib",
            "scenarios",
        ):  # an import or a factory may build a program
            return []
        if package == "checker":
            return frames
        if not code.co_filename.startswith(foreign) and not code.co_flags & inspect.CO_GENERATOR:
            frames.append(frame)
    return []
