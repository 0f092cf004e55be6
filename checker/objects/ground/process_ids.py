"""The ids of a node's process and threads. As on Linux, no later process or thread gets the same one.

A counter of restarts would make each state after a restart a new one. So an id is used up only when code reads it that
may keep it, as in a lock file. The standard library reads ids only for its own locks and for logs.
"""

from __future__ import annotations

import sys
import zlib
from collections.abc import Container, Iterable
from functools import cache
from pathlib import Path
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.introspection import frames_from, module_of_frame
from checker.model.support.own_code import file_of_module, top_level
from checker.objects.ground.redirects import RUNNING, outside, real_thread

_GO_BETWEENS: Final = ("checker", "threading", "multiprocessing")
_IDENTS: Final = 1_000  # of one process
_IDENT_GAP: Final = '{} may send or hash the id of its thread, and no restart changed it: interleave="locks" tries that'


def _may_be_kept() -> bool:
    packages = (top_level(module_of_frame(frame)) for frame in frames_from(sys._getframe()))
    caller = next((name for name in packages if name not in _GO_BETWEENS), "threading")
    return RUNNING.node.ids.is_open and caller not in sys.stdlib_module_names


def _first_id() -> int:
    return 1000 + zlib.crc32(repr(RUNNING.node.name).encode(errors="replace")) % 4_000_000


def _use_ids_of_process() -> int:
    """Return the number of ids that earlier processes have used."""
    memory = RUNNING.node.memory
    if not memory.used_ids and _may_be_kept():
        memory.used_ids = 1
    return int(memory.earlier_ids)


def process_id() -> int:
    """Do what `os.getpid` does. The main thread has the same native id."""
    return _first_id() + _use_ids_of_process()


def is_earlier_id(number: int) -> bool:
    """Check whether *number* is the id of a process or thread that the node had before its last restart."""
    return number - _first_id() in range(RUNNING.node.memory.earlier_ids)


def native_id(thread: Any) -> int:
    """Return the native id of a *thread* that was started, and is not the main one."""
    if "_kept_id" in vars(thread):
        return int(thread._kept_id)
    memory = RUNNING.node.memory
    number: int = process_id() + max(memory.used_ids, 1)
    if _may_be_kept():
        thread._kept_id = number
        memory.used_ids += 1
    return number


def thread_ident(number: int, *, is_read: bool = True) -> int:
    """Return what `threading.get_ident` gives to the thread with this *number*. Threads of one process reuse that."""
    return _IDENTS * (1 + (_use_ids_of_process() if is_read else RUNNING.node.memory.earlier_ids)) + number


def note_repeated_ident(node: Any, names: Container[str], libraries: Iterable[str]) -> None:
    """Request threads if *node*, which restarts without them, has its ident in a file, or `get_ident` in its *names*.

    A node without threads gets the real ident, because its modules may have stored that one when they were imported. A
    library may only compare it, so that causes only a warning.
    """
    ident, files = str(real_thread()), node.memory.files.items()
    if "get_ident" in names or any(ident in path or (file and ident.encode() in file.data) for path, file in files):
        node.request_threads("keeps the id of its thread across a restart")
    else:
        for name in filter(_mentions_ident, libraries):
            node.gaps.add(untried(_IDENT_GAP.format(name), Remedy.NONE))


@cache
def _mentions_ident(package: str) -> bool:
    files = (file_of_module(name) for name in list(sys.modules) if top_level(name) == package)
    with outside():
        return any(path.is_file() and b"get_ident" in path.read_bytes() for path in map(Path, filter(None, files)))
