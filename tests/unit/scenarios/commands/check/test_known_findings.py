"""`raftframe check` with a baseline never hides a new finding behind exit code 0."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from scenarios.commands.check import command

CODE = """
from checker import ObjectSystem
class Counter:
    def __init__(self, name, node):
        self.count = 0
    def add(self):
        self.count = min(self.count + 1, 4)
    def close(self):
        raise NotImplementedError
    def divide(self):
        1 // (self.count - 3)
def make(*names):
    return ObjectSystem(["a"], Counter, events={name: getattr(Counter, name) for name in names})
system, closing, dividing = make("add"), make("add", "close"), make("add", "close", "divide")
def is_zero(nodes): return nodes["a"].count == 0
def is_small(nodes): return nodes["a"].count < 3
def is_negative(nodes): return nodes["a"].count < 0
def has_typo(nodes): return nodes["a"].cuont
"""
RECORD, BOUND = "--record-failures=known.json", "--bound=add=4"
IS_ZERO, IS_SMALL = "is_zero [return nodes['a'].count == 0]", "is_small [return nodes['a'].count < 3]"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("counter.py").write_text(CODE)
    Path("known.json").write_text('{"format": 2, "failures": {}, "findings": {"is_zero": "ticket 7"}}')
    Path("pyproject.toml").write_text(
        '[tool.raftframe]\nsystem = "counter.py:system"\ninvariants = ["counter.py:is_zero"]\n'
        'known_failures = "known.json"\n'
    )


def check(*words):
    return CliRunner().invoke(command, words, catch_exceptions=False)


def findings():
    return json.loads(Path("known.json").read_bytes())["findings"]


@pytest.mark.parametrize("search", [BOUND, "--runs=3"])
def test_a_known_finding_is_accepted_and_is_no_pass(search):
    done = check(search)

    assert done.exit_code == 0
    assert done.output.startswith(f"known: {IS_ZERO}  (ticket 7)\n")
    assert "\nknown-bug: 1 known finding and no new one" in done.output
    assert "pass" not in done.output


@pytest.mark.parametrize("search", [BOUND, "--runs=20"])
def test_a_new_finding_after_a_known_one_fails_and_is_written(search):
    done = check(search, "--invariant=counter.py:is_small", "--json", "--trace=found.json")

    report = json.loads(done.stdout)
    assert (done.exit_code, report["verdict"], report["known_findings"]) == (1, "fail", {"is_zero": "ticket 7"})
    assert [violation["signature"] for violation in report["violations"]] == [IS_SMALL]
    assert json.loads(Path("found.json").read_bytes())["violation"]["property"] == "is_small"


@pytest.mark.parametrize(
    ("flags", "exit_code"),
    [
        ("--limit=depth=2", 3),
        ("--goal=counter.py:is_negative", 1),
        ("--no-known-failures", 1),
        ("--system=counter.py:closing --invariant=counter.py:is_zero", 1),
    ],
)
def test_a_known_finding_does_not_excuse_an_unfinished_search_or_another_system(flags, exit_code):
    assert check(BOUND, *flags.split()).exit_code == exit_code


def test_a_known_exception_hides_no_other_one():
    check("--system=counter.py:closing", "--bound=close=1", RECORD)
    flags = "--system=counter.py:dividing", "--known-failures=known.json", BOUND, "--bound=divide=1"

    masked, alone = check(*flags, "--bound=close=1"), check(*flags)

    assert list(findings()) == ["is_zero", "no_handler_error [NotImplementedError in Counter.close]"]
    assert (masked.exit_code, alone.exit_code) == (1, 1)
    assert "ZeroDivisionError" in masked.output


def test_recording_keeps_each_why_and_refuses_a_broken_property():
    done = check(BOUND, RECORD, "--invariant=counter.py:is_small", "--invariant=counter.py:has_typo")

    assert (done.exit_code, findings()) == (1, {IS_SMALL: "it returned False", IS_ZERO: "ticket 7"})


def test_a_finding_on_an_adapted_raft_names_its_rule_and_is_accepted():
    Path("adapter.py").write_text(
        "from checker.raft.adapter.builtin import adapt\nfrom checker.raft.mutants import find_mutant\n"
        "raft = adapt(mixin=find_mutant('leads_with_half').rules)\n"
    )

    done = check("--system=adapter.py:raft", "--servers=2", "--bound=timeouts=2", RECORD)

    assert done.exit_code == 0
    assert "election_safety [after majority_of_votes]" in findings()


def test_deepening_goes_past_a_known_finding():
    done = check("--bound=add=1", "--deepen", "--limit=time=600", "--invariant=counter.py:is_small")

    assert done.exit_code == 1
    assert "is_small violated after step 3" in done.output


STORE = """
from checker import ObjectSystem
from checker.workloads import KeyValue, Service
class Store:
    def __init__(self, name, node): pass
    def start(self, request): request.ok(False if request.name == "cas" and request.args[1] else None)
system = Service(ObjectSystem(["db"], Store), KeyValue(["get", "put", "cas-none"], ["y"]), start=Store.start, clients=1)
"""


@pytest.mark.parametrize(("recorded", "exit_code"), [("cas", 0), ("cas x", 0), ("cas y", 0), ("get y", 1)])
def test_a_result_of_the_wrong_type_is_known_for_every_key(recorded, exit_code):
    Path("store.py").write_text(STORE)
    known = {f"no_handler_error [ValueError: {recorded}]": "ticket 8"}
    Path("known.json").write_text(json.dumps({"format": 2, "failures": {}, "findings": known}))

    done = check("--system=store.py:system", "--known-failures=known.json", "--bound=calls=1")

    assert done.exit_code == exit_code, done.output
