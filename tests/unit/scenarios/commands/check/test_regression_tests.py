"""Counterexamples of a user's own system: as a test, and as a trace that is replayed."""

from __future__ import annotations

import json
import re
from pathlib import Path

from tests.unit.scenarios.commands.calling import Call

from .pytest_runs import pytest_on

DOORS = '''
from checker.objects import ObjectSystem


class Door:
    def __init__(self, name, node):
        self.other = "b" if name == "a" else "a"
        self.send = node.send
        self.is_open = False

    def knock(self):
        self.send(self.other, {"type": "knock"})

    def on_message(self, sender, message):
        self.is_open = True


doors = ObjectSystem(("a", "b"), make=Door, on_message=Door.on_message, events={"knock": Door.knock})


def stays_closed(nodes):
    """Doors stay closed."""
    return "a door is open" if any(node.is_open for node in nodes.values()) else None
'''
CHECK = ("check", "--system", "code/doors.py:doors", "--invariant", "code/doors.py:stays_closed", "--bound", "knock=1")


def test_a_written_test_fails_until_the_code_is_mended(call: Call) -> None:
    """The system is in another folder than the test."""
    code = Path("code/doors.py")
    code.parent.mkdir()
    code.write_text(DOORS, encoding="utf-8")

    found, out, _ = call(*CHECK, "--write", "tests/test_found.py")
    before = pytest_on("tests/test_found.py")
    code.write_text(DOORS.replace("self.is_open = True", "pass"), encoding="utf-8")
    after = pytest_on("tests/test_found.py")

    assert found == 1 and "replay: pytest tests/test_found.py" in out
    assert len(Path("tests/test_found.py").read_text(encoding="utf-8").splitlines()) <= 26
    assert before[0] == 1 and re.search("stays_closed violated .*: a door is open", before[1])
    assert after[0] == 0 and "1 passed" in after[1] and "warning" not in after[1]
    assert [path.name for path in Path("pages").rglob("*.html")] == ["test_stays_closed.html"]


def test_a_trace_of_any_system_is_replayed(call: Call) -> None:
    """With the code as it is then."""
    code = Path("code/doors.py")
    code.parent.mkdir()
    code.write_text(DOORS, encoding="utf-8")
    call(*CHECK, "--trace", "found.json")

    again = call("replay", "found.json")
    as_json = json.loads(call("replay", "found.json", "--json")[1])

    assert again[0] == 1 and "fail: found.json (stays_closed: a door is open)" in again[1]
    assert as_json["verdict"] == "fail" and as_json["trace"]["schedule"] == ["knock a", "deliver knock a -> b"]


def test_a_trace_of_raft_is_replayed(call: Call) -> None:
    """With other rules too."""
    call("check", "--bound", "timeouts=2", "--mutant", "votes_for_everybody", "--trace", "found.json")

    assert call("replay", "found.json")[0] == 1
    assert call("replay", "found.json", "--mutant", "none")[0] == 0


def test_a_trace_without_a_system_is_refused(call: Call) -> None:
    """Those of scenarios have none."""
    Path("x.scenario").write_text("scenario: one\nservers: 3\n\nelect s1\n", encoding="utf-8")
    call("show", "x.scenario", "--format", "json", "-o", "x.json")
    Path("bare.json").write_text(json.dumps(json.loads(Path("x.json").read_text()) | {"about": {}}))

    (code, _, errors), (bare_code, _, bare_errors) = call("replay", "x.json"), call("replay", "bare.json")

    assert code == 2 and "to run it, replay the scenario" in errors
    assert bare_code == 2 and "write it with `raftframe check --trace`" in bare_errors
