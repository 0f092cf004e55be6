"""A run that goes forward keeps its nodes alive, and gets the steps that replays and snapshots give."""

import asyncio
import os
import random
import socket
import sqlite3
import threading
from collections import Counter
from contextlib import nullcontext, suppress

import pytest

from checker import Local, ObjectSystem, RaftAdapter
from checker.model.forward import FORWARD
from checker.model.preemption import MERGING, PREEMPTION
from checker.model.system import EventKind, Step, as_steps
from checker.objects.memory.paths import text_or_digest
from checker.objects.memory.snapshots import Snapshotter
from checker.objects.steps import runner
from checker.objects.steps.driver import NodeDriver
from checker.raft.adapter import trial
from examples import threaded_raft
from tests.unit.scenarios.runner.support import passes


@pytest.fixture(autouse=True)
def calls(monkeypatch):
    """Count the starts, events and snapshots of all nodes."""
    counts = Counter()

    def count(owner, name):
        method = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *given: counts.update([name]) or method(*given))

    count(NodeDriver, "begin")
    count(NodeDriver, "handle")
    count(Snapshotter, "take")
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    return counts


# --- finalizers -------------------------------------------------------------------------------------------------------


class Lease:
    def __init__(self, ended, number):
        self.ended, self.number = ended, number

    def __del__(self):
        self.ended.append(self.number)


class SlottedLease:
    __slots__ = ("ended", "number")
    __init__, __del__ = Lease.__init__, Lease.__del__


class Holder:
    kind = Lease

    def __init__(self, _name, _node):
        self.leases, self.ended, self.count = [], [], 0

    def take(self):
        self.count += 1
        self.leases.append(self.kind(self.ended, self.count))

    def drop(self):
        del self.leases[:1]


class SlottedHolder(Holder):
    kind = SlottedLease


class WaitingHolder(Holder):
    def __init__(self, name, node):
        super().__init__(name, node)
        self.task = asyncio.create_task(asyncio.Event().wait())


def holders(kind):
    return ObjectSystem(["it"], kind, events={"take": Holder.take, "drop": Holder.drop})


plain, waiting = holders(Holder), holders(WaitingHolder)


def walk(kind, seed):
    """Return what the states of a walk that sometimes goes back show, read after each step and again at the end."""
    numbers, system = random.Random(seed), holders(kind)
    states, seen = [system.initial("it")], []
    for _ in range(30):
        state = states[-1] if numbers.random() < 0.9 else numbers.choice(states)
        states.append(as_steps(system.step("it", state, Local(numbers.choice(["take", "take", "drop"]))))[0].state)
        seen.append([*states[-1].ended])
    return seen, [[lease.number for lease in state.leases] for state in states], len(system.states("it"))


@pytest.mark.parametrize("kind", [Holder, SlottedHolder, WaitingHolder])
@pytest.mark.parametrize("seed", range(2))
def test_the_objects_of_a_live_node_die_when_those_of_a_replay_do(kind, seed, monkeypatch):
    monkeypatch.setattr(runner, "LONG_REPLAY", 0)
    alive = walk(kind, seed)
    monkeypatch.setattr(runner, "LONG_REPLAY", 10**9)

    assert alive == walk(kind, seed)
    assert any(alive[0])


@pytest.mark.parametrize("system", ["plain", "waiting"])
def test_a_scenario_does_not_replay_a_node_with_finalizers(system, calls):
    passes("take it\ndrop it\n" * 25 + "expect it.ended.length == 25", header=f"system: {__name__}:{system}\n")

    assert calls["handle"] < 200  # a replay for each step would take 1,275


# --- crashes ----------------------------------------------------------------------------------------------------------

STARTS = []


class Journal:
    """Has an open file, an open transaction, a changed global variable, and a thread that waits for a connection."""

    def __init__(self, name, _node):
        STARTS.append(name)
        self.starts, self.listener = len(STARTS), socket.create_server((name, 80))
        self.file = open("journal", "a+")  # noqa: SIM115, PTH123
        self.file.seek(0)
        self.database = sqlite3.connect("rows.db", check_same_thread=False)
        self.database.execute("create table if not exists rows (number)")
        self.found = self.file.read(), self.database.execute("select count(*) from rows").fetchone()

    def write(self):
        self.database.commit()
        self.database.execute("insert into rows values (1)")
        os.fsync(self.file.fileno())
        self.file.write("x")
        self.file.flush()
        self.file.write("y")
        threading.Thread(target=self.call, daemon=True).start()

    def call(self):
        with suppress(OSError):
            socket.create_connection(("b", 80), timeout=1)


def crashes_after_each_write(context):
    system, found = ObjectSystem(["a", "b"], Journal, events={"write": Journal.write}), []
    state = system.initial("a")
    with context, PREEMPTION.only_if(False):
        for _ in range(4):
            state = as_steps(system.step("a", state, Local("write")))[0].state
            for kind in ("restart", "power_failure"):
                found += as_steps(system.step("a", state, Local(kind)))
    return [(step.choice, step.sends, step.marks, step.state.found, step.state.starts) for step in found]


def test_a_crash_of_a_copy_finds_what_that_of_the_node_does():
    copied = crashes_after_each_write(FORWARD)

    assert copied == crashes_after_each_write(nullcontext())
    assert len({outcome[3] for outcome in copied}) > 4


def test_a_crash_that_the_run_does_not_take_leaves_its_node_alive(calls):
    system = ObjectSystem(["a", "b"], Journal, events={"write": Journal.write})
    with FORWARD, PREEMPTION.only_if(False):
        state = as_steps(system.step("a", system.initial("a"), Local("write")))[0].state
        calls.clear()
        for _ in range(4):
            system.step("a", state, Local("power_failure"))
            state = as_steps(system.step("a", state, Local("write")))[0].state

    assert calls["begin"] == 0


# --- snapshots --------------------------------------------------------------------------------------------------------


def test_an_adapter_reads_a_live_server_without_a_snapshot(calls):
    raft = RaftAdapter(threaded_raft.cluster, server=threaded_raft.server)
    stepper, system = raft.stepper, raft.system
    with FORWARD, PREEMPTION.only_if(False), MERGING.only_if(False):
        state, terms = system.state_after("s1", [Local("timer")] * 3), []
        calls.clear()
        for _ in range(9):
            state = as_steps(system.step("s1", state, Local("timer")))[0].state
            terms.append(stepper.reader.ask(state, lambda server: server.term))

    assert terms[0] < terms[-1]
    assert (calls["take"], calls["begin"]) == (0, 0)


class NeverCommits(threaded_raft.Server):
    def advance_commit(self):
        pass


def test_a_failed_smoke_test_of_threads_is_explained_with_few_snapshots(calls, monkeypatch):
    def error_and_snapshots():
        raft = RaftAdapter(lambda names: threaded_raft.cluster(names, NeverCommits), server=threaded_raft.server)
        calls.clear()
        return str(raft.with_servers(5).probes.trial.error), calls["take"]

    error, few = error_and_snapshots()
    monkeypatch.setattr(trial, "without_snapshots", lambda _: nullcontext())

    same, many = error_and_snapshots()

    assert error == same and "`commit`" in error
    assert 2 * few < many


# --- traces -----------------------------------------------------------------------------------------------------------

DESCRIBED = []


class Tally:
    actors = ("it",)
    local_kinds = (EventKind("take"),)

    def initial(self, _actor):
        return 0

    def step(self, _actor, state, _event):
        return Step(state + 1)

    def describe_state(self, _actor, state):
        DESCRIBED.append(state)
        return {"count": str(state)}


tally = Tally()


def test_each_state_is_described_once_and_only_for_a_reader_of_the_trace():
    DESCRIBED.clear()
    result = passes("take it\n" * 3 + "expect it.state == 3", header=f"system: {__name__}:tally\n")
    unread = [*DESCRIBED]

    changes = [str(change) for step in result.trace.steps for change in step.changes]

    assert changes == ["count: 0 -> 1", "count: 1 -> 2", "count: 2 -> 3"]
    assert (unread, DESCRIBED) == ([], [0, 1, 2, 3])


@pytest.mark.parametrize("long", [bytes(range(256)) * 99, "text " * 9_999], ids=["bytes", "str"])
def test_a_fresh_process_tells_long_values_apart_by_a_short_text(long):
    assert len(text_or_digest(long)) < 99
    assert text_or_digest(long) != text_or_digest(long[:999] + long[1_000:1_001] + long[1_000:])


def test_the_addresses_in_a_long_text_do_not_count():
    assert len({text_or_digest(f"{thing} " * 999) for thing in [object(), object()]}) == 1
