"""A pass on a Raft rests on what its runs have reached, and the work beside the runs keeps to its share."""

import math
from types import SimpleNamespace

import pytest
from attrs import evolve

from checker import Bounds, RaftAdapter, Unbounded, check
from checker.model.determinism.second_process import SWITCH
from checker.model.live import TimeIsUp
from checker.raft.simulation.adapted import AdapterGuide
from checker.raft.simulation.hints import CRASHES, LATER_COMMITS, LEADER_CHANGES
from checker.raft.simulation.plans.runner import PlanRunner
from checker.raft.simulation.witnesses import Witnesses
from checker.search.facts import CoreCoverage, Sampling, Shortfall
from checker.search.wording import next_without_bounds
from checker.simulation import sampler
from checker.simulation.ledger import TimeBudget
from checker.simulation.sampler import FIRST_TIMED_RUN, TIMED_CHECKS, Sampler
from checker.simulation.search import _UnboundedSearch, report_without_runs
from checker.simulation.workers import SamplerPool
from examples import small_raft


def adapted(**arguments):
    return RaftAdapter(small_raft.cluster, server=small_raft.server, servers=3, **arguments)


def search_until(runs, raft, monkeypatch, **arguments):
    """Search without a number of runs, and let the time end after so many. A skipped scenario is no run."""
    count, taken = Sampler._count, []
    monkeypatch.setattr(Sampler, "_count", lambda *given: taken.append(count(*given)))
    return check(raft, strategy=Unbounded(workers=1), clock=lambda: 0.0 if len(taken) < runs else 99.0, **arguments)


@pytest.mark.parametrize(
    ("marks", "counts"),
    [
        ("became_leader crashed became_leader restarted committed committed", (0, 0, 0)),
        ("became_leader committed committed crashed restarted became_leader", (1, 0, 1)),
        ("became_leader committed became_leader committed restarted became_leader committed", (2, 2, 1)),
    ],
)
def test_only_events_after_the_first_commit_count(marks, counts):
    coverage = AdapterGuide(adapted()).coverage_of(SimpleNamespace(marks=marks.split()))

    assert (coverage[LEADER_CHANGES], coverage[LATER_COMMITS], coverage[CRASHES]) == counts


def test_a_raft_passes_with_fewer_than_100_runs_and_the_report_says_what_they_reached(monkeypatch):
    report = search_until(99, adapted(), monkeypatch)

    assert (report.verdict, report.sampling.runs) == ("pass", 99)
    assert f"reached: leader changes {report.sampling.coverage[LEADER_CHANGES]}, " in str(report)


@pytest.mark.usefixtures("no_core")
def test_many_short_runs_are_no_pass(monkeypatch):
    def elect_once(_sampler, _blank, strategy):
        strategy.run.fire(0, "timeout")
        strategy.run.settle(100)
        strategy.run.fire(0, "command")
        strategy.run.settle(100)

    monkeypatch.setattr(Sampler, "_follow", elect_once)

    report = search_until(120, adapted(), monkeypatch)

    assert (report.verdict, report.sampling.shortfall) == ("unknown", Shortfall.FEW_RUNS)
    assert "too little for a pass: leader changes 0 of 30" in " ".join(str(report).split())


@pytest.mark.parametrize(
    ("budgets", "demanded"),
    [({"timeouts": 1}, set()), ({"crashes": 0}, {LEADER_CHANGES, LATER_COMMITS, TIMED_CHECKS})],
)
def test_a_pass_needs_nothing_that_the_bounds_rule_out(monkeypatch, budgets, demanded):
    report = search_until(1, adapted(), monkeypatch, bounds=Bounds(budgets))

    assert (report.verdict, {*report.sampling.least_coverage}) == ("unknown", demanded)


@pytest.mark.usefixtures("no_core")
def test_a_raft_with_a_clock_needs_a_timed_recovery_check(monkeypatch):
    monkeypatch.setattr("checker.raft.simulation.hints.LEAST_COVERAGE", 0)
    monkeypatch.setattr(AdapterGuide, "timed", lambda _guide, ending, _number: ending)

    report = search_until(FIRST_TIMED_RUN - 1, adapted(), monkeypatch)

    assert (report.verdict, report.sampling.coverage[TIMED_CHECKS]) == ("unknown", 0)


@pytest.mark.parametrize("runs", [1, 2, FIRST_TIMED_RUN - 1, FIRST_TIMED_RUN + 1])
@pytest.mark.usefixtures("no_core")
def test_a_search_of_a_few_runs_has_its_timed_recovery_checks(monkeypatch, runs):
    monkeypatch.setattr(AdapterGuide, "timed", lambda _guide, ending, _number: ending)

    report = check(adapted(), strategy=Unbounded(runs=runs, workers=1))

    assert (report.verdict, report.sampling.coverage[TIMED_CHECKS]) == ("pass", min(runs, 2))


def test_overhead_may_take_a_quarter_of_the_time():
    times = iter([0, 0, 3, 20])
    budget = TimeBudget(lambda: next(times), float, math.inf, total_s=30, end_s=30)

    with budget.overhead():
        pass

    assert budget.spare_s == 20 / 4 - 3


@pytest.mark.parametrize("verdict", ["pass", "unknown"])
@pytest.mark.usefixtures("no_core")
def test_only_a_pass_waits_for_a_slow_audit_after_the_time_limit(verdict, monkeypatch):
    take_run, repeat_move, runs, repeated, compared = Sampler._take_run, sampler.repeat_move, [], [], []
    monkeypatch.delenv(SWITCH)
    monkeypatch.setattr(_UnboundedSearch, "_compare", lambda _: compared.append(len(repeated)))
    monkeypatch.setattr(sampler, "FIRST_AUDIT_AFTER_MOVES", math.inf)
    monkeypatch.setattr(sampler, "repeat_move", lambda *given: repeated.append(repeat_move(*given)))
    monkeypatch.setattr(Sampler, "_take_run", lambda *given: runs.append(take_run(*given)))
    monkeypatch.setattr(Sampler, "least_coverage", {CRASHES: 0 if verdict == "pass" else 1_000})

    report = check(adapted(), strategy=Unbounded(workers=1), clock=lambda: 99.0 * (len(runs) > 9) + len(repeated))

    assert report.verdict == verdict
    assert (len(repeated) > 20) == any(compared) == (verdict == "pass")
    assert repeated


@pytest.mark.usefixtures("no_core")
def test_a_pass_without_a_second_process_has_an_audit_too(monkeypatch):
    audits = []
    monkeypatch.setenv(SWITCH, "off")
    monkeypatch.setattr(Sampler, "_can_afford", lambda *_: False)
    monkeypatch.setattr(Sampler, "_audit", lambda *given: audits.append(given))
    monkeypatch.setattr(Sampler, "least_coverage", {CRASHES: 0})

    report = search_until(5, adapted(), monkeypatch)

    assert (report.verdict, len(audits)) == ("pass", 1)


@pytest.mark.parametrize("is_last", [False, True], ids=["between runs", "before a worker completes the coverage"])
@pytest.mark.usefixtures("no_core")
def test_a_pass_repeats_an_audit_that_the_time_limit_has_cut(is_last, monkeypatch):
    audit, repeat_move, lengths, repeated = Sampler._audit, sampler.repeat_move, [], []
    least = {CRASHES: 1_000 * is_last}

    def repeat_in_time(*given):
        if len(lengths) == 1:
            raise TimeIsUp
        repeated.append(repeat_move(*given))

    monkeypatch.delenv(SWITCH)
    monkeypatch.setattr(_UnboundedSearch, "_compare", lambda _: None)
    monkeypatch.setattr(Sampler, "_can_afford", lambda *_: not is_last)
    monkeypatch.setattr(Sampler, "_audit", lambda own, run: lengths.append(len(run.moves)) or audit(own, run))
    monkeypatch.setattr(sampler, "repeat_move", repeat_in_time)
    monkeypatch.setattr(Sampler, "least_coverage", least)
    monkeypatch.setattr(SamplerPool, "finish", lambda *_: least.update({CRASHES: 0}))
    take_run, runs = Sampler._take_run, []
    monkeypatch.setattr(Sampler, "_take_run", lambda *given: runs.append(take_run(*given)))

    report = check(adapted(), strategy=Unbounded(workers=1), clock=lambda: 99.0 * bool(lengths or len(runs) > 9))

    assert report.verdict == "pass"
    assert len(repeated) == lengths[0]


class ForgetsItsVote(small_raft.Server):
    def on_append(self, *given, **named):
        self.vote = None
        super().on_append(*given, **named)


def test_a_broken_rule_keeps_its_trace_when_the_time_is_up(monkeypatch):
    raft = RaftAdapter(lambda names: small_raft.cluster(names, ForgetsItsVote), server=small_raft.server, servers=3)
    monkeypatch.setattr(Witnesses, "add", lambda *_: None)

    report = search_until(2, raft, monkeypatch)

    assert (report.verdict, [run.property for run in report.violations]) == ("fail", ["one_vote"])
    assert "cleared its vote" in str(report)


def test_a_broken_rule_is_saved_before_the_last_test_of_determinism(monkeypatch):
    raft = RaftAdapter(lambda names: small_raft.cluster(names, ForgetsItsVote), server=small_raft.server, servers=3)
    events = []
    monkeypatch.setattr(Witnesses, "add", lambda *_: None)
    monkeypatch.setattr("checker.simulation.search._UnboundedSearch._offer", lambda _, found: events.extend(found))
    monkeypatch.setattr("checker.simulation.search._UnboundedSearch._compare", lambda _: events.append("compare"))

    search_until(2, raft, monkeypatch)

    assert [getattr(one, "property", one) for one in events][-3:-1] == ["one_vote", "compare"]


def test_a_pass_names_the_timed_experiments_that_have_not_run():
    report = check(adapted(), strategy=Unbounded(runs=20, workers=1))

    assert report.sampling.coverage[TIMED_CHECKS] == 2
    assert report.sampling.unchecked["some times"] == "long absence, lasting faults; search longer"


@pytest.mark.usefixtures("no_core")
def test_the_first_runs_follow_their_scenarios_to_the_end(monkeypatch):
    take_phases, lengths = PlanRunner.take_phases, []

    def record(runner, count):
        lengths.append((count, *runner.sample_fault_phases()))
        take_phases(runner, count)

    monkeypatch.setattr(PlanRunner, "take_phases", record)

    check(adapted(), strategy=Unbounded(runs=8, workers=1))

    taken, planned = zip(*lengths, strict=True)
    assert taken == planned


@pytest.mark.parametrize(("crashes", "ended", "seconds"), [(10, 60, 60), (30, 10, 110), (10, 10, 140), (0, 60, None)])
def test_the_next_step_estimates_the_time_of_a_pass(crashes, ended, seconds):
    core = CoreCoverage(60, ended, {}, (), True, 0, 0, 200, ended)
    sampling = Sampling(seed=0, coverage={"crashes": crashes}, least_coverage={"crashes": 30}, core=core)
    sampling = evolve(sampling, events=1_000, strategies={"core": {"runs": ended, "events": 500}})
    report = evolve(report_without_runs(sampling, 29), limits_hit=("max_time_s",))

    advice = next_without_bounds(report, sampling, "--limit")

    assert advice == "give it more time, with --limit" + (f"; a pass needs about {seconds} s" if seconds else "")
