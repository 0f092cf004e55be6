"""`raftframe check --eventually`: for your own system, and for the recovery of Raft."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.unit.scenarios.commands.calling import Call

from .pytest_runs import pytest_on

ASKERS = """
from checker import AlwaysEventually, EventKind, Step


class Askers:
    actors = ("a", "b")
    local_kinds = (EventKind("ask"),)

    def initial(self, actor):
        return "idle"

    def step(self, actor, state, event):
        return Step("waiting") if state == "idle" else None


def a_waits(states):
    return states["a"] == "waiting"


def a_is_idle(states):
    return states["a"] == "idle"


a_gets_answers = AlwaysEventually(a_is_idle)
"""
RAFT = ("check", "--servers", "2", "--eventually")


@pytest.mark.parametrize(
    ("options", "verdict"),
    [
        (("--eventually", "askers.py:a_waits"), "pass"),
        (("--eventually", "askers.py:a_waits", "--fairness", "ask=none"), "fail"),
        (("--eventually", "askers.py:a_gets_answers"), "fail"),
    ],
)
def test_conditions_and_properties_are_found_by_name(
    call: Call, tmp_path: Path, options: tuple[str, ...], verdict: str
) -> None:
    (tmp_path / "askers.py").write_text(ASKERS, encoding="utf-8")

    _code, out, _ = call("check", "--system", "askers.py:Askers", *options, "--json")

    assert json.loads(out)["verdict"] == verdict


def test_an_event_without_a_budget_has_no_bound(call: Call, tmp_path: Path) -> None:
    (tmp_path / "askers.py").write_text(ASKERS, encoding="utf-8")

    code, _, err = call(
        "check", "--system", "askers.py:Askers", "--eventually", "askers.py:a_waits", "--bound", "ask=2"
    )

    assert code == 2 and "the system gives this event no budget" in err


def test_a_loop_is_written_as_a_test_and_as_a_trace(call: Call) -> None:
    """The test fails while a waits for ever, and the trace can be replayed."""
    code = Path("askers.py")
    code.write_text(ASKERS, encoding="utf-8")
    options = ("--system", "askers.py:Askers", "--eventually", "askers.py:a_waits", "--fairness", "ask=none")
    call("check", *options, "--write", "test_found.py", "--trace", "found.json")

    replayed = call("replay", "found.json")
    before = pytest_on("test_found.py")
    code.write_text(ASKERS.replace('return "idle"', 'return "waiting"'), encoding="utf-8")
    after = pytest_on("test_found.py")

    assert replayed[0] == 1 and "a_waits never holds" in replayed[1]
    assert before[0] == 1 and "a_waits never holds" in before[1]
    assert after[0] == 0 and "warning" not in after[1]


def test_a_cluster_that_never_has_a_leader_is_shown_with_its_loop(call: Call) -> None:
    """The scenario fails while the loop exists. With the correct rules, the same lines lead to a leader."""
    code, out, _errors = call(
        *RAFT, "leader", "--option", "check_quorum=on", "--mutant", "sticks_to_no_leader", "--write", "x.scenario"
    )

    assert code == 1
    assert "repeat forever" in out
    text = Path("x.scenario").read_text(encoding="utf-8")
    assert "\ntry repeat forever\n  try timeout s1 " in text
    assert "while these steps repeat forever" in call("run", "x.scenario")[1]
    assert call("run", "x.scenario", "--mutant", "none")[0] == 0


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("lead",), "did you mean 'leader'"),
        (("leader", "--bound", "timeouts=2"), "all timers fire"),
        (("leader", "--option", "snapshots=on"), "without the option snapshots"),
        (("leader", "--invariant", "own.py:rule"), "--invariant has no effect on --eventually leader"),
        (("leader", "--network", "fifo"), "--network has no effect"),
    ],
)
def test_wrong_options_are_refused(call: Call, options: tuple[str, ...], message: str) -> None:
    code, _, errors = call(*RAFT, *options)

    assert code == 2
    assert message in errors
