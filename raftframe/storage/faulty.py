"""Simulates a disk that is slow, full or failing, around any store. Tests use it to see how a server reacts.

    disk = FaultyLogStore(SqliteLogStore(...), schedule={100: SlowDisk(0.2), 200: None, 500: FullDisk()})
    server = Server("s1", ..., store=disk, ...)
    disk.trouble = SyncFails(on_disk=True)      # from any thread, at any time

A *schedule* counts syncs, so the same run has the same faults. A test that reacts to the cluster sets `trouble`
instead. After an error the store refuses all further use, as a real one does: nobody knows what a failed sync has left
on the disk until the file is opened again.

In a `clusters.processes.ProcessCluster`, `store=faulty_store` gives each server such a disk, and
`cluster.set_disk(name, FullDisk())` changes it.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Mapping
from typing import Final, TypeAlias

from attrs import field, frozen
from attrs.validators import ge

from raftframe.api.storage import LogStoreAPI, StorageError
from raftframe.effects import Write
from raftframe.server_state import DurableState


@frozen
class SlowDisk:
    """Each sync takes *seconds* longer. With `math.inf` a sync returns only when the fault changes."""

    seconds: float = field(default=math.inf, validator=ge(0))


@frozen
class FullDisk:
    """The disk has no room: the next write fails."""


@frozen
class SyncFails:
    """Writes succeed, and the next sync fails. *on_disk* says whether the data has reached the disk anyway.

    The server cannot know this: the error is the same in both cases.
    """

    on_disk: bool


DiskTrouble: TypeAlias = SlowDisk | FullDisk | SyncFails

_AFTER_ERROR: Final = "it has failed before and refuses all further use: open it again"


class FaultyLogStore:
    """Passes reads and writes to *store*, except for the faults. Implements `raftframe.api.storage.LogStoreAPI`.

    trouble: the current fault of the disk, or None. Any thread may set it.
    schedule: the fault after a number of syncs of this store. Each entry replaces the fault before it.

    Raise ValueError for a schedule with a negative number of syncs.
    """

    def __init__(
        self,
        store: LogStoreAPI,
        *,
        trouble: DiskTrouble | None = None,
        schedule: Mapping[int, DiskTrouble | None] | None = None,
    ) -> None:
        self.store, self.codec = store, getattr(store, "codec", None)
        self.syncs = 0  # successful ones
        self._schedule = dict(schedule or {})
        if min(self._schedule, default=0) < 0:
            raise ValueError(f"a schedule counts syncs from 0, not from {min(self._schedule)}")
        self._changed = threading.Condition()
        self._trouble = trouble
        self._failed = False
        self._keep_schedule()

    def __repr__(self) -> str:
        return f"FaultyLogStore({self.store!r}, trouble={self._trouble!r})"

    @property
    def trouble(self) -> DiskTrouble | None:
        """Return the current fault of the disk, or None."""
        return self._trouble

    @trouble.setter
    def trouble(self, trouble: DiskTrouble | None) -> None:
        with self._changed:
            self._trouble = trouble
            self._changed.notify_all()

    def load(self) -> DurableState:
        """Return the content of the store."""
        self._check()
        return self.store.load()

    def write(self, write: Write) -> None:
        """Pass *write* to the store. Raise StorageError if the disk is full."""
        self._check()
        if isinstance(self._trouble, FullDisk):
            raise self._failure("writing failed (the disk is full)")
        self.store.write(write)

    def sync(self) -> None:
        """Sync the store, as far as the current fault permits. Raise StorageError."""
        self._check()
        trouble = self._trouble
        if isinstance(trouble, SyncFails):
            if trouble.on_disk:
                self.store.sync()
            raise self._failure("syncing failed (input/output error)")
        if isinstance(trouble, SlowDisk):
            self._wait(trouble)
        self.store.sync()
        self.syncs += 1
        self._keep_schedule()

    def close(self) -> None:
        """Close the store."""
        self.store.close()

    def _wait(self, slow: SlowDisk) -> None:
        with self._changed:
            self._changed.wait_for(lambda: self._trouble != slow, min(slow.seconds, threading.TIMEOUT_MAX))

    def _keep_schedule(self) -> None:
        if self.syncs in self._schedule:
            self.trouble = self._schedule[self.syncs]

    def _check(self) -> None:
        if self._failed:
            raise StorageError(f"{self!r}: {_AFTER_ERROR}")

    def _failure(self, what: str) -> StorageError:
        self._failed = True
        return StorageError(f"{self!r}: {what}. Writes since the last sync may be lost; everything before it is safe")
