"""Finds race windows, by following the lines that threads run.

A thread is in a *window* if it has read a shared variable, holds no lock, and goes on to a write. A variable is shared
if a step with threads has written one of that name. The window's *site* is the last line before the write at which the
thread holds no lock: the line that takes the lock again, or else the write itself.

Names only approximate variables. That costs runs and no verdict, since a window merely directs a preemption.

Tracking objects and locksets, as a race detector does, would slow down every step.
"""

from __future__ import annotations

import dis
import types
from collections import defaultdict
from functools import lru_cache
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:  # A search without threads imports this module too.
    from checker.objects.runtimes.threads.thread import NodeThread

MOST_LINES: Final = 2_000  # of a thread between two waits; a long computation must not exceed the time limit of a step
_MUTATORS: Final = (
    *("add", "append", "appendleft", "extend", "insert", "setdefault", "update"),
    *("clear", "discard", "pop", "popleft", "remove"),
)
_SHARED: Final = ("ATTR", "METHOD", "GLOBAL", "DEREF")  # the ends of the names of instructions


class WindowSurvey:
    """The windows of one worker's nodes. `found` has each new site, and whether its write is under a lock."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is
    active: WindowSurvey | None = None  # it follows the next step

    def __init__(self) -> None:
        self.found: dict[str, bool] = {}
        self._shared: set[str] = set()
        self.forget_reads()

    def forget_reads(self) -> None:
        """Begin with another thread."""
        self._site, self._reads, self._unguarded, self._lines = "", set[str](), set[str](), 0

    def see_line(self, thread: NodeThread, frame: types.FrameType, *, holds_lock: bool) -> None:
        """Note that *thread* is about to run the next line of *frame*."""
        self._lines += 1
        if self._lines > MOST_LINES:
            return
        reads, writes = _accesses(frame.f_code)[frame.f_lineno]
        if self._lines == 1:  # After a wait, such as that for a response, a rival can come before the thread's lock.
            self._reads = _reads_above(frame)
        if self._reads and not holds_lock:
            self._site, self._unguarded = thread.site(frame), self._reads.copy()
        self._shared |= writes
        if writes and self._unguarded & self._shared:
            self.found[self._site] = holds_lock
            self.forget_reads()  # A preemption here also separates those reads from the later writes.
        self._reads |= reads


def _reads_above(frame: types.FrameType) -> set[str]:
    """Return the names that the function of *frame* reads in its earlier lines."""
    lines = _accesses(frame.f_code).items()
    return {name for line, (reads, _) in lines if line and line < frame.f_lineno for name in reads}


@lru_cache(maxsize=4096)
def _accesses(code: types.CodeType) -> dict[int | None, tuple[set[str], set[str]]]:
    """Return the names of the attributes, globals and cells that each line of *code* reads, and of those it writes."""
    lines: dict[int | None, tuple[set[str], set[str]]] = defaultdict(lambda: (set(), set()))
    containers: dict[object, set[str]] = defaultdict(set)  # `self.log[0]` begins at the same column as `self.log`
    for step in dis.get_instructions(code) if code.co_name != "__init__" else ():
        line, _, column, _ = step.positions or dis.Positions()
        (reads, writes), is_load = lines[line], step.opname.startswith("LOAD_")
        if step.opname in ("STORE_SUBSCR", "DELETE_SUBSCR", "STORE_SLICE") or (is_load and step.argval in _MUTATORS):
            writes |= containers[line, column]
        elif step.opname.endswith(_SHARED):
            (reads if is_load else writes).add(step.argval)
            containers[line, column] = {step.argval}
    return lines
