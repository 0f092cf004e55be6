"""`os.pipe` in searches. `tests/differential/world/pipes.txt` compares single calls with Linux."""

import asyncio
import multiprocessing
import os
import threading

import pytest

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.errors import UsageError


class Mailbox:
    def __init__(self, wakes_first):
        self.wakes_first, self.items = wakes_first, []
        self.reader, self.writer = os.pipe()

    def put(self):
        self.items += [1] * (not self.wakes_first)
        os.write(self.writer, b"\n")
        self.items += [1] * self.wakes_first

    def serve(self):
        for _ in os.fdopen(self.reader, "rb"):
            self.items.pop()


def with_thread(box):
    threading.Thread(target=box.serve, daemon=True).start()
    return box


def with_loop(box):
    loop = asyncio.new_event_loop()
    loop.add_reader(box.reader, lambda: os.read(box.reader, 1) and box.items.pop())
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return box


@pytest.mark.parametrize("is_random", [False, True])
@pytest.mark.parametrize("start", [with_thread, with_loop])
@pytest.mark.parametrize("wakes_first", [False, True])
def test_a_search_finds_a_wake_up_that_comes_too_early(wakes_first, start, is_random):
    system = ObjectSystem(["a"], lambda *_: start(Mailbox(wakes_first)), events={"put": Mailbox.put})
    runs = Unbounded(runs=300 if wakes_first else 3, workers=1)
    search = {"strategy": runs} if is_random else {"bounds": Bounds({"put": 1, "restarts": 1})}

    report = check(system, **search)

    assert report.verdict == ("fail" if wakes_first else "pass")
    assert all("IndexError" in one.reason for one in report.violations)


def test_a_handler_can_open_a_pipe_and_no_disk_fault_reaches_it():
    def echo(_thing):
        reader, writer = os.pipe()
        try:
            os.write(writer, b"x")
        finally:
            os.close(writer)
            assert os.read(reader, 9) == b"x"

    system = ObjectSystem(["a"], lambda *_: [], events={"echo": echo})

    assert check(system, bounds=Bounds(budgets={"echo": 1, "failed_writes": 1})).verdict == "pass"


def test_a_plain_make_can_watch_its_pipe_in_the_running_loop():
    def make(*_):
        box = Mailbox(wakes_first=False)
        asyncio.get_running_loop().add_reader(box.reader, lambda: int(os.read(box.reader, 1)))
        return box

    report = check(ObjectSystem(["a"], make, events={"put": Mailbox.put}), bounds=Bounds({"put": 1}))

    assert "ValueError" in report.violations[0].reason


def test_a_queue_between_processes_is_refused():
    with pytest.raises(UsageError, match=r"starts a process \(multiprocessing\)"):
        check(ObjectSystem(["a"], lambda *_: multiprocessing.Queue()), bounds=Bounds())


def test_a_refusal_in_make_names_its_own_node():
    system = ObjectSystem(["a", "b"], lambda name, _: name == "a" or os.mkfifo("pipe"), interleave="locks")

    with pytest.raises(UsageError, match=r"initial\('b'\) raised .* os\.mkfifo"):
        check(system, bounds=Bounds())
