"""Fires an armed fault at a write of the running node. `checker/model/faults/write_faults.py` has its events.

A crash point follows each creation, truncation, write, rename, removal and sync of a file, and each SQLite commit.
A crash there is that of the process, or a power failure. Writes, renames and syncs can fail.

A crash raises no exception, because `finally` blocks would then write what a real crash loses. It saves the disk and
the output so far instead. The step runs to its end, and the driver restarts the node from that `CrashImage`.

The data that the node has sent before such a crash may arrive or be lost. Always delivering it would be wrong, because
a power failure can lose it, and saved scenarios have that outcome.
"""

from __future__ import annotations

import errno
import os
from typing import Final

from checker.model.caveats import Remedy, untried
from checker.model.describing.source_lines import note_disk_fault
from checker.model.faults.write_faults import (
    CRASH,
    FAIL,
    FAIL_READ,
    LATE_CRASH_GAP,
    LATE_FAILURE_GAP,
    POWER_FAILURE,
    SEARCHED_FAULTS,
    SHORTEN_WRITES,
    STORES_PART,
    WRITE_FAILED,
    FaultMark,
)
from checker.objects.ground.redirects import RUNNING
from checker.objects.world import disk
from checker.objects.world.callers import service_functions
from checker.objects.world.node import Node

INJECTED: Final = " (injected by raftframe)"  # in the text of the error
_REFUSALS: Final = 3  # after a short write; a text file tries the rest in `flush`, and twice more in `close`
SYNC_GAP: Final = untried(
    "a sync succeeded after a failed sync and stored everything, but Linux may have dropped the data: "
    "the fault `failed_sync_loses_data` tries that",
    Remedy.CODE,
)
RESTART_GAP: Final = untried(
    "a node writes while it restarts, and no fault reached those writes: the fault `faults_in_restarts` tries that"
)
FIRST_START_GAP: Final = untried(
    "a node writes in its first start, and no fault reached those writes: "
    "the argument files= can start it on a half-written disk",
    Remedy.OWN_TEST,
)
SECOND_FAILURE_GAP: Final = untried(
    "two failed writes in one handler were not tried: if yours retries a failed write, test that separately",
    Remedy.NONE,
)


class CrashImage:
    """The disk of *node*, and the output of its step, at this moment. *write* names the latest write."""

    def __init__(self, node: Node, write: str = "", *, loses_power: bool = False) -> None:
        disk.settle_maps()
        self.write, self.loses_power = write, loses_power
        self._fields, self._copies = disk.copy_disk(node.memory)
        self.sends, self.replies, self.marks = [*node.sends], [*node.replies], [*node.marks]

    def restore_disk(self, node: Node) -> None:
        """Undo all later writes of *node*."""
        for file, saved in self._copies.items():
            if file is not None and not (file.has_only_own_sync or self.sends or self.replies):
                disk.set_or_forget(saved, "has_only_own_sync", False)  # the step would have synced the folder in time
        disk.put_back(node.memory, self._fields)


def crash_point(kind: str, path: str) -> None:
    """Count a write of this *kind* that has happened at *path*."""
    node = RUNNING.node
    armed = node.memory.armed_fault
    node.writes += 1
    if node.crash_image is not None:
        _count_write(node, CRASH)
    elif armed is not None and armed[0] in (CRASH, POWER_FAILURE) and _is_due(node):
        node.crash_image = CrashImage(node, _name_of(kind, path), loses_power=armed[0] == POWER_FAILURE)


def write_fails(kind: str, path: str, fault: str = FAIL) -> bool:
    """Count a write, or with FAIL_READ a read, that is about to happen, and check whether it must fail."""
    node = RUNNING.node
    armed = node.memory.armed_fault
    if node.memory.has_failed_write and fault == FAIL and WRITE_FAILED in node.marks:
        node.gaps.add(SECOND_FAILURE_GAP)
    if armed is None or armed[0] != fault or not _is_due(node):
        return False
    node.mark(FaultMark.at(WRITE_FAILED, _name_of(kind, path), is_wal_sync=kind == "sync" and path.endswith("-wal")))
    node.memory.has_failed_write = True
    disk.excuse_unsynced_folders()
    return True


def failure_point(kind: str, path: str, fault: str = FAIL) -> None:
    """Raise OSError if `write_fails`."""
    if write_fails(kind, path, fault):
        disk.fail(errno.EIO, hint=INJECTED)


def accepted_bytes(target: disk.OpenFile, start: int, count: int, file_size: int) -> int:
    """Return how many of *count* bytes a write at *start* stores. Raise OSError if it fails without storing any.

    As in write(2), a call that stores a part returns its length, and the error comes with the rest. A sector is
    overwritten atomically, but a limit on the size of a file can end it anywhere.
    """
    node = RUNNING.node
    if node.memory.short_write is not None and node.memory.short_write[0] == target.path:
        del node.memory.short_write
    if target in node.refused_writes:
        node.refused_writes.remove(target)
    elif not write_fails("write", target.path):
        return count
    elif SHORTEN_WRITES.name in node.memory.disk_modes:
        ends = (start + part for part in (count // 2, 1, count - 1) if part < count)
        aligned = dict.fromkeys(end if end > file_size else end - end % disk.SECTOR_BYTES for end in ends)
        if parts := [end - start for end in aligned if end > start]:
            node.refused_writes = [target] * _REFUSALS
            node.memory.short_write = target.path, service_functions()
            return next((part for part in parts[1:] if node.choices.decide(STORES_PART.format(part, count))), parts[0])
    return disk.fail(errno.EIO, hint=INJECTED)


def sync_point(file: disk.File | None, path: str, *part: int) -> None:
    """Raise OSError if the sync of *file*, or with None that of a folder, must fail. *part* is its start and end."""
    node, memory = RUNNING.node, RUNNING.node.memory
    if write_fails("sync", path):
        if not node.failed_sync_loses_data:
            memory.has_failed_sync = True
        elif file is None:  # Another thread would get the error too, so its success must store its own changes.
            memory.dropped_folders = tuple(sorted({*memory.dropped_folders, (path, node.is_in_thread)}))
        else:
            lent = [one.watch_buffers(file) for reference in memory.maps if (one := reference()) is not None]
            disk.set_or_forget(file, "may_be_rewritten", any(lent) or (file.may_be_rewritten and bool(file.dropped)))
            file.drop_dirty_pages(*part)
        disk.fail(errno.EIO, hint=INJECTED)
    if memory.has_failed_sync and node.crash_image is None:
        node.gaps.add(SYNC_GAP)


def _name_of(kind: str, path: str) -> str:
    """Return a name that is the same in each checkout. Of a file outside the node's folder, it has the last part."""
    inner = (path + os.sep).removeprefix(RUNNING.node.folder.rstrip(os.sep) + os.sep).rstrip(os.sep)
    name = inner.rpartition(os.sep)[2] if inner.startswith(os.sep) else inner
    return f"{kind} of {name}" if name else kind


def _is_due(node: Node) -> bool:
    fault, writes = node.memory.armed_fault or ("", 0)
    if not node.choices.is_open:  # a property that reads the node consumes no fault
        return False
    disk.set_or_forget(node.memory, "armed_fault", (fault, writes - 1) if writes > 1 else None)
    _count_write(node, fault)
    if writes == 1:
        note_disk_fault()
    return writes == 1


def _count_write(node: Node, fault: str) -> None:
    """Note a gap if this step has writes that no search can aim *fault* at.

    A step often ends at a failed write, so the last one that a search reaches already counts as a sign of more.
    """
    node.armed_writes += 1
    if fault == FAIL and node.armed_writes >= len(SEARCHED_FAULTS[FAIL]):
        node.gaps.add(LATE_FAILURE_GAP)
    elif fault not in (FAIL, FAIL_READ) and node.armed_writes > len(SEARCHED_FAULTS[fault]):
        node.gaps.add(LATE_CRASH_GAP)
