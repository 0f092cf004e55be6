"""A failed scenario ends soon, and has the verdict that the whole run would have."""

import json
from functools import partial
from pathlib import Path

import pytest
from attrs import field, frozen

from checker import Deliver, EventKind, Invariant, ObjectSystem, RaftAdapter, Send, Step
from examples import small_raft
from scenarios.runner import waiting
from scenarios.runner.run import STEPS_AFTER_VIOLATION
from tests.unit.scenarios.runner.support import fails, passes, run


@frozen
class Count:
    value: int = 0
    hidden: int = field(default=0, eq=False)


class Ring:
    """Passes a ball back and forth. *change* returns the possible states of the actor that gets it."""

    actors = ("a", "b")
    local_kinds = (EventKind("serve", "serves"),)

    def __init__(self, change):
        self.change = change

    def initial(self, actor):
        return Count()

    def step(self, actor, state, event):
        states = self.change(state) if isinstance(event, Deliver) else [state]
        sends = (Send("b" if actor == "a" else "a", "Ball"),)
        return tuple(Step(after, sends, choice=str(number or "")) for number, after in enumerate(states))


class FailsToWrite(small_raft.Server):
    def write(self):
        if self.role != "leader":
            return False
        raise ValueError("the disk is full")


def _with_writes(names):
    return ObjectSystem(
        names,
        make=lambda name, node: FailsToWrite(name, names, node.send),
        on_message=FailsToWrite.receive,
        events={"tick": FailsToWrite.tick, "command": FailsToWrite.propose, "write": FailsToWrite.write},
        unbounded=["write"],
    )


cyclic = Ring(lambda state: [Count((state.value + 1) % 7)])
growing = Ring(lambda state: [Count(state.value + 1)])
secretive = Ring(lambda state: [Count(state.hidden // 100, state.hidden + 1)])
lucky = Ring(lambda state: [Count(), Count(state.value + 1)])
raising = RaftAdapter(_with_writes, server=small_raft.server, trial=False)
small = small_raft.raft


def _below(name, limit):
    return Invariant(
        name, view=lambda _, state: state.value, check=lambda views, _: None if views["a"] < limit else name
    )


early, late = _below("early", 2), _below("late", 90)


def on(system):
    return f"system: {__name__}:{system}\n"


@pytest.mark.parametrize(
    ("system", "lines"),
    [
        *(
            ("cyclic", f"serve a\n{wait}\nexpect b.value == 9\nstep 3\nexpect a.value == 9")
            for wait in (
                "eventually a.value == 9 within 1003ms",
                "eventually a.value == 9 within 1025ms",
                "eventually a.value == 9 within 401 steps",
                "eventually always a.value != 3 within 2s",
                "run until a.value == 9 within 1s",
            )
        ),
        ("small", "elect s1\neventually s2.term == 9 within 2s\ncrash s1\neventually one leader\nexpect s3.term == 9"),
        ("raising", "timeout s1\neventually s2.term == 9 within 300ms"),
    ],
)
def test_a_wait_that_skips_cycles_has_the_failures_of_the_whole_wait(system, lines, monkeypatch):
    short = run(lines, header=on(system))
    monkeypatch.setattr(waiting, "FIRST_COMPARED_TURN", 10**9)
    whole = run(lines, header=on(system))

    assert short.steps < whole.steps / 2
    assert [(each.line, each.violation.reason) for each in short.failures] == [
        (each.line, each.violation.reason) for each in whole.failures
    ]


@pytest.mark.parametrize(
    ("system", "line"),
    [
        ("secretive", "eventually a.value == 1"),
        ("lucky", "eventually a.value == 7"),
        ("cyclic", "eventually count(Ball) == 150"),
        ("cyclic", "eventually always a.value < 9"),
    ],
)
def test_a_wait_continues_at_states_that_only_look_equal(system, line):
    assert passes(f"serve a\n{line}", header=on(system)).steps > 50


def test_a_later_line_counts_the_messages_of_all_cycles():
    result = run("serve a\neventually a.value == 9 within 1s\nexpect count(Ball) > 190", header=on("cyclic"))

    assert [failure.check for failure in result.failures] == ["eventually"]


def test_a_background_event_that_raises_ends_a_line_without_timers():
    result = fails("timeout s1\nsettle", "no_handler_error", header=on("raising"))

    assert "`write` keeps raising at s1" in str(result.failures[-1])
    assert result.is_bug
    assert result.steps < 60


def _run_growing(call, *flags, header="", invariants=("early", "late")):
    names = ", ".join(f"{__name__}:{name}" for name in invariants)
    Path("own.scenario").write_text(
        f"scenario: own\n{on('growing')}invariant: {names}\n{header}\nserve a\nadvance 1s\n"
    )
    _, output, _ = call("run", "own.scenario", "--json", *flags)
    (result,) = json.loads(output)["results"][0]["instances"]
    return result


def test_the_command_stops_soon_after_a_violation(call):
    result = _run_growing(call)

    (failure,) = result["failures"]
    assert result["steps"] == failure["step"] + STEPS_AFTER_VIOLATION
    assert "the run ends 100 steps later, in line 6" in failure["text"]


def test_a_known_bug_may_come_long_after_another_violation(call):
    assert _run_growing(call, header="known-bug: late; it grows\n")["verdict"] == "known-bug"


def test_a_known_failure_hides_no_later_one(call):
    _run_growing(call, "--record-failures", "known.json", invariants=["early"])

    result = _run_growing(call, "--known-failures", "known.json")

    assert (result["verdict"], result["reason"]) == ("fail", "not in known.json: late [returns 'late']")


@pytest.mark.parametrize("flags", [("--record-failures", "known.json"), ("--to", "6"), ("--update",)])
def test_a_flag_that_needs_the_whole_run_gets_it(call, flags):
    assert [failure["check"] for failure in _run_growing(call, *flags)["failures"]] == ["early", "late"]


class CannotRestart(small_raft.Server):
    def __init__(self, *given):
        super().__init__(*given)
        if self.log:
            raise ValueError("the log is unreadable")


def cannot_restart():
    return RaftAdapter(partial(small_raft.cluster, program=CannotRestart), server=small_raft.server, trial=False)


@pytest.mark.parametrize("lines", ["crash s1\nrestart s1", "restart s1"])
def test_the_command_stops_at_a_restart_that_raises(call, lines):
    header = f"scenario: own\nformat: 3\nsystem: {__name__}:cannot_restart\n"
    Path("own.scenario").write_text(f"{header}\nelect s1\nclient c1 write to s1 as x => ok\n{lines}\nelect s1\n")

    code, output, errors = call("run", "own.scenario")

    assert code == 1 and "the log is unreadable" in output, output + errors
    assert "leads already" not in output
