"""Finds out whose code has called a function of the node's world."""

from __future__ import annotations

import sys
import types
from itertools import takewhile
from typing import Final

from checker.model.introspection import frames_from, module_of_frame
from checker.objects.ground.libraries import is_service_module

# These only pass on what the clock says, so their caller counts.
_GO_BETWEENS: Final = ("checker.objects.", "_pydatetime", "email.utils", "http.cookiejar", "sched.")


def calling_module() -> str:
    """Return the name of the innermost module on the stack that is neither the checker's nor a go-between."""
    frame: types.FrameType | None = sys._getframe(1)
    while frame is not None and f"{module_of_frame(frame)}.".startswith(_GO_BETWEENS):
        frame = frame.f_back
    return "builtins" if frame is None else module_of_frame(frame)


def is_called_by_service() -> bool:
    """Check whether the service's own code has made the call. Event loops and loggers make many too."""
    return is_service_module(calling_module())


def service_functions() -> tuple[str, ...]:
    """Return the names of the service's functions that are running in this step."""
    frames = takewhile(lambda frame: "BEGINS_STEPS" not in frame.f_globals, frames_from(sys._getframe()))
    return tuple(frame.f_code.co_qualname for frame in frames if is_service_module(module_of_frame(frame)))
