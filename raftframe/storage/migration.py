"""Converts a log of format 2 to the current format, in place.

Format 2 has the same entries and snapshots. Its head has no count of syncs, no witness lies beside it, and its digests
begin with another seed. The conversion has three parts:

1. A read-only connection verifies every digest. A damaged file is refused, and stays unchanged.
2. The witness is created. It has seen no sync, so it is true of both formats.
3. One transaction replaces the digests, the head and the number of the format.

After a kill at any moment the file therefore has one format or the other, whole, and opens.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from attrs import evolve

from raftframe.api.storage import StorageError
from raftframe.storage import sqlite_file
from raftframe.storage.sqlite_file import REPLACE_IT, Head, StoreIdentity, digest_of_entry, digest_of_snapshot
from raftframe.storage.sync_witness import SyncWitness, witness_of

_COLUMNS: Final = "term, voted_for, last_index, tail, base_index, base_term, base, snapshot, seal"
_BINARY: Final = (b"\xc4", b"\xc5", b"\xc6")  # the first byte of bytes in msgpack


def migrate(path: Path, owner: StoreIdentity) -> None:
    """Convert *path*, which has format 2 and belongs to *owner*. Raise StorageError."""
    witness = SyncWitness(path, owner.seed)
    with sqlite_file.explained(path):
        if witness_of(path).exists() and witness.read():
            raise StorageError(
                f"{path} has format 2, but {witness_of(path)} shows that it was migrated and used: it was replaced by "
                f"an older copy, and term, vote or entries are lost. {REPLACE_IT}"
            )
        with sqlite_file.read_only(path) as connection:
            _verified_head(connection, path, owner)
        connection = sqlite3.connect(path, timeout=0.0, isolation_level=None)
        try:
            sqlite_file.claim(connection, path)
            head = _verified_head(connection, path, owner)  # again: a server may have run until the file was claimed
            witness.create()
            sqlite_file.fsync(path.parent)
            connection.execute("PRAGMA auto_vacuum = INCREMENTAL")  # for `shrink`; only VACUUM switches it on
            connection.execute("VACUUM")
            _convert(connection, owner, head)
        finally:
            sqlite_file.release(connection, path, witness)


def _verified_head(connection: sqlite3.Connection, path: Path, owner: StoreIdentity) -> Head:
    """Return the head of a file of format 2, after checking all its digests. Raise StorageError."""

    def damaged(problem: str) -> StorageError:
        return StorageError(f"{path} has format 2 and cannot be migrated: {problem}. {REPLACE_IT}")

    owner = evolve(owner, format=2)
    rows = connection.execute(f"SELECT {_COLUMNS} FROM head").fetchall()
    if len(rows) != 1 or rows[0][-1] != sqlite_file.digest_of([owner.seed, *rows[0][:-1]]):
        raise damaged("the row with term and vote fails its checksum")
    head, bodies = Head(*rows[0][:-1]), sqlite_file.snapshot_rows(connection)
    if head.snapshot != (digest_of_snapshot(owner, bodies) if bodies else b""):
        raise damaged("the snapshot fails its checksum")
    tail, index = head.base, head.base_index
    for found, body, digest in _entry_rows(connection):
        index += 1
        if found != index:
            raise damaged(f"entry {index} is missing")
        if not isinstance(body, bytes) or digest != (tail := digest_of_entry(tail, index, body)):
            raise damaged(f"entry {index} fails its checksum")
    if (index, tail) != (head.last_index, head.tail):
        raise damaged(f"it ends with entry {index}, which is not the entry {head.last_index} that was synced last")
    return head


def _convert(connection: sqlite3.Connection, owner: StoreIdentity, head: Head) -> None:
    """Write the digests and the head of the current format, in one transaction."""
    connection.execute("BEGIN IMMEDIATE")
    tail, digests = owner.seed, []
    for index, body, _ in _entry_rows(connection):
        tail = digest_of_entry(tail, index, body)
        digests.append((tail, index))
    connection.executemany("UPDATE entries SET digest = ? WHERE idx = ?", digests)
    bodies = sqlite_file.snapshot_rows(connection)
    unsplit = len(bodies) == 2 and bodies[1].startswith(_BINARY)  # the metadata, and one part that is bytes
    snapshot = digest_of_snapshot(owner, bodies, unsplit=unsplit) if bodies else b""
    connection.execute("DROP TABLE head")
    connection.execute(sqlite_file.HEAD_TABLE)
    connection.execute("INSERT INTO head (one) VALUES (1)")
    sqlite_file.write_head(connection, owner, evolve(head, tail=tail, base=owner.seed, snapshot=snapshot))
    connection.execute(f"PRAGMA user_version = {sqlite_file.FORMAT}")
    connection.execute("COMMIT")


def _entry_rows(connection: sqlite3.Connection) -> Iterator[tuple[int, bytes, bytes]]:
    return connection.execute("SELECT idx, body, digest FROM entries ORDER BY idx")
