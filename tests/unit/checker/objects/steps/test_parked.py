"""A node whose code waits stays alive at the end of a long history, and its steps are those of a replay."""

from __future__ import annotations

import asyncio
import gc
import random
from contextlib import suppress
from pathlib import Path

import pytest

from checker import Local, ObjectSystem
from checker.model.system import as_steps
from checker.objects.steps import parked, runner
from checker.objects.steps.driver import NodeDriver
from tests.unit.checker.objects.busy import Busy
from tests.unit.scenarios.runner.support import passes


class Counter:
    """Counts in a task that never ends."""

    def __init__(self):
        self.count, self.orders, self.callbacks = 0, asyncio.Queue(), []
        self.task = asyncio.create_task(self.work())

    async def work(self):
        try:
            while True:
                self.count += await self.orders.get()
        finally:
            Path("ended").touch()

    def add(self):
        self.orders.put_nowait(1)

    def spoil(self):
        self.count += 100
        return False

    def hold(self):
        farewell = self.say_farewell()
        next(farewell)
        self.callbacks.append(lambda: farewell)

    def drop(self):
        self.callbacks.clear()

    def say_farewell(self):
        try:
            yield
        finally:
            self.count += 1000


def counter_system():
    events = {name: getattr(Counter, name) for name in ("add", "spoil", "hold", "drop")}
    return ObjectSystem(["it"], lambda _name, _node: Counter(), events=events)


counters = counter_system()


def after(system, *kinds):
    state = system.initial("it")
    for kind in kinds:
        state = next((step.state for step in as_steps(system.step("it", state, Local(kind)))), state)
    return state


def test_a_scenario_handles_each_event_a_few_times_however_long_it_is(monkeypatch):
    handled, handle = [], NodeDriver.handle
    monkeypatch.setattr(NodeDriver, "handle", lambda *given: handled.append(None) or handle(*given))

    passes("add it\n" * 50 + "expect it.count == 50", header=f"system: {__name__}:counters\n")

    assert 50 <= len(handled) < 200  # a replay for each step would take 1,275


def test_an_impossible_event_and_a_reading_leave_no_trace_in_a_parked_node():
    system = counter_system()
    state = after(system, *["add"] * 10, "spoil", "add")

    system.read(state, Counter.spoil)

    assert system.step("it", state, Local("add"))[0].state.count == 12
    assert state.count == 11


def test_an_object_of_a_parked_node_dies_when_it_is_dropped():
    assert after(counter_system(), *["add"] * 10, "hold", "drop").count == 1010


def test_the_tasks_of_parked_nodes_never_end_in_the_real_world(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(parked, "MAX_PARKED", 1)
    system = counter_system()
    state = after(system, *["add"] * 10)

    system.step("it", state, Local("hold"))
    system.step("it", state, Local("add"))
    del system, state
    gc.collect()

    assert not list(tmp_path.iterdir())


def walk(seed):
    """Return the outcomes of a random walk that sometimes goes back."""
    numbers = random.Random(seed)
    program = [[numbers.randrange(99) for _ in range(3)] for _ in range(3)]
    system = ObjectSystem(["a"], lambda _name, node: Busy(node, program), Busy.on_message, events={"go": Busy.go})
    states, found = [system.initial("a")], []
    for _ in range(40):
        state = states[-1] if numbers.random() < 0.8 else numbers.choice(states)
        event = Local(numbers.choice(["go", "go", "timer", "timer", "loop_turn", "loop_turn", "restart"]))
        steps = as_steps(system.step("a", state, event))
        found.append(
            [(step.sends, step.choice, step.state.log, system.states("a").index(step.state)) for step in steps]
        )
        with suppress(IndexError):
            states.append(numbers.choice(steps).state)
    return found


@pytest.mark.parametrize("seed", range(12))
def test_parked_nodes_reach_the_states_that_replays_do(seed, monkeypatch):
    monkeypatch.setattr(runner, "LONG_REPLAY", 0)
    with_parking = walk(seed)
    monkeypatch.setattr(runner, "LONG_REPLAY", 10**9)

    assert with_parking == walk(seed)


class Announcer(Counter):
    def __init__(self, _name, node):
        super().__init__()
        self.node = node

    def add(self):
        super().add()
        self.node.send("it", self.count)


def test_a_replayed_event_sees_no_message_of_the_events_before(monkeypatch):
    earlier, handle = [], NodeDriver.handle
    monkeypatch.setattr(
        NodeDriver, "handle", lambda self, node, *rest: earlier.append(len(node.sends)) or handle(self, node, *rest)
    )

    after(ObjectSystem(["it"], Announcer, events={"add": Announcer.add}), *["add"] * 4)

    assert len(earlier) > 4
    assert not any(earlier)
