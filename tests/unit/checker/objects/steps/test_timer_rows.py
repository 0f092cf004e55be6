"""A `TimerRow` fires timers until one has an effect."""

import threading
import time
from contextlib import closing

import pytest

from checker import ObjectSystem
from checker.model.preemption import PREEMPTION
from checker.model.system import as_steps
from checker.objects.steps.timed_event import SILENT_TIMER, TimerRow

EFFECTS = {
    "send": lambda sleeper: sleeper.node.send("it", "hello"),
    "reply": lambda sleeper: sleeper.node.reply("done"),
    "shown": lambda sleeper: sleeper.shown.append("changed"),
    "choice": lambda sleeper: sleeper.node.choose("ab"),
}


class Sleeper:
    """Its third timer has an effect."""

    def __init__(self, node, effect):
        self.node, self.wakes, self.shown = node, 0, []
        threading.Thread(target=self.run, args=(effect,), daemon=True).start()

    def run(self, effect):
        while True:
            time.sleep(1)
            self.wakes += 1
            if self.wakes == 3:
                effect(self)


def sleepers(name):
    system = ObjectSystem(["it"], lambda _name, node: Sleeper(node, EFFECTS[name]))
    system.keep_whole(lambda sleeper: repr(sleeper.shown))
    return system


@pytest.mark.parametrize("name", EFFECTS)
@pytest.mark.parametrize(("most", "wakes"), [(2, 2), (10, 3)])
def test_a_saved_row_ends_with_its_first_effect_or_at_its_limit(name, most, wakes):
    system = sleepers(name)

    with PREEMPTION.only_if(False):
        steps = as_steps(system.step("it", system.initial("it"), TimerRow("timer", most=most)))

    assert {(step.state.wakes, step.marks.count(SILENT_TIMER)) for step in steps} == {(wakes, wakes - 1)}


@pytest.mark.parametrize(("name", "wakes"), [("send", 3), ("reply", 3), ("shown", 3), ("choice", 10)])
def test_a_live_row_goes_on_after_a_choice(name, wakes):
    with closing(sleepers(name).live()) as live:
        live.begin(0)

        assert live.step(0, "it", None, TimerRow("timer", most=10), "").state.wakes == wakes
