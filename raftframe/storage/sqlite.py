"""Stores a server's term, vote, log and snapshot in an SQLite file that survives crashes of process and machine.

    store     one row    cluster, identity, whether a server has it open
    head      one row    term, voted_for, last_index, tail, base_index, base_term, base, snapshot, syncs, seal;
                         in format 4 also own_fields
    entries   a row each idx, body, digest
    snapshot  its metadata, then a row for each part

**Group commit.** The first write after a sync opens a transaction, and `sync` commits it. All writes of one or more
steps thus cost one fsync, and a crash leaves all of them or none. The journal is a write-ahead log, and `synchronous`
is FULL.

**Damaged rows are detected.** SQLite does not verify the data that it reads. Each entry therefore has a digest of its
index, its bytes and the digest of the entry before it, so no row can change, move or disappear unnoticed. The `head`
row has the digest of the last entry, its index, term and vote, and is sealed with a digest of its own. This detects
missing entries at the end, and the file of another server. The seal also covers the digest of the snapshot, and that of
the last removed entry, where the chain of the remaining digests begins. A new file is created under another name and
renamed when it is complete, so an empty file is always damage.

**A damaged write-ahead log is detected.** SQLite reads a damaged log up to the damage, without an error. `sync_witness`
counts the syncs in a second file, so a missing synced transaction is detected, in the middle and at the end. After a
power failure that count may be some seconds old. In this case `wal` still detects damage before the last transaction,
and a file that is marked as open but has no write-ahead log has lost it.

**Nothing is repaired.** A server that continues after losing a vote or an entry can break the guarantees of Raft. Each
problem is a `StorageError` that names the file and the lost data, and the files stay unchanged. Remove such a server
from the cluster and add a new one under another name. After an error this store writes nothing more, because nobody
knows what a failed sync has left on the disk until the file is opened again.

**Two cases cannot be detected.** All files of the store were replaced by older copies of themselves. Or the machine
lost power within seconds after a sync, and only the end of the write-ahead log is damaged: that looks like a
transaction that was never finished.
"""

from __future__ import annotations

import os
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, cast

from attrs import evolve

from raftframe.api.storage import StorageError
from raftframe.comms.parts import UnsplitState
from raftframe.comms.wire import Codec, WireError
from raftframe.configuration import Configuration
from raftframe.effects import (
    AppendToLog,
    CompactLog,
    StoreSnapshot,
    TruncateLog,
    Write,
    WriteOwnFields,
    WriteTermAndVote,
)
from raftframe.entries import Entry
from raftframe.ids import ServerId
from raftframe.log import Log
from raftframe.server_state import DurableState, OwnFields, Snapshot
from raftframe.storage import sqlite_file
from raftframe.storage.migration import migrate
from raftframe.storage.sqlite_file import Head, OlderFormatError, SqliteProblem, StoreIdentity, digest_of_entry

_BATCH: Final = 500  # rows to fetch at a time

NOTHING_CHANGED: Final = "Nothing was changed. A server must not continue without its synced data."


class SqliteLogStore:
    """Stores the data of the server *identity* of *cluster* in the file *path*. Implements
    `raftframe.api.storage.LogStoreAPI`.

    codec: knows the application's classes.
    create: create the log of a new server, at its first start; the file must not exist. Without *create* the file must
    exist. If it does not, the server has lost its log, or its disk is not mounted. With an empty log it could vote
    twice in a term, and others would count entries as stored that it no longer has.

    A file of an earlier release is migrated (`migration`). While the store is open, no other process can open it.
    Raise StorageError if the file cannot be opened, belongs to another server, or has damage that is visible before
    `load`.
    """

    def __init__(
        self, path: Path | str, *, cluster: str, identity: ServerId, codec: Codec | None = None, create: bool = False
    ) -> None:
        if not hasattr(os, "pwrite"):  # nor can Windows sync a folder
            raise StorageError("a log on disk needs Unix: use Linux, macOS, or WSL on Windows")
        self.path = Path(path)
        self._owner = StoreIdentity(cluster, identity)
        self.codec = codec or Codec()
        self._writing = False
        self._broken: str | None = None
        try:
            opened = sqlite_file.open_store(self.path, self._owner, create=create)
        except OlderFormatError:
            opened = None
        if opened is None:
            migrate(self.path, self._owner)
            opened = sqlite_file.open_store(self.path, self._owner, create=False)
        self._connection, self._witness = opened
        self._head: Head | None = None
        self._covered = 0  # the last index of the snapshot that is written
        self._has_removed = False  # entries, since the last sync
        self._release = weakref.finalize(self, sqlite_file.release, self._connection, self.path, self._witness)

    def __repr__(self) -> str:
        return f"SqliteLogStore({str(self.path)!r} of {self._owner.identity} in {self._owner.cluster})"

    def load(self) -> DurableState:
        """Return the synced data. Raise StorageError for damage, which names the lost entries."""
        with self._guarded("reading"):
            head = sqlite_file.read_head(self._connection, self._owner)
            log = Log(tuple(self._entries(head)), head.base_index, head.base_term)
            snapshot = self._load_snapshot(head)
            own_fields = self._decoded_fields(head.own_fields) if head.own_fields else ()
        self._head, self._covered = head, 0 if snapshot is None else snapshot.last_index
        return DurableState(head.term, head.voted_for, log, snapshot, own_fields)

    def write(self, write: Write) -> None:
        """Add *write* to the open transaction. Raise ValueError for entries that do not follow the last one."""
        head = self._known_head()
        if isinstance(write, AppendToLog) and write.first_index != head.last_index + 1:
            raise ValueError(f"entries at {write.first_index} do not follow the stored {head.last_index}")
        if isinstance(write, CompactLog) and write.index > self._covered:
            reach = f"up to {write.index}, only those to {self._covered}"
            raise ValueError(f"no stored snapshot covers the entries {reach}")
        with self._guarded("writing"):
            if not self._writing:
                self._connection.execute("BEGIN IMMEDIATE")
                self._writing = True
            self._head = self._apply(head, write)

    def sync(self) -> None:
        """Commit all writes in one transaction. Return when they are on the disk."""
        head = self._known_head()
        if not self._writing:
            return
        self._head = head = evolve(head, syncs=head.syncs + 1)
        with self._guarded("syncing"):
            sqlite_file.write_head(self._connection, self._owner, head)
            self._connection.execute("COMMIT")
            self._witness.note(head.syncs)  # last: the witness never claims what is not on the disk
            if self._has_removed:
                sqlite_file.shrink(self._connection)
        self._writing = self._has_removed = False

    def close(self) -> None:
        """Roll back writes that were not synced, and close the file. Garbage collection of the store does the same."""
        self._broken = "this store was closed"
        self._release()

    def _check_usable(self) -> None:
        if self._broken is not None:
            raise StorageError(f"{self.path}: {self._broken}")

    def _known_head(self) -> Head:
        """Return the head as last written."""
        self._check_usable()
        if self._head is None:
            self.load()
        assert self._head is not None
        return self._head

    def _apply(self, head: Head, write: Write) -> Head:
        """Apply *write* to the tables and return the new head."""
        match write:
            case WriteTermAndVote():
                return evolve(head, term=write.term, voted_for=write.voted_for)
            case WriteOwnFields():
                return evolve(self._extended(head), own_fields=self.codec.encode_value(write.values))
            case TruncateLog():
                if write.last_index >= head.last_index:
                    return head
                self._connection.execute("DELETE FROM entries WHERE idx > ?", (write.last_index,))
                return evolve(head, last_index=write.last_index, tail=self._digest_at(head, write.last_index))
            case AppendToLog():
                has_addresses = any(_has_addresses(entry.command) for entry in write.entries)
                return self._append(self._extended(head) if has_addresses else head, write)
            case StoreSnapshot(snapshot):
                return self._store_snapshot(
                    self._extended(head) if snapshot.configuration.addresses else head, snapshot
                )
            case CompactLog():
                return self._compact(head, write.index)

    def _extended(self, head: Head) -> Head:
        """Give the file the extended format, unless it has it, and return the new head."""
        if head.own_fields is not None:
            return head
        sqlite_file.extend(self._connection)
        return evolve(head, own_fields=b"")

    def _decoded_fields(self, body: bytes) -> OwnFields:
        try:
            return cast(OwnFields, self.codec.decode_value(body))
        except WireError as error:
            raise self._error(
                f"the fields of the protocol variant are intact, but this codec cannot decode them: {error}. Nothing "
                "is lost; open it with the classes that it was written with"
            ) from error

    def _append(self, head: Head, write: AppendToLog) -> Head:
        tail, rows = head.tail, []
        for index, entry in enumerate(write.entries, start=write.first_index):
            body = self.codec.encode_entry(entry)
            tail = digest_of_entry(tail, index, body)
            rows.append((index, body, tail))
        self._connection.executemany("INSERT INTO entries (idx, body, digest) VALUES (?, ?, ?)", rows)
        return evolve(head, last_index=head.last_index + len(rows), tail=tail)

    def _store_snapshot(self, head: Head, snapshot: Snapshot) -> Head:
        """Replace the snapshot. If the log does not contain the snapshot's last entry, the snapshot replaces the log
        too.
        """
        bodies = self.codec.encode_snapshot(snapshot)
        self._connection.execute("DELETE FROM snapshot")
        self._connection.executemany("INSERT INTO snapshot (number, body) VALUES (?, ?)", enumerate(bodies))
        digest, self._covered = sqlite_file.digest_of_snapshot(self._owner, bodies), snapshot.last_index
        if self._has(head, snapshot.last_index, snapshot.last_term):
            return evolve(head, snapshot=digest)
        self._connection.execute("DELETE FROM entries")
        self._has_removed = True
        index, seed = snapshot.last_index, self._owner.seed
        log = Head(head.term, head.voted_for, index, seed, index, snapshot.last_term, seed, digest)
        return evolve(log, syncs=head.syncs, own_fields=head.own_fields)

    def _compact(self, head: Head, index: int) -> Head:
        """Remove the entries up to *index*."""
        if index <= head.base_index:
            return head
        base, term = self._digest_at(head, index), self._term_at(head, index)
        self._connection.execute("DELETE FROM entries WHERE idx <= ?", (index,))
        self._has_removed = True
        return evolve(head, base_index=index, base_term=term, base=base)

    def _has(self, head: Head, index: int, term: int) -> bool:
        return head.base_index <= index <= head.last_index and self._term_at(head, index) == term

    def _term_at(self, head: Head, index: int) -> int:
        if index == head.base_index:
            return head.base_term
        row = self._connection.execute("SELECT body FROM entries WHERE idx = ?", (index,)).fetchone()
        return self._decoded(index, bytes(row[0])).term

    def _load_snapshot(self, head: Head) -> Snapshot | None:
        """Return the snapshot after checking its digest. Raise StorageError."""
        bodies = sqlite_file.snapshot_rows(self._connection)
        sound = all(isinstance(body, bytes) for body in bodies)
        digest = sqlite_file.digest_of_snapshot(self._owner, bodies) if sound and bodies else b""
        if sound and digest != head.snapshot == sqlite_file.digest_of_snapshot(self._owner, bodies, unsplit=True):
            snapshot = self._decoded_snapshot(bodies)
            return evolve(snapshot, parts=(UnsplitState(cast(bytes, snapshot.parts[0])),))
        if not sound or digest != head.snapshot:
            raise self._error(
                f"the snapshot fails its checksum: it is lost, and with it the effect of the entries 1 to "
                f"{head.base_index}; the later entries, term and vote are intact"
            )
        return self._decoded_snapshot(bodies) if bodies else None

    def _decoded_snapshot(self, bodies: list[bytes]) -> Snapshot:
        try:
            return self.codec.decode_snapshot(bodies)
        except WireError as error:
            raise self._error(
                f"the snapshot is intact, but this codec cannot decode it: {error}. Nothing is lost; open it with the "
                f"classes that it was written with"
            ) from error

    def _digest_at(self, head: Head, index: int) -> bytes:
        if index == head.base_index:
            return head.base
        row = self._connection.execute("SELECT digest FROM entries WHERE idx = ?", (index,)).fetchone()
        return bytes(row[0])

    def _entries(self, head: Head) -> Iterator[Entry]:
        """Yield the entries after `head.base_index` up to `head.last_index` and check their digests. Raise
        StorageError.
        """
        rows = self._connection.execute("SELECT idx, body, digest FROM entries ORDER BY idx")
        tail, index = head.base, head.base_index
        while batch := rows.fetchmany(_BATCH):
            for found, body, digest in batch:
                index += 1
                if index > head.last_index:
                    raise self._error(f"it has entries after {head.last_index}, which was synced as the last one")
                if found != index:
                    raise self._lost(index, head, "is missing")
                if not isinstance(body, bytes) or digest != (tail := digest_of_entry(tail, index, body)):
                    raise self._lost(index, head, "fails its checksum")
                yield self._decoded(index, body)
        if index < head.last_index:
            raise self._lost(index + 1, head, "is missing")
        if tail != head.tail:
            raise self._lost(index, head, "is not the entry that was synced as the last one")

    def _decoded(self, index: int, body: bytes) -> Entry:
        try:
            return self.codec.decode_entry(body)
        except WireError as error:
            raise self._error(
                f"entry {index} is intact, but this codec cannot decode it: {error}. Nothing is lost; open it with the "
                f"classes that it was written with"
            ) from error

    def _lost(self, index: int, head: Head, what: str) -> StorageError:
        intact = f"term {head.term}, the vote for {head.voted_for or 'nobody'}"
        first = head.base_index + 1
        before = f" and the entries {first} to {index - 1}" if index > first else ""
        return self._error(
            f"entry {index} {what}: the entries {index} to {head.last_index} are lost; {intact}{before} are intact"
        )

    def _error(self, problem: str) -> StorageError:
        return StorageError(f"{self.path}: {problem}. {NOTHING_CHANGED}")

    @contextmanager
    def _guarded(self, doing: str) -> Iterator[None]:
        """Turn every error into a StorageError. After the first one, refuse all further use."""
        self._check_usable()
        try:
            yield
        except (*SqliteProblem, OSError, WireError, OverflowError, StorageError) as error:
            problem = sqlite_file.describe_error(error) if isinstance(error, SqliteProblem) else str(error)
            self._broken = f"{doing} failed before ({problem}), so nothing more is written: open it again"
            if isinstance(error, StorageError):
                raise
            raise self._failed(doing, problem) from error

    def _failed(self, doing: str, problem: str) -> StorageError:
        if doing == "reading":
            return self._error(
                f"it cannot be read ({problem}): the term, vote and entries in the damaged part are lost"
            )
        return StorageError(
            f"{self.path}: {doing} failed ({problem}). Writes since the last sync may be lost; everything before it is "
            f"safe. This store writes nothing more: open it again to see its content"
        )


def _has_addresses(command: object) -> bool:
    return type(command) is Configuration and bool(command.addresses)
