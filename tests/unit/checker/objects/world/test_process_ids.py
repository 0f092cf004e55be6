"""Each process of a node has new ids for itself and its threads."""

import importlib
import logging
import multiprocessing
import os
import threading
from pathlib import Path

import pytest

from checker import Bounds, Local, ObjectSystem, check


def in_thread(read):
    found = []
    thread = threading.Thread(target=lambda: found.append(read()))
    thread.start()
    thread.join()
    return found[0]


def finished_thread():
    thread = threading.Thread()
    thread.start()
    thread.join()
    return thread


class Owner:
    def __init__(self, read):
        with Path("ids").open("a") as file:
            file.write(f"{read()} ")
        self.ids = Path("ids").read_text().split()


def after_restarts(make, count=2, **named):
    return ObjectSystem(["a"], lambda *_: make(), **named).state_after("a", [Local("restart")] * count)


@pytest.mark.parametrize(
    ("read", "interleave"),
    [
        (os.getpid, "awaits"),
        (threading.get_native_id, "awaits"),
        (lambda: multiprocessing.current_process().pid, "awaits"),
        (lambda: threading.get_ident(), "locks"),
        (lambda: threading.main_thread().native_id, "locks"),
        (lambda: in_thread(threading.get_native_id), "locks"),
        (lambda: in_thread(lambda: threading.get_ident()), "locks"),
        (lambda: finished_thread().ident, "locks"),
        (lambda: finished_thread().native_id, "locks"),
    ],
)
def test_each_process_has_another_id(read, interleave):
    assert len({*after_restarts(lambda: Owner(read), interleave=interleave).ids}) == 3


def test_no_thread_gets_the_native_id_of_an_earlier_thread_or_process():
    def read():
        return f"{os.getpid()} {in_thread(threading.get_native_id)} {in_thread(threading.get_native_id)}"

    assert len({*after_restarts(lambda: Owner(read), interleave="locks").ids}) == 9


class Watcher(Owner):
    def __init__(self):
        super().__init__(os.getpid)
        self.alive = [*map(self.exists, self.ids)]

    def exists(self, pid):
        try:
            os.kill(int(pid), 0)
        except ProcessLookupError:
            return False
        return True


def test_the_signal_0_finds_only_the_present_process():
    assert list(after_restarts(Watcher).alive) == [False, False, True]


@pytest.mark.parametrize("interleave", ["awaits", "locks"])
def test_a_restart_adds_no_state_if_only_the_standard_library_reads_ids(interleave):
    system = ObjectSystem(["a"], lambda *_: [logging.makeLogRecord({}).levelno], interleave=interleave)

    assert system.state_after("a", [Local("restart")]) == system.state_after("a", [Local("restart")] * 2)


class Locker:
    def __init__(self, *_):
        Path(f"{threading.current_thread().ident}.lock").touch(exist_ok=False)


def test_a_search_gives_a_node_without_threads_another_ident_after_a_restart():
    assert check(ObjectSystem(["a"], Locker), bounds=Bounds({"restarts": 2})).verdict == "pass"


@pytest.mark.parametrize("call", ["get_ident", "active_count"])
def test_a_library_that_may_use_a_repeated_ident_causes_a_warning(call, tmp_path, monkeypatch):
    (folder := tmp_path / "site-packages").mkdir()
    (folder / f"with_{call}.py").write_text(f"import threading\ndef token():\n    return threading.{call}() % 7\n")
    monkeypatch.syspath_prepend(folder)
    monkeypatch.setitem(globals(), "library", importlib.import_module(f"with_{call}"))
    system = ObjectSystem(["a"], lambda *_: [library.token()])  # noqa: F821  # the line above sets it

    system.state_after("a", [Local("restart")])

    assert (f"with_{call}" in (system.not_explored() or "")) == (call == "get_ident")
