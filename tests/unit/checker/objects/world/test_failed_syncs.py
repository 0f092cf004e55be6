"""After a failed sync, the next one succeeds although the data may be gone."""

import mmap
import os
import sqlite3
import struct
from contextlib import closing, nullcontext, suppress
from pathlib import Path

import pytest

from checker import Bounds, ObjectSystem, check
from checker.model.caveats import split_caveats
from checker.objects.world.disk import EVICTION_GAP
from checker.objects.world.write_faults import SYNC_GAP
from checker.workloads import Service
from scenarios.runner import run_file

OFF = "failed_sync_loses_data"
RECORD = b"x" * 5000  # in two pages


def syncs_again(file):
    os.fsync(file)


def syncs_another_descriptor(_file):
    os.fsync(os.open("log", os.O_RDONLY))


def syncs_everything(_file):
    os.sync()


def writes_the_end_again(file):
    os.pwrite(file, RECORD[4096:], 4096)
    os.fsync(file)


def writes_again(file):
    os.pwrite(file, RECORD, 0)
    os.fsync(file)


def truncates_and_writes_again(file):
    os.ftruncate(file, 0)
    writes_again(file)


def stops(_file):
    raise SystemExit(1)


class Log:
    """Tells the client when its record is durable. Its start syncs and confirms a record that it finds."""

    def __init__(self, node, on_error):
        self.node, self.on_error = node, on_error
        self.file = os.open("log", os.O_RDWR | os.O_CREAT)
        os.fsync(self.file)
        self.has_record = os.pread(self.file, len(RECORD), 0) == RECORD

    def save(self):
        if not self.has_record:
            os.pwrite(self.file, RECORD, 0)
            try:
                self.sync()
            except OSError:
                self.on_error(self.file)
            self.has_record = True
        self.node.send("client", "saved")

    def sync(self):
        os.fsync(self.file)


class MappedLog(Log):
    """Writes through a map, which `on_error` gets too."""

    def save(self):
        os.ftruncate(self.file, 9000)
        with mmap.mmap(self.file, 0) as pages, self.view_of(pages) as view:
            view[: len(RECORD)] = RECORD
            try:
                pages.flush()
            except OSError:
                self.on_error(view)
                pages.flush()
        self.has_record = True
        self.node.send("client", "saved")

    view_of = nullcontext


class ViewedLog(MappedLog):
    view_of = memoryview


def assigns_again(pages):
    pages[: len(RECORD)] = RECORD


def assigns_the_end_again(pages):
    pages[4096 : len(RECORD)] = RECORD[4096:]


def packs_again(pages):
    struct.pack_into("5000s", pages, 0, RECORD)


def packs_the_end_again(pages):
    struct.pack_into("904s", pages, 4096, RECORD[4096:])


def packs_the_start_again(pages):
    struct.Struct("4096s").pack_into(pages, -len(pages), RECORD)


def packs_both_again(pages):
    packs_the_start_again(pages)
    packs_the_end_again(pages)


def reads_a_new_view(pages):
    memoryview(pages).release()


def assigns_to_the_map_again(view):
    assigns_again(view.obj)


def erases_and_assigns_again(view):
    view[: len(RECORD)] = b"?" * len(RECORD)
    view.obj.size()  # Each call of the map notices the changed bytes.
    assigns_again(view)


def unpacks(pages):
    struct.unpack_from("5000s", pages)


class RenamedLog(Log):
    def save(self):
        self.replace()
        folder = os.open(".", os.O_RDONLY)
        try:
            os.fsync(folder)
        except OSError:
            self.on_error(self)
            os.fsync(folder)
        self.has_record = True
        self.node.send("client", "saved")

    def replace(self):
        os.write(os.open("new", os.O_WRONLY | os.O_CREAT | os.O_SYNC), RECORD)
        Path("new").replace("log")


class Database:
    def __init__(self, node, journal):
        self.node, self.journal = node, journal
        self.has_record = bool(self.execute("create table if not exists log (x)", "select * from log"))

    def execute(self, *statements):
        with closing(sqlite3.connect("db", isolation_level=None)) as database:
            database.execute(f"pragma journal_mode={self.journal}")
            database.execute("pragma synchronous=EXTRA")
            return [database.execute(statement).fetchall() for statement in statements][-1]

    def save(self):
        for _ in range(2):
            with suppress(sqlite3.OperationalError):
                self.execute("insert into log values (1)")
                self.has_record = True
                self.node.send("client", "saved")
                return


class Client(list):
    def save(self):
        return False


def system_of(store, argument, **named):
    return ObjectSystem(
        ["store", "client"],
        lambda name, node: store(node, argument) if name == "store" else Client(),
        lambda client, _sender, message: client.append(message),
        events={"save": lambda one: one.save()},
        **named,
    )


retrying = system_of(Log, syncs_again, without=[OFF])


def keeps_what_was_confirmed(nodes):
    return not nodes["client"] or nodes["store"].has_record


def search(system, crash="power_failures", saves=1):
    bounds = Bounds({"save": saves, "failed_writes": 1, crash: 1})
    return check(system, properties=[keeps_what_was_confirmed], bounds=bounds)


@pytest.mark.parametrize("crash", ["power_failures", "restarts"])
@pytest.mark.parametrize("on_error", [syncs_again, syncs_another_descriptor, syncs_everything, writes_the_end_again])
def test_a_second_sync_does_not_store_the_data(on_error, crash):
    report = search(system_of(Log, on_error), crash)

    assert [found.property for found in report.violations] == ["keeps_what_was_confirmed"]


@pytest.mark.parametrize(
    ("store", "argument"),
    [
        *((Log, on_error) for on_error in (writes_again, truncates_and_writes_again, stops)),
        *((Database, journal) for journal in ("delete", "wal")),
    ],
)
def test_code_that_stops_or_writes_again_passes(store, argument):
    report = search(system_of(store, argument), saves=2 if argument is stops else 1)

    assert report.verdict == "pass" and report.marks["write_failed"]
    # Only a program that stops is restarted with the data of that sync, which Linux could still lose.
    caveats = [one for one in split_caveats(report.not_explored) if "failed sync" in one]
    assert caveats == [EVICTION_GAP] * (argument is stops)


@pytest.mark.parametrize(("on_error", "warns"), [(syncs_again, True), (stops, False)])
def test_without_the_fault_a_sync_after_a_failed_one_gets_a_warning(on_error, warns):
    report = search(Service(system_of(Log, on_error), None, without=[OFF]))

    assert report.verdict == "pass" and f"without: {OFF}" in report.fault_model
    assert (SYNC_GAP in (report.not_explored or "")) == warns


@pytest.mark.parametrize(
    ("store", "on_error", "verdict"),
    [
        (MappedLog, len, "fail"),
        (MappedLog, unpacks, "fail"),
        (MappedLog, assigns_the_end_again, "fail"),
        (MappedLog, assigns_again, "pass"),
        (MappedLog, packs_again, "pass"),
        (MappedLog, packs_the_end_again, "fail"),
        (MappedLog, packs_the_start_again, "fail"),
        (MappedLog, packs_both_again, "pass"),
        (ViewedLog, assigns_to_the_map_again, "pass"),
        (ViewedLog, erases_and_assigns_again, "pass"),
        (ViewedLog, stops, "pass"),
        (RenamedLog, id, "fail"),
        (RenamedLog, RenamedLog.replace, "pass"),
    ],
)
def test_a_retried_sync_of_a_map_or_a_folder_stores_only_what_was_written_again(store, on_error, verdict):
    report = search(system_of(store, on_error))

    assert (report.verdict, bool(report.marks["write_failed"])) == (verdict, True)


@pytest.mark.parametrize(
    ("store", "on_error"), [(ViewedLog, len), (ViewedLog, assigns_again), (MappedLog, reads_a_new_view)]
)
def test_a_retried_sync_of_a_map_is_unknown_if_a_view_may_have_written_the_same_bytes(store, on_error):
    report = search(system_of(store, on_error))

    assert (report.verdict, "assign the data to slices of the map" in report.not_explored) == ("unknown", True)


def test_a_sweep_warns_too(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    lines = "sweep fail store\n  save store\nexpect store.file > 0"
    Path("a.scenario").write_text(f"scenario: a test\nsystem: {__name__}:retrying\n{lines}\n")

    (result,) = run_file("a.scenario").instances

    assert [warning.message for warning in result.warnings] == [SYNC_GAP]
