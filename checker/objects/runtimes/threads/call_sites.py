"""Tells from the stack whose code has made the running call, and so whether it is a preemption point."""

from __future__ import annotations

import sys
import types
from typing import Any, Final

from checker.model.introspection import frames_from
from checker.model.support.own_code import package_of
from checker.objects.ground.libraries import CARRIERS, is_service_module
from checker.objects.world.switches import ATOMIC_CALL

# The file accesses of these modules depend on caches and settings of the real process, so a replay may lack them.
_CACHING: Final = frozenset(
    {
        *("gettext", "importlib", "inspect", "linecache", "logging", "mimetypes", "pkgutil", "platform", "ssl"),
        *("sysconfig", "traceback", "uuid", "warnings", "zoneinfo"),
    }
)
# All runs share the global variables of these, so they take some locks only once in a real process.
_ORMS: Final = frozenset({"django", "sqlalchemy"})
_GO_BETWEENS: Final = frozenset({"threading", "queue", "concurrent", "socket", "selectors"})
OWN, GO_BETWEEN, SERVICE, LIBRARY = range(4)


class _Sorts(dict[Any, int]):
    """Says for each name of a module whose code it has."""

    def __missing__(self, name: Any) -> int:
        package = package_of(name)
        others = SERVICE if is_service_module(name) and package not in _ORMS else LIBRARY
        self[name] = OWN if package in ("checker", "contextlib") else GO_BETWEEN if package in _GO_BETWEENS else others
        return self[name]


_SORTS: Final = _Sorts()


def caller() -> tuple[bool, bool]:
    """Return whether the service has made the running call, and whether a queue or the like stands between."""
    frame: types.FrameType | None = sys._getframe(2)
    is_indirect = False
    while frame is not None and (sort := _SORTS[frame.f_globals.get("__name__")]) < SERVICE:
        is_indirect |= sort == GO_BETWEEN
        frame = frame.f_back
    return frame is not None and sort == SERVICE, is_indirect


def is_own_frame(frame: types.FrameType) -> bool:
    """Check whether *frame* runs code of raftframe. A redirected function keeps the globals of its module."""
    return _SORTS[frame.f_globals.get("__name__")] == OWN or frame.f_code.co_filename == "<redirect>"


def is_logging() -> bool:
    """Check whether `logging` has made the running call."""
    frame: types.FrameType | None = sys._getframe(2)
    while frame is not None and _SORTS[frame.f_globals.get("__name__")] == OWN:
        frame = frame.f_back
    return frame is not None and frame.f_globals.get("__name__") == "logging"


def service_frames(first: types.FrameType, last: types.FrameType | None, most: int | None = None) -> list[Any]:
    """Return the frames of the service up to *last*, or none if a library stands between: it may have effects."""
    found: list[types.FrameType] = []
    frame: types.FrameType | None = first
    while frame is not None:
        sort = _SORTS[frame.f_globals.get("__name__")]
        if sort == LIBRARY or (sort == GO_BETWEEN and frame.f_globals["__name__"] not in ("threading", "queue")):
            return []
        if sort == SERVICE:
            found.append(frame)
            if frame is last or len(found) == most:
                break
        frame = frame.f_back
    return found


def all_service_frames(frame: types.FrameType | None) -> list[types.FrameType]:
    """Return the frames of the service among *frame* and its callers."""
    found = []
    while frame is not None:
        if _SORTS[frame.f_globals.get("__name__")] == SERVICE:
            found.append(frame)
        frame = frame.f_back
    return found


def is_preemptible(site: types.FrameType, *, is_direct: bool) -> bool:
    """Check whether a thread can be held at *site*: every replay comes there, and no atomic operation is under way.

    With *is_direct*, no library may stand between the service and *site*.
    """
    is_below_service = True
    for frame in frames_from(site):
        name, code = frame.f_globals.get("__name__"), frame.f_code
        if code.co_name == "__del__" or (code is ATOMIC_CALL and frame is not site):
            return False
        is_below_service &= _SORTS[name] != SERVICE
        if _SORTS[name] == LIBRARY and name != "_pyio":
            package = package_of(name)
            if package in _CACHING or (is_below_service and (is_direct or package in CARRIERS or package in _ORMS)):
                return False
    return not (is_direct and is_below_service)
