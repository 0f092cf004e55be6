"""A pass says what it covered, and warns if that is next to nothing."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from checker import (
    Bounds,
    Deliver,
    EmptyPassWarning,
    EventFilter,
    EventKind,
    Full,
    Monitor,
    MonitorMove,
    Reduced,
    Send,
    Step,
    Unbounded,
    check,
)
from checker.history import Call, Return, linearizable
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.system import RaftSystem, Request
from checker.raft.features import option_features
from checker.search import methods, portfolio
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingApp


class Commit:
    """The coordinator commits after *needed* answers of its three participants, and may then publish."""

    actors = ("c", "p1", "p2", "p3")
    local_kinds = (EventKind("begin", "begins"), EventKind("publish", "publications"), EventKind("crash", "crashes"))

    def __init__(self, needed: int) -> None:
        self.needed = needed

    def initial(self, actor):
        return "idle" if actor == "c" else "working"

    def step(self, actor, state, event):
        if not isinstance(event, Deliver):
            if (state, event.kind) == ("idle", "begin"):
                return Step(0, tuple(Send(one, "prepare") for one in self.actors[1:]))
            return Step("published") if (state, event.kind) == ("committed", "publish") else None
        if actor != "c":
            return Step("prepared", (Send("c", "yes"),))
        if not isinstance(state, int):
            return Step(state)
        return Step(state + 1) if state + 1 < self.needed else Step("committed", marks=("committed",))


def holds(_states):
    return True


BOUNDS = Bounds({"begins": 1, "publications": 1, "drops": 1})


@pytest.fixture(params=["full", "reduced", "proof"])
def search(request, monkeypatch):
    """Return a function that checks a system by one method."""
    monkeypatch.setattr(portfolio, "FIRST_TURN", 1)
    monkeypatch.setattr(portfolio, "LONGEST_TURN", 10**9)
    monkeypatch.setattr(methods.FullMethod, "runs_mostly_steps", False)
    monkeypatch.setattr(methods, "PROOF_SHARE", 10**9)
    strategy = {"full": Full(), "reduced": Reduced(("dead", "confluent")), "proof": Reduced()}[request.param]

    def checked(system, properties=(holds,), verdict="pass"):
        report = check(system, properties=properties, bounds=BOUNDS, strategy=strategy)
        assert (report.verdict, report.decided_by is not None) == (verdict, request.param == "proof")
        return report

    return checked


def test_a_pass_lists_properties_events_and_the_flags_for_the_rest(search) -> None:
    report = search(Commit(needed=3))

    assert (report.properties, report.warnings) == (("holds",), ())
    assert report.happened == ("begin", "deliver prepare", "deliver yes", "publish", "drop")
    assert report.not_exercised == {"crash": "--bound crashes=1", "duplicate": "--bound duplicates=1"}
    assert report.marks["committed"]
    assert "never exercised: crash (--bound crashes=1), duplicate (--bound duplicates=1)" in report.notes()
    assert "not checked: crash, duplicate" in str(report)


def test_no_method_reports_a_step_that_no_run_takes(search) -> None:
    """The abstraction of a proof delivers one answer again and again."""
    commits = Monitor("commits", 0, lambda *step: step[3].marks or None, lambda state, _seen: MonitorMove(state))

    report = search(Commit(needed=4), [commits], "unknown")

    assert "committed" not in report.marks and "publish" not in report.happened
    assert ["publish" in report.warnings[0], "commits holds vacuously" in report.warnings[1]] == [True, True]


def test_a_search_without_bounds_has_the_same_warnings_and_calls_nothing_impossible() -> None:
    commits = Monitor("commits", 0, lambda *step: step[3].marks or None, lambda state, _seen: MonitorMove(state))
    once = Bounds({"duplicates": 0})

    bounded = check(Commit(needed=4), properties=[commits], bounds=BOUNDS)
    sampled = check(Commit(needed=4), properties=[commits], bounds=once, strategy=Unbounded(runs=20))

    assert bounded.vacuous == sampled.vacuous == ("commits holds vacuously: its monitor has observed nothing",)
    assert bounded.warnings[0] == "never possible, although allowed: publish"
    assert sampled.warnings[0] == "never happened in the runs that were searched, although allowed: publish, crash"


def test_every_event_has_happened_or_is_named_with_its_reason() -> None:
    allow = EventFilter([("begin", "c"), ("publish", "c")], drop=False)

    report = check(Commit(needed=4), properties=[holds], bounds=BOUNDS, allow=allow, blocked=[("p1", "c")])

    assert {one.name: one.why.value for one in report.missed} == {
        "publish": "impossible",
        "duplicate": "no budget",
        **dict.fromkeys(("crash", "drop", "deliveries from p1 to c"), "not allowed"),
        **{f"events of p{number}": "not allowed" for number in (1, 2, 3)},
    }
    assert "begin" in report.happened


def test_a_pass_without_a_property_warns_in_the_text_and_under_pytest(search) -> None:
    with pytest.warns(EmptyPassWarning, match="no property was given"):
        report = search(Commit(needed=3), [])

    assert "warning: no property was given" in str(report)


class Register:
    def read(self):
        return 0


@pytest.mark.parametrize(
    ("events", "warning"),
    [
        ((), "no history has a call"),
        ((Call("c", "read"),), "no call has returned"),
        ((Call("c", "read"), Return("c", 0)), ""),
    ],
)
def test_a_history_needs_a_call_and_a_result(events, warning, search) -> None:
    clients = linearizable(
        lambda _actor, event, _outputs: events if getattr(event, "kind", "") == "begin" else (), specification=Register
    )

    report = search(Commit(needed=3), [clients], "unknown" if warning else "pass")

    assert [warning in text for text in report.warnings] == [True] * bool(warning)


class OwnApp(RecordingApp):
    pass


@pytest.mark.parametrize(
    ("system", "budgets", "warned"),
    [
        (RaftSystem(StandardStateMap(RecordingApp()), servers=1), {}, []),
        (RaftSystem(StandardStateMap(OwnApp()), servers=1), {}, ["command x"]),
        (RaftSystem(StandardStateMap(OwnApp()), servers=1), {"commands": 1}, []),
        (RaftSystem(StandardStateMap(OwnApp()), servers=1, operations="xy"), {"commands": 2}, ["any other order"]),
        (
            RaftSystem(StandardStateMap(RecordingApp()), servers=1, requests=[Request("c1", "y", "y")]),
            {},
            ["command y"],
        ),
        (RaftSystem(StandardStateMap(RecordingApp(), Options(snapshots=True)), servers=1), {}, ["option snapshots"]),
    ],
)
def test_raft_warns_about_commands_and_options_that_were_asked_for(system, budgets, warned) -> None:
    report = check(system, properties=RAFT_PROPERTIES, bounds=Bounds({"timeouts": 1, **budgets}))

    assert len(report.warnings) == len(warned)
    assert all(map(str.startswith, report.warnings, warned))


@pytest.mark.parametrize("name", [one.name.split()[1] for one in option_features(Options())])
def test_the_flags_for_an_option_exercise_it(name: str) -> None:
    needs = {"lease_reads": {"check_quorum": True, "linearizable_reads": True}}.get(name, {})
    options = Options(**{name: True, **needs})
    (feature,) = (one for one in option_features(options) if one.name == f"option {name}")
    budgets = feature.budgets
    system = RaftSystem(
        StandardStateMap(RecordingApp(), options),
        servers=2 + (name == "reject_hint"),
        operations=["read" if "reads" in name else "x"],
    )
    marked = Monitor(
        "marked",
        False,
        lambda *step: bool(feature.signs.intersection(step[3].marks)) or None,
        lambda *_: MonitorMove(True, "seen"),
    )

    if budgets:
        assert [one.reason for one in check(system, properties=[marked], bounds=Bounds(budgets)).violations] == ["seen"]
    else:
        assert "without --bound" in check(system, bounds=Bounds({"timeouts": 1})).not_exercised[feature.name]


SHOP = """
from raftframe import Applied

class Shop:
    def initial_state(self):
        return ()
    def problem_with(self, order):
        return None
    def apply(self, shipped, order):
        return Applied((*shipped, order), order)

def never_b_before_a(states):
    return ("b", "a") not in states.values()
"""


def test_named_commands_are_tried_in_every_order_and_the_scenario_repeats_it(tmp_path) -> None:
    (tmp_path / "shop.py").write_text(SHOP, encoding="utf-8")
    words = "check --servers 1 --app shop.py:Shop --invariant shop.py:never_b_before_a --command a --command b --json"

    def raftframe(line):
        program = [sys.executable, "-c", "from raftframe_entry import main; main()", *line.split()]
        return subprocess.run(program, cwd=tmp_path, capture_output=True, text=True, check=False)

    unsent = json.loads(raftframe(f"{words} --bound timeouts=1").stdout)
    sent = raftframe(f"{words} --bound timeouts=1 --bound commands=2 --write found.scenario")

    assert unsent["warnings"] == [f"command {name} was never exercised; try --bound commands=1" for name in "ab"]
    assert (sent.returncode, raftframe("run found.scenario").returncode) == (1, 1)


@pytest.mark.parametrize(("line", "code"), [("error", 0), ("error::checker.EmptyPassWarning", 1)])
def test_pytest_shows_the_warning_and_fails_only_on_request(line: str, code: int, tmp_path) -> None:
    (tmp_path / "pytest.ini").write_text(f"[pytest]\nfilterwarnings = {line}\n", encoding="utf-8")
    (tmp_path / "test_it.py").write_text(
        "from checker import Bounds, check, find_mutant\n\n"
        "def test_it():\n    check(find_mutant('votes_for_everybody').system(), bounds=Bounds({'crashes': 1}))\n",
        encoding="utf-8",
    )

    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True, check=False)

    assert (done.returncode, "no property was given" in done.stdout) == (code, True)
