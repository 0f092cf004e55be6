"""The search near a saved counterexample ends at its limits, says how far it has come, and loses no failure to them."""

from __future__ import annotations

import json
import runpy
import shutil
import sys
import time
from pathlib import Path
from traceback import walk_stack
from types import SimpleNamespace

import pytest

from benchmarks import corpus
from checker.objects.system import ObjectSystem
from checker.raft.simulation import recheck
from checker.simulation import nearby
from scenarios.runner.counterexamples import regression
from scenarios.runner.counterexamples.replay import Replayer

from .round_trips import Case, in_folder, write_files

PROGRAM = """
from checker import ObjectSystem

def spin():
    turns = 0
    while True:
        turns += 1

class Timer:
    def __init__(self, name, node):
        self.ticks = 0

    def tick(self):
        self.ticks += 1
        if self.ticks == SPINS_AT:
            spin()

system = ObjectSystem(["a"], Timer, events={"tick": Timer.tick})

def holds(nodes):
    return nodes["a"].ticks < FAILS_AT
"""
INVARIANT = ("--invariant=program.py:holds", "--bound=tick=9")
RECOVERY = ("--recovered=program.py:holds", "--fairness=tick=none", "--runs=20")
CHECKS = pytest.mark.parametrize("flags", [INVARIANT, RECOVERY], ids=["invariant", "recovery"])


@pytest.fixture
def clock(monkeypatch):
    """A CPU clock that stands still, and passes every limit when `spin` runs or a test sets `is_late`."""
    clock = SimpleNamespace(is_late=False)

    def cpu():
        stacks = map(walk_stack, sys._current_frames().values())
        clock.is_late |= any(frame.f_code.co_name == "spin" for stack in stacks for frame, _ in stack)
        return 1e6 * clock.is_late

    monkeypatch.setattr(nearby, "REAL_CLOCK", SimpleNamespace(cpu=cpu, wall=float))
    return clock


def edited(call, tmp_path, flags, *, fails_at=10**6, spins_at=0):
    """Save a failure at the second tick, and return the context of a folder with the edited program."""
    with in_folder(tmp_path / "saved", text := f"FAILS_AT, SPINS_AT = 2, 0{PROGRAM}"):
        write_files(call, Case(text, "", ("--workers=1", "--system=program.py:system", *flags)))
    return in_folder(tmp_path / "edited", f"FAILS_AT, SPINS_AT = {fails_at}, {spins_at}{PROGRAM}", tmp_path / "saved")


def result_of(call):
    return json.loads(call("run", "found.scenario", "--json")[1])["results"][0]["instances"][0]


@CHECKS
def test_a_whole_search_is_counted_and_causes_no_warning(call, tmp_path, clock, flags):
    with edited(call, tmp_path, flags):
        result = result_of(call)

    assert (result["verdict"], result["nearby"]["cut_by"], result["warnings"]) == ("pass", None, [])
    assert result["nearby"]["steps"] > result["nearby"]["runs"] > 1


@CHECKS
def test_the_limit_of_time_ends_a_step(call, tmp_path, clock, flags):
    with edited(call, tmp_path, flags, spins_at=3):
        result = result_of(call)

    assert (result["verdict"], result["nearby"]["cut_by"], len(result["warnings"])) == ("pass", "time", 1)
    assert result["steps"] == 2


def test_real_time_ends_the_search_of_a_program_whose_cpu_time_is_not_counted(call, tmp_path, clock):
    nearby.REAL_CLOCK.wall, nearby.REAL_CLOCK.cpu = nearby.REAL_CLOCK.cpu, float

    with edited(call, tmp_path, INVARIANT, spins_at=3):
        result = result_of(call)

    assert (result["verdict"], result["nearby"]["cut_by"]) == ("pass", "time")


@pytest.mark.parametrize(
    ("edit", "code", "is_cut"), [({}, 0, False), ({"spins_at": 3}, 0, True), ({"fails_at": 3}, 1, False)]
)
def test_the_replay_of_a_trace_about_recovery_has_the_limit_too(call, tmp_path, clock, edit, code, is_cut):
    with edited(call, tmp_path, RECOVERY, **edit):
        found, out, errors = call("replay", "found.json")

    assert (found, "limit of time" in " ".join(out.split())) == (code, is_cut), out + errors


def test_a_pytest_file_warns_of_a_cut_search(call, tmp_path, monkeypatch, clock):
    with edited(call, tmp_path, INVARIANT, spins_at=3), pytest.warns(UserWarning, match="limit of time"):
        monkeypatch.syspath_prepend(Path.cwd())
        sys.modules.pop("program", None)
        next(test for name, test in runpy.run_path("test_found.py").items() if name.startswith("test_"))()
    sys.modules.pop("program", None)


def test_a_run_beyond_the_limit_of_steps_is_not_counted(call, tmp_path, monkeypatch):
    monkeypatch.setattr(regression, "MOST_JUDGED_STEPS", 0)

    with edited(call, tmp_path, RECOVERY):
        result = result_of(call)

    assert (result["verdict"], result["nearby"]["cut_by"], result["nearby"]["runs"]) == ("pass", "steps", 0)


@CHECKS
def test_the_saved_run_has_no_limit(call, tmp_path, monkeypatch, flags):
    monkeypatch.setattr(nearby, "MOST_CPU_S", -1)

    with edited(call, tmp_path, flags, fails_at=2):
        result = result_of(call)

    assert (result["verdict"], result["nearby"]) == ("fail", None)


@pytest.mark.parametrize(
    ("flags", "owner", "name"),
    [(INVARIANT, Replayer, "follow"), (RECOVERY, recheck, "counterexample_of")],
    ids=["invariant", "recovery"],
)
def test_a_failure_is_confirmed_after_the_time_is_up(call, tmp_path, monkeypatch, clock, flags, owner, name):
    confirm = getattr(owner, name)

    def confirm_late(*arguments):
        clock.is_late = True
        time.sleep(0.2)  # an alarm that is on rings meanwhile
        return confirm(*arguments)

    with edited(call, tmp_path, flags, fails_at=3):
        monkeypatch.setattr(owner, name, confirm_late)
        result = result_of(call)

    assert clock.is_late and (result["verdict"], result["nearby"]["cut_by"]) == ("fail", None)


@pytest.mark.parametrize(("peer", "code"), [("s3", 0), ("s4", 1)])
def test_a_line_that_names_its_failed_call_tries_no_other(call, monkeypatch, peer, code):
    """Each other outcome would replay the server. A name that no call has is still an error."""
    shutil.copytree(Path(corpus.__file__).with_name("programs") / "raft_retries", ".", dirs_exist_ok=True)
    lines = f"timeout s1\nevent fail_call s1 (connect to {peer})\n"
    Path("a.scenario").write_text(f"scenario: a call fails\nsystem: adapter.py:raft\n\n{lines}")
    further, events = ObjectSystem._further_outcomes, []
    monkeypatch.setattr(ObjectSystem, "_further_outcomes", lambda *given: events.append(given[2]) or further(*given))
    call("run", "a.scenario", "--to=4")  # the smoke test fails calls too
    events.clear()

    found, out, errors = call("run", "a.scenario")

    assert found == code, out + errors
    assert any(getattr(event, "kind", "") == "fail_call" for event in events) == bool(code)
