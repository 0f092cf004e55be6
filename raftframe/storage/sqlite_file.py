"""Creates, opens, checks and closes the file of an `SqliteLogStore`, and reads and writes its sealed `head` row."""

from __future__ import annotations

import contextlib
import hashlib
import os
import sqlite3
from collections.abc import Iterable, Iterator
from functools import cached_property
from pathlib import Path
from typing import Final

import msgpack
from attrs import astuple, define, frozen

from raftframe.api.storage import StorageError
from raftframe.ids import Index, ServerId, Term
from raftframe.private_files import FILE_MODE, make_private
from raftframe.storage.drives import sync_to_drive
from raftframe.storage.sync_witness import SyncWitness, witness_of
from raftframe.storage.wal import problem_with_wal

APPLICATION_ID: Final = 0x52465231  # "RFR1"
FORMAT: Final = 3
EXTENDED_FORMAT: Final = 4
"""Format 3 with the column `own_fields` in the head, and with addresses in configurations. A file gets it when it first
needs either, so other files still open with raftframe 0.2.0.
"""
OLDEST_FORMAT: Final = 2  # `migration` converts it
DIGEST_BYTES: Final = 16
MIN_UNUSED_PAGES: Final = 1024  # 4 MiB
WAL_BYTES: Final = 8 << 20  # size to which the write-ahead log shrinks after a large snapshot

REPLACE_IT: Final = (
    "Nothing was changed. A server must not continue without its synced data: remove it from the cluster, and add a "
    "new one under another name"
)

HEAD_TABLE: Final = """
CREATE TABLE head (one INTEGER PRIMARY KEY CHECK (one = 1),
                   term INTEGER, voted_for TEXT, last_index INTEGER, tail BLOB,
                   base_index INTEGER, base_term INTEGER, base BLOB, snapshot BLOB, syncs INTEGER,
                   seal BLOB)"""
_TABLES: Final = f"""
CREATE TABLE store (one INTEGER PRIMARY KEY CHECK (one = 1), cluster TEXT, identity TEXT, is_open INTEGER);
{HEAD_TABLE};
CREATE TABLE entries (idx INTEGER PRIMARY KEY, body BLOB, digest BLOB);
CREATE TABLE snapshot (number INTEGER PRIMARY KEY, body BLOB);
"""

_COLUMNS: Final = "term, voted_for, last_index, tail, base_index, base_term, base, snapshot, syncs"

_ERRORS: Final = {
    "SQLITE_FULL": "the disk is full",
    "SQLITE_READONLY": "it is read-only",
    "SQLITE_PERM": "this process may not open it",
    "SQLITE_BUSY": "another process has it open: does this server run already?",
    "SQLITE_LOCKED": "another process has it open: does this server run already?",
    "SQLITE_CORRUPT": "it is corrupted",
    "SQLITE_NOTADB": "it is not an SQLite file, or its first bytes are damaged",
    "SQLITE_CANTOPEN": "it cannot be opened",
    "SQLITE_IOERR": "the operating system could not read or write it",
}


class OlderFormatError(StorageError):
    """The file belongs to its owner, but must be migrated before it opens."""


@define(slots=False, frozen=True)
class StoreIdentity:
    """The owner of a store: a cluster and a server. The digests of a file also depend on its *format*."""

    cluster: str
    identity: ServerId
    format: int = FORMAT

    @cached_property
    def seed(self) -> bytes:
        """Return the value that stands for the digest before the first entry. It is different for each owner."""
        return digest_of(["raftframe log", self.format, self.cluster, self.identity])


@frozen
class Head:
    """The row with the term, the vote, and the end of the log: the index of the last entry and its digest (`tail`).

    base_index, base_term, base: index, term and digest of the entry before the first one in the log. If the log is
    complete, these are 0, 0 and the owner's seed.
    snapshot: the digest of the snapshot; empty if there is none.
    syncs: the number of syncs, including the one that writes this row. See `sync_witness`.
    own_fields: the encoded fields of the state map; None unless the file has the extended format.
    """

    term: Term
    voted_for: ServerId | None
    last_index: Index
    tail: bytes
    base_index: Index
    base_term: Term
    base: bytes
    snapshot: bytes = b""
    syncs: int = 0
    own_fields: bytes | None = None

    def seal(self, owner: StoreIdentity) -> bytes:
        """Return the digest that detects a changed head."""
        return digest_of([owner.seed, *self.values])

    @property
    def values(self) -> tuple[object, ...]:
        """Return the columns of the row, without the seal."""
        values = astuple(self, recurse=False)
        return values[:-1] if self.own_fields is None else values


def new_head(owner: StoreIdentity) -> Head:
    """Return the head of a server that has stored nothing."""
    return Head(0, None, 0, owner.seed, 0, 0, owner.seed)


def digest_of_snapshot(owner: StoreIdentity, bodies: Iterable[bytes], *, unsplit: bool = False) -> bytes:
    """Return the digest of a snapshot whose rows are *bodies*. *unsplit* marks a `comms.parts.UnsplitState`."""
    return digest_of(
        [owner.seed, "unsplit snapshot" if unsplit else "snapshot", *(digest_of([body]) for body in bodies)]
    )


def digest_of_entry(before: bytes, index: int, body: bytes) -> bytes:
    """Return the digest of the entry at *index*. *before* is the digest of the previous entry."""
    return hashlib.blake2b(before + index.to_bytes(8, "big") + body, digest_size=DIGEST_BYTES).digest()


# Python raises UnicodeDecodeError if SQLite quotes damaged text in its error message.
SqliteProblem = (sqlite3.Error, UnicodeDecodeError)


def open_store(path: Path, owner: StoreIdentity, *, create: bool) -> tuple[sqlite3.Connection, SyncWitness]:
    """Return an exclusive connection to *path*, which is the intact file of *owner*, and its open witness.

    Raise StorageError.
    """
    witness = SyncWitness(path, owner.seed)
    with explained(path):
        _check_files(path, owner, create=create)
        _examine(path, owner)
        _make_files_private(path)
        connection = sqlite3.connect(path, timeout=0.0, isolation_level=None, check_same_thread=False)
        try:
            claim(connection, path)
            witness.open()
        except BaseException:  # the file may be marked as open; without its write-ahead log that would mean damage
            release(connection, path, witness)
            raise
    return connection, witness


@contextlib.contextmanager
def explained(path: Path) -> Iterator[None]:
    """Turn the errors of opening *path* into a StorageError."""
    try:
        yield
    except SqliteProblem as error:
        raise StorageError(f"{path}: {describe_error(error)}. Nothing was changed") from error
    except OSError as error:
        raise StorageError(f"{path}: {error.strerror}. Nothing was changed") from error


def _make_files_private(path: Path) -> None:
    """Make the files of the log *path* private, since it may be a copy or come from an earlier release. Raise
    StorageError.
    """
    target = path.resolve()
    for file in (path, wal_of(path), target.with_name(f"{target.name}-shm"), witness_of(path)):
        try:
            make_private(file)
        except OSError as error:
            raise StorageError(
                f"{file} is open to other users, and its mode cannot be changed: {error.strerror}. Make the user of "
                f"this server its owner"
            ) from error


def read_only(path: Path) -> contextlib.closing[sqlite3.Connection]:
    """Return a connection that changes no file. Raise sqlite3.Error.

    When the last writable connection closes, SQLite merges and deletes the write-ahead log. After a refusal that log
    must still exist, because the right server may open it, or somebody may rescue its data. If there is no write-ahead
    log, `immutable` keeps SQLite from creating an empty one.
    """
    uri = f"{path.absolute().as_uri()}?{'mode=ro' if wal_of(path).exists() else 'immutable=1'}"
    return contextlib.closing(sqlite3.connect(uri, uri=True, timeout=0.0, isolation_level=None))


def _examine(path: Path, owner: StoreIdentity) -> None:
    """Check that *path* belongs to *owner* and has all synced data. Raise StorageError, sqlite3.Error and OSError."""
    wal = wal_of(path)
    had_wal = wal.exists()
    problem = problem_with_wal(wal) if had_wal else None
    if problem is not None:
        raise StorageError(f"{wal}: {problem}, and {path} alone has an older state. {REPLACE_IT}")
    with read_only(path) as connection:
        version = format_of(connection, path)
        _check_owner(connection, path, owner, had_wal=had_wal)
        if version < FORMAT:
            raise OlderFormatError(f"{path} has format {version}; this version uses {FORMAT}. Nothing was changed")
        _check_syncs(connection, path, owner)


def release(connection: sqlite3.Connection, path: Path, witness: SyncWitness) -> None:
    """Roll back the open transaction, mark the file as closed, and close it. Raise nothing.

    If the mark cannot be written, SQLite may still have merged and deleted its log. An empty log then shows that no
    data is missing.
    """
    witness.close()
    try:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        connection.execute("UPDATE store SET is_open = 0")
        connection.close()
    except SqliteProblem:
        connection.close()
        with contextlib.suppress(OSError):
            wal_of(path).touch()


def read_head(connection: sqlite3.Connection, owner: StoreIdentity) -> Head:
    """Return the head of *owner*'s file. Raise StorageError."""
    is_extended = connection.execute("PRAGMA user_version").fetchone()[0] == EXTENDED_FORMAT
    rows = connection.execute(f"SELECT {_columns(is_extended)}, seal FROM head").fetchall()
    path = connection.execute("PRAGMA database_list").fetchone()[2]
    if len(rows) == 1:
        *values, seal = rows[0]
        head = Head(*values)
        if seal == head.seal(owner):
            return head
    raise StorageError(
        f"{path}: the row with term and vote fails its checksum: term and vote are lost, and nothing shows which "
        f"entries were there. Nothing was changed. A server must not continue without its synced data."
    )


def snapshot_rows(connection: sqlite3.Connection) -> list[bytes]:
    """Return the snapshot's metadata and parts, without verifying them."""
    return [body for (body,) in connection.execute("SELECT body FROM snapshot ORDER BY number")]


def write_head(connection: sqlite3.Connection, owner: StoreIdentity, head: Head) -> None:
    """Replace the head. Raise sqlite3.Error."""
    columns, places = _columns(head.own_fields is not None), ", ".join("?" for _ in head.values)
    connection.execute(f"UPDATE head SET ({columns}, seal) = ({places}, ?)", (*head.values, head.seal(owner)))


def _columns(is_extended: bool) -> str:
    return f"{_COLUMNS}, own_fields" if is_extended else _COLUMNS


def extend(connection: sqlite3.Connection) -> None:
    """Give the file the extended format, as a part of the open transaction. Raise sqlite3.Error."""
    connection.execute("ALTER TABLE head ADD COLUMN own_fields BLOB")
    connection.execute(f"PRAGMA user_version = {EXTENDED_FORMAT}")


def shrink(connection: sqlite3.Connection) -> None:
    """Return unused space to the operating system if most of the file is unused.

    Some unused space stays for new entries. No transaction may be open. Raise sqlite3.Error.
    """
    pages, unused = (connection.execute(f"PRAGMA {what}").fetchone()[0] for what in ("page_count", "freelist_count"))
    if unused > max(MIN_UNUSED_PAGES, 0.8 * pages):
        # Not `execute`, which frees only one page.
        connection.executescript(f"PRAGMA incremental_vacuum({unused - MIN_UNUSED_PAGES})")


def describe_error(error: Exception) -> str:
    """Return an explanation of *error*, a `SqliteProblem`, followed by SQLite's own message."""
    if isinstance(error, UnicodeDecodeError):
        return "it is corrupted (it has invalid text)"
    name = getattr(error, "sqlite_errorname", "")
    base = "_".join(name.split("_")[:2])
    return f"{_ERRORS[base]} ({error})" if base in _ERRORS else str(error)


def wal_of(path: Path) -> Path:
    """Return the path of SQLite's write-ahead log of *path*. SQLite follows a symbolic link, and puts the log beside
    its target.
    """
    target = path.resolve() if path.is_symlink() else path
    return target.with_name(f"{target.name}-wal")


def _check_files(path: Path, owner: StoreIdentity, *, create: bool) -> None:
    """Check that *path* exists and is not empty, or create it. Raise StorageError and OSError."""
    if not path.exists():
        if wal_of(path).exists() or _has_synced(path, owner):
            raise StorageError(
                f"{path} is missing, but the files beside it show that this server has run before: term, vote and "
                f"entries are lost. {REPLACE_IT}"
            )
        if not create:
            raise StorageError(
                f"{path} is missing. If this server has run before, mount the disk with its log; if the log is lost, "
                f"remove the server from the cluster, and add a new one under another name. Only the first start of a "
                f"server makes a new log, with the option `create`"
            )
        if not path.parent.is_dir():
            raise StorageError(f"{path}: the directory {path.parent} does not exist")
        _create(path, owner)
    elif create:
        raise StorageError(
            f"{path} exists already. The option `create` is only for the first start of a server: omit it"
        )
    elif path.is_dir():  # SQLite's words for this depend on its version
        raise StorageError(f"{path} cannot be opened, because it is a folder. Give the path of the log's file")
    elif path.stat().st_size == 0:
        raise StorageError(
            f"{path} is empty, although even a new log is not: term, vote and all entries are lost. {REPLACE_IT}"
        )
    else:
        _unfinished(path)  # an interrupted creation may have left a second name of the same file


def _has_synced(path: Path, owner: StoreIdentity) -> bool:
    """Return whether the witness has seen a sync. An interrupted creation may leave a witness without one."""
    return witness_of(path).exists() and SyncWitness(path, owner.seed).read() != 0


def _create(path: Path, owner: StoreIdentity) -> None:
    """Create the file of a new server under another name, then link it to *path*: *path* is complete, or does not
    exist.
    """
    new = _unfinished(path)
    new.touch(FILE_MODE)  # SQLite gives the same mode to the files that it creates beside it
    connection = sqlite3.connect(new, isolation_level=None)
    try:
        connection.execute("PRAGMA auto_vacuum = INCREMENTAL")  # for `shrink`
        connection.execute("PRAGMA journal_mode = WAL")
        connection.executescript(_TABLES)
        connection.execute(f"PRAGMA application_id = {APPLICATION_ID}")
        connection.execute(f"PRAGMA user_version = {FORMAT}")
        connection.execute("INSERT INTO store VALUES (1, ?, ?, 0)", (owner.cluster, owner.identity))
        connection.execute("INSERT INTO head (one) VALUES (1)")
        write_head(connection, owner, new_head(owner))
    finally:
        connection.close()
    fsync(new)
    SyncWitness(path, owner.seed).create()
    os.link(new, path)  # unlike a rename, this never replaces a file
    new.unlink()
    fsync(path.parent)


def _unfinished(path: Path) -> Path:
    """Return the temporary name for creating *path*, and remove leftovers of an interrupted creation. They have no
    data.
    """
    new = path.with_name(f"{path.name}.new")
    for leftover in (new, wal_of(new), new.with_name(f"{new.name}-shm")):
        leftover.unlink(missing_ok=True)
    return new


def claim(connection: sqlite3.Connection, path: Path) -> None:
    """Lock the file for this process and mark it as open. Raise StorageError and sqlite3.Error."""
    mode = connection.execute("PRAGMA journal_mode").fetchone()[0]
    if mode != "wal":
        raise StorageError(
            f"{path} has the journal mode {mode} instead of wal: it is damaged, or another program has changed it"
        )
    connection.execute("PRAGMA locking_mode = EXCLUSIVE")
    connection.execute("PRAGMA synchronous = FULL")
    connection.execute("PRAGMA fullfsync = ON")  # on macOS a plain fsync leaves the data in the drive's cache
    connection.execute(f"PRAGMA journal_size_limit = {WAL_BYTES}")
    connection.execute("UPDATE store SET is_open = 1")
    connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")


def _check_owner(connection: sqlite3.Connection, path: Path, owner: StoreIdentity, *, had_wal: bool) -> None:
    """Check that the file belongs to *owner* and still has its write-ahead log if it needs one. Raise StorageError."""
    rows = connection.execute("SELECT cluster, identity, is_open FROM store").fetchall()
    if len(rows) != 1:
        raise StorageError(f"{path}: the name of its server is missing, so it is damaged. Nothing was changed")
    cluster, identity, is_open = rows[0]
    if (cluster, identity) != (owner.cluster, owner.identity):
        raise StorageError(
            f"{path} belongs to {identity} of the cluster {cluster}, not to {owner.identity} of {owner.cluster}. "
            f"Nothing was changed"
        )
    if is_open and not had_wal:
        raise StorageError(
            f"{wal_of(path)} is missing, although the server did not shut down cleanly: the term, vote or entries "
            f"that were synced there are lost. {REPLACE_IT}"
        )


def _check_syncs(connection: sqlite3.Connection, path: Path, owner: StoreIdentity) -> None:
    """Check that the file has all syncs that its witness has seen. Raise StorageError and sqlite3.Error."""
    witness, found = witness_of(path), read_head(connection, owner).syncs
    try:
        expected = SyncWitness(path, owner.seed).read()
    except FileNotFoundError:
        raise StorageError(
            f"{witness} is missing, so {path} may lack synced data. If the log was copied here, copy that file too. "
            f"{REPLACE_IT}"
        ) from None
    if expected is None:
        raise StorageError(f"{witness} is damaged, so {path} may lack synced data. {REPLACE_IT}")
    if found < expected:
        raise StorageError(
            f"{path}: the last {expected - found} of {expected} syncs are lost, with term, vote or entries: the file "
            f"or its write-ahead log is damaged, or was replaced by an older copy. {REPLACE_IT}"
        )


def format_of(connection: sqlite3.Connection, path: Path) -> int:
    """Return the format of the file. Raise StorageError if it is not raftframe's, or this version cannot read it."""
    kind = connection.execute("PRAGMA application_id").fetchone()[0]
    if kind != APPLICATION_ID:
        raise StorageError(f"{path} is a database of another program. Nothing was changed")
    version: int = connection.execute("PRAGMA user_version").fetchone()[0]
    if not OLDEST_FORMAT <= version <= EXTENDED_FORMAT:
        later = "a later" if version > FORMAT else "an earlier"
        raise StorageError(
            f"{path} has format {version}, of {later} raftframe; this version uses {FORMAT} and "
            f"{EXTENDED_FORMAT}. Nothing was changed"
        )
    return version


def fsync(path: Path) -> None:
    """Wait until the file or directory *path* is on the disk. Raise OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        sync_to_drive(descriptor)
    finally:
        os.close(descriptor)


def digest_of(values: list[object]) -> bytes:
    """Return the digest of plain *values*."""
    return hashlib.blake2b(msgpack.packb(values), digest_size=DIGEST_BYTES).digest()
