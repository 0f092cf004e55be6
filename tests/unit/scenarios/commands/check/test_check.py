"""`raftframe check`, beyond a verdict: what was covered, goals, limits, and Ctrl-C."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from checker.engine.search_clock import SearchClock
from checker.engine.watchdog import SearchProgress
from scenarios.commands.common import progress_line
from tests.clocks import ticking_clock
from tests.unit.scenarios.commands.calling import Call

ROOT = Path(__file__).parents[5]
COUNTERS = """
from checker import EventKind, Step


class Counters:
    actors = ("a", "b")
    local_kinds = (EventKind("go", budget="goes"), EventKind("leap", budget="leaps"))

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        return Step(state + 1, marks=("counted",)) if event.kind == "go" else None


def three(states):
    return states["a"] == 3


def a_below_2(states):
    return "a is 2" if states["a"] >= 2 else None


def b_below_1(states):
    return "b is 1" if states["b"] >= 1 else None
"""
OWN = ("check", "--system", "counters.py:Counters")


def test_coverage_is_printed(call: Call, tmp_path: Path) -> None:
    """The report counts distinct steps by event and mark, with the first depth, and warns of events that never
    happened.
    """
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")

    code, out, _ = call(*OWN, "--bound", "goes=2", "--bound", "leaps=1", "--coverage")

    assert code == 0
    rows = [line.split() for line in out.splitlines()]
    assert ["mark", "counted", "4", "1"] in rows and ["event", "go", "4", "1"] in rows
    assert "warning: never possible, although allowed: leap" in out


def test_a_forgotten_budget_is_named_if_nothing_happens(call: Call, tmp_path: Path) -> None:
    """`leap` is allowed, and only possible after `go`."""
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")

    _code, out, _ = call(*OWN, "--bound", "leaps=1")

    assert "warning: nothing has happened: no budget for go; give one, as in goes=2" in out


def test_a_goal_is_reached_by_the_shortest_run(call: Call, tmp_path: Path) -> None:
    """The run is shown; a goal that nothing leads to fails, and one beyond a limit is unknown."""
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")
    aim = ("--goal", "counters.py:three")

    reached = call(*OWN, "--bound", "goes=4", *aim)
    impossible = call(*OWN, "--bound", "goes=2", *aim)
    cut = call(*OWN, "--bound", "goes=4", "--limit", "depth=2", *aim)

    assert reached[0] == 0 and "reach three" in reached[1]
    assert impossible[0] == 1 and "was not reached: nothing leads to it" in impossible[1]
    assert cut[0] == 3 and "counters.py:three was not reached\n" in cut[1]


def test_going_on_finds_each_broken_property(call: Call, tmp_path: Path) -> None:
    """The first violation ends a search, unless it is told to keep going: then each is found by its shortest run."""
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")
    both = ("--invariant", "counters.py:a_below_2", "--invariant", "counters.py:b_below_1", "--json")

    first = json.loads(call(*OWN, "--bound", "goes=3", *both)[1])
    every = json.loads(call(*OWN, "--bound", "goes=3", *both, "--keep-going")[1])

    assert [(one["property"], one["steps"]) for one in first["violations"]] == [("b_below_1", 1)]
    assert [(one["property"], one["steps"]) for one in every["violations"]] == [("b_below_1", 1), ("a_below_2", 2)]
    assert every["complete"] and every["never_enabled"] == []


NOISY = """
import logging

from checker.objects import ObjectSystem


class Key:  # it is hashed while a set is read, which reads its name
    name = "one"

    def __hash__(self):
        return hash(self.name)


class Node:
    def __init__(self):
        self.keys = {Key()}

    def go(self):
        print("going")
        logging.getLogger("noisy").warning("going")


noisy = ObjectSystem(("a",), lambda _name, _node: Node(), events={"go": Node.go})


def has_no_key(nodes):
    return not nodes["a"].keys
"""


def test_output_of_the_steps_is_discarded(call: Call, tmp_path: Path) -> None:
    (tmp_path / "noisy.py").write_text(NOISY, encoding="utf-8")

    printed = call(
        "check", "--system", "noisy.py:noisy", "--invariant", "noisy.py:has_no_key", "--bound", "go=2", "--json"
    )

    assert json.loads(printed[1])["verdict"] == "fail"
    assert "going" not in "".join(map(str, printed))


def test_memory_is_a_limit(call: Call) -> None:
    """A search that would take more than it may is cut, and says by what."""
    code, out, _ = call("check", "--bound", "timeouts=3", "--bound", "commands=2", "--limit", "memory=1")

    assert code == 3
    assert "cut by max_memory_bytes" in out


def test_ctrl_c_ends_with_what_was_found() -> None:
    """A search that would take hours ends at once, with its counts, as unknown."""
    words = ["check", "--bound", "timeouts=6", "--bound", "commands=4", "--bound", "crashes=2"]
    code = (
        "import checker.engine.watchdog as watch, os, signal, sys; from scenarios.cli import main\n"
        "import scenarios.commands.processes.signals as signals; signals.CTRL_C_S = 600\n"
        "check = watch.Watchdog.check_limits\n"
        "def press(self, *given):\n"
        "    watch.Watchdog.check_limits = check\n"
        "    os.kill(os.getpid(), signal.SIGINT)\n"
        "    return check(self, *given)\n"
        "watch.Watchdog.check_limits = press\n"
        f"sys.argv = ['raftframe', *{words}]; main()\n"
    )

    ended = subprocess.run(
        [sys.executable, "-c", code],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )

    assert ended.returncode == 3, ended.stderr
    assert "unknown: part of the space, cut by interrupted" in ended.stdout
    assert "press Ctrl-C again to quit without them" in ended.stderr


@pytest.mark.parametrize(
    ("expected", "told"),
    [
        (None, "70,000 states, 35,000/s, depth 9, frontier 400, 2 s"),
        (250_000, "70,000 states of about 250,000, 35,000/s, depth 9, frontier 400, 2 s"),
        (10**90, "70,000 states, 35,000/s, depth 9, frontier 400, 2 s"),
    ],
)
def test_progress_is_one_short_line(expected: int | None, told: str) -> None:
    """With an estimate if there is one that tells anything: early on it may have a hundred digits."""
    progress = SearchProgress(
        states=70_000, states_per_second=35_000.0, depth=9, left=400, seconds=2.0, expected=expected
    )

    assert progress_line(progress) == told


def test_a_search_goes_on_from_its_checkpoint(call: Call) -> None:
    """Cut, and gone on with, it comes to what it comes to in one go; without a folder it is refused."""
    words = ("check", "--bound", "timeouts=2", "--bound", "terms=1", "--reduce", "none", "--json")
    kept = ("--checkpoint", "kept", "--checkpoint-every", "0")

    cut = json.loads(call(*words, "--limit", "depth=4", *kept)[1])
    whole = json.loads(call(*words, *kept, "--resume")[1])
    at_once = json.loads(call(*words)[1])
    code, _, errors = call(*words, "--resume")

    assert cut["limits_hit"] == ["max_depth"] and whole["complete"]
    told = ("states", "transitions", "depth", "deadlocks", "distinct_steps", "marks", "first_depth")
    assert {name: whole[name] for name in told} == {name: at_once[name] for name in told}
    assert code == 2 and "--resume needs --checkpoint" in errors


@pytest.fixture
def ticking_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("checker.engine.search_clock.REAL_CLOCK", SearchClock.of(ticking_clock(0.002)))


@pytest.mark.usefixtures("ticking_time")
def test_limits_rise_until_something_is_found(call: Call) -> None:
    """The smallest space that shows a bug is named, and the counterexample is of it."""
    words = ("check", "--bound", "timeouts=1", "--limit", "time=60", "--deepen", "--mutant", "votes_for_everybody")

    code, out, errors = call(*words, "--write", "found.scenario")

    assert code == 1
    rounds = [line.partition(":")[0] for line in errors.splitlines()]
    assert rounds == ["pass within timeouts=1", "fail within timeouts=2"]
    assert "one_vote_per_term violated after step 3" in out
    assert "raftframe check --bound timeouts=2 --mutant" in Path("found.scenario").read_text(encoding="utf-8")


@pytest.mark.usefixtures("ticking_time")
def test_limits_rise_until_the_time_is_up(call: Call, tmp_path: Path) -> None:
    """The last complete space passes and is named. A round that was cut does not change that."""
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")

    code, out, errors = call(*OWN, "--bound", "goes=2", "--limit", "time=1", "--deepen", "--json")

    passed = [line for line in errors.splitlines() if line.startswith("pass within goes=")]
    assert code == 0 and len(passed) >= 3
    assert f"{json.loads(out)['states']:,} states" in passed[-1]


def test_deepen_is_refused_where_bounds_cannot_rise(call: Call) -> None:
    """Without a limit on time it would never end; checkpoints are of one space, and walks never see a whole one."""
    forever = call("check", "--bound", "timeouts=1", "--deepen")
    kept = call("check", "--bound", "timeouts=1", "--limit", "time=9", "--deepen", "--checkpoint", "kept")

    walking = call("check", "--bound", "timeouts=1", "--limit", "time=9", "--deepen", "--walks", "9")

    assert forever[0] == kept[0] == walking[0] == 2
    assert "add --limit time=SECONDS" in forever[2] and "leave one of them out" in kept[2]
    assert "--walks and --deepen are for different searches: leave one of them out" in walking[2]


def test_random_walks_find_and_repeat(call: Call) -> None:
    """A planted bug is found by walking, shortened, and the command that finds it again is told."""
    words = ("check", "--bound", "timeouts=3", "--mutant", "counts_stale_votes", "--walks", "20000", "--swarm")

    code, out, _ = call(*words, "--write", "found.scenario")
    again = call(*words)

    assert code == 1 and "election_safety violated after step 7" in out
    assert again[1].partition("fail:")[0] == out.partition("fail:")[0]
    assert "--walks 20000 --walk-length 100 --walk-seed 0 --swarm" in Path("found.scenario").read_text(encoding="utf-8")


def test_the_chance_of_a_collision_is_printed(call: Call, tmp_path: Path) -> None:
    """Two words for any two of the states; with --exact there is nothing to be said but that."""
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")
    space = (*OWN, "--bound", "goes=50", "--reduce", "none")

    assert "fingerprints" not in call(*space)[1]
    _code, hashed, _ = call(*space, "-v")
    _code, exact, _ = call(*space, "--exact", "-v")
    _code, as_json, _ = call(*space, "--json")

    told = json.loads(as_json)
    assert told["collision_probability"] == told["states"] ** 2 / 2**65
    assert "64-bit fingerprints: the chance that a state was missed" in hashed
    assert "is less than 1 in 20,000,000,000,000\n" in hashed
    assert "whole states were compared" in exact and "fingerprints" not in exact


def test_a_search_spills(call: Call, tmp_path: Path) -> None:
    """The report is the same, and says what was on disk; the folder is empty afterwards."""
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")
    space = (*OWN, "--bound", "goes=60", "--reduce", "none")
    spill = ("--spill", str(tmp_path / "spill"))

    code, out, _ = call(*space, *spill, "--spill-above", "1")
    _code, in_memory, _ = call(*space)
    _code, as_json, _ = call(*space, *spill, "--json")

    assert code == 0
    headlines = {re.sub(r" \([\d.]+ s\)$", "", text.splitlines()[0]) for text in (out, in_memory)}
    assert len(headlines) == 1
    assert "at most 0 MiB were on disk" in out and "on disk" not in in_memory
    assert json.loads(as_json)["disk_bytes"] > 0
    assert not list((tmp_path / "spill").iterdir())


def test_spilling_where_nothing_can_be_written(call: Call, tmp_path: Path) -> None:
    """Mistakes are told before the search, with the option or the folder."""
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")
    space = (*OWN, "--bound", "goes=5", "--reduce", "none")

    no_folder, _, about_option = call(*space, "--spill-above", "5")
    no_place, _, about_folder = call(*space, "--spill", str(tmp_path / "counters.py"))

    assert (no_folder, no_place) == (2, 2)
    assert "--spill-above needs --spill FOLDER" in about_option
    assert "counters.py: nothing can be written there: File exists" in about_folder


def test_a_bug_of_timers_is_no_silent_pass(call: Call) -> None:
    """The default properties ignore timers, so the report names the rule that finds the bug."""
    code, out, _ = call("check", "--bound", "timeouts=1", "--servers", "2", "--mutant", "stands_against_its_candidate")

    assert code == 0
    assert "only changes timers: check it with checker.votes_restart_the_timer" in out


@pytest.mark.parametrize(("first", "warnings"), [("a", 2), ("b", 0)])
def test_a_repeated_flag_warns_of_the_value_that_it_replaces(first, warnings, call, tmp_path):
    (tmp_path / "counters.py").write_text(COUNTERS, encoding="utf-8")
    flags = "--write", f"{first}.scenario", "--write=b.scenario", f"--html={first}.html", "--html=b.html"

    code, _, errors = call(*OWN, "--bound=goes=1", "--limit=depth=9", "--limit=states=99", *flags)

    assert (code, errors.count("takes one value")) == (0, warnings)
    assert ("warning: --write takes one value: b.scenario replaces a.scenario" in errors) == bool(warnings)
