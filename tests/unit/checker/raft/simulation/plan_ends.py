"""Runs a file of the conformance suite as a scenario and as a plan, and compares the servers at their ends."""

from random import Random
from unittest.mock import patch

from attrs import evolve

from checker.raft.simulation.plans.plan import conformance_plans
from checker.raft.simulation.plans.runner import PlanRunner
from checker.raft.view import LEADER, view_of
from scenarios.language import terms, tree
from scenarios.raft.adapter.dialect import AdaptedRaft
from scenarios.raft.adapter.portable import FOLDER
from scenarios.runner.files import load_to_run, run_instance
from tests.differential.sampling import new_run, open_variant
from tests.tidy.plans import compile_plan

NAMES = sorted({plan.name for plan in conformance_plans()})
REFERENCE = "checker.raft.adapter.builtin:raft"
CHECKS = (tree.Expect, tree.Premise, tree.Always, tree.Never)


class FirstChoice(Random):
    """Makes a plan aim its sweep at the first write."""

    def choice(self, options):
        return options[0]


def outline(states):
    return [
        (
            view.is_up,
            view.role == LEADER,
            view.log.base_index,
            view.log.terms,
            view.members,
            view.outgoing,
            view.learners,
        )
        for view in map(view_of, states)
    ]


def as_planned(instance):
    """Return *instance* as its plan runs it: once, and with the recovery check in place of a final `call recover`."""
    lines = [line for line in instance.statements if not isinstance(line, CHECKS)]
    lines = [evolve(line, point=terms.Number(1)) if isinstance(line, tree.Sweep) else line for line in lines]
    while isinstance(lines[-1], tree.Call) and lines[-1].name == "recover":
        lines.pop()
    return evolve(instance, statements=tuple(lines), header=evolve(instance.header, tries_each_setting=False))


def ends_of(name, system=REFERENCE):
    """Return the servers after the scenario and after its plan, or None if *system* cannot run the scenario."""
    instance, clusters, make = (
        as_planned(load_to_run(FOLDER / f"{name}.scenario", system=system).instances[0]),
        [],
        AdaptedRaft.new_cluster,
    )
    with patch.object(AdaptedRaft, "new_cluster", lambda *a, **k: clusters.append(make(*a, **k)) or clusters[-1]):
        run_instance(instance)
    if not clusters:
        return None
    raft, plan = clusters[0].system, compile_plan(name, instance)
    variant = open_variant(raft)
    try:
        run = new_run(variant, 0)
        run.random = FirstChoice(0)
        PlanRunner(variant.guide, run, plan=plan, is_randomized=False).take_phases(len(plan.steps))
        return outline(clusters[0].run.states), outline(run.states)
    finally:
        variant.close()


def differences(system=REFERENCE):
    """Return the number of files that *system* runs, and the ends of those whose plan ends differently."""
    ends = {name: pair for name in NAMES if (pair := ends_of(name, system))}
    return len(ends), {name: pair for name, pair in ends.items() if pair[0] != pair[1]}
