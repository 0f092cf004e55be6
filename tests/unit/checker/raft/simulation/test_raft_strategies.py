"""Random simulation on a Raft is a portfolio of strategies."""

import runpy
from collections import Counter
from functools import partial

import pytest

from benchmarks.corpus.catalog import PROGRAMS, CorpusProgram
from checker import Bounds, RaftAdapter, Unbounded, check, find_mutant
from checker.raft.adapter import builtin
from checker.raft.simulation.plans.plan import PlanStep, RunPlan, conformance_plans
from checker.raft.simulation.plans.runner import PlanRunner
from checker.raft.simulation.portfolio import FAILOVERS, PLAIN, PLANS, SCENARIOS, TERMS, VARIED
from checker.raft.simulation.situations import AIMED
from checker.raft.simulation.witnesses import WITNESS
from checker.runs.replaying import repeat_move
from checker.runs.run import Found
from checker.simulation.portfolio import CORE, TIMED, Recipe, portfolio_of
from checker.simulation.races import RACES
from checker.simulation.recovery import FaultEnding
from checker.simulation.triage import Triage
from checker.simulation.variants import Variation
from examples import small_raft
from tests.differential.sampling import new_run, open_variant


def portfolio(raft, seed=0):
    variant = open_variant(raft)
    return portfolio_of(variant.config, variant.guide, seed)


def take(chooser, count, first=0):
    """Return the next recipes, as if each run had 100 events."""
    recipes = []
    for number in range(first, first + count):
        recipes.append(chooser.next(number, is_audited=False))
        chooser.on_end(recipes[-1], 100)
    return recipes


def scenarios_of(recipes):
    return [recipe.subject for recipe in recipes if recipe.strategy == SCENARIOS]


def adapted(program, **arguments):
    return RaftAdapter(partial(small_raft.cluster, program=program), server=small_raft.server, **arguments)


def test_the_core_comes_first_and_leaves_a_turn_to_each_random_strategy():
    chooser = portfolio(small_raft.raft)

    first = take(chooser, len(chooser.core) * 4 // 3 + 1)

    assert [recipe.subject for recipe in first if recipe.strategy == CORE] == [
        f"portable/{plan.name}" for plan in chooser.core
    ]
    assert [recipe.strategy for recipe in first[:2]] == [CORE, TERMS]
    assert {recipe.strategy for recipe in first} >= {TERMS, PLAIN, PLANS, TIMED, FAILOVERS}


@pytest.mark.parametrize("strategy", [WITNESS, RACES])
def test_the_core_catches_up_after_a_run_out_of_turn(strategy):
    chooser = portfolio(small_raft.raft)

    chooser.on_end(Recipe(strategy, Variation()), 300)

    assert {recipe.strategy for recipe in take(chooser, 9)} == {CORE}


def test_the_scenarios_come_next_and_then_the_strategies_take_turns():
    chooser = portfolio(small_raft.raft)

    first = take(chooser, 10 * len(chooser.plans))
    later = take(chooser, 600, first=len(first))

    ran = [recipe.subject for recipe in first if recipe.run_scenario]
    assert sorted(ran) == sorted({*ran} | {f"portable/{plan.name}" for plan in chooser.plans})
    assert len(scenarios_of(first[:200])) in range(50, 100)
    turns = Counter(recipe.strategy for recipe in later)
    assert turns == pytest.approx(dict.fromkeys((VARIED, TERMS, PLAIN, PLANS, TIMED, FAILOVERS), 100), abs=3)


def test_the_core_runs_again_with_every_setting_changed():
    settings = {"batch": [64, 1, 2], "lease": [False, True]}
    chooser = portfolio(
        RaftAdapter(lambda names, **_: small_raft.cluster(names), server=small_raft.server, settings=settings)
    )

    varied = [recipe for recipe in take(chooser, 1500) if recipe.strategy == VARIED][: len(chooser.core)]

    assert [recipe.subject for recipe in varied] == [f"portable/{plan.name}" for plan in chooser.core]
    assert {recipe.variation.settings for recipe in varied} == {(("batch", size), ("lease", True)) for size in (1, 2)}


def test_a_raft_gets_the_scenarios_of_its_features():
    small, full = ({plan.name for plan in portfolio(raft).plans} for raft in (small_raft.raft, builtin.raft))

    assert "commit/figure_8" in small
    assert "reads/learner_confirms_no_read" in full - small


def test_four_workers_each_begin_with_another_quarter_of_the_scenarios():
    orders = [[plan.name for plan in portfolio(small_raft.raft, seed).plans] for seed in range(4)]

    assert {name for order in orders for name in order[: len(order) // 4 + 1]} == {*orders[0]}


@pytest.mark.parametrize(
    ("verbs", "heartbeats"),
    [("exchange", 0), ("command exchange", 1), ("heal exchange", 1), ("exchange resend", 1)],
)
def test_the_opening_of_a_plan_has_only_heartbeats_with_a_purpose(verbs, heartbeats):
    variant, steps = open_variant(small_raft.raft), [PlanStep("elect", [0]), *map(PlanStep, verbs.split())]
    run = new_run(variant, 0)

    PlanRunner(variant.guide, run, plan=RunPlan("", 3, 0, (), steps), is_randomized=False).take_phases(len(steps))

    assert run.counts.events["heartbeat"] == heartbeats


def test_most_runs_have_three_voters_or_more_and_some_have_one():
    variations = [
        recipe.variation
        for recipe in take(portfolio(builtin.raft), 1500)
        if recipe.strategy not in (CORE, SCENARIOS, VARIED)
    ]

    voters = Counter(max(1, (size or 3) - dict(settings).get("outsiders", 0)) for size, settings in variations)

    assert {*voters} == {1, 2, 3, 4, 5}
    assert voters[1] + voters[2] < 0.3 * len(variations)


def test_no_strategy_changes_a_fixed_size_or_setting():
    fixed = builtin.raft.with_fixed_size().with_settings({"outsiders": 0})

    assert {recipe.variation for recipe in take(portfolio(fixed), 600)} == {Variation()}


def test_all_strategies_honour_the_bounds_and_the_number_of_runs():
    raft, bounds = adapted(small_raft.Server, servers=4), Bounds({"crashes": 0, "restarts": 0, "commands": 1})

    report = check(raft, properties=raft.properties, bounds=bounds, strategy=Unbounded(runs=150))

    strategies = report.sampling.strategies
    assert (report.verdict, report.sampling.sizes) == ("pass", (4,))
    assert {*strategies} == {CORE, SCENARIOS, VARIED, TERMS, PLAIN, PLANS, AIMED, TIMED, FAILOVERS}
    assert sum(counts["runs"] for counts in strategies.values()) == 150
    assert sum(counts["events"] for counts in strategies.values()) == report.sampling.events
    assert not report.events.get("crash")
    assert not report.events.get("restart")
    assert 0 < report.events["command"] <= 150


def test_the_cuts_of_a_plan_are_moves_and_recovery_heals_them():
    variant = open_variant(small_raft.raft, small_raft.raft.properties)
    replay, run = new_run(variant, 1), new_run(variant, 0)
    runner = PlanRunner(variant.guide, run, plan=RunPlan("isolated", 3, 0, (), ()), is_randomized=False)

    runner.isolate(PlanStep("isolate", [0]))

    assert all(repeat_move(replay, move) for move in run.moves)
    assert replay.cut == run.cut == {(0, 1), (0, 2), (1, 0), (2, 0)}
    assert variant.guide.recovery_problem(run, FaultEnding(loses_messages=False, gone=None, seed=0)) is None
    assert not run.cut


def test_the_plan_of_figure_8_loses_an_entry_that_was_committed_by_counting():
    mutant = find_mutant("commits_old_term_by_counting")
    raft = builtin.adapt(mutant.options, mixin=mutant.rules).with_servers(5)
    variant = open_variant(raft, raft.properties)
    plan = next(plan for plan in conformance_plans() if plan.name == "commit/figure_8")

    with pytest.raises(Found, match="leader_completeness"):
        PlanRunner(variant.guide, new_run(variant, 0), plan=plan, is_randomized=False).take_phases(len(plan.steps))


@pytest.mark.parametrize(
    ("step", "gone"),
    [(PlanStep("event", [1], (), "crash"), 1), (PlanStep("isolate", [2]), 2), (PlanStep("heal"), None)],
)
def test_recovery_goes_without_the_server_that_a_scenario_leaves_absent(step, gone):
    variant = open_variant(small_raft.raft)
    runner = PlanRunner(variant.guide, new_run(variant, 0), plan=RunPlan("", 3, 0, (), [step]), is_randomized=False)
    runner.take_phases(1)

    ending = runner.adjust_ending(FaultEnding(loses_messages=True, gone=0, seed=0, demands=1))

    assert (ending.gone, ending.demands) == (gone, 2)


class CommitsOlderTerms(small_raft.Server):
    def advance_commit(self):
        for index in range(self.commit + 1, len(self.log) + 1):
            if self.is_majority(1 + sum(match >= index for match in self.match.values())):
                self.commit = index


def test_a_rule_that_a_random_run_breaks_gets_a_witness(monkeypatch):
    monkeypatch.setattr("checker.raft.simulation.portfolio.conformance_plans", tuple)  # one of them shows this bug
    monkeypatch.setattr("checker.raft.simulation.situations.Situations.__bool__", lambda _: False)  # so do aimed runs
    add = Triage.add  # Any other strategy may meet it by chance, which must not end the search.
    monkeypatch.setattr(Triage, "add", lambda self, runs: add(self, [run for run in runs if WITNESS in run.strategy]))
    raft = adapted(CommitsOlderTerms, servers=3)

    report = check(raft, properties=raft.properties, strategy=Unbounded(runs=1000, recovery=False))

    assert report.violations[0].property == "leader_completeness"
    assert report.violations[0].found_by in ("witness (leader_commit)", "witness (final_commit)")


def test_the_witness_of_an_unsaved_vote_shows_a_second_vote(tmp_path):
    folder = CorpusProgram.read(PROGRAMS / "raft_peer_tasks").copy_to(tmp_path / "twin", "vote_saved_too_early")
    raft = runpy.run_path(f"{folder}/adapter.py")["raft"]
    variant = open_variant(raft, raft.properties, "tcp")
    chooser = portfolio_of(variant.config, variant.guide, 0)
    voting = new_run(variant, 0)
    voting.fire(0, "timeout")
    for target in 1, 0, 1:  # the handshake, and then RequestVote
        voting.deliver(next(packet for packet in voting.flight if packet.target == target))
    assert voting.states[1].view.vote == "s1"
    chooser.on_broken_rule("persistence", Variation(), voting)

    with pytest.raises(Found):
        chooser.next(1, is_audited=False).begin(variant.guide, new_run(variant, 0)).take_phases(0)


class CommitsWhenElected(small_raft.Server):
    def on_vote_reply(self, sender, grant):
        super().on_vote_reply(sender, grant)
        if self.role == "leader":
            self.commit = len(self.log)


@pytest.mark.parametrize(
    ("servers", "expected"),
    [(3, ["s1 committed index 1, which no follower has acknowledged in term 2 (§5.3)"]), (1, [])],
)
def test_leader_commit_covers_the_step_that_wins_an_election(servers, expected):
    raft = adapted(CommitsWhenElected, servers=servers)
    variant, reasons = open_variant(raft), []
    rule, run = next(rule for rule in raft.rules if rule.name == "leader_commit"), new_run(variant, 0)
    run.on_step = lambda actor, *step: reasons.append(rule.check(raft.actors[actor], *step))

    for _ in range(2):
        run.fire(0, "timeout")
        while run.flight:
            run.deliver(next(iter(run.flight)))
        assert run.fire(0, "command")
        run.lose_flight()
        run.fire(0, "restart")

    assert [*filter(None, reasons)] == expected
