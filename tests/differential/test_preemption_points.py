"""A search finds every outcome of two threads, with and without the rules that drop preemption points.

A program has two threads of one operation a line. The reference runs each order of these lines on real objects.
"""

from __future__ import annotations

import itertools
import random
import sys
import types

import pytest

from checker import Local, ObjectSystem
from checker.model.system import as_steps
from checker.objects.ground import choices
from checker.objects.runtimes.threads import locks, loop, scheduler
from checker.objects.runtimes.threads.thread import NodeThread
from checker.objects.runtimes.threads.usage import ThreadUsage
from tests.unit.checker.objects.runtimes.blocking import socket_nodes as sockets

MODULE = """
import os, queue, socket, sqlite3, threading, time
from pathlib import Path

class Segment:
    def __init__(self):
        self.lock, self.items = threading.Lock(), []

    def add(self):
        with self.lock:
            self.items.append(1)

class Program:
    def __init__(self):
        self.seen, self.count, self.lock = ([], []), 0, threading.Lock()
        {setup}

    def first(self):
        {first}

    def second(self):
        {second}

    def go(self):
        threading.Thread(target=self.first).start()
        self.second()
"""
SETUPS = {
    "self.event": "self.event = threading.Event()",
    "self.items": "self.items = queue.Queue()",
    "self.simple": "self.simple = queue.SimpleQueue()",
    "self.slots": "self.slots = threading.Semaphore()",
    "self.file": "self.file = open('log', 'wb+', 0)",
    "self.segment": "self.segment = Segment()",
    "self.db": "self.db = sqlite3.connect('', isolation_level=None, check_same_thread=False)",
    "self.ends": "self.ends = socket.socketpair(); self.ends[0].send(b'abcdef')",
}
# The operations of a group conflict with each other. `see` records a result, and `ME` is the number of the thread.
GROUPS = (
    ("self.event.set()", "self.event.clear()", "see(self.event.is_set())"),
    ("self.items.put(ME)", "see(self.items.qsize())"),
    ("self.simple.put(ME)", "see(self.simple.qsize())"),
    ("self.slots.release()", "see(self.slots.acquire(False))"),
    ("self.file.write(b'ME')", "see(os.path.getsize('log') + self.file.closed)", "self.file.truncate(0)"),
    ("self.db.execute('pragma user_version = 1ME')", "see(self.db.execute('pragma user_version').fetchall())"),
    ("self.ends[0].send(b'ME')", "see(self.ends[1].recv(1))", "see(self.ends[1].recv(9, socket.MSG_PEEK))"),
    ("with self.lock: self.count += 1; see(self.count)",),
)
UNSYNCHRONISED = "self.count += 1; see(self.count)"
ALWAYS_ZERO = property(lambda _self: 0, lambda _self, _value: None)
RULES = {
    "silence before a lock": (scheduler, "lookups_since", lambda *_: None),
    "only a return follows": (scheduler, "only_returns", lambda _: False),
    "get on an empty queue": (locks, "_awaited_by_get", lambda: None),
    "nobody probes locks": (ThreadUsage, "probes_locks", True),
    "nobody probes threads": (ThreadUsage, "probes_threads", True),
    "libraries and atomic calls": (scheduler, "is_preemptible", lambda *_, **__: True),
    "turns without the service": (loop, "surely_runs_service", lambda _: True),
    "inside queues and events": (NodeThread, "inner_locks", ALWAYS_ZERO, False),
    "a library that a packet wakes": (scheduler.SchedulerStep, "skips_library", ALWAYS_ZERO, False),
    "limit of points": (choices, "MAX_POINTS", 100),
}
# Each race has its two threads, and an outcome that needs the preemption point which its name says.
RACES = {
    "before the lock of a replaced object": (
        ["self.segment.add()"],
        ["old, self.segment = self.segment, Segment()", "with old.lock: see(old.items[:])", "see(old.items)"],
        ([], [[], [1]]),
    ),
    "before a replaced lock": (
        ["with self.lock: see(self.count)"],
        ["self.lock = threading.Lock()", "with self.lock: self.count = 1; time.sleep(0); self.count = 2"],
        ([1], []),
    ),
    "before a release": (["with self.lock: pass"], ["see(self.lock.locked())"], ([], [True])),
    "before a release, for a try": (["with self.lock: pass"], ["see(self.lock.acquire(False))"], ([], [False])),
    "after a release": (*[["with self.lock: self.count += 1", "see(self.count)"]] * 2, ([2], [2])),
    "before the end of a thread": (
        ["self.count = threading.current_thread()"],
        ["see(self.count and self.count.is_alive())"],
        ([], [True]),
    ),
    "before a start": (
        ["self.count = threading.Thread()", "self.count.start()"],
        ["see(self.count and self.count.ident)"],
        ([], [None]),
    ),
    "before a get that overtakes": (
        ["self.count = 1", "see(self.items.get())"],
        ["if not self.count: return", "threading.Timer(1, self.items.put, 'x').start()", "see(self.items.get())"],
        ([], ["x"]),
    ),
    "within write_text": (
        ["Path('f').write_text('x')"],
        ["see(os.path.exists('f') and Path('f').read_text())"],
        ([], [""]),
    ),
    "within an overwrite": (
        ["Path('f').write_text('x')", "self.count = 1", "Path('f').write_text('y')"],
        ["if not self.count: return", "see(Path('f').read_text())"],
        ([], [""]),
    ),
    "between the statements of a script": (
        ["self.db.executescript('pragma user_version = 1; pragma user_version = 2')"],
        ["see(self.db.execute('pragma user_version').fetchone())"],
        ([], [(1,)]),
    ),
    "after waking a loop": (
        ["import asyncio; self.loop = asyncio.new_event_loop(); self.count = 1", "self.loop.run_forever()"],
        ["if self.count: self.loop.call_soon_threadsafe(lambda: see(self.count))", "self.count = 2"],
        ([], [1]),
    ),
}


def generated(seed):
    """Return two threads. No two unsynchronised lines are neighbours: only `interleave="lines"` separates those."""
    draw, group = random.Random(seed), GROUPS[seed % len(GROUPS)]
    threads = [[draw.choice(group), draw.choice(draw.choice([group, draw.choice(GROUPS)]))] for _ in range(2)]
    for lines in threads:
        lines.insert(draw.randrange(3), UNSYNCHRONISED)
    return threads


def expand(threads):
    return [
        [line.replace("see(", f"self.seen[{number}].append(").replace("ME", str(number)) for line in lines]
        for number, lines in enumerate(threads)
    ]


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that makes the module of a program."""
    monkeypatch.chdir(tmp_path)

    def load(threads):
        first, second = ("\n        ".join(lines) for lines in expand(threads))
        setup = "; ".join(line for name, line in SETUPS.items() if name in first + second)
        module = types.ModuleType("program")
        module.__file__ = str(tmp_path / "program.py")
        monkeypatch.setitem(sys.modules, "program", module)
        exec(compile(MODULE.format(setup=setup, first=first, second=second), module.__file__, "exec"), vars(module))
        return module

    return load


def real_outcomes(module, threads):
    found = set()
    for order in set(itertools.permutations([0] * len(threads[0]) + [1] * len(threads[1]))):
        program, lines = module.Program(), expand(threads)
        for number in order:
            exec(lines[number].pop(0), vars(module), {"self": program})
        found.add(repr(program.seen))
        for resource in (*vars(program).values(), *getattr(program, "ends", ())):
            getattr(resource, "close", int)()
    return found


def searched_outcomes(module):
    kind = module.Program
    system = ObjectSystem(["it"], lambda _name, _node: kind(), events={"go": kind.go}, interleave="locks")
    states = list(dict.fromkeys(step.state for step in as_steps(system.step("it", system.initial("it"), Local("go")))))
    found = set()
    for state in states:
        steps = [step for name in ("loop_turn", "timer") for step in as_steps(system.step("it", state, Local(name)))]
        states.extend(step.state for step in steps if step.state not in states)
        if not steps:
            found.add(system.read(state, lambda program: repr(program.seen)))
    return found


def turn_off(monkeypatch, *rules):
    for rule in rules:
        monkeypatch.setattr(*RULES[rule])


@pytest.mark.parametrize("race", RACES)
def test_a_race_is_found(race, load):
    *threads, outcome = RACES[race]

    assert repr(outcome) in searched_outcomes(load(threads))


@pytest.mark.parametrize("race", RACES)
def test_a_search_without_the_rules_finds_no_further_outcome_of_a_race(race, load, monkeypatch):
    module = load(RACES[race][:2])
    with monkeypatch.context() as patch:
        patch.setattr(choices, "MAX_POINTS", 1)  # so that these small programs reach the limit
        reduced = searched_outcomes(module)

    turn_off(monkeypatch, *RULES)

    assert searched_outcomes(module) == reduced


SEEDS = range(40)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_generated_program_has_the_outcomes_of_all_real_orders(seed, load, monkeypatch):
    threads = generated(seed)
    module = load(threads)
    monkeypatch.setattr(choices, "MAX_POINTS", 1)  # the same states, with fewer steps between them

    assert searched_outcomes(module) == real_outcomes(module, threads), threads


@pytest.mark.parametrize("seed", range(len(GROUPS)))
def test_a_search_without_the_rules_finds_no_further_outcome_of_a_generated_program(seed, load, monkeypatch):
    module = load(generated(seed))
    reduced = searched_outcomes(module)

    turn_off(monkeypatch, *RULES)

    assert searched_outcomes(module) == reduced


def test_holding_a_library_that_a_packet_wakes_gives_no_further_outcome(monkeypatch):
    reduced = sockets.endings(sockets.system_of(sockets.ask), restarts=1)

    turn_off(monkeypatch, "a library that a packet wakes")

    assert sockets.endings(sockets.system_of(sockets.ask), restarts=1) == reduced
