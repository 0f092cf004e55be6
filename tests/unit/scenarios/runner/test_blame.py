"""Tests the step that a run blames: the one in which a property broke first, in the run that a search found."""

from __future__ import annotations

from checker.traces.trace import StepKind
from scenarios.runner import InstanceResult

from .support import fails, run

FORGETFUL = "servers: 3\nstate_map: forgets_vote_on_restart\n"
TWO_VOTES = "timeout s1\ntimeout s2\ndeliver RequestVote s1 -> s3\ncrash s3\nrestart s3\n"
STALE = "servers: 3\nstate_map: counts_stale_votes\n"
RACE = "explore the race\n  vary deliver, timeout\n  limit timeouts 2"


def _violations(result: InstanceResult) -> list[tuple[str, int]]:
    assert result.trace is not None
    return [(one.property, one.step) for one in result.trace.violations]


def test_the_step_in_which_a_property_broke_is_marked() -> None:
    """`settle` takes many steps, and an early one of them breaks the property."""
    result = fails(f"{TWO_VOTES}settle", "one_vote_per_term", header=FORGETFUL)

    failure, trace = result.failures[0], result.trace
    assert trace is not None and trace.violation is not None
    assert failure.step == trace.violation.step < result.steps
    broken = trace.steps[failure.step - 1]
    assert (broken.kind, broken.actor, "granted_vote" in broken.marks) == (StepKind.DELIVER, "s3", True)
    told = str(failure).partition("steps up to step")[2].splitlines()
    assert told[0].startswith(f" {failure.step}, which violated it, of {result.steps}")
    steps = [line for line in told if line.lstrip(" =").startswith("step ")]
    assert steps[-1].lstrip(" =").startswith(f"step {failure.step} ")


def test_an_expected_property_names_the_step_that_broke_it() -> None:
    """Not the last one; and the trace tells of it once."""
    result = run(f"{TWO_VOTES}settle\nexpect one_vote_per_term", header=FORGETFUL)

    assert {failure.step for failure in result.failures if failure.check == "one_vote_per_term"} == {
        result.failures[0].step
    }
    assert [name for name, _ in _violations(result)].count("one_vote_per_term") == 1


def test_a_property_comes_before_an_expectation() -> None:
    """The trace is about the property, and has the rest in the order of the steps."""
    steps = f"expect s1.term == 7\n{TWO_VOTES}expect s1.term == 8\ndeliver RequestVote s2 -> s3\nexpect s1.term == 9"
    result = run(steps, header=FORGETFUL)

    assert result.trace is not None and result.trace.violation is not None
    assert result.trace.violation.property == "one_vote_per_term"
    assert _violations(result) == [("expect", 0), ("expect", 5), ("one_vote_per_term", 6), ("expect", 6)]


def test_a_failed_expectation_tells_what_was_expected_and_why() -> None:
    """Beside what is there: in the trace, so in every view."""
    steps = 'let before = s1.term\nelect s1\nexpect s1.term == $before because "nothing was to change"'
    result = fails(steps, "expect", "s1.term is 1, not 0")

    assert result.trace is not None and result.trace.violation is not None
    assert result.trace.violation.reason == "s1.term is 1, not 0 (because: nothing was to change)"


def test_each_kind_of_condition_tells_both_values() -> None:
    """The one that is there, and the one that should be."""
    for condition, told in {
        "s1.term >= 5": "s1.term is 1, not >= 5",
        "s1.term != 1": "s1.term is 1, and should not be",
        "s1 is follower": "s1 is leader, not follower",
        "s1.log contains 7": "s1.log is [1], without 7",
        "s1.log starts [2]": "s1.log is [1], and does not start with [2]",
    }.items():
        fails(f"elect s1\nexpect {condition}", "expect", told)


def test_a_wrong_answer_is_marked_where_it_was_given() -> None:
    """Linearizability is judged at the end; the step is the one in which the client was told."""
    header = "servers: 3\nrequires: linearizable_reads\nstate_map: reads_at_any_follower\napp: bank\n"
    steps = "elect s1\nsettle\nclient c1 credit 10 to s1 => ok 10\nisolate s3\nclient c1 credit 5 to s1 => ok 15\n"
    result = run(f"{steps}client c2 query to s3\nadvance 1000ms", header=header)

    step = next(failure.step for failure in result.failures if failure.check == "linearizable")
    assert result.trace is not None and step < result.steps
    assert any("c2#" in output for output in result.trace.steps[step - 1].outputs)


def test_the_trace_of_a_failed_exploration_is_the_run_that_it_found() -> None:
    """From the first step of the scenario to the one that breaks the property, in one numbering."""
    result = fails(f"timeout s1\ntimeout s2\n{RACE}", "election_safety", header=STALE)

    trace = result.trace
    assert trace is not None and trace.violation is not None
    assert (len(trace.steps), trace.violation.step, result.failures[0].step) == (8, 8, 8)
    assert [step.line for step in trace.steps] == [5, 6, 7, 7, 7, 7, 7, 7]
    assert trace.steps[-1].actor is not None
    assert trace.steps[-1].after[trace.steps[-1].actor]["role"] == "leader"
    sent = {letter.number: letter for step in trace.steps for letter in step.sent}
    assert len(sent) == sum(len(step.sent) for step in trace.steps)
    for step in trace.steps[2:]:
        assert step.message is None or sent[step.message].target == step.actor


def test_a_run_goes_on_after_a_failed_exploration() -> None:
    """Later steps are in the log that `--check-determinism` compares, but not in the trace of the violation."""
    result = run(f"timeout s1\ntimeout s2\n{RACE}\ntimeout s3\nexpect s3.term == 7", header=STALE)

    assert len([line for line in result.log if "TraceStep(" in line]) == result.steps == 3
    assert _violations(result) == [("election_safety", 8)]


def test_a_failed_expectation_shows_the_first_message_that_left_its_field_unchanged() -> None:
    beats = "heartbeat s1\nsettle\n" * 6

    report = fails(f"elect s1\n{beats}expect s3 is leader", "expect", header="servers: 3\n").report()

    assert "▸" in report and report.count("AppendEntries s1 -> s3") == 2
