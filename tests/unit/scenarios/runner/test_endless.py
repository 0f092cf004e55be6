"""`repeat forever`: runs that never end, and the files of those that a search has found."""

from __future__ import annotations

from pathlib import Path

import pytest

from scenarios.runner import run_file

from .support import fails, passes, run

STICKY = "servers: 2\noptions: check_quorum=on, noop=off\nstate_map: sticks_to_no_leader\n"
LIVELOCK = "timeout s1 s2\nsettle\nrepeat forever\n  timeout s1\n  settle\n  timeout s2\n  settle\n"


def test_steps_repeat_for_ever_if_only_terms_grow() -> None:
    """Then `eventually` is about these steps, and the trace has them as a loop."""
    result = passes(f"{LIVELOCK}eventually s1 is candidate\neventually always no leader", header=STICKY)
    fails(f"{LIVELOCK}eventually some leader", "eventually", "never holds while these steps repeat", header=STICKY)

    assert result.trace is not None
    assert (result.trace.loop, len(result.trace.steps)) == (6, 11)


def test_a_condition_that_holds_now_and_then_does_not_last() -> None:
    steps = "elect s1\nsettle\nrepeat forever\n  pause s1\n  resume s1\n  heartbeat s1\n  settle\n"

    fails(f"{steps}eventually always s1 is running", "eventually", "it is false infinitely often")
    passes(f"{steps}eventually s1 is running")


@pytest.mark.parametrize(
    ("steps", "reason"),
    [
        ("repeat forever\n  timeout s1\n  settle", "after them, s1.role is leader, not follower"),
        ("elect s1\nsettle\nrepeat forever\n  heartbeat s1", "other messages are in flight"),
        ("repeat forever\n  try deliver any", "no server has taken a step"),
        ("elect s1\nsettle\ncut s1 | s2\nrepeat forever\n  advance 60ms", "time passes in these steps"),
        ("elect s1\nsettle\nrepeat forever\n  heartbeat s1\n  settle\nexpect s1 is leader", "only `eventually`"),
        ("elect s1\nsettle\nrepeat forever\n  heartbeat s1\n  settle\neventually quiet", "only the servers can"),
        (
            "elect s1\nsettle\nrepeat forever\n  heartbeat s1\n  settle\neventually one leader within 1s",
            "leave `within`",
        ),
    ],
)
def test_an_impossible_loop_is_an_error(steps: str, reason: str) -> None:
    fails(steps, "action", reason)


def test_steps_that_do_not_repeat_can_be_tried() -> None:
    """The run goes on after them, with time and timers."""
    passes("try repeat forever\n  timeout s1\n  settle\neventually always s1 is leader\nexpect s1.term == 1")


@pytest.mark.parametrize(
    ("search", "last_lines"),
    [
        ("settle\nexplore\n  vary deliver, timeout\n  eventually always {}", "eventually always some leader\n"),
        ("settle\nexplore\n  vary deliver, timeout\n  whenever no leader eventually {}", "eventually some leader\n"),
        ("explore\n  vary deliver\n  eventually {}", "settle\nexpect some leader\n"),
    ],
)
def test_a_search_writes_a_run_that_never_ends(
    search: str, last_lines: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The file fails like the search, and passes with the correct rules."""
    monkeypatch.chdir(tmp_path)
    result = run(f'timeout s1\n{search.format("some leader")}\n  on violation write "found"', header=STICKY)
    assert "`some leader`" in str(result.failures[0])

    (written,) = tmp_path.glob("found/*")

    assert written.read_text(encoding="utf-8").endswith(last_lines)
    assert not run_file(written).ok
    assert run_file(written, state_map="none").ok
