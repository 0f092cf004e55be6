"""Finds out whose code has called a function of the node's world."""

from __future__ import annotations

import sys
import types

from checker.objects.ground.libraries import is_service_module


def calling_module() -> str:
    """Return the name of the innermost module on the stack that is not the checker's."""
    frame: types.FrameType | None = sys._getframe(1)
    while frame is not None and str(frame.f_globals.get("__name__")).startswith("checker.objects."):
        frame = frame.f_back
    return "builtins" if frame is None else str(frame.f_globals.get("__name__"))


def is_called_by_service() -> bool:
    """Check whether the service's own code has made the call. Event loops and loggers make many too."""
    return is_service_module(calling_module())
