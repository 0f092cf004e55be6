"""Whatever happens to the file of a log is noticed, and the error says what is lost; nothing is repaired."""

from __future__ import annotations

import errno
import os
import re
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bank_app import Credit
from raftframe import Command, Configuration, DurableState, Entry, Log
from raftframe.api.storage import StorageError
from raftframe.comms.wire import Codec
from raftframe.effects import AppendToLog, CompactLog, StoreSnapshot, TruncateLog, WriteTermAndVote
from raftframe.server_state import Snapshot
from raftframe.sessions import NO_SESSIONS
from raftframe.storage.memory import MemoryLogStore
from raftframe.storage.sqlite import SqliteLogStore
from raftframe.storage.sqlite_file import StoreIdentity, wal_of
from raftframe.storage.sync_witness import SyncWitness, witness_of

ROOT = Path(__file__).resolve().parents[4]
ENTRIES = tuple(Entry(1, Command("c1", serial, f"operation {serial}")) for serial in range(1, 6))
STATE = DurableState(3, "s2", Log(ENTRIES))


def open_store(path: Path, *, create: bool = False, identity: str = "s1", codec: Codec | None = None) -> SqliteLogStore:
    """The store in *path*."""
    return SqliteLogStore(path, cluster="bank", identity=identity, create=create, codec=codec)


def filled(path: Path) -> SqliteLogStore:
    """A store with `STATE`, open, each of its writes a transaction of its own."""
    store = open_store(path, create=True)
    assert store.load() == DurableState()
    store.write(WriteTermAndVote(3, "s2"))
    store.sync()
    for index, entry in enumerate(ENTRIES, start=1):
        store.write(AppendToLog(index, (entry,)))
        store.sync()
    return store


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """The file of a store with `STATE`, closed in order."""
    filled(tmp_path / "s1.raft").close()
    return tmp_path / "s1.raft"


@pytest.fixture
def crashed(tmp_path: Path) -> Path:
    """The files of a store with `STATE`, as a crash leaves them."""
    store = filled(tmp_path / "live.raft")
    for suffix in ("", "-wal", "-synced"):
        shutil.copy(tmp_path / f"live.raft{suffix}", tmp_path / f"s1.raft{suffix}")
    store.close()
    return tmp_path / "s1.raft"


def count_syncs(path: Path, count: int) -> None:
    """Let the witness of *path* say that *count* syncs were completed."""
    witness = SyncWitness(path, StoreIdentity("bank", "s1").seed)
    witness.open()
    witness.note(count)
    witness.close()


def sql(path: Path, *statements: str) -> None:
    """Change the file behind the store's back."""
    connection = sqlite3.connect(path, isolation_level=None)
    for statement in statements:
        connection.execute(statement)
    connection.close()


def test_a_file_that_was_closed_in_order_is_whole(path: Path) -> None:
    """And so it is the next time, also when nothing was written in between."""
    for _ in range(3):
        store = open_store(path)
        assert store.load() == STATE
        store.close()


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("UPDATE entries SET body = x'9101' WHERE idx = 3", "entry 3 fails its checksum: the entries 3 to 5 are lost"),
        ("UPDATE entries SET body = 'text' WHERE idx = 1", "entry 1 fails its checksum: .*the vote for s2 are intact"),
        (
            "UPDATE entries SET digest = NULL WHERE idx = 2",
            "entry 2 fails its checksum: .*the entries 1 to 1 are intact",
        ),
        ("DELETE FROM entries WHERE idx = 2", "entry 2 is missing: the entries 2 to 5 are lost"),
        ("DELETE FROM entries WHERE idx = 5", "entry 5 is missing: the entries 5 to 5 are lost"),
        ("DELETE FROM entries", "entry 1 is missing: the entries 1 to 5 are lost"),
        ("INSERT INTO entries VALUES (6, x'9101', x'00')", "entries after 5, which was synced as the last one"),
        ("UPDATE entries SET idx = -idx WHERE idx = 4", "entry 1 is missing"),
        ("UPDATE head SET term = 2", "the row with term and vote fails its checksum: term and vote are lost"),
        ("UPDATE head SET voted_for = NULL", "the row with term and vote fails its checksum"),
        ("UPDATE head SET last_index = 4", "the row with term and vote fails its checksum"),
        ("DELETE FROM head", "the row with term and vote fails its checksum"),
        ("DROP TABLE entries", "it cannot be read .*no such table: entries"),
        ("DELETE FROM store", "the name of its server is missing"),
        ("UPDATE store SET cluster = 'shop'", "belongs to s1 of the cluster shop, not to s1 of bank"),
        ("PRAGMA user_version = 7", "has format 7, of a later raftframe; this version uses 3"),
        ("PRAGMA application_id = 9", "is a database of another program"),
        ("PRAGMA journal_mode = DELETE", "has the journal mode delete instead of wal"),
    ],
)
def test_a_changed_file_is_refused(path: Path, statement: str, message: str) -> None:
    """The error names the file and what is lost; it is the same the next time."""
    sql(path, statement)

    for _ in range(2):
        with pytest.raises(StorageError, match=f"(?s){path}.*{message}"):
            open_store(path).load()


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("UPDATE snapshot SET body = x'00' WHERE number = 1", "the snapshot fails its checksum: it is lost"),
        ("DELETE FROM snapshot", "the snapshot fails its checksum: .* the effect of the entries 1 to 2"),
        ("DELETE FROM snapshot WHERE number = 1", "the snapshot fails its checksum"),
        ("UPDATE snapshot SET body = 'text' WHERE number = 0", "the snapshot fails its checksum"),
        ("UPDATE head SET base_index = 0", "the row with term and vote fails its checksum"),
        ("UPDATE head SET snapshot = NULL", "the row with term and vote fails its checksum"),
        ("DELETE FROM entries WHERE idx = 3", "entry 3 is missing"),
    ],
)
def test_a_changed_snapshot_is_refused(path: Path, statement: str, message: str) -> None:
    """Nothing of it, and nothing of what tells where the log begins, changes unnoticed."""
    store = open_store(path)
    store.load()
    store.write(StoreSnapshot(Snapshot(3, 1, ("one", "two"), NO_SESSIONS, Configuration(("s1",)), 0)))
    store.write(CompactLog(2))
    store.sync()
    store.close()
    sql(path, statement)

    with pytest.raises(StorageError, match=message):
        open_store(path).load()


def test_a_start_that_fails_late_does_no_damage(crashed: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Too many files are open, say: the next start finds everything."""

    def fail(witness: SyncWitness) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    with monkeypatch.context() as patched:
        patched.setattr(SyncWitness, "open", fail)
        with pytest.raises(StorageError, match="Too many open files"):
            open_store(crashed)

    assert open_store(crashed).load() == STATE


def test_a_log_is_made_only_when_that_is_asked_for(tmp_path: Path) -> None:
    """A folder that is empty, perhaps because no disk is mounted there, is no new server."""
    path = tmp_path / "s1.raft"

    with pytest.raises(StorageError, match=r"s1.raft is missing. If this server has run before, mount the disk"):
        open_store(path)
    assert list(tmp_path.iterdir()) == []
    open_store(path, create=True).close()
    with pytest.raises(StorageError, match=r"exists already\. The option `create` is only for the first start"):
        open_store(path, create=True)
    assert open_store(path).load() == DurableState()


def test_a_folder_may_have_any_name(tmp_path: Path) -> None:
    """Also one with characters that mean something in an address."""
    folder = tmp_path / "a?mode=memory&b#c %41"
    folder.mkdir()

    filled(folder / "s1.raft").close()

    assert open_store(folder / "s1.raft").load() == STATE


def test_swapped_entries_are_noticed(path: Path) -> None:
    """Each is whole, and none is where it should be."""
    sql(
        path,
        "UPDATE entries SET idx = 100 WHERE idx = 2",
        "UPDATE entries SET idx = 2 WHERE idx = 3",
        "UPDATE entries SET idx = 3 WHERE idx = 100",
    )

    with pytest.raises(StorageError, match="entry 2 fails its checksum"):
        open_store(path).load()


def test_the_file_of_another_server_is_refused(path: Path) -> None:
    """A vote of one server is none of another."""
    with pytest.raises(StorageError, match="belongs to s1 of the cluster bank, not to s2 of bank"):
        open_store(path, identity="s2")

    assert open_store(path).load() == STATE


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda path: path.write_bytes(b""), "is empty, although even a new log is not"),
        (lambda path: path.write_bytes(b"a note to myself\n" * 500), "not an SQLite file"),
        (lambda path: path.write_bytes(path.read_bytes()[:5000]), "corrupted|malformed|lost"),
        (lambda path: path.unlink(), "is missing, but the files beside it show that this server has run"),
        (lambda path: path.rename(path.with_name("other")) and path.mkdir(), "cannot be opened"),
    ],
    ids=["emptied", "overwritten", "cut", "removed", "a folder"],
)
def test_a_file_that_is_no_log_is_refused(path: Path, damage: Callable[[Path], object], message: str) -> None:
    """Rather than begin with an empty one: this server may have voted."""
    damage(path)

    with pytest.raises(StorageError, match=message):
        open_store(path).load()


def test_every_damaged_page_is_noticed(path: Path, tmp_path: Path) -> None:
    """Noise anywhere in what is stored is either noticed, or lies where nothing is."""
    original, copy = path.read_bytes(), tmp_path / "copy"
    noticed = 0
    for at in range(0, len(original), 97):
        copy.write_bytes(original[:at] + bytes(255 - byte for byte in original[at : at + 8]) + original[at + 8 :])
        try:
            store = open_store(copy)
            assert store.load() == STATE, f"damage at {at} changed what is read"
            store.close()
        except StorageError:
            noticed += 1
        wal_of(copy).unlink(missing_ok=True)

    assert noticed > 5


FRAME = 24 + 4096  # bytes of a frame of the write-ahead log, behind a header of 32


def damaged(wal: bytes) -> Iterator[bytes]:
    """Flip a bit here and there, and cut and empty the end at every frame and between frames."""
    for at in range(0, len(wal), 211):
        yield wal[:at] + bytes([wal[at] ^ 0x10]) + wal[at + 1 :]
    for at in [*range(32, len(wal), FRAME), *range(0, len(wal), 1031)]:
        yield wal[:at]
        yield wal[:at] + bytes(len(wal) - at)


def test_a_damaged_write_ahead_log_is_noticed(crashed: Path) -> None:
    """SQLite itself would read up to the damage, and forget the rest without a word. The damaged log is left there."""
    wal, whole, main = wal_of(crashed), wal_of(crashed).read_bytes(), crashed.read_bytes()
    refused = 0
    for changed in damaged(whole):
        wal.write_bytes(changed)
        crashed.write_bytes(main)
        try:
            store = open_store(crashed)
        except StorageError as error:
            refused += 1
            assert re.search("all that was synced from there on is lost|the last . of 6 syncs are lost", str(error))
            assert "add a new one under another name" in str(error)
            assert (wal.read_bytes(), crashed.read_bytes()) == (changed, main)
        else:
            assert store.load() == STATE, "synced writes are lost, and nobody was told"
            store.close()

    assert refused > 100


def test_a_transaction_that_a_power_failure_tore_is_forgotten(crashed: Path) -> None:
    """Nobody was told that it is stored: the server starts without it. The operating system had not yet written the
    latest count of syncs either.
    """
    wal = wal_of(crashed)
    whole = wal.read_bytes()
    count_syncs(crashed, 5)
    wal.write_bytes(whole[: len(whole) - FRAME])

    store = open_store(crashed)

    assert store.load() == DurableState(3, "s2", Log(ENTRIES[:4]))
    store.write(AppendToLog(5, ENTRIES[4:]))
    store.sync()
    store.close()
    assert open_store(crashed).load() == STATE


def test_a_kill_between_the_sync_and_its_count_is_no_damage(crashed: Path) -> None:
    """The file has one sync more than was counted."""
    count_syncs(crashed, 5)

    assert open_store(crashed).load() == STATE


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda witness: witness.unlink(), "-synced is missing, so .* may lack synced data.* copy that file too"),
        (lambda witness: witness.write_bytes(b""), "-synced is damaged, so .* may lack synced data"),
        (lambda witness: witness.write_bytes(bytes(24)), "-synced is damaged, so .* may lack synced data"),
    ],
    ids=["missing", "empty", "zeros"],
)
def test_a_log_without_the_count_of_its_syncs_is_refused(
    crashed: Path, damage: Callable[[Path], object], message: str
) -> None:
    """It may be an old copy."""
    damage(witness_of(crashed))

    with pytest.raises(StorageError, match=message):
        open_store(crashed)


def test_an_older_copy_of_the_file_is_refused(path: Path) -> None:
    """Whole in itself, it lacks what was synced since."""
    older = path.read_bytes()
    store = open_store(path)
    store.load()
    store.write(WriteTermAndVote(4, "s3"))
    store.sync()
    store.close()
    path.write_bytes(older)

    with pytest.raises(StorageError, match=r"the last 1 of 7 syncs are lost.* replaced by an older copy"):
        open_store(path)


def test_a_refusal_leaves_the_write_ahead_log(crashed: Path) -> None:
    """A typing error in a name costs nothing: the right server finds all that a crash left."""
    with pytest.raises(StorageError, match="belongs to s1 of the cluster bank, not to s2 of bank"):
        open_store(crashed, identity="s2")

    assert open_store(crashed).load() == STATE


def test_a_missing_write_ahead_log_is_noticed(crashed: Path) -> None:
    """It held what was synced last."""
    wal_of(crashed).unlink()

    with pytest.raises(StorageError, match="-wal is missing, although the server did not shut down cleanly"):
        open_store(crashed)


def test_a_write_ahead_log_without_its_file_is_noticed(crashed: Path) -> None:
    """A new file beside it would be an empty one."""
    crashed.unlink()

    for create in (False, True):
        with pytest.raises(StorageError, match="is missing, but the files beside it show that this server has run"):
            open_store(crashed, create=create)


def test_a_whole_write_ahead_log_is_read(crashed: Path) -> None:
    """The crash alone has damaged nothing."""
    assert open_store(crashed).load() == STATE


def test_two_cannot_share_a_file(path: Path) -> None:
    """Neither two stores of one process nor two processes."""
    store = open_store(path)
    program = f"from tests.unit.raftframe.storage.test_damage import *; open_store(Path({str(path)!r}))"

    with pytest.raises(StorageError, match="does this server run already"):
        open_store(path)
    other = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)
    assert "does this server run already" in other.stderr
    assert store.load() == STATE
    store.close()


def test_a_full_disk_stops_the_store_and_loses_nothing_synced(path: Path) -> None:
    """The sync fails, so nobody is told; after it the store writes nothing more, not even what would fit."""
    store = open_store(path)
    store.load()
    pages = store._connection.execute("PRAGMA page_count").fetchone()[0]
    store._connection.execute(f"PRAGMA max_page_count = {pages + 2}")

    with pytest.raises(StorageError, match=r"writing failed \(the disk is full.*everything before it is safe"):
        for index in range(6, 100):
            store.write(AppendToLog(index, (Entry(4, Command("c1", 1, "x" * 1000)),)))
    with pytest.raises(StorageError, match=r"writing failed before .*open it again"):
        store.sync()
    store.close()

    assert open_store(path).load() == STATE


def test_a_limit_of_the_operating_system_is_an_error_too(path: Path) -> None:
    """Files may not grow beyond a size: the write-ahead log hits it within a sync."""
    program = (
        "import resource, signal; from tests.unit.raftframe.storage.test_damage import *\n"
        f"store = open_store(Path({str(path)!r})); store.load()\n"
        "signal.signal(signal.SIGXFSZ, signal.SIG_IGN); resource.setrlimit(resource.RLIMIT_FSIZE, (40_000, 40_000))\n"
        "for index in range(6, 100):\n"
        "    store.write(AppendToLog(index, (Entry(4, Command('c1', 1, 'x' * 1000)),))); store.sync()\n"
    )

    run = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)

    assert "raftframe.api.storage.StorageError" in run.stderr
    assert "may be lost; everything before it is safe" in run.stderr
    loaded = open_store(path).load()
    assert loaded.log.starts_with(STATE.log)
    assert (loaded.term, loaded.voted_for) == (STATE.term, STATE.voted_for)


@pytest.mark.skipif(os.geteuid() == 0, reason="the superuser may write to any file")
def test_a_read_only_file_is_refused_at_once(path: Path) -> None:
    """Before the server promises anything."""
    path.chmod(0o400)

    with pytest.raises(StorageError, match="read-only"):
        open_store(path)


def test_a_folder_that_is_not_there_is_named(tmp_path: Path) -> None:
    """No folder is made: a typing error would be a new server."""
    with pytest.raises(StorageError, match=r"the directory .*/nowhere does not exist"):
        open_store(tmp_path / "nowhere" / "s1.raft", create=True)


def test_an_operation_that_the_codec_does_not_know(tmp_path: Path) -> None:
    """To write it fails; to read it fails, and says that nothing is lost."""
    knowing, credit = Codec([Credit]), AppendToLog(1, (Entry(1, Command("c1", 1, Credit(5))),))
    path = tmp_path / "s1.raft"
    store = open_store(path, create=True)
    with pytest.raises(StorageError, match=r"a Credit is neither a plain value nor of a class that was given to Codec"):
        store.write(credit)
    store.close()
    store = open_store(path, codec=knowing)
    store.write(credit)
    store.sync()
    store.close()

    with pytest.raises(StorageError, match=r"entry 1 is intact.*no class 'Credit' was given .*Nothing is lost"):
        open_store(path).load()
    assert open_store(path, codec=knowing).load().log == Log(credit.entries)


def test_a_closed_store_refuses(path: Path) -> None:
    """Both kinds say that they were closed."""
    for store in (open_store(path), MemoryLogStore()):
        store.close()
        for use in (store.load, store.sync, lambda store=store: store.write(TruncateLog(0))):
            with pytest.raises(StorageError, match="closed"):
                use()


def test_a_store_that_is_thrown_away_lets_go(path: Path) -> None:
    """Nobody closed it; the next one can open it and finds nothing wrong."""
    store = open_store(path)
    store.load()
    store.write(WriteTermAndVote(9, None))
    del store

    assert open_store(path).load() == STATE


def test_the_memory_store_keeps_written_and_synced_data_apart() -> None:
    """The store in memory separates written data from data that survive a crash."""
    store = MemoryLogStore()
    store.write(AppendToLog(1, ENTRIES))
    store.sync()
    store.write(TruncateLog(2))
    store.write(WriteTermAndVote(3, "s2"))

    assert store.crashed().load() == store.synced == DurableState(log=Log(ENTRIES))
    assert store.written == DurableState(3, "s2", Log(ENTRIES[:2]))
    assert repr(store) == "MemoryLogStore(2 entries, 2 writes not synced)"


def test_a_file_of_which_little_is_used_becomes_small(tmp_path: Path) -> None:
    """After a snapshot has taken the place of many large entries; and it is whole."""
    path = tmp_path / "s1.raft"
    store = open_store(path, create=True)
    store.load()
    entries = tuple(Entry(1, Command("c1", serial, "x" * 100_000)) for serial in range(1, 201))
    store.write(AppendToLog(1, entries))
    store.sync()
    snapshot = Snapshot(200, 1, ("state",), NO_SESSIONS, Configuration(("s1",)), 0)

    store.write(StoreSnapshot(snapshot))
    store.write(CompactLog(199))
    store.sync()
    store.close()

    assert path.stat().st_size < 8 << 20
    assert open_store(path, create=False).load() == DurableState(0, None, Log(entries[199:], 199, 1), snapshot)
