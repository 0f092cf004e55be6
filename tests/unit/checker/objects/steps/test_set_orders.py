"""Each process of a node has its own order for sets of strings, which the search chooses."""

import asyncio
import enum
import os
import subprocess
import sys
import threading
from collections import Counter
from concurrent.futures import Executor, Future
from dataclasses import dataclass
from itertools import permutations
from pathlib import Path

import pytest

from checker import Bounds, Local, ObjectSystem, Unbounded, check
from checker.model.determinism.second_process import SWITCH
from checker.model.faults.table import REVERSES_SETS
from checker.model.preemption import SHUFFLE

Letter = enum.Enum("Letter", "p q r")
ORDERS = {"".join(order) for order in permutations("pqr")}


@dataclass(frozen=True)
class Peer:
    name: str


class AtOnce(Executor):
    def submit(self, function, item):
        (future := Future()).set_result(function(item))
        return future


def extended(peers):
    found = []
    found.extend(peers)
    return found


def added(peers):
    found = []
    found += peers
    return found


def unpacked(peers):
    first, second, third = peers
    return first, second, third


READERS = {
    "loop": lambda peers: [str(peer) for peer in peers],
    "frozen": lambda peers: tuple(frozenset(peers)),
    "list": lambda peers: list(peers),
    "star": lambda peers: [*peers],
    "arguments": lambda peers: (lambda *given: given)("", *peers),
    "extend": extended,
    "+=": added,
    "unpack": unpacked,
    "join": lambda peers: "".join(peers),
    "pop": lambda peers: [peers.pop() for _ in "pqr"],
    "fromkeys": lambda peers: dict.fromkeys(peers),
    "ties": lambda peers: sorted(peers, key=len),
    "tuples": lambda peers: [peer for peer, _ in {(peer, 80) for peer in sorted(peers)}],
    "dataclass": lambda peers: [peer.name for peer in set(map(Peer, sorted(peers)))],
    "enum": lambda _: [letter.name for letter in set(Letter)],
    "library": lambda peers: Counter(peers),
    "executor": lambda peers: AtOnce().map(str, peers),
}


def search(read, bounds=None, **named):
    """Return the report of steps that call *read* on a set, and the results of all runs."""
    events = {"go": lambda found: found.append("".join(read(set("pqr"))))}
    system = ObjectSystem(["a"], lambda *_: [], events=events, **named)
    report = check(system, bounds=Bounds(bounds or {"go": 1}))
    return report, {" ".join(state) for state in system.states("a")} - {""}


@pytest.mark.parametrize("name", READERS)
def test_a_set_of_three_is_read_in_each_order(name):
    report, found = search(READERS[name])

    assert (report.verdict, found) == ("pass", ORDERS)
    assert "a real process has any order" in report.not_explored


def test_the_order_survives_a_trace_function():
    def trace(frame, _event, _argument):
        frame.f_trace_opcodes = True
        return trace

    def read(peers):
        outer = sys.gettrace()
        sys.settrace(trace)
        READERS["star"](peers)
        sys.settrace(outer)
        return READERS["star"](peers)

    assert search(read)[1] == ORDERS


def test_a_process_keeps_its_order():
    assert search(READERS["list"], {"go": 2})[1] == ORDERS | {f"{order} {order}" for order in ORDERS}


def test_a_removal_keeps_the_order_of_the_other_members():
    found = search(lambda peers: [*peers, "-", *peers - {"q"}])[1]

    assert found == {f"{order}-{order.replace('q', '')}" for order in ORDERS}


def test_each_of_five_members_comes_first():
    assert search(lambda peers: next(iter(peers | {"s", "t"})))[1] == set("pqrst")


def test_a_set_of_two_has_two_outcomes():
    assert search(lambda peers: list(peers - {"q"}))[0].states == 3


def test_without_the_fault_the_order_is_ascending():
    report, found = search(READERS["list"], without=["set_order"])

    assert (found, report.not_explored) == ({"pqr"}, None)


@pytest.mark.parametrize("read", [lambda peers: sorted(peers), lambda peers: min(peers), lambda _: map(str, {1, 2})])
def test_code_that_sees_no_order_has_one_outcome(read):
    assert search(read)[0].states == 2


def test_a_set_that_grows_during_its_loop_raises():
    (failure,) = search(lambda peers: [peers.add(2 * peer) or peer for peer in peers])[0].violations

    assert "Set changed size during iteration" in failure.reason


def test_an_impossible_event_chooses_no_order():
    system = ObjectSystem(["a"], lambda *_: [], events={"go": lambda _: any(peer == "x" for peer in set("pq"))})

    assert "returned False after" not in (check(system, bounds=Bounds({"go": 1})).not_explored or "")


class Sharded:
    def __init__(self, _name, _node):
        self.owner = None

    def choose(self):
        self.owner = next(iter({"p", "q"}))


class ShardedAtStart(Sharded):
    def __init__(self, _name, _node):
        self.choose()


def owners_agree(nodes):
    return len({node.owner for node in nodes.values()} - {None}) < 2


@pytest.mark.parametrize("how", [{}, {"strategy": Unbounded(runs=200, workers=1)}], ids=["full", "random"])
@pytest.mark.parametrize("kind", [Sharded, ShardedAtStart])
def test_nodes_that_must_agree_on_an_order_fail_their_own_property(kind, how):
    system = ObjectSystem(["a", "b"], kind, events={"choose": Sharded.choose}, without=["restarts", "power_failures"])

    (failure,) = check(system, properties=[owners_agree], bounds=Bounds({"choose": 2}), **how).violations

    assert failure.property == "owners_agree"
    assert sum(REVERSES_SETS in step.choice or SHUFFLE in step.choice for step in failure.schedule) == 1


class PicksAtStart:
    def __init__(self, _name, _node):
        self.choose()

    def choose(self):
        self.order = "".join({"p", "q", "r"})


@pytest.mark.parametrize("how", [{}, {"strategy": Unbounded(runs=200, workers=1)}], ids=["full", "random"])
def test_a_bug_that_needs_a_rotation_is_found_and_names_it(how):
    system = ObjectSystem(
        ["a"], PicksAtStart, events={"choose": PicksAtStart.choose}, without=["restarts", "power_failures"]
    )

    def is_not_rotated(nodes):
        return nodes["a"].order != "qrp"

    (failure,) = check(system, properties=[is_not_rotated], bounds=Bounds({"choose": 1}), **how).violations

    (step,) = failure.schedule
    assert step.choice == "rotates sets by 1" or (how and step.choice.startswith(SHUFFLE))


class Quorum:
    """The small set fixes the order of the process. Besides, no rotation begins with `q` and `s`."""

    def __init__(self, _name, _node):
        self.peers, self.first = list({"x", "y"}), ""

    def write(self):
        self.first = "".join(sorted([*{"p", "q", "r", "s", "t"}][:2]))

    def write_or_raise(self):
        self.write()
        assert self.first != "qs"


class LateQuorum(Quorum):
    def __init__(self, _name, _node):
        self.first = ""


def is_not_striped(nodes):
    return nodes["a"].first != "qs"


@pytest.mark.parametrize("event", [Quorum.write, Quorum.write_or_raise])
def test_random_simulation_finds_an_order_that_is_no_rotation(event):
    system = ObjectSystem(["a"], Quorum, events={"write": event})

    (failure,) = check(system, properties=[is_not_striped], strategy=Unbounded(runs=300, workers=1)).violations

    assert failure.property == ("is_not_striped" if event is Quorum.write else "no_handler_error")
    assert sum(SHUFFLE in step.choice for step in failure.schedule) == 1


def write_in_thread(node):
    threading.Thread(target=node.write).start()


def test_the_shrinker_removes_the_steps_before_a_shuffle():
    events, without = {"write": write_in_thread}, ["restarts", "power_failures"]
    system = ObjectSystem(["a"], LateQuorum, events=events, without=without)

    (failure,) = check(system, properties=[is_not_striped], strategy=Unbounded(seed=0, workers=1)).violations

    assert [step.kind for step in failure.schedule if step.kind != "loop_turn"] == ["write"]


def test_a_shuffle_keeps_the_order_of_the_members_that_remain():
    def go(found):
        members = set("pqrst")
        found[:] = "".join(members).replace("r", ""), "".join(members - {"r"})

    def agree(nodes):
        return len(set(nodes["a"])) < 2

    system = ObjectSystem(["a"], lambda *_: [], events={"go": go})

    assert not check(system, properties=[agree], strategy=Unbounded(runs=30, workers=1)).violations


def test_a_restart_chooses_again():
    system = ObjectSystem(["a"], ShardedAtStart)

    outcomes = system.step("a", system.initial("a"), Local("restart"))

    assert [step.state.owner for step in outcomes] == ["p", "q"]


class Caller:
    def __init__(self, _name, _node):
        self.peers, self.called = {"p", "q", "r"}, []

    async def call_all(self):
        answers = await asyncio.gather(*(self.call(peer) for peer in self.peers))
        assert answers == [*self.peers]

    async def call(self, peer):
        await asyncio.sleep(1)
        self.called.append(peer)
        return peer


callers = ObjectSystem(["a"], Caller, events={"call": Caller.call_all})


@pytest.mark.parametrize("how", [{}, {"strategy": Unbounded(runs=9, workers=1)}], ids=["full", "random"])
def test_tasks_in_the_order_of_a_set_are_the_same_under_another_hash_seed(monkeypatch, how):
    monkeypatch.delenv(SWITCH)

    report = check(callers, bounds=Bounds({"call": 1}), **how)

    assert (report.verdict, report.not_compared) == ("pass", None)
    assert report.steps_compared


PROGRAM = """
from checker import ObjectSystem

def choose(own):
    own[:] = {"p", "q", "r", "s"}.pop(), *{"p", "q", "r", "s"}

def agree(nodes):
    return len({tuple(own) for own in nodes.values() if own}) < 2

system = ObjectSystem(["a", "b"], lambda *_: [], events={"choose": choose})
"""


def test_a_saved_counterexample_fails_under_other_hash_seeds(tmp_path):
    (tmp_path / "shards.py").write_text(PROGRAM)

    def run(seed, *words):
        variables = os.environ | {"PYTHONHASHSEED": seed}
        command = [Path(sys.executable).with_name("raftframe"), *words]
        return subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=60)

    found = run("1", "check", "--system", "shards.py:system", "--invariant", "shards.py:agree", "--runs", "20")
    replays = [run(seed, "run", "reports/agree.scenario") for seed in "23"]

    assert 'without=["set_order"]' in found.stdout
    assert "may not show its failure" not in found.stderr
    assert [(one.returncode, "invariant agree after step 2" in one.stdout) for one in replays] == [(1, True)] * 2
