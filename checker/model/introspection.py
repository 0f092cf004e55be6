"""Reads code objects, frames, threads and the cells of closures."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from types import CellType, CodeType, FrameType
from typing import Any


def codes_in(code: CodeType) -> Iterator[CodeType]:
    """Yield *code* and all code that is nested in it."""
    yield code
    for value in code.co_consts:
        if isinstance(value, CodeType):
            yield from codes_in(value)


def names_used_by(code: CodeType) -> set[str]:
    """Return the names of the globals and attributes that *code* or its nested code uses."""
    return {name for one in codes_in(code) for name in one.co_names}


def frames_from(frame: FrameType | None) -> Iterator[FrameType]:
    """Yield *frame* and its callers."""
    while frame is not None:
        yield frame
        frame = frame.f_back


def module_of_frame(frame: FrameType) -> str:
    """Return the name of the module that *frame* runs, or "None" if its globals have no name."""
    return str(frame.f_globals.get("__name__"))


def is_main_thread() -> bool:
    """Check whether the caller runs on the main thread, the only one that can handle signals."""
    return threading.current_thread() is threading.main_thread()


def read_cell(cell: CellType) -> tuple[Any, ...]:
    """Return a tuple with the value of *cell*. It is empty if the variable has no value."""
    try:
        return (cell.cell_contents,)
    except ValueError:
        return ()
