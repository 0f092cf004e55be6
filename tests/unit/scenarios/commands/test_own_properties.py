"""Promises of the user's own application: checked in every mode and every search, and broken ones become scenarios."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from .calling import Call

BANK = """
from raftframe.api.app import Applied

class Bank:
    '''Accounts in a dict. A transfer forgets to ask whether the money is there.'''

    def initial_state(self): return {"ann": 10, "bob": 0}
    def problem_with(self, operation): return None
    def apply(self, accounts, operation):
        accounts["ann"] -= amount(operation)
        accounts["bob"] += amount(operation)
        return Applied(accounts, "done")

class Mended(Bank):
    def apply(self, accounts, operation):
        enough = accounts["ann"] >= amount(operation)
        return super().apply(accounts, operation) if enough else Applied(accounts, "refused")

def amount(text):
    return int(text.removeprefix("move "))
"""
RULES = '''
def never_overdrawn(states):
    return all(min(accounts.values()) >= 0 for accounts in states.values())

def nothing_is_lost(states):
    for server, accounts in states.items():
        if sum(accounts.values()) != 10:
            return f"{server} has {sum(accounts.values())}"

def says_odd_things(states):
    """It fails at once, with words that mean something in a scenario."""
    return 'ann owes $bob \\n\\t"10 # or more' + 20_000 * "!" if states["s1"]["bob"] else None

def meddles(states):
    for accounts in states.values():
        accounts.clear()

def old_leaders_step_down(servers):
    leaders = [name for name, server in servers.items() if server.state and server.state.role == "leader"]
    return f"{' and '.join(leaders)} lead" if len(leaders) > 1 else None

def too_many(states, more): ...
'''
HEADER = "scenario: money moves\nservers: 3\napp: bank:Bank\ninvariant: {}\n\n"
OVERDRAWN = "elect s1\nsettle\nclient c1 move 7 => ok done\nclient c1 move 7 => ok done\n"


@pytest.fixture(autouse=True)
def _code(tmp_path: Path) -> None:
    (tmp_path / "bank.py").write_text(BANK, encoding="utf-8")
    (tmp_path / "rules.py").write_text(RULES, encoding="utf-8")


def scenario(steps: str, invariants: str = "rules:never_overdrawn, rules:nothing_is_lost, rules:meddles") -> None:
    """Write x.scenario."""
    Path("x.scenario").write_text(HEADER.format(invariants) + steps, encoding="utf-8")


@pytest.mark.parametrize("mode", ["sim", "threads", "udp"])
def test_a_run_checks_them_after_every_step(call: Call, mode: str) -> None:
    """In each mode. What a property does to the states that it gets has no effect."""
    scenario(OVERDRAWN)
    code, out, _ = call("run", "x.scenario", "--mode", mode)

    assert code == 1
    assert "FAILED invariant never_overdrawn after step" in out
    assert "it returned False for s1: {ann: -4, bob: 14}, s2: {ann: 3, bob: 7}" in out
    assert "nothing_is_lost" not in out and "meddles after" not in out


def test_a_scenario_can_name_them(call: Call) -> None:
    """As it names Raft's own properties: to expect them, to ignore them, and as a known bug."""
    scenario(f"{OVERDRAWN}expect nothing_is_lost\n")
    assert call("run", "x.scenario")[0] == 1
    scenario(f"ignore invariant never_overdrawn\n{OVERDRAWN}expect nothing_is_lost\n")
    assert call("run", "x.scenario")[0] == 0
    scenario(OVERDRAWN, "rules:never_overdrawn\nknown-bug: never_overdrawn; nobody looks whether the money is there")
    assert "1 known bug" in call("run", "x.scenario")[1]


def test_an_exploration_checks_them(call: Call) -> None:
    """And writes what it finds, so that the file fails until the application is mended."""
    steps = "elect s1\nsettle\n\nexplore\n  vary deliver, client c1 move 7 to s1\n  limit commands 2\n"
    scenario(f'{steps}  sometimes s1.commit == 2\n  on violation write "found"\n')
    code, out, _ = call("run", "x.scenario")

    assert code == 1 and "never_overdrawn" in out
    the_loop_is_closed(call, Path("found/x_never_overdrawn.scenario"), "never_overdrawn")


def test_check_finds_them_and_writes_a_scenario(call: Call) -> None:
    """The counterexample names the property in its header, wherever it is written."""
    words = ["check", "--app", "bank:Bank", "--command", "move 7", "--bound", "timeouts=1", "--bound", "commands=2"]
    code, out, _ = call(*words, "--invariant", "rules.py:never_overdrawn", "--write", "found/shortest.scenario")

    assert code == 1 and "never_overdrawn violated after step" in out
    the_loop_is_closed(call, Path("found/shortest.scenario"), "never_overdrawn")


def test_a_failing_run_is_written_as_a_scenario(call: Call) -> None:
    """`run --write` does the same for a scenario that somebody wrote."""
    scenario(OVERDRAWN)

    assert "written: found/x_never_overdrawn.scenario" in call("run", "x.scenario", "--write", "found")[1]
    the_loop_is_closed(call, Path("found/x_never_overdrawn.scenario"), "never_overdrawn")


def test_a_property_may_say_anything(call: Call) -> None:
    """Its sentence stands in the file that is written, and does no harm there."""
    scenario("elect s1\nsettle\nclient c1 move 7 => ok done\n", "rules:says_odd_things")

    assert "written: found/x_says_odd_things.scenario" in call("run", "x.scenario", "--write", "found")[1]
    code, out, _ = call("run", "found/x_says_odd_things.scenario")
    assert code == 1 and "FAILED invariant says_odd_things" in out


def the_loop_is_closed(call: Call, written: Path, name: str) -> None:
    """Check that the scenario in *written* fails by the property *name*, and passes once the application is mended."""
    text = written.read_text(encoding="utf-8")
    assert f"rules:{name}" in text and f"expect {name}" in text
    code, out, _ = call("run", str(written), "--json")
    failures = json.loads(out)["results"][0]["instances"][0]["failures"]
    assert code == 1 and {failure["check"] for failure in failures} == {name}

    written.write_text(text.replace("app: bank:Bank", "app: bank:Mended"), encoding="utf-8")
    assert call("run", str(written))[0] == 0


def test_a_property_of_whole_servers(call: Call) -> None:
    """The name of its parameter says what it gets; two leaders, of different terms, are no fault of Raft's."""
    scenario("elect s1\nelect s2\nexpect s1 is follower\n", "rules:old_leaders_step_down")
    assert call("run", "x.scenario")[0] == 0
    scenario("elect s1\nisolate s1\nelect s2\n", "rules:old_leaders_step_down")
    assert "s1 and s2 lead" in call("run", "x.scenario")[1]


@pytest.mark.parametrize(
    ("invariants", "reason"),
    [
        ("rules:overdrawn", "rules has no overdrawn; did you mean 'never_overdrawn'?"),
        ("rules:too_many", "rules:too_many takes (states, more); a property takes one parameter called states or"),
        ("bank:amount", "bank:amount takes (text); a property takes one parameter"),
        ("bank:Bank", "bank:Bank is a class; name a function"),
        ("rules:log_matching", "`log_matching` is the name of a built-in invariant"),
        ("rules:meddles, bank:meddles", "two properties are called `meddles`"),
    ],
)
def test_only_properties_are_called(call: Call, invariants: str, reason: str) -> None:
    """Mistakes have their place, in `lint` too."""
    scenario("elect s1\n", invariants)
    for command in ("lint", "run"):
        code, out, errors = call(command, "x.scenario")
        assert code == 2
        assert "x.scenario:4:" in out + errors and reason in out + errors
