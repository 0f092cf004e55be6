"""The choices of timers that fire in a row multiply. A report warns if some of their outcomes are left out."""

import pytest

from checker import ObjectSystem
from checker.model.caveats import split_caveats
from checker.model.preemption import OUTCOME_LIMIT
from checker.model.step_runner import MAX_OUTCOMES
from checker.objects.ground.choices import LEFT_OUT_GAP
from checker.raft.adapter.timers import joined, sequences


class Dice:
    def __init__(self, _name, node):
        self.node, self.rolls = node, []

    def roll(self):
        self.rolls.append(self.node.choose(range(7)))


@pytest.mark.parametrize(("rolls", "outcomes"), [(2, 49), (3, MAX_OUTCOMES), (4, MAX_OUTCOMES)])
def test_a_row_of_timers_warns_of_the_outcomes_that_it_leaves_out(rolls, outcomes):
    system = ObjectSystem(["a"], Dice, events={"roll": Dice.roll})

    found = sequences(system, "a", system.initial("a"), "roll", lambda _, step: len(step.state.rolls) == rolls, 9)

    assert (len(found), LEFT_OUT_GAP in split_caveats(system.not_explored())) == (outcomes, rolls > 2)


@pytest.mark.parametrize(("named", "choices"), [("", ["6"]), ("6", ["6"]), ("2, 3, 6", ["2, 3, 6"])])
def test_a_replay_gets_the_row_that_it_names_although_another_one_is_shorter(named, choices):
    system = ObjectSystem(["a"], Dice, events={"roll": Dice.roll})

    with OUTCOME_LIMIT.keeping(named):
        found = sequences(system, "a", system.initial("a"), "roll", lambda _, step: 6 in step.state.rolls, 9)

    assert [joined(idle, last).choice for _, idle, last in found] == choices
