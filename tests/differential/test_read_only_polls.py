"""A polling thread takes the same steps whether a trace or two snapshots show that it is idle."""

from __future__ import annotations

import collections
import itertools
import queue
import random
import sys
import threading
import time
from contextlib import closing

import pytest

from checker import Local, ObjectSystem
from checker.objects.runtimes.threads import polling
from checker.objects.runtimes.threads.stacks import runs_for_signal
from checker.objects.steps.driver import NodeDriver

pytestmark = pytest.mark.skipif(sys.gettrace() is not None, reason="polls are not traced beside another trace function")


class Poller:
    """Its thread repeats *look*, and takes the items that the event `put` brings."""

    def __init__(self, look):
        self.items, self.lock, self.stopped = queue.Queue(), threading.RLock(), threading.Event()
        self.simple, self.waiting, self.table, self.done = queue.SimpleQueue(), [], {"a": 1}, 0
        self.end, self.make_table = time.monotonic() + 3600, vars(dict)["fromkeys"]
        threading.Thread(target=self.serve, args=(look,), daemon=True).start()

    def serve(self, look):
        while True:
            look(self)
            try:
                item = self.items.get_nowait()
            except queue.Empty:
                continue
            item()
            self.done += 1

    @property
    def is_busy(self):
        return len(self.waiting) > 0

    def put(self):
        self.items.put(int)

    def put_sleep(self):
        self.items.put(sleeps)


def sleeps():
    time.sleep(1)


def under_a_lock(poller):
    with poller.lock:
        return poller.is_busy or poller.done + 1 < 0


def stores_the_same(poller):
    poller.table["a"] = 1


def polls_in_a_handler(_poller):
    try:
        raise KeyError
    except KeyError:
        time.monotonic()


READING = {
    "queue": lambda _poller: None,
    "event": lambda poller: poller.stopped.is_set(),
    "simple_queue": lambda poller: poller.simple.empty(),
    "lock": under_a_lock,
    "clock": lambda poller: time.monotonic() > poller.end,
}
LOOKS = {**READING, "write": stores_the_same, "exception": polls_in_a_handler}


def pollers(look):
    return ObjectSystem(["it"], lambda _name, _node: Poller(look), events={"put": Poller.put, "nap": Poller.put_sleep})


def steps_of(look, seed=0):
    """Return the steps of a random run. The choice of a preempted thread shows where that thread has dozed."""
    numbers, seen = random.Random(seed), []
    with closing(pollers(look).live()) as live:
        live.begin(0)
        for _ in range(40):
            kind = numbers.choice(["put", "put", "nap", "timer", "timer", *["loop_turn"] * 5])
            step = live.step(0, "it", None, Local(kind), numbers)
            seen.append(step and (step.choice, step.state.done, live.idle_kinds(0, "it")))
    return seen


@pytest.mark.parametrize("name", LOOKS)
def test_a_thread_dozes_at_the_same_place_as_with_snapshots(name, monkeypatch):
    traced = steps_of(LOOKS[name])
    monkeypatch.setattr(polling.ReadOnlyTrace, "__init__", lambda trace: setattr(trace, "is_on", False))

    assert traced == steps_of(LOOKS[name])
    assert sys.gettrace() is None


@pytest.fixture
def snapshots(monkeypatch):
    taken, take = [], NodeDriver._fingerprint
    monkeypatch.setattr(NodeDriver, "_fingerprint", lambda *given: taken.append(None) or take(*given))
    return taken


@pytest.mark.parametrize("name", READING)
def test_a_loop_that_only_reads_takes_no_snapshot_after_its_first_doze(name, snapshots):
    with closing(pollers(READING[name]).live()) as live:
        live.begin(0)
        snapshots.clear()
        steps = [live.step(0, "it", None, Local(kind), "") for kind in ("put", "nap", "timer", "put")]

        assert (steps[-1].state.done, snapshots) == (3, [])
        assert "loop_turn" in live.idle_kinds(0, "it")


def test_a_function_that_gets_its_caller_counts_as_the_handler_of_a_signal():
    def handle(_number, _frame):
        return ask()

    def ask():
        return runs_for_signal(sys._getframe())

    assert (handle(0, sys._getframe()), handle(0, None)) == (True, False)


class Counter:
    """Its thread dozes in a loop that only reads, and then makes 300 hidden steps in a loop that looks the same."""

    def __init__(self, advance):
        self.lock, self.is_counting, self.has_ended = threading.Lock(), False, False
        self.numbers, self.slots, self.count = iter(range(300)), [*range(300)], 0
        self.zeros = iter([0] * 300)
        self.left, self.simple = collections.deque(range(300)), queue.SimpleQueue()
        for number in range(300):
            self.simple.put(number)
        self.table = collections.defaultdict(itertools.count().__next__)
        threading.Thread(target=self.serve, args=(advance,), daemon=True).start()

    def serve(self, advance):
        while not (self.is_counting and advance(self)):
            with self.lock:
                pass
        self.has_ended = True

    def go(self):
        self.is_counting = True

    @property
    def next_count(self):
        self.count += 1
        return self.count


def extends_in_place(counter):
    slots = counter.slots
    slots += (0,)
    return len(slots) == 600


def iterates(counter):
    for _ in counter.numbers:
        return False
    return True


def deletes(counter):
    del counter.slots[0]
    return not counter.slots


ADVANCES = {
    "property": lambda counter: counter.next_count == 300,
    "builtin": lambda counter: next(counter.numbers) == 299,
    "method_in_c": lambda counter: counter.left.pop() == 0,
    "simple_queue": lambda counter: counter.simple.get_nowait() == 299,
    "membership": lambda counter: 0 not in counter.zeros,
    "missing_key": lambda counter: counter.table[len(counter.table)] == 299,
    "operator": extends_in_place,
    "for": iterates,
    "del": deletes,
}


@pytest.mark.parametrize("name", ADVANCES)
def test_a_loop_that_writes_is_not_taken_for_idle(name):
    system = ObjectSystem(["it"], lambda _name, _node: Counter(ADVANCES[name]), events={"go": Counter.go})

    with closing(system.live()) as live:
        live.begin(0)

        assert live.step(0, "it", None, Local("go"), "").state.has_ended
