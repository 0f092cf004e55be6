"""The plans of random simulation agree with the conformance scenarios from which they are compiled."""

import pytest

from checker import UsageError
from checker.raft.simulation.plans.plan import CONFORMANCE_FILE, conformance_plans
from checker.raft.simulation.plans.runner import PlanRunner
from scenarios.language.loader import load
from scenarios.raft.adapter.portable import FOLDER
from tests.tidy.plans import compile_plan, compile_suite

from .plan_ends import differences, ends_of


def test_each_scenario_has_a_plan():
    files = {f"{path.parent.name}/{path.stem}" for path in FOLDER.glob("*/*.scenario") if path.parent.name != "lib"}

    assert {plan.name for plan in conformance_plans()} == files, "run `make plans`"


def test_the_plans_are_compiled_from_the_current_suite():
    assert CONFORMANCE_FILE.read_text().splitlines() == compile_suite().splitlines(), "run `make plans`"


def test_the_runner_has_each_verb_of_the_plans():
    assert {step.verb for plan in conformance_plans() for step in plan.steps} <= {*vars(PlanRunner)}


@pytest.mark.parametrize("line", ["pause s1", "exchange until quiet", "isolate leader", "drop AppendEntries term=1"])
def test_a_line_that_plans_cannot_express_is_refused(line):
    (instance,) = load(text=f"scenario: x\nsystem: raft\nservers: 3\n\nelect s1\n{line}\n").instances

    with pytest.raises(UsageError, match=r":6:\d+: plans cannot express"):
        compile_plan("x", instance)


def test_each_plan_ends_with_the_leaders_logs_and_members_of_its_scenario():
    compared, different = differences()

    assert different == {}
    assert compared > 250


def test_a_plan_that_skips_a_verb_ends_differently(monkeypatch):
    monkeypatch.setattr(PlanRunner, "restart", lambda *_: None)

    after_scenario, after_plan = ends_of("commit/figure_8")

    assert after_plan != after_scenario
