"""A store in memory, for tests and for measurements that exclude the disk. It lasts as long as the process."""

from __future__ import annotations

from functools import reduce

from attrs import evolve

from raftframe.api.storage import StorageError
from raftframe.effects import (
    AppendToLog,
    CompactLog,
    StoreSnapshot,
    TruncateLog,
    Write,
    WriteOwnFields,
    WriteTermAndVote,
    written,
)
from raftframe.log import Log
from raftframe.server_state import DurableState


class _Synced:
    """A mutable `DurableState`. With it the cost of a sync depends on the new writes, not on the size of the log."""

    def __init__(self, stored: DurableState) -> None:
        self._stored = stored
        self._entries = list(stored.log)  # They replace the entries of `_stored`.

    def apply(self, write: Write) -> None:
        match write:
            case WriteTermAndVote() | WriteOwnFields():
                self._stored = written(self._stored, write)
            case TruncateLog():
                del self._entries[write.last_index - self._stored.log.base_index :]
            case AppendToLog():
                self._entries.extend(write.entries)
            case StoreSnapshot() | CompactLog():
                after = written(self.state(), write)
                self._stored, self._entries = after, list(after.log)

    def state(self) -> DurableState:
        log = self._stored.log
        return evolve(self._stored, log=Log(tuple(self._entries), log.base_index, log.base_term))


class MemoryLogStore:
    """Stores the log in memory. Implements `raftframe.api.storage.LogStoreAPI`.

    Written and synced data are kept apart, as on a disk. `crashed()` returns the store that a power failure would
    leave.
    """

    def __init__(self, stored: DurableState | None = None) -> None:
        stored = stored or DurableState()
        self._synced = _Synced(stored)
        self._pending: list[Write] = []
        self._last_index = stored.log.last_index
        self._closed = False

    def __repr__(self) -> str:
        return f"MemoryLogStore({self._last_index} entries, {len(self._pending)} writes not synced)"

    @property
    def synced(self) -> DurableState:
        """Return the data that a crash would leave now."""
        return self._synced.state()

    @property
    def written(self) -> DurableState:
        """Return all written data, synced or not."""
        return reduce(written, self._pending, self.synced)

    def crashed(self) -> MemoryLogStore:
        """Return a new store with the synced data of this one. This one does not change."""
        return MemoryLogStore(self.synced)

    def load(self) -> DurableState:
        """Return the synced data."""
        self._check_open()
        return self.synced

    def write(self, write: Write) -> None:
        """Accept *write*, which the next sync makes durable.

        Raise ValueError for entries that do not follow the last one, and for the removal of entries that no snapshot
        covers.
        """
        self._check_open()
        match write:
            case TruncateLog():
                self._last_index = min(self._last_index, write.last_index)
            case AppendToLog():
                if write.first_index != self._last_index + 1:
                    raise ValueError(f"entries at {write.first_index} do not follow the stored {self._last_index}")
                self._last_index += len(write.entries)
            case StoreSnapshot() | CompactLog():
                self._last_index = written(self.written, write).log.last_index
        self._pending.append(write)

    def sync(self) -> None:
        """Make all writes durable, so that `crashed()` has them."""
        self._check_open()
        for write in self._pending:
            self._synced.apply(write)
        self._pending.clear()

    def close(self) -> None:
        """Refuse further use. `crashed()` still works."""
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise StorageError("this store in memory is closed: it can no longer be read or written")
