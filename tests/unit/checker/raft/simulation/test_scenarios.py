"""The search of an adapted Raft runs the conformance scenarios with their premises and expectations."""

import json
import runpy
import shutil
from functools import partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Bounds, RaftAdapter, Unbounded, check
from checker.raft.simulation import portfolio
from checker.raft.simulation.plans.plan import conformance_plans
from examples import small_raft
from scenarios.cli import raftframe
from scenarios.raft.adapter.portable import FOLDER
from scenarios.runner import run_file
from tests.tidy.repository import ROOT
from tests.unit.checker.raft.adapter import piped_raft

CONCEDES, LINE = "elections/candidate_concedes", "expect s1 is leader and s3 is follower (at s3 is follower)"


class NeverConcedes(small_raft.Server):
    """It breaks no property or rule, and recovers. Only a line of a scenario sees its bug."""

    def on_append(self, *given, **named):
        role = self.role
        super().on_append(*given, **named)
        self.role = role


class AlsoCareless(NeverConcedes, small_raft.CarelessServer):
    pass


class ForgetsItsTerm(small_raft.Server):
    def __init__(self, *given):
        super().__init__(*given)
        self.term = max([0, *(term for term, _ in self.log)])


class SkipsTerms(small_raft.Server):
    """A legal variation: s3 campaigns only in even terms."""

    def tick(self):
        if self.name == "s3" and self.role != "leader" and self.ticks + 1 >= small_raft.ELECTION_TICKS:
            self.term |= 1
        super().tick()


class LeadsFromItsStart(small_raft.Server):
    """A legal variation: s1 founds the cluster, and all have voted for it in term 1."""

    def __init__(self, *given):
        super().__init__(*given)
        if not self.term:
            self.term, self.vote = 1, "s1"
            self.save()
            if self.name == "s1":
                self.role = "candidate"
                for voter in (self.name, *self.peers):
                    self.on_vote_reply(voter, True)


class FounderNeverConcedes(LeadsFromItsStart, NeverConcedes):
    pass


class KeepsItsFounder(LeadsFromItsStart):
    """All ignore candidates, as if those had not joined yet."""

    def receive(self, sender, message):
        if message["type"] != "request_vote":
            super().receive(sender, message)


def adapted(program, **arguments):
    return RaftAdapter(partial(small_raft.cluster, program=program), server=small_raft.server, **arguments)


stubborn, two_bugs = adapted(NeverConcedes), adapted(AlsoCareless)
unelected = adapted(KeepsItsFounder, trial=False)


@pytest.fixture
def only(monkeypatch, tmp_path):
    """Return a function that makes some scenarios the core, with no random run before its end."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(portfolio, "CORE_WEIGHT", -1)
    monkeypatch.setattr("checker.simulation.sampler._is_audited", lambda _: False)
    plans = {plan.name: plan for plan in conformance_plans()}
    return lambda *names: monkeypatch.setattr(portfolio, "core_plans", lambda _: [plans[name] for name in names])


def search(raft, runs=1, **arguments):
    return check(raft, strategy=Unbounded(runs=runs, recovery=False, workers=1), **arguments)


def command(name, *flags, runs=1):
    words = ["check", f"--system={__name__}:{name}", f"--runs={runs}", "--ignore=recovers", "--shrink-time=1", *flags]
    return CliRunner().invoke(raftframe, words, catch_exceptions=False)


def test_a_line_of_a_scenario_fails_the_search(only):
    only(CONCEDES)

    report = search(stubborn)

    (found,) = report.violations
    assert (str(found.signature()), found.found_by) == (LINE, f"core (portable/{CONCEDES})")
    assert f"portable/{CONCEDES}.scenario:" in str(report)


def test_the_saved_copy_fails_until_the_bug_is_fixed(only):
    only(CONCEDES)

    result = command("stubborn")

    (path,) = Path("reports").glob("*.scenario")
    (failed,) = run_file(path).instances
    assert (result.exit_code, str(failed.cause_signature)) == (1, LINE)
    assert "replay: raftframe replay reports/candidate_concedes.scenario" in result.output
    assert "fail: found by the conformance suite" in result.output
    assert path.with_suffix(".html").is_file()
    assert run_file(path, system="examples.small_raft:raft").exit_code == 0


def test_python_writes_a_test_that_fails(only):
    only(CONCEDES)

    search(stubborn).violations[0].write("test_found.py")

    (test,) = (value for name, value in runpy.run_path("test_found.py").items() if name.startswith("test_"))
    with pytest.raises(AssertionError, match="s3 is follower"):
        test()


def test_a_baseline_accepts_the_failure_of_a_line(only):
    only(CONCEDES)
    command("stubborn", "--record-failures=known.json")

    report = json.loads(command("stubborn", "--known-failures=known.json", "--json").stdout)

    assert (report["violations"], [*report["known_findings"]]) == ([], [LINE])


def test_keep_going_has_one_finding_for_each_cause(only):
    only(CONCEDES, "elections/longer_log_of_an_older_term_loses", "elections/longer_log_of_an_older_term_loses")

    report = json.loads(command("two_bugs", "--keep-going", "--json", runs=6).stdout)

    signatures = sorted(found["signature"] for found in report["violations"])
    assert signatures == [LINE, "leader_completeness [after election_restriction]"]


def test_a_violated_property_is_shrunk_as_in_a_random_run(only):
    only("persistence/term_survives")

    (found,) = search(adapted(ForgetsItsTerm), runs=3).violations

    assert (found.property, len(found.schedule) <= 3) == ("promises_kept", True)


def test_a_scenario_checks_the_properties_of_the_user(only):
    only(CONCEDES)

    def one_candidate(servers):
        return sum(server.view.role == "candidate" for server in servers.values()) < 2

    (found,) = search(small_raft.raft, properties=[one_candidate]).violations

    assert (found.property, len(found.schedule)) == ("one_candidate", 2)


def test_a_program_behind_a_pipe_runs_the_scenarios(only):
    only(CONCEDES, "commit/majority_commits")

    core = search(piped_raft.raft, runs=3).sampling.core

    assert (core.ended, core.as_plans) == (2, 0)


def test_a_scenario_beyond_the_bounds_neither_fails_nor_counts(only):
    only("persistence/term_survives")

    report = search(adapted(ForgetsItsTerm), bounds=Bounds({"crashes": 0}))

    assert (report.violations, report.sampling.core.ended, report.sampling.core.not_exercised) == ((), 0, 1)


def test_a_scenario_that_is_skipped_is_no_run(only):
    only("persistence/follower_whose_disk_hangs", CONCEDES)

    report = search(small_raft.raft)

    assert (report.sampling.runs, report.sampling.core.plans, report.sampling.core.ended) == (1, 1, 1)


def test_a_scenario_with_a_false_premise_has_not_run(only, monkeypatch):
    name = CONCEDES
    monkeypatch.setattr("checker.raft.simulation.plans.core.FIGURE_2", {"conceding": name})
    only(name)

    report = search(adapted(SkipsTerms))

    assert "core: 0 of 1 scenarios, 1 not exercised" in str(report)
    assert report.sampling.core.untried == {"conceding": f"a run in which portable/{name} reaches its point"}


def test_the_suite_leaves_most_runs_to_the_faults_until_a_pass_has_enough_of_them(only, monkeypatch):
    only(CONCEDES)

    def runs_of_suite(least):
        monkeypatch.setattr("checker.raft.simulation.hints.LEAST_COVERAGE", least)
        report = check(small_raft.raft, strategy=Unbounded(runs=40, workers=1))
        return report.sampling.strategies["scenarios"]["runs"]

    assert 0 < runs_of_suite(10_000) < runs_of_suite(1)


def test_a_raft_that_begins_with_a_leader_runs_the_core(only):
    only("elections/one_vote_for_two_candidates", "elections/bare_majority_of_three")

    report = search(adapted(LeadsFromItsStart, trial=False), runs=2)

    assert (report.violations, report.sampling.core.ended) == ((), 2)


def test_a_line_fails_a_raft_that_begins_with_a_leader(only):
    only(CONCEDES)

    (found,) = search(adapted(FounderNeverConcedes, trial=False)).violations

    assert str(found.signature()) == LINE


def test_the_suite_skips_a_raft_whose_first_leader_stays():
    (result,) = run_file(FOLDER / f"{CONCEDES}.scenario", system=f"{__name__}:unelected").instances

    assert (result.verdict, "begin as followers" in result.reason) == ("skip", True)


def test_a_fixed_size_follows_the_plan_and_says_so(only):
    only(CONCEDES)

    assert "core: 1 of 1 scenarios, 1 without their expectations" in str(search(adapted(NeverConcedes, servers=5)))


def test_a_scenario_can_send_the_message_classes_of_the_project(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(ROOT / "benchmarks/corpus/programs/tick_raft", tmp_path / "project"))

    result = CliRunner().invoke(raftframe, ["check", "--system", "adapter.py:raft", "--runs", "3", "--workers", "1"])

    assert result.exit_code == 3, result.output  # so few runs give no verdict
