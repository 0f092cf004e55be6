"""Live nodes go forward in a closed world, and their states can be read. `tests/differential` compares their steps."""

from __future__ import annotations

import asyncio
import gc
import logging
import multiprocessing
import random
import socket
import sys
import time
import tracemalloc
import weakref
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import lru_cache
from operator import methodcaller
from pathlib import Path

import pytest

from checker import Deliver, Local, ObjectSystem, Unbounded, UsageError, check
from checker.objects.memory.messages import unpack
from checker.simulation import sampler

total = 0


@dataclass
class Order:
    items: list


class Shop:
    def __init__(self, node):
        self.node, self.orders, self.count, self.stock = node, [], 0, defaultdict(int)

    def on_message(self, _sender, order):
        order.items.append("seen")
        self.orders.append(order)

    def order(self):
        self.orders.append(Order(["tea"]))
        self.node.send("b", self.orders[-1])

    def pick(self):
        if self.node.choose(["a", "a, b", "c"]) == "c":
            return False
        self.count = self.node.choose([1, 2])
        return None

    def every_third(self):
        self.count += 1
        return self.count % 3 == 0

    def add(self):
        global total
        total += 1
        self.node.sleep(5)
        Path("total").write_text(str(total))

    def connect(self):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect("console")

    def take_order(self):
        return self.orders.pop().items

    def surroundings(self):
        return total, Path("total").read_text(), time.time() - 1e9


def shops():
    events = {name: getattr(Shop, name) for name in ("order", "pick", "every_third", "add", "connect")}
    return ObjectSystem(["a", "b"], lambda _name, node: Shop(node), Shop.on_message, events=events)


@pytest.fixture
def system():
    return shops()


@pytest.fixture
def live(system):
    with closing(system.live()) as nodes:
        nodes.begin(0)
        yield nodes


def take(live, event, actor="a", chooser="", run=0):
    return live.take([(run, actor, Local(event) if isinstance(event, str) else event, chooser)])[0]


def test_sender_and_receivers_share_no_object(system, live):
    sent = take(live, "order")
    (send,) = sent.sends

    take(live, Deliver("a", send.message), "b")
    received = take(live, Deliver("a", send.message), "b").state

    assert [order.items for order in received.orders] == [["tea", "seen"], ["tea", "seen"]]
    assert sent.state.orders[0].items == ["tea"]
    assert unpack(send.message) == Order(["tea"])
    assert system.describe_message(send.message).startswith("Order")


@pytest.mark.parametrize("choice", ["a, 1", "a, 2", "'a, b', 2"])
def test_a_text_selects_its_outcome(system, live, choice):
    choices = [step.choice for step in system.step("a", system.initial("a"), Local("pick"))]

    assert choice in choices
    assert take(live, "pick", chooser=choice).choice == choice


def test_an_event_is_possible_if_one_of_its_options_is(system, live):
    numbers = random.Random(0)

    drawn = {take(live, "pick", chooser=numbers).choice for _ in range(40)}

    assert drawn == {step.choice for step in system.step("a", system.initial("a"), Local("pick"))}


def test_an_event_that_changes_its_node_and_returns_false_is_taken_back_and_named(system, live):
    state = live.begin(0)["a"]

    answers = [take(live, "every_third") for _ in range(40)]

    assert answers == [None] * 40
    assert state.count == 0
    assert "every_third returned False after it had changed its node" in system.not_explored()


def test_a_method_that_a_property_calls_changes_nothing(live):
    state = take(live, "order").state

    assert state.take_order() == ["tea"]
    assert state.stock["tea"] == 0
    assert isinstance(state, Shop)
    assert vars(take(live, "order").state)["orders"] == [Order(["tea"])] * 2


def test_each_node_of_each_run_has_its_own_variables_files_and_clock(system, live):
    live.begin(1)
    take(live, "add")
    twice, other_node, other_run = take(live, "add"), take(live, "add", "b"), take(live, "add", run=1)

    assert system.read(twice.state, Shop.surroundings) == (2, "2", 10)
    assert other_node.state.surroundings() == other_run.state.surroundings() == (1, "1", 5)
    assert total == 0


def test_an_earlier_state_has_only_what_was_read_in_time(live):
    earlier = take(live, "order").state
    orders = earlier.orders

    take(live, "order")

    assert earlier.orders is orders and len(orders) == 1
    with pytest.raises(UsageError, match="after the node had taken another event"):
        _ = earlier.count


def test_a_refused_call_is_a_usage_error(live):
    with pytest.raises(UsageError, match="Unix"):
        take(live, "connect")


@lru_cache(maxsize=3)
def remembered(*_given, **_named):
    return []


@lru_cache(maxsize=3, typed=True)
def remembered_by_type(*_given, **_named):
    return []


CALLS = [((1,), {}), (((1,),), {}), ((1, 2), {"a": 3}), ((1,), {}), ((), {"a": 1, "b": 2}), ((1, 2), {"a": 3})]
CALLS += [(((1,),), {}), ((), {"a": 1, "b": 2}), ((), {}), ((1.0,), {}), ((1,), {})]


@pytest.mark.parametrize("cached", [remembered, remembered_by_type])
def test_each_live_node_has_its_own_entries_in_a_cache_with_a_size(cached):
    def call(counts):
        given, named = CALLS[len(counts)]
        (found := cached(*given, **named)).append(None)
        counts.append(len(found))

    expected = []
    for _ in CALLS:
        call(expected)
    system = ObjectSystem(["a", "b"], lambda _name, _node: [], events={"call": call})

    with closing(system.live()) as nodes:
        states = dict(nodes.begin(0))
        for name in "ab" * len(CALLS):
            states[name] = nodes.step(0, name, states[name], Local("call"), "").state

        assert [list(state) for state in states.values()] == [expected] * 2
    assert max(expected) > 1


def test_a_read_needs_no_step_for_the_loggers_of_a_node_and_leaves_them_alone(monkeypatch):
    logger = logging.getLogger("of_live_nodes")

    def make(name, _node):
        logger.setLevel(logging.ERROR if name == "a" else logging.CRITICAL)
        return []

    system = ObjectSystem(["a", "b"], make, events={"go": lambda seen: seen.append(logger.isEnabledFor(logging.ERROR))})

    with closing(system.live()) as nodes:
        states = dict(nodes.begin(0))
        for name in "abba":
            with monkeypatch.context() as patch:
                patch.setattr(system.runner.control, "enter", None)
                system.read(states[name], lambda _: logger.isEnabledFor(logging.ERROR))
            states[name] = nodes.step(0, name, states[name], Local("go"), "").state

        assert [system.read(state, list) for state in states.values()] == [[True, True], [False, False]]


class Slotted:
    __slots__ = ("parts",)

    def __del__(self):
        Path("by_del").touch()


@pytest.mark.parametrize("between", [bool, lambda: gc.collect(0)], ids=["plain", "collecting"])
def test_an_object_without_weak_references_dies_in_the_step_that_drops_it(between, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    events = {
        "keep": lambda kept: (kept.extend((Slotted(), Slotted())), between())[0],
        "wait": lambda _kept: (between(), None)[1],
        "drop": lambda kept: kept.append((kept.pop() and None) or Path("by_del").exists()),
    }
    system = ObjectSystem(["a"], lambda _name, _node: [], events=events)

    with closing(system.live()) as nodes:
        state = nodes.begin(0)["a"]
        for kind in events:
            state = nodes.step(0, "a", state, Local(kind), "").state
        has_died = state[-1]
    gc.collect(1)

    assert has_died is True
    assert not Path("by_del").exists()


def use_late_cache(kept):
    import late_cache

    kept.append(late_cache.square(2))


def test_a_cache_that_a_step_imports_allows_a_pass(tmp_path, monkeypatch):
    (tmp_path / "late_cache.py").write_text("import functools\nsquare = functools.lru_cache(4)(lambda x: x * x)")
    monkeypatch.syspath_prepend(tmp_path)
    system = ObjectSystem(["a"], lambda _name, _node: [], events={"go": use_late_cache})

    report = check(system, strategy=Unbounded(seed=0, runs=2, workers=1))
    sys.modules.pop("late_cache", None)

    assert report.verdict == "pass"


class Cleaner:
    """Has finalizers of each kind, which write a file. Only the garbage collector can find its garbage."""

    def __init__(self):
        self.itself = self

    def __del__(self):
        Path("by_del").touch()

    def litter(self):
        garbage = Cleaner()
        garbage.steps = garbage.clean_up()
        next(garbage.steps)
        weakref.finalize(garbage, Path("by_finalize").touch)
        self.reference = weakref.ref(garbage, lambda _reference: Path("by_callback").touch())

    def clean_up(self):
        try:
            yield
        finally:
            Path("by_generator").touch()

    async def wait(self):
        try:
            await asyncio.sleep(1)
        finally:
            Path("by_task").touch()


@pytest.mark.parametrize("is_closed", [True, False])
def test_no_finalizer_reaches_the_real_disk(tmp_path, monkeypatch, is_closed):
    monkeypatch.chdir(tmp_path)
    events = {"litter": Cleaner.litter, "wait": Cleaner.wait}
    live = ObjectSystem(["a"], lambda _name, _node: Cleaner(), events=events).live()
    gc.collect(1)  # the runs begin in the young generations, which are quick to collect

    for _ in range(2):
        live.begin(0)
        for event in ("litter", "wait", "restart", "litter", "wait"):
            assert take(live, event).state is not None
            gc.collect(1)
    if is_closed:
        live.close()
    del live
    gc.collect()

    assert not list(tmp_path.iterdir())


def memory_after_every_500_runs(kind, changes_a_global):
    global total
    events = {kind: getattr(Cleaner, kind)}
    sizes = []
    with closing(ObjectSystem(["a"], lambda _name, _node: Cleaner(), events=events).live()) as live:
        tracemalloc.start()
        for _ in range(3):
            for _ in range(500):
                live.begin(0)
                take(live, kind)
                if changes_a_global:  # as a property does that counts its calls
                    total += 1
            gc.collect()
            sizes.append(tracemalloc.get_traced_memory()[0])
        tracemalloc.stop()
    return sizes


@pytest.mark.parametrize(("kind", "changes_a_global"), [("litter", True), ("litter", False), ("wait", False)])
def test_memory_stays_flat_over_many_runs(kind, changes_a_global):
    # A new process, because `tracemalloc` counts an older table as growth when Python reallocates it. Earlier tests
    # would decide when that happens to the registry of `weakref.finalize`, for example.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        sizes = process.submit(memory_after_every_500_runs, kind, changes_a_global).result()

    assert sizes[2] - sizes[1] < 500 * 16


class Diary:
    def __init__(self):
        self.text = ""

    def write(self, letter):
        self.text += letter


def states_kept_by_sampled_runs():
    events = {letter: methodcaller("write", letter) for letter in "abc"}
    system = ObjectSystem(["it"], lambda _name, _node: Diary(), events=events)
    system.live = lambda: None
    report = check(system, properties=[lambda _nodes: True], strategy=Unbounded(runs=8))
    assert report.verdict == "pass" and report.sampling.events > 40
    return len(system.states("it"))


def test_sampled_runs_without_live_nodes_forget_their_states(monkeypatch):
    kept = states_kept_by_sampled_runs()
    monkeypatch.setattr(sampler, "MOST_KEPT_MOVES", 1)

    assert states_kept_by_sampled_runs() < kept / 2
