"""Go tests run searches and scenarios, and find the seeded bugs of the store on hashicorp/raft."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from checker import PipeSystem, UsageError, build_program
from checker.model.describing.source_lines import PythonLine
from checker.pipes.build import build_go_tests
from scenarios.gotest import _line_of_error
from tests.rafts.go_testing import go_test
from tests.rafts.tools import BIN, run
from tests.tidy.repository import ROOT

STORE = ROOT / "examples" / "hashicorp_store"
TALLY = Path(__file__).with_name("gotest") / "cmd" / "tally"


def test_a_program_below_its_module_is_built():
    assert PipeSystem([build_program(TALLY)]).actors == ("a",)


@pytest.mark.parametrize(
    ("test", "signatures"),
    [
        ("TestSentences", ["small [returns '{} has {}']", "small [returns '{} is far too much in {}']"]),
        ("TestConditions", ["recovers [waits for below_two]", "recovers [waits for never_ ready]"]),
    ],
)
def test_each_error_and_each_condition_has_its_own_signature(test, signatures):
    flags = f"--system=scenarios.gotest:{test}", "--runs=8", "--workers=1", "--keep-going", "--json"

    done = subprocess.run([BIN / "raftframe", "check", *flags], cwd=TALLY, capture_output=True, check=False)

    assert sorted(found["signature"] for found in json.loads(done.stdout)["violations"]) == signatures


@pytest.mark.parametrize(("other", "number"), [("nil", 3), ('errors.New("none")', 3), ("helper()", 1), ("err", 1)])
def test_an_error_has_its_line_only_if_no_other_return_can_give_it(tmp_path, other, number):
    file = tmp_path / "main_test.go"
    file.write_text(f'func f() error {{\nif bad {{\nreturn fmt.Errorf("%s lags", name)\n}}\nreturn {other}\n}}\n')

    assert _line_of_error(PythonLine(str(file), 1, "f"), "the log lags").number == number


def test_a_library_is_no_program():
    with pytest.raises(UsageError, match="name the folder of a package main"):
        build_program(ROOT / "sdk" / "go" / "internal" / "shared")


@pytest.mark.parametrize(
    ("test", "code", "texts"),
    [
        ("TestLibrary", 0, ["a failure of the library", "below_two violated: it has reached 2"]),
        (
            "TestUser",
            1,
            ["below_two violated after step", "it has reached 2", "user a", "replay: raftframe replay reports/"],
        ),
        (
            "TestScenarios",
            1,
            [
                "user.scenario fails",
                "replay: raftframe replay testdata/user.scenario --system",
                "has too:\n        testdata/library.scenario: below_two",
            ],
        ),
        ("TestNames", 1, ["PASS: TestNames/first", "FAIL: TestNames/a+b", "it has reached 2"]),
        ("TestMisspelt", 1, ["no node shows its field Mots; they show most"]),
        ("TestPanic", 1, ["panic: in the invariant, at ", "main_test.go"]),
        ("TestNoVerdict", 1, ["unknown: "]),
        ("TestTime", 1, ["below_two violated", "main_test.go:18 in", 'return errors.New("it has reached 2")']),
        (
            "TestRecovered",
            1,
            [
                "recovers violated (a liveness check): below_two does not hold",
                "error: it has reached 2 main_test.go:18 in",
                "replay: raftframe replay",
            ],
        ),
        ("TestFaultsAt/nil", 1, ["b has restarted"]),
        ("TestFaultsAt/named", 1, ["b has restarted"]),
        ("TestFaultsAt/other", 0, ["PASS: TestFaultsAt/other"]),
        ("TestFaultsAt/empty", 0, ["PASS: TestFaultsAt/empty", "fault model: no crashes"]),
        ("TestFaultsAt/typo", 1, ["names 'bb'; did you mean"]),
        ("TestLongRun", 1, ["is_low violated", "shrinking reached its limit of attempts"]),
        ("TestTwice", 1, ["only once"]),
        ("TestStartPanics/service_search", 1, ["your code fails when node s1 starts: panic: no folder (main_test.go"]),
        ("TestStartPanics/raft_scenario", 1, ["your code fails when node s1 starts: panic: no folder (main_test.go"]),
        ("TestStartPanics/main_search", 1, ["your System.Main fails", "panic: no folder"]),
        ("TestAdvice/timers", 1, ["System.Timers names 'usr'"]),
        ("TestAdvice/without", 1, ["System.Without: no fault, demand or budget is called 'clok'"]),
        ("TestWithout", 0, ["PASS: TestWithout"]),
        ("TestAdvice/event", 1, ["add it to Program.Events"]),
    ],
)
def test_a_go_test_reports(test, code, texts):
    output = go_test(TALLY, test, code=code)

    assert [text for text in texts if " ".join(text.split()) not in " ".join(output.split())] == [], output


@pytest.mark.parametrize(
    ("words", "replay"),
    [
        (["-args", "-user"], """RAFTFRAME_GO_ARGS='["-user"]' raftframe replay"""),
        (["-args", "user"], """RAFTFRAME_GO_ARGS='["user"]' raftframe replay"""),
        (["-short"], """RAFTFRAME_GO_ARGS='["-test.short=true"]' raftframe replay"""),
        (
            ["-ldflags=-X gotest/cmd/tally.linked=yes"],
            "RAFTFRAME_GO_LDFLAGS='-X gotest/cmd/tally.linked=yes' raftframe",
        ),
    ],
)
def test_the_nodes_and_the_replay_get_the_flags_of_go_test(words, replay):
    try:
        output = run(TALLY, "go", "test", "-run=TestSelected", *words, code=1)
        replayed = run(TALLY, "sh", "-c", output.partition("replay: ")[2].splitlines()[0], code=1)
    finally:
        shutil.rmtree(TALLY / "reports", ignore_errors=True)

    assert replay in output
    assert "it has reached 2" in replayed


def test_a_pass_is_not_cached(monkeypatch):
    command = ("go", "test", "-run=TestSelected", ".")
    run(TALLY, *command)
    monkeypatch.setenv("TALLY_USER", "yes")

    output = run(TALLY, *command, code=1)
    shutil.rmtree(TALLY / "reports")

    assert "it has reached 2" in output


def test_a_pass_shows_its_warnings_without_v():
    output = run(TALLY, "go", "test", "-run=TestWarning")

    assert "TestWarning: warning: no property was given" in output
    assert "add one with System.Invariants" in output


def test_a_missing_command_is_named():
    done = subprocess.run(
        [build_go_tests(TALLY), "-test.run=User"], env={}, capture_output=True, text=True, check=False
    )

    assert (done.returncode, "the PATH has no raftframe" in done.stdout) == (1, True)


def test_an_unknown_test_is_a_usage_error():
    command = [BIN / "raftframe", "check", "--system=scenarios.gotest:TestNone"]

    done = subprocess.run(command, cwd=TALLY, capture_output=True, text=True, check=False)

    assert (done.returncode, "no test TestNone in" in done.stderr) == (2, True), done.stderr


@pytest.mark.parametrize(
    ("bug", "test", "text"),
    [
        ("local_read", "TestSearch", "linearizable violated"),
        ("empty_snapshot", "TestSearch", "replicas_match violated"),
        ("clearing_restore", "TestTable", "a failed Restore changes the state"),
        ("omitted_field", "TestTable", "does not restore the whole state"),
        ("aliased_snapshot", "TestTable", "a later Apply changes a snapshot"),
        ("merging_restore", "TestTable", "does not discard the earlier state"),
        ("clock", "TestTable", "it may read the clock"),
        ("map_order", "TestTable", "map iteration order"),
    ],
)
def test_a_seeded_bug_of_the_store_is_found(bug, test, text, monkeypatch):
    monkeypatch.setenv("SEEDED_BUG", bug)

    assert text in " ".join(go_test(STORE, test, code=1).split())


@pytest.mark.parametrize(("version", "module"), [("v1.7.", ROOT / "tests/rafts/hashicorp_service"), ("v1.8.", STORE)])
def test_the_store_runs_on_each_version_of_the_library(version, module, tmp_path, monkeypatch):
    folder = shutil.copytree(STORE, tmp_path / "store", ignore=shutil.ignore_patterns("reports"))
    for name in ("go.mod", "go.sum"):
        (folder / name).write_text(re.sub(r"(\.\./)+sdk", str(ROOT / "sdk"), (module / name).read_text()))
    assert version in run(folder, "go", "list", "-m", "github.com/hashicorp/raft")

    correct = go_test(folder, "TestScenarios" if module == STORE else "Test", code=0)  # test_sources.py has the rest
    monkeypatch.setenv("SEEDED_BUG", "local_read")
    broken = go_test(folder, "TestScenarios", code=1)

    assert "2 passed, 0 failed" in correct
    assert "late_snapshot.scenario: warning" in correct
    assert "the transport has dropped an InstallSnapshot" in correct
    assert "deposed_leader.scenario fails" in broken
