"""`eventually` and `whenever` in `explore`: what happens on every fair run from a point of a scenario."""

from __future__ import annotations

import pytest

from scenarios.runner import Verdict

from .support import fails, passes, run

VOTES = "timeout s1\nexplore\n  vary deliver{}\n  {}"
LOST_LEADER = "elect s1\nsettle\ncrash s1\nexplore\n  vary deliver, timeout\n  {}"
STICKY = "servers: 3\noptions: check_quorum=on\nstate_map: sticks_to_no_leader\n"


@pytest.mark.parametrize(
    "checked",
    ["eventually s1 is leader", "eventually always s1 is leader", "whenever s2.term == 1 eventually one leader"],
)
def test_messages_arrive_in_the_end(checked: str) -> None:
    """In every order. Whatever is not delivered yet will be."""
    result = passes(VOTES.format("", checked))

    assert result.explorations[0].complete and result.steps == 1


def test_a_loss_may_happen_and_a_timeout_need_not() -> None:
    """Events with a limit happen at most so often."""
    fails(
        VOTES.format(", drop\n  limit drops 2", "eventually s1 is leader"),
        "eventually (line 8)",
        "`s1 is leader` never",
    )
    fails(
        "explore\n  vary timeout\n  limit timeouts 1\n  eventually s1 is candidate", "eventually (line 7)", "need not"
    )


def test_the_reason_and_the_end_of_the_run_are_shown() -> None:
    result = fails(VOTES.format("", 'eventually s2 is leader because "it is up"'), "eventually (line 7)", "it is up")

    assert "nothing changes any more" in str(result.failures[0])
    assert result.trace is not None and result.trace.loop == len(result.trace.steps)


def test_a_cluster_finds_a_new_leader_while_timers_fire_again_and_again() -> None:
    """From the servers as they are: s1 stays down."""
    result = passes(
        LOST_LEADER.format("eventually always s2 s3.leader == leader\n  whenever no leader eventually one leader")
    )
    fails(LOST_LEADER.format("eventually s1 is running"), "eventually (line 9)")

    assert "timers fire repeatedly" in result.explorations[0].notes[0]


def test_a_loop_in_which_only_terms_grow_is_shown() -> None:
    """A server without a majority starts elections for ever."""
    steps = "elect s1\nsettle\ncrash s1 s2\nexplore\n  vary deliver, timeout\n  eventually one leader"

    trace = fails(steps, "eventually (line 9)", "repeat forever").trace

    assert trace is not None and trace.loop is not None
    assert [step.name for step in trace.steps[trace.loop :]][:1] == ["timeout"]


def test_a_livelock_is_shown_with_its_loop() -> None:
    steps = "timeout s1\nsettle\ncrash s1\nexplore\n  vary deliver, timeout\n  eventually one leader"

    result = fails(steps, "eventually (line 11)", "repeat forever", header=STICKY)

    assert result.trace is not None and result.trace.loop is not None
    assert 4 < result.trace.loop < len(result.trace.steps)


def test_paused_servers_and_cut_links_stay_as_they_are() -> None:
    """A paused leader sends no heartbeats, so the others elect a new one."""
    passes("elect s1\nsettle\npause s1\nexplore\n  vary deliver, timeout\n  eventually not s2.leader == s1")
    fails("isolate s1\nisolate s2\nexplore\n  vary deliver, timeout\n  eventually some leader", "eventually (line 8)")


def test_runs_that_a_limit_cuts_are_unknown() -> None:
    result = run(LOST_LEADER.format("limit states 1\n  eventually one leader"))

    assert result.verdict is Verdict.UNKNOWN


@pytest.mark.parametrize(
    ("steps", "way_out"),
    [
        ("explore\n  vary timeout\n  eventually one leader", "without `vary deliver`"),
        ("explore\n  vary deliver, timeout, crash\n  eventually one leader", "give timers a limit"),
        ("explore\n  vary deliver, timeout\n  limit depth 4\n  eventually one leader", "give timers a limit"),
        ("explore\n  vary deliver, timeout s1\n  eventually one leader", "write `vary timeout`"),
        (
            "explore\n  vary deliver, timeout, heartbeat\n  limit timeouts 2\n  eventually one leader",
            "limit heartbeats",
        ),
        ("explore\n  vary deliver, timeout\n  eventually s1.term == 2", "compare `term` with that of another server"),
        ("explore\n  vary deliver, timeout\n  never no leader\n  eventually one leader", "another `explore`"),
        ("timeout s1\nexplore\n  vary deliver, timeout\n  eventually one leader", "write `settle`"),
        ("timeout s1\nexplore\n  vary deliver\n  prune s1 is leader\n  eventually one leader", "write an `explore`"),
        ("timeout s1\nreach s1 is leader\n  vary deliver\n  eventually one leader", "write an `explore`"),
        ("timeout s1\nexplore\n  vary deliver\n  eventually quiet", "only the servers can"),
        ("explore\n  vary deliver, timeout\n  eventually quiet", "only the servers can"),
    ],
)
def test_an_undecidable_block_is_refused_with_the_way_out(steps: str, way_out: str) -> None:
    fails(steps, "action", way_out)
