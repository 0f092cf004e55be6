"""A step changes nothing real, and reads nothing real that could differ. What is left out is named."""

from __future__ import annotations

import ctypes
import datetime
import fcntl
import gc
import io
import logging
import logging.config
import os
import pickle
import random
import sched
import shutil
import signal
import socket
import sqlite3
import tempfile
import time
import uuid
import weakref
from contextlib import closing, suppress
from pathlib import Path

import numpy
import pytest

from checker import Bounds, ObjectSystem, UsageError, check
from checker.objects.ground.clock import START, monotonic_start


class Subject:
    result = None


def run(act, **named):
    """Return the report of one step that calls *act*, and what that returned."""

    def go(subject):
        subject.result = act()

    system = ObjectSystem(["a"], lambda _name, _node: Subject(), events={"go": go}, **named)
    report = check(system, bounds=Bounds({"go": 1}))
    return report, system.states("a")[-1].result


def refusal_of(act):
    with pytest.raises(UsageError) as refusal:
        run(act)
    return str(refusal.value)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """Return a folder with real files, and check afterwards that they are as they were."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "kept").write_text("precious")
    with closing(sqlite3.connect("real.db")) as database:
        database.execute("CREATE TABLE log (n)")

    def listing():
        return {path: (path.is_dir() or path.read_bytes(), path.stat().st_mode) for path in tmp_path.rglob("*")}

    before = listing()
    yield tmp_path
    assert listing() == before


CHANGES = {
    "rmtree": lambda: shutil.rmtree("data"),
    "truncate": lambda: os.truncate("data/kept", 0),
    "unlink": lambda: Path("data/kept").unlink(),
    "rename": lambda: Path("data").rename("moved"),
    "chmod": lambda: Path("data/kept").chmod(0o600),
    "write": lambda: Path("data/kept").write_text("new"),
    "descriptor": lambda: os.close(os.open("data/kept", os.O_WRONLY | os.O_TRUNC)),
    "database": lambda: sqlite3.connect("real.db").executescript("DROP TABLE log").close(),
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_reaches_the_copy_of_the_node_only(name, folder):
    report, _ = run(CHANGES[name], files=["data", "real.db"])

    assert report.verdict == "pass", report


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_of_a_file_that_the_node_lacks_leaves_the_real_one(name, folder):
    report, _ = run(CHANGES[name])

    assert report.verdict == "pass" or "files=[" in str(report), report


@pytest.mark.parametrize(
    ("act", "words"),
    [
        (lambda: type("Own", (io.FileIO,), {})("data/kept", "w"), "opens the real file 'data/kept'"),
        (lambda: Path("link").symlink_to("data"), "calls os.symlink"),
        (lambda: os.mkfifo("pipe"), "calls os.mkfifo"),
        (lambda: os.kill(os.getpid() + 1, 0), "calls os.kill"),
        (lambda: signal.setitimer(signal.ITIMER_PROF, 0), "sets a timer of the CPU time"),
        (lambda: ctypes.string_at(b"text"), "calls ctypes."),
        (lambda: sqlite3.connect(":memory:").execute("ATTACH 'new.db' AS new"), "attaches the database 'new.db'"),
        (lambda: sqlite3.connect("").execute("VACUUM INTO 'file:new.db?vfs=unix'"), "attaches the database"),
        (
            lambda: [fcntl.flock(os.open("data", os.O_RDONLY), fcntl.LOCK_EX) for _ in "12"],
            "waits for a lock on 'data'",
        ),
        (lambda: fcntl.fcntl(os.open("data", os.O_RDONLY), fcntl.F_GETOWN), "calls fcntl.fcntl with the command"),
    ],
)
def test_an_unmodelled_call_is_refused_with_its_place(act, words, folder):
    reason = refusal_of(act)

    assert words in reason
    assert "test_closed_world.py:" in reason


def test_ending_the_process_is_a_violation():
    report, _ = run(lambda: os._exit(1))

    assert (
        "ends the process (os._exit): raise an exception instead (test_closed_world.py:" in report.violations[0].reason
    )


def test_a_real_file_that_was_open_before_is_refused(folder):
    with Path("data/kept").open("a") as file:
        reason = refusal_of(lambda: print("more", file=file))

    assert "uses file, a real file or database that was opened before the search" in reason


def test_a_real_database_that_was_open_before_is_refused(folder):
    with closing(sqlite3.connect("real.db", isolation_level=None)) as database:
        reason = refusal_of(lambda: database.execute("DROP TABLE log"))

        assert "open it in make=" in reason
        assert database.execute("SELECT count(*) FROM log").fetchone() == (0,)


def test_a_real_socket_that_was_open_before_is_refused():
    one, other = socket.socketpair()
    with one, other:
        reason = refusal_of(lambda: one.sendall(b"hello"))

    assert "uses a real socket (sendall)" in reason


@pytest.mark.skipif(os.name != "posix", reason="it needs the C library")
def test_a_c_function_that_was_looked_up_before_is_refused(folder):
    unlink = ctypes.CDLL(None).unlink
    reason = refusal_of(lambda: unlink(b"data/kept"))

    assert "ctypes" in reason
    assert unlink.argtypes is None


def test_a_log_file_of_the_real_process_gets_no_line(folder):
    logger, handler = logging.getLogger("closed_world"), logging.FileHandler("data/kept")
    logger.addHandler(handler)
    report, _ = run(lambda: logger.error("a line"))
    logger.removeHandler(handler)
    handler.close()

    assert report.verdict == "pass"


class Cleaner:
    def __init__(self):
        self.own = self  # only the garbage collector frees it

    def __del__(self):
        with suppress(OSError):
            Path("data/kept").unlink()


def suspended():
    def tidy_up():
        try:
            yield
        finally:
            Cleaner.__del__(None)

    generator = tidy_up()
    next(generator)
    return generator


def watched():
    subject = Subject()
    return [weakref.ref(subject, lambda _reference: Cleaner.__del__(None)), subject]


def temporary_file():
    return tempfile.NamedTemporaryFile(dir=".")


@pytest.mark.parametrize("act", [lambda: bool(Cleaner()), suspended, watched, temporary_file])
def test_a_finalizer_does_not_run_in_the_real_world(act, folder):
    (folder / "tmp00000000").touch()
    verdict = run(act)[0].verdict
    gc.collect()

    assert verdict == "pass"
    (folder / "tmp00000000").unlink()


def test_a_step_that_configures_logging_leaves_the_real_loggers(folder):
    logger = logging.getLogger("closed_world.real")

    assert run(lambda: logging.config.dictConfig({"version": 1}) or logger.disabled)[1]
    assert not logger.disabled


def test_a_module_that_a_step_imports_runs_in_the_closed_world(folder, tmp_path_factory, monkeypatch):
    modules = tmp_path_factory.mktemp("modules")
    (modules / "tidies_up.py").write_text("import shutil, time\nshutil.rmtree('data', True)\nBEGUN = time.time()\n")
    monkeypatch.syspath_prepend(modules)

    assert run(lambda: float(__import__("tidies_up").BEGUN))[1] == START


def test_a_real_file_is_not_seen_and_the_advice_shows_it(folder):
    def read():
        return Path("data/kept").exists() and Path("data/kept").read_text()

    report, unseen = run(read)
    advised, seen = run(read, files=["data/kept"])

    assert (unseen, seen) == (False, "precious")
    assert "files=['data/kept']" in report.not_explored
    assert advised.not_explored is None


def test_files_can_be_given_by_their_contents(folder):
    files = {"etc/b": "text", "etc/a": b"bytes"}

    assert run(lambda: sorted(os.listdir("etc")), files=files)[1] == ["a", "b"]  # noqa: PTH208


@pytest.mark.parametrize(
    ("files", "words"), [("data", "write a list"), (["none"], "cannot be read"), ({"a": 1}, "a string or bytes")]
)
def test_wrong_files_are_refused(files, words, folder):
    with pytest.raises(UsageError, match=words):
        run(int, files=files)


@pytest.mark.parametrize(
    "clock",
    [
        time.time,
        lambda: time.time_ns() / 1e9,
        lambda: time.mktime(time.localtime()),
        lambda now=datetime.datetime.now: now().timestamp(),
        lambda: sqlite3.connect(":memory:").execute("SELECT strftime('%s', CURRENT_TIMESTAMP)").fetchone()[0],
    ],
)
def test_every_clock_is_that_of_the_node(clock):
    assert run(lambda: float(clock()))[1] == START


@pytest.mark.parametrize("clock", [time.monotonic, time.perf_counter, lambda: time.monotonic_ns() / 1e9])
def test_every_monotonic_clock_is_that_of_the_node(clock):
    assert run(lambda: float(clock()))[1] == monotonic_start("a")


def test_between_steps_the_functions_are_the_real_ones(folder):
    run(int)

    assert time.time() > START
    assert os.urandom(8) != os.urandom(8)
    assert os.stat in os.supports_fd
    assert pickle.loads(pickle.dumps(time.time)) is time.time
    assert random.Random(1).random() == 0.13436424411240122


def test_names_differ_between_draws_and_nodes_in_every_part():
    def draw(subject):
        subject.result = [*(subject.result or ()), uuid.uuid4().bytes, os.urandom(16), random.randbytes(16)]

    system = ObjectSystem(["a", "b"], lambda _name, _node: Subject(), events={"draw": draw})
    check(system, bounds=Bounds({"draw": 2}))
    names = [name for actor in "ab" for name in system.states(actor)[-1].result]

    assert len({name[start : start + 4] for name in names for start in range(0, 16, 4)}) == 12 * 4


def size_of_a_log():
    with closing(sqlite3.connect("db")) as database:
        database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE log (n)")
        return Path("db-wal").stat().st_size


@pytest.mark.parametrize(
    ("act", "words"),
    [
        (lambda: Path("key").touch(0o400), "removes permissions"),
        (time.time, "a real one can be set back"),
        (time.process_time, "CPU time"),
        (size_of_a_log, "write-ahead log"),
        (lambda: sched.scheduler().enter(1, 0, print).priority, "time_jumps"),
        (lambda: os.urandom(1), "random bytes had one value"),
        (lambda: float(numpy.random.rand()), "numpy.random gave each node one sequence"),
        (random.random, "explore_random=True"),
    ],
)
def test_the_report_names_unexplored_behaviour(act, words, folder):
    assert words in run(act, without=["preemptions"])[0].not_explored


@pytest.mark.parametrize("draw", [random.random, lambda: random.getrandbits(16)])
def test_explored_numbers_that_are_only_extremes_are_named(draw):
    assert "smallest and its largest" in run(draw, explore_random=True)[0].not_explored


def test_an_event_that_returns_false_after_an_effect_is_named():
    def go(subject):
        subject.result = 1
        return False

    report = check(ObjectSystem(["a"], lambda _name, _node: Subject(), events={"go": go}), bounds=Bounds({"go": 1}))

    assert "go returned False after it had changed its node" in report.not_explored


def test_an_ignored_name_does_not_mean_the_attributes_of_files():
    def append(_subject):
        with Path("log").open("a") as file:
            file.write("x")

    system = ObjectSystem(["a"], lambda _name, _node: Subject(), events={"append": append}, ignore=["data"])
    check(system, bounds=Bounds({"append": 3}))

    assert len(system.states("a")) == 4
