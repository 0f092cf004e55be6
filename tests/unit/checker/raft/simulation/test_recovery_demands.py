"""The later demands of the recovery check, and its measurement of time."""

import json
import re

import pytest
from click.testing import CliRunner

from benchmarks.killers.mutants.membership import KeepsATruncatedConfiguration
from checker import ObjectSystem, RaftAdapter, Unbounded, check
from checker.errors import UsageError
from checker.raft.adapter import builtin
from checker.raft.adapter.tick_lengths import election_ticks, why_untimed
from checker.raft.simulation.adapted import AdapterGuide
from checker.raft.simulation.recovery import RaftRecoveryCheck
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from examples import small_raft, threaded_raft
from raftframe import Options
from scenarios.cli import raftframe
from scenarios.runner import run_file
from tests.unit.checker.raft.adapter import slow_rafts as rafts
from tests.unit.checker.raft.simulation.recovery_runs import (
    ABSENCE,
    FAILOVER,
    LONG_ABSENCE,
    UNTIMED,
    recover_after_faults,
)


@pytest.mark.parametrize(
    ("program", "name", "seed", "demand", "text"),
    [
        (rafts.AwaitsAnEntryAfterARestart, "strict_recovery", UNTIMED, "apply", "s2 never applies the committed entry"),
        # With the seed 0, a transfer makes s3 the leader, and a leader need not campaign.
        (rafts.LosesItsTimerInARestart, "strict_recovery", 4, "campaign", "s3 is a voter, and never campaigns"),
        (rafts.IgnoresTransfersAfterARestart, "strict_recovery", UNTIMED, "transfer", "transfer fails 3 times"),
        (rafts.KeepsClientsWaiting, "answers", UNTIMED, "answer", "s1 never answers `command 1`"),
        (rafts.SendsRareHeartbeats, "clock", ABSENCE, "stable leader", "a healthy cluster keeps no leader"),
        (rafts.NeverStepsDown, "clock", FAILOVER, "step_down", "s1 is cut off, and still leads after 30"),
    ],
)
def test_a_seeded_bug_fails_its_demand_unless_that_is_left_out(program, name, seed, demand, text):
    stuck, _ = recover_after_faults(rafts.adapt(program), seed, deposes=demand == "answer")
    without = rafts.adapt(program, without=[name])

    assert (stuck.demand, stuck.about["demand"], stuck.is_excused) == (demand, demand, False)
    assert text in stuck.reason
    assert recover_after_faults(without, seed, deposes=demand == "answer")[0] is None


@pytest.mark.parametrize(
    ("program", "seed", "metric"),
    [
        (rafts.CampaignsLateAfterACommit, FAILOVER, "election"),
        (rafts.StepsDownLate, FAILOVER, "step_down"),
        (rafts.BacksOffTooLong, LONG_ABSENCE, "contact"),
        (rafts.RepairsSlowly, LONG_ABSENCE, "repair"),
    ],
)
def test_a_slow_raft_warns_and_fails_only_against_a_deadline(program, seed, metric):
    warning, failure, passed = (
        recover_after_faults(rafts.adapt(program, deadlines=deadlines), seed)[0]
        for deadlines in ({}, {metric: 1}, {metric: 25})
    )

    assert (warning.demand, warning.is_excused) == (f"timely {metric}", True)
    assert (failure.demand, failure.is_excused) == (f"timely {metric}", False)
    assert passed is None


def test_a_long_back_off_needs_the_long_absence():
    assert recover_after_faults(rafts.adapt(rafts.BacksOffTooLong), ABSENCE)[0] is None


def test_a_failover_takes_the_time_that_the_timers_imply():
    stuck, times = recover_after_faults(rafts.correct, FAILOVER)

    assert stuck is None and election_ticks(rafts.correct) == small_raft.ELECTION_TICKS
    assert dict(times.keys()) in ({"election": 0.8, "step_down": 1.2}, {"election": 0.6, "step_down": 1.0})


def test_the_timers_of_threads_fire_after_their_ticks():
    raft = RaftAdapter(threaded_raft.cluster, server=threaded_raft.server)

    stuck, times = recover_after_faults(raft, FAILOVER)

    assert stuck is None and election_ticks(raft) == 8
    assert 0.6 < dict(times.keys())["election"] <= 1


@pytest.mark.usefixtures("no_core")
def test_a_correct_raft_passes_and_its_report_has_the_times():
    report = check(rafts.correct, strategy=Unbounded(runs=25))

    assert report.verdict == "pass"
    assert report.sampling.unchecked == {"some times": "long absence, lasting faults; search longer"}
    assert [time.name for time in report.sampling.times] == ["contact", "election", "repair", "step_down"]
    assert "longest times, in election timeouts: contact 0." in "\n".join(report.notes())


def test_a_report_names_the_demands_that_are_left_out():
    raft = rafts.adapt(rafts.Server, without=["clock", "strict_recovery", "answers"])

    assert "without: answers, clock, split_votes, strict_recovery" in str(check(raft, strategy=Unbounded(runs=1)))


def test_time_is_not_checked_without_a_usable_clock():
    def cluster(names):
        events = {"tick": lambda s: s.tick(), "command": small_raft.Server.propose}
        events["elapse"] = lambda s: [s.tick() for _ in range(3)]
        make = lambda name, node: small_raft.Server(name, names, node.send)  # noqa: E731
        return ObjectSystem(names, make, small_raft.Server.receive, events=events)

    assert "`elapse` is too long" in why_untimed(RaftAdapter(cluster, server=small_raft.server))
    assert "the servers have no clock" in why_untimed(builtin.raft)


@pytest.mark.parametrize(
    ("deadlines", "error"),
    [
        ({"electon": 3}, "unknown deadline 'electon'"),
        (["election"], "write a dict"),
        *(({"repair": value}, "above 0") for value in (0, -1, "soon", "nan", True, None, 10**400)),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_wrong_deadline_is_refused(deadlines, error):
    with pytest.raises(UsageError, match=error):
        rafts.adapt(rafts.Server, deadlines=deadlines)


@pytest.mark.parametrize(
    ("deadline", "recovery", "verdict", "is_unmeasured"),
    [("step_down", True, "unknown", True), ("step_down", False, "pass", True), ("election", True, "pass", False)],
)
@pytest.mark.usefixtures("no_core")
def test_a_deadline_that_no_recovery_check_measures_is_no_pass(deadline, recovery, verdict, is_unmeasured):
    raft = RaftAdapter(small_raft.cluster, server=small_raft.server, deadlines={deadline: 30})

    report = check(raft, properties=raft.properties, strategy=Unbounded(runs=8, workers=1, recovery=recovery))

    assert report.verdict == verdict
    assert (f"no run measured {deadline}" in str(report)) == is_unmeasured


@pytest.mark.parametrize("candidate", [0, 1])
def test_a_cluster_recovers_if_a_second_campaign_in_a_row_wins(candidate):
    raft = rafts.adapt(rafts.IgnoresTheRequestThatEndsItsCampaign, without=["strict_recovery"])
    run = Run.of(raft, live=False)
    for server in 0, 1, candidate:
        run.fire(server, "timeout")

    assert AdapterGuide(raft).recovery_problem(run, FaultEnding(True, 2, UNTIMED)) is None


def test_open_requests_must_be_a_list():
    with pytest.raises(UsageError, match=r"open_requests = 7.*give a list"):
        RaftAdapter(small_raft.cluster, server=lambda s: small_raft.server(s) | {"open_requests": 7}).validate()


SLOW = f"{rafts.__name__}:steps_down_late"


def write_scenario(folder, line):
    path = folder / "slow.scenario"
    path.write_text(f"scenario: slow\nsystem: {SLOW}\nservers: 3\n\nelect s1\nexchange\nisolate s1\n{line}\n")
    return path


@pytest.mark.parametrize(
    ("lines", "verdict"),
    [
        ("eventually s1 is follower within 5 timeouts", "fail"),
        ("eventually s1 is follower within 6 timeouts", "pass"),
        ("run until s1 is follower within 1 timeout", "fail"),
        ("elapse s1 for 6 timeouts\nexpect s1 is not leader and s2 s3 is follower", "pass"),
        ("repeat 5\n  elapse s2\nexpect s2 is candidate", "pass"),
    ],
)
def test_a_scenario_counts_election_timeouts(tmp_path, lines, verdict):
    assert run_file(write_scenario(tmp_path, lines)).instances[0].verdict == verdict


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("delay any by 2 timeouts", "cannot count election timeouts"),
        ("elapse for 2s", "counts election timeouts"),
        ("measure electon until one leader", "unknown time"),
    ],
)
def test_a_misplaced_time_is_an_error(tmp_path, line, error):
    assert error in CliRunner().invoke(raftframe, ["run", str(write_scenario(tmp_path, line))]).output


@pytest.mark.parametrize("command", [["run", "slow.scenario"], ["check", "--runs", "8", "--workers", "1"]])
@pytest.mark.parametrize(
    ("table", "flags", "code", "text"),
    [
        ("", [], 0, "expected at most 3"),
        ('deadlines = ["step_down=4"]', [], 1, "the deadline is 4"),
        ('deadlines = ["step_down=9"]', ["--deadline", "step_down=2.5"], 1, "the deadline is 2.5"),
    ],
)
def test_the_project_and_the_flag_set_a_deadline(tmp_path, monkeypatch, command, table, flags, code, text):
    write_scenario(tmp_path, "measure step_down until s1 is follower")
    (tmp_path / "pyproject.toml").write_text(f'[tool.raftframe]\nsystem = "{SLOW}"\n{table}\n')
    monkeypatch.chdir(tmp_path)

    result = CliRunner().invoke(raftframe, [*command, *flags])

    output = re.sub(r"\s+", " ", result.output)
    is_unknown = command[0] == "check" and code == 0  # Eight runs do not finish the core, which a pass needs.
    assert result.exit_code == (3 if is_unknown else code), result.output
    assert ("scenarios of the core have run" in output) == is_unknown
    assert text in output


@pytest.mark.parametrize(
    ("line", "unmeasured"),
    [
        ("expect s1 is leader", ["step_down"]),
        ("measure election until s2 is leader", ["step_down"]),
        ("premise s2 is leader\nmeasure step_down until s1 is follower", ["step_down"]),
        ("measure step_down until s1 is follower", []),
        ("recovers", []),
    ],
)
def test_run_is_unknown_if_no_scenario_measures_the_deadline_of_its_flag(tmp_path, line, unmeasured):
    command = ["run", str(write_scenario(tmp_path, line)), "--deadline", "step_down=9"]

    text, data = (CliRunner().invoke(raftframe, [*command, *flags]) for flags in ([], ["--json"]))

    assert text.exit_code == data.exit_code == (3 if unmeasured else 0), text.output
    assert ("no scenario measured step_down" in text.output) == bool(unmeasured)
    assert json.loads(data.stdout)["unmeasured_deadlines"] == unmeasured


def test_a_request_is_confirmed_although_the_leader_has_ignored_its_first_try(monkeypatch):
    request = RaftRecoveryCheck._request

    def second_try(check, server, kind):
        check._run._spend(check._run.rules.kinds[kind].budget)  # an ignored event uses up its number
        return request(check, server, kind)

    monkeypatch.setattr(RaftRecoveryCheck, "_request", second_try)

    assert recover_after_faults(small_raft.raft, 0)[0] is None


undoes_changes = builtin.adapt(Options(membership=True))
keeps_changes = builtin.adapt(Options(membership=True), mixin=KeepsATruncatedConfiguration)


@pytest.mark.parametrize(("system", "verdict"), [("undoes_changes", "pass"), ("keeps_changes", "fail")])
def test_servers_with_equal_logs_must_know_the_same_voters(tmp_path, system, verdict):
    lines = "elect s1\nexchange\nisolate s1\nreconfigure remove s3 to s1\nelect s2\nexchange\nrecovers\n"
    path = tmp_path / "voters.scenario"
    path.write_text(f"scenario: voters\nformat: 3\nsystem: {__name__}:{system}\nservers: 3\n\n{lines}")

    (result,) = run_file(path).instances

    assert result.verdict == verdict
    assert ("keeps the voters [s1 s2] in place of [s1 s2 s3]" in str(result.failures)) == (verdict == "fail")
