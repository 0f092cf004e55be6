"""The line `recovers` runs the recovery check of a random simulation, and views fold its steps."""

import pytest

from checker.raft.simulation.guide import RaftGuide
from checker.simulation.guide import Inconclusive, Stuck
from checker.views import render_html, render_text
from raftframe import StandardStateMap
from scenarios.runner.files import run_file


class OnlyS3Commits:
    def may_commit(self, state, index):
        return state.identity == "s3" and super().may_commit(state, index)


class Rules(StandardStateMap):
    def __init__(self, app, options=None):
        super().__init__(app, options, mixin=OnlyS3Commits)


@pytest.fixture
def run(tmp_path):
    def run(lines, header=f"state_map: {__name__}:Rules"):
        path = tmp_path / "stuck.scenario"
        path.write_text(f"scenario: stuck\nformat: 3\nservers: 3\n{header}\n\n{lines}\n")
        result = run_file(path)
        assert not result.errors, result.errors
        return result.instances[0]

    return run


@pytest.mark.parametrize("header", ["", "system: examples.small_raft:raft"])
def test_it_ends_every_fault_and_leaves_the_state_unchanged(run, header):
    result = run("elect s1\ncrash s2\nisolate s1\npause s3\nrecovers\nexpect s2 is crashed", header)

    assert (result.verdict, result.warnings) == ("pass", ())


@pytest.mark.parametrize(("words", "verdict"), [("", "pass"), ("without s1", "pass"), ("without leader", "fail")])
def test_a_server_can_stay_down(run, words, verdict):
    assert run(f"elect s3\nsettle\nrecovers {words}").verdict == verdict


def test_a_server_that_the_majority_needs_takes_part_with_a_warning(run):
    result = run("elect s3\nsettle\nreconfigure remove s1\nsettle\nrecovers without s2", "options: membership=on")

    assert "s2 has taken part" in str(result.warnings[0])


def test_the_recovery_phase_is_folded_in_each_view(run):
    result = run("timeout s1\nrecovers")

    text = render_text(result.trace)
    assert str(result.signature_of(result.cause)) == "recovers [waits for commit]"
    assert "steps 2 to " in text
    assert ("deliver RequestVote " in text, "deliver AppendEntries" in text) == (False, True)
    assert '"recovery":[[2,' in render_html(result.trace)
    assert "recovery phase, steps 1 to" in "".join(result.failure_texts())


def test_a_check_without_a_result_does_not_pass(run, monkeypatch):
    def never_settles(*_):
        raise Inconclusive

    monkeypatch.setattr(RaftGuide, "recovery_problem", never_settles)

    assert run("recovers").verdict == "unknown"


def test_a_warning_fails_only_strictly(run, monkeypatch):
    monkeypatch.setattr(RaftGuide, "recovery_problem", lambda *_: Stuck("leader", "slow", (0, 0), is_excused=True))

    plain, strict = run("recovers"), run("recovers strictly")

    assert (plain.verdict, len(plain.warnings), strict.verdict) == ("pass", 1, "fail")


def test_an_explore_block_writes_a_scenario_that_fails(run, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    run('elect s1\nexplore\n  limit runs 5\n  on violation write "found"')

    (written,) = (tmp_path / "found").iterdir()
    assert run_file(written).instances[0].cause.check == "recovers"
