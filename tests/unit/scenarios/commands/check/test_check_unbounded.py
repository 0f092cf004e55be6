"""`raftframe check` without bounds, from a scenario, and `explore` without `vary`."""

import json
from pathlib import Path

import pytest

PLANTED = """
from raftframe import StandardStateMap
from raftframe.states import CandidateState, LeaderState


class GivesUp(CandidateState):
    def on_election_timeout(self, step):
        return step


class Insists(LeaderState):
    def is_fresh_rejection(self, progress, message):
        assert message.index > progress.match_index or message.index < progress.next_index - 1
        return super().is_fresh_rejection(progress, message)


class Stuck(StandardStateMap):
    def __init__(self, app, options=None):
        super().__init__(app, options, mixin=GivesUp)


class Trusting(StandardStateMap):
    def __init__(self, app, options=None):
        super().__init__(app, options, mixin=Insists)
"""
BEGINNING = "scenario: one command\nservers: 3\n\nelect s1\nclient c1 credit 5 to s1 => ok 5\n"
PATIENT = ("--limit", "time=300")  # a search that finds something ends earlier


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    Path("planted_rules.py").write_text(PLANTED)
    Path("begin.scenario").write_text(BEGINNING)


@pytest.mark.parametrize(
    "words",
    [
        "--mutant knows_no_answers --option sessions=on",
        "--state-map planted_rules.py:Trusting --lost-disks",
        "begin.scenario --mutant ignores_candidate_log",
        "--mutant assumes_followers_are_equal",
        "--mutant reads_at_any_follower --option linearizable_reads=on",
        "--mutant applies_what_has_expired --option sessions=on --option most_sessions=1",
        "--mutant stands_against_its_candidate",
        "--mutant counts_learners --option membership=on",
        "--mutant acknowledges_before_it_is_stored --option async_storage=on",
        "--state-map planted_rules.py:Stuck",
    ],
)
def test_the_written_scenario_fails_with_the_bug_and_passes_without(call, words):
    code, output, errors = call("check", *words.split(), *PATIENT, "--write", "found.scenario")

    assert code == 1
    assert "replay: raftframe replay found.scenario" in output
    assert Path("found.scenario").exists(), errors
    assert call("run", "found.scenario")[0] == 1
    code, output, _ = call("run", "found.scenario", "--mutant", "none")
    assert code == 0, output + Path("found.scenario").read_text()


def test_a_search_that_ends_within_the_core_is_unknown_and_says_what_was_sampled(call):
    code, output, _ = call("check", "--runs", "5", "--seed", "7", "--format", "json")

    report = json.loads(output)
    assert (code, report["verdict"], report["complete"], report["sampling"]["seed"]) == (3, "unknown", False, 7)
    assert "dropped_malformed" in report["sampling"]["never_marked"]
    assert "granted_prevote" not in report["sampling"]["never_marked"]


def test_a_scenario_with_bounds_gets_a_complete_search(call):
    code, output, _ = call("check", "begin.scenario", "--bound", "heartbeats=1", "--format", "json")

    assert (code, json.loads(output)["complete"]) == (0, True)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--seed 1 --bound timeouts=1", "--seed is for random simulation, and --bound is not"),
        ("--without crash", "did you mean"),
        ("begin.scenario --servers 5", "--servers does not go with begin.scenario"),
        ("begin.scenario --lost-disks", "--lost-disks does not go with begin.scenario"),
        ("begin.scenario --mutant applies_nothing", "applies_nothing"),
    ],
)
def test_options_that_do_not_fit_are_refused(call, words, message):
    code, _, errors = call("check", *words.split())

    assert code == 2
    assert message in errors


def test_a_scenario_that_fails_is_no_beginning(call):
    Path("begin.scenario").write_text(BEGINNING + "expect s2 is leader\n")

    code, _, errors = call("check", "begin.scenario")

    assert code == 2
    assert "see `raftframe run begin.scenario`" in errors


def test_explore_without_vary_lets_everything_happen(call):
    Path("open.scenario").write_text(BEGINNING + "explore\n  limit time 300s\n  never s3.term == 4\n")

    code, output, _ = call("run", "open.scenario")

    assert code == 1
    assert "timeout" in output


def test_explore_without_vary_keeps_its_limits_and_passes(call):
    Path("open.scenario").write_text(BEGINNING + "explore\n  limit runs 10, timeouts 0\n  never s3.term == 2\n")

    code, out, _errors = call("run", "open.scenario", "--json")

    (search,) = json.loads(out)["results"][0]["instances"][0]["explorations"]
    assert (code, search["sampled_runs"]) == (0, 10)


@pytest.mark.parametrize(
    ("block", "error"),
    [("vary timeout\n  limit runs 5", "is for an `explore` without `vary`"), ("limit runs 0", "would check nothing")],
)
def test_a_limit_on_runs_that_cannot_hold_is_refused(call, block, error):
    Path("open.scenario").write_text(f"{BEGINNING}explore\n  {block}\n")

    code, out, _errors = call("run", "open.scenario")

    assert (code, error in out) == (1, True)


def test_an_explore_with_too_few_runs_says_so(call):
    Path("open.scenario").write_text(BEGINNING + "explore\n  limit runs 100000, time 1ms\n")

    code, out, _errors = call("run", "open.scenario")

    assert (
        code,
        "crashes 0 of 30; give it more time, with `limit time` or `limit runs`" in " ".join(out.split()),
    ) == (3, True), out


@pytest.mark.parametrize(
    ("feature", "kind", "goal"),
    [
        ("membership", "reconfigure", "s1.last == 3"),
        ("membership", "wipe", "s2.last == 0"),
        ("pipelining", "unreachable, client c1 credit 1", "s1.last == 3"),
    ],
)
def test_a_search_can_vary_the_events_of_an_open_cluster(call, feature, kind, goal):
    text = BEGINNING.replace("servers: 3", f"servers: 3\nrequires: {feature}") + "settle\n"
    ignored = "ignore invariant monotonic_term\n" if kind == "wipe" else ""
    Path("open.scenario").write_text(f"{text}{ignored}reach {goal}\n  vary {kind}\nexpect {goal}\n")

    code, output, errors = call("run", "open.scenario")

    assert code == 0, output + errors
