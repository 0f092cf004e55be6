"""A restart or a power failure ends the threads of a node wherever they are held."""

from __future__ import annotations

import asyncio
import os
import select
import signal
import socket
import threading
import time
from contextlib import suppress
from pathlib import Path

import pytest

from checker import Bounds, Full, Local, ObjectSystem, check
from checker.errors import ProgramInterrupt
from checker.model.system import as_steps
from checker.objects.ground.redirects import original
from checker.objects.world.guard import GUARD
from checker.runs.run import Run

LOCK = threading.Lock()


class Ledger:
    """Books a transfer in two files, on a thread. The second half needs a lock that outlives the object."""

    def __init__(self, syncs):
        self.syncs, self.is_done = syncs, False
        self.found = {name for name in ("debit", "credit") if Path(name).exists() and Path(name).read_text()}

    def transfer(self):
        threading.Thread(target=self.book).start()

    def book(self):
        try:
            self.write("debit")
            with LOCK:
                threading.Event().is_set()  # a point within the lock
                self.write("credit")
            self.is_done = True
        finally:
            Path("cleaned").touch()

    def write(self, name):
        with Path(name).open("w") as file:
            file.write("1")
            file.flush()
            if self.syncs:
                os.fsync(file.fileno())
                os.fsync(os.open(".", os.O_RDONLY))


def ledgers(syncs=False):
    return ObjectSystem(["it"], lambda _name, _node: Ledger(syncs), events={"transfer": Ledger.transfer})


def after(system, states, kind):
    return [step.state for state in states for step in as_steps(system.step("it", state, Local(kind)))]


@pytest.mark.parametrize(
    ("crash", "syncs", "expected"),
    [
        ("restart", False, [set(), {"debit"}, {"debit", "credit"}]),
        ("power_failure", True, [set(), {"debit"}, {"debit", "credit"}]),
        ("power_failure", False, [set(), {"debit"}, {"credit"}, {"debit", "credit"}]),
    ],
)
def test_a_new_process_finds_what_a_held_thread_had_written(crash, syncs, expected):
    system = ledgers(syncs)

    restarted = after(system, after(system, [system.initial("it")], "transfer"), crash)

    assert {frozenset(state.found) for state in restarted} == {*map(frozenset, expected)}


@pytest.mark.parametrize("crash", ["restart", "power_failure"])
def test_a_crash_frees_the_locks_of_a_thread_and_runs_none_of_its_code(crash):
    system = ledgers(syncs=True)
    states = after(system, [system.initial("it")], "transfer")
    within_lock = [state for state in states if system.read(state, lambda _: LOCK.locked())]

    restarted = after(system, within_lock, crash)

    assert restarted and not after(system, restarted, "loop_turn")
    assert not any(system.read(one, lambda _: LOCK.locked() or Path("cleaned").exists()) for one in restarted)
    assert after(system, restarted[:1], "transfer")[0].is_done


def test_a_search_finds_the_half_transfer_and_names_the_line():
    bounds = Bounds({"transfer": 1, "restarts": 1})

    report = check(ledgers(), properties=[lambda n: len(n["it"].found) != 1], bounds=bounds, strategy=Full())

    held, crash = report.violations[0].trace.schedule
    assert "Ledger.book is held before I/O at test_crashes_of_threads.py:" in held and crash == "restart it"


def test_a_signal_handler_that_runs_while_a_thread_is_unwound_ends_no_step():
    def sleep_on():
        try:
            time.sleep(1)
        finally:
            time.sleep(1)

    def make(_name, _node):
        threading.Thread(target=sleep_on).start()
        return []

    run, samples = Run.of(ObjectSystem(["a"], make, interleave="locks")), []
    handler = signal.signal(signal.SIGALRM, lambda *_: samples.append(None))
    timer = signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)  # as a sampling profiler does
    try:
        restarts = [run.fire(0, "restart") for _ in range(1000)]
    finally:
        signal.setitimer(signal.ITIMER_REAL, *timer)
        signal.signal(signal.SIGALRM, handler)
        run.nodes.close()

    assert all(restarts)
    assert samples


BLOCKING_CALLS = {
    "recv": lambda udp, _listener: udp.recvfrom(9),
    "accept": lambda _udp, listener: listener.accept(),
    "select": lambda _udp, listener: select.select([listener], [], []),
    "connect": lambda _udp, _listener: socket.create_connection(("b", 7001)),
}


@pytest.mark.parametrize("call", BLOCKING_CALLS.values(), ids=BLOCKING_CALLS)
def test_a_crash_ends_a_retry_loop_that_catches_every_exception(call, tmp_path):
    log = os.open(tmp_path / "tries", os.O_CREAT | os.O_WRONLY)

    def retry(*sockets):
        for _ in range(100):
            original(os.write)(log, b".")  # the dead process leaves nothing in its own memory or files
            with suppress(BaseException):
                call(*sockets)

    def make(name, _node):
        sockets = socket.socket(type=socket.SOCK_DGRAM), socket.create_server(("", 7001))
        sockets[0].bind(("", 7000))
        if name == "a":
            threading.Thread(target=retry, args=sockets).start()
        return [*sockets]

    run = Run.of(ObjectSystem(["a", "b"], make, interleave="locks"), network="tcp")
    before = os.fstat(log).st_size
    run.fire(0, "restart")
    tries = os.fstat(log).st_size - before
    run.nodes.close()
    os.close(log)

    assert tries == 2  # one of the dead process, and the first of the new one


def spin_after_the_crash():
    with suppress(BaseException):
        time.sleep(1)
    while True:
        pass


async def spin_after_the_crash_in_a_task():
    with suppress(BaseException):
        await asyncio.sleep(1)
    while True:
        pass


@pytest.mark.parametrize(
    "start",
    [
        lambda: threading.Thread(target=spin_after_the_crash).start(),
        lambda: asyncio.get_running_loop().create_task(spin_after_the_crash_in_a_task()),
    ],
    ids=["thread", "task"],
)
def test_code_that_spins_after_its_crash_is_no_hang_of_the_new_process(start, monkeypatch):
    def make(_name, _node):
        end_s = original(time.process_time)() + 0.3  # The guard looks at the step meanwhile.
        while original(time.process_time)() < end_s:
            pass
        return [start()]

    monkeypatch.setattr(GUARD, "limit_s", 2)
    run = Run.of(ObjectSystem(["a"], make))

    assert run.fire(0, "restart")
    run.nodes.close()


def test_an_interrupt_while_threads_unwind_keeps_its_class():
    def wait():
        try:
            threading.Event().wait()
        finally:
            raise ProgramInterrupt

    system = ObjectSystem(["a"], lambda name, node: threading.Thread(target=wait).start(), interleave="locks")

    with pytest.raises(KeyboardInterrupt) as interrupt:
        system.initial("a")

    assert interrupt.type is ProgramInterrupt
