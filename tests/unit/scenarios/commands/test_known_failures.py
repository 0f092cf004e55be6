"""`raftframe run --record-failures` and `--known-failures`."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from scenarios.commands.known_failures import KnownFailures
from scenarios.commands.results.suite import groups_of
from scenarios.commands.run import command
from scenarios.runner.files import run_file

FAILING, PASSING = "portable/elections/longer_log_of_an_older_term_loses", "portable/elections/first_election"
KNOWN, RECORD = "--known-failures=known.json", "--record-failures=known.json"


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*words, system="examples.small_raft:careless"):
    return CliRunner().invoke(command, [*words, "--system", system])


def write(failures):
    Path("known.json").write_text(json.dumps({"format": 1, "failures": failures}))


def recorded():
    return json.loads(Path("known.json").read_text(encoding="utf-8"))["failures"]


def test_a_recorded_failure_has_its_reason_and_is_accepted():
    first, second = run(FAILING, PASSING, RECORD), run(FAILING, PASSING, KNOWN)

    assert (first.exit_code, second.exit_code, [*recorded()]) == (0, 0, [FAILING])
    assert "leader_completeness [after election_restriction]" in recorded()[FAILING]["signatures"]
    assert "older log" in recorded()[FAILING]["why"]
    assert "1 passed, 1 known bug" in second.output and "in this way" not in second.output


def test_a_recording_keeps_what_another_has_recorded_meanwhile_for_another_system(monkeypatch):
    finish = KnownFailures.finish

    def after_another_recording(known):
        monkeypatch.setattr(KnownFailures, "finish", finish)
        Path("other.py").write_text("from examples.small_raft import careless as raft")
        run(FAILING, RECORD, system="other.py:raft")
        return finish(known)

    monkeypatch.setattr(KnownFailures, "finish", after_another_recording)

    assert run(FAILING, RECORD).exit_code == 0

    assert [*recorded()] == [FAILING, f"{FAILING} on examples.small_raft:careless"]


def test_a_saved_conformance_failure_names_no_path_of_the_installation():
    run(FAILING, "--write=out")

    assert f"\nfrom: {FAILING}:" in next(Path("out").rglob("*.scenario")).read_text()


RAISING_TIMER = """
from checker import RaftAdapter
from examples import small_raft

def cluster(names, raises):
    class Server(small_raft.Server):
        def tick(self):
            return {}["key"] if raises else super().tick()

    return small_raft.cluster(names, Server)

raft = RaftAdapter(cluster, server=small_raft.server, settings={"raises": [False, True]})
"""


def test_an_exception_that_stops_an_election_can_be_recorded():
    Path("raising_timer.py").write_text(RAISING_TIMER)
    Path("a.scenario").write_text("scenario: elects\nsystem: raft\nsettings: raises=true\n\nelect s1\n")

    first, second = (run("a.scenario", flag, system="raising_timer.py:raft") for flag in (RECORD, KNOWN))

    assert (first.exit_code, second.exit_code, [*recorded()]) == (0, 0, ["a.scenario"])


@pytest.mark.parametrize("failures", [{}, {FAILING: {"checks": ["election_restriction"], "why": "only a rule"}}])
def test_another_file_or_a_further_check_is_a_new_failure(failures):
    write(failures)

    assert run(FAILING, KNOWN).exit_code == 1


def test_a_mended_failure_is_named_and_then_struck():
    run(FAILING, RECORD)

    told, _ = (run(FAILING, flag, system="examples.small_raft:raft") for flag in (KNOWN, RECORD))

    assert (told.exit_code, f"fixed: {FAILING} passes now" in told.output, recorded()) == (0, True, {})


def test_recording_keeps_a_team_s_reasons_and_the_files_that_did_not_run():
    run(FAILING, RECORD)
    failures = {FAILING: {**recorded()[FAILING], "why": "ticket 7"}, "other": {"checks": ["expect"], "why": "later"}}
    write(failures)

    run(FAILING, RECORD)

    assert recorded() == failures


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        '{"format": 6, "failures": {}}',
        '{"format": 4, "failures": {}, "suite_additions": "a"}',
        '{"format": 3, "failures": {}, "systems": {"a": "a.py:raft"}}',
        '{"format": 3, "failures": {"a": {"checks": [], "why": "", "system": "a.py:raft"}}}',
        '{"format": 1, "failures": {"a": 1}}',
        '{"format": 2, "failures": {"a": {"checks": [], "signatures": "expect", "why": ""}}}',
        '{"format": 2, "failures": {}, "not_exercised": ["a"]}',
        '{"format": 2, "failures": {}, "finding": {}}',
    ],
)
@pytest.mark.parametrize("flag", [KNOWN, RECORD])
def test_another_kind_of_file_is_refused_and_kept(text, flag):
    Path("known.json").write_text(text)

    done = run(PASSING, flag)

    assert "known.json" in str(done.exception) and Path("known.json").read_text() == text


def test_the_report_lists_the_habits_of_the_adapter():
    done = run(PASSING, system="tests.unit.checker.raft.adapter.unusual_rafts:no_single_server")

    assert "deviation no_single_server: a cluster has two voters or more" in done.output


ACCOUNT = """
from checker import ObjectSystem
class Account:
    def __init__(self, name, node):
        self.balance, self.fees = 0, 0
    def deposit(self):
        self.balance += AMOUNT
    def close(self):
        raise KeyError(self.balance)
system = ObjectSystem(["a"], Account, events={"deposit": Account.deposit, "close": Account.close})
"""
SEARCH = "explore\n  vary deposit a\n  limit deposit 1\n  always a.balance >= 0, a.balance < 5"


def project(lines, amount="5", moved_by=0):
    """Write a project with a scenario. Each version of its code gets a new file, since imports are cached."""
    code = Path(f"account{len(list(Path().glob('*.py')))}.py")
    code.write_text("\n" * moved_by + ACCOUNT.replace("AMOUNT", amount))
    Path("pyproject.toml").write_text(f'[tool.raftframe]\nsystem = "{code}:system"\nknown_failures = "known.json"\n')
    Path("tests").mkdir(exist_ok=True)
    Path("tests/a.scenario").write_text("scenario: a\n" + "\n" * moved_by + lines + "\n")


def run_project(*words, path="tests"):
    return CliRunner().invoke(command, [path, *words], catch_exceptions=False)


@pytest.mark.parametrize(
    ("lines", "bug", "signature"),
    [
        ("deposit a\nexpect a.balance == 5\nexpect a.fees == 1", "-5", "expect a.balance == 5"),
        ("expect a.balance == 5\ndeposit a\nexpect a.balance == 5", "-5", "expect a.balance == 5"),
        (
            "deposit a\nexpect a.balance > 0 and a.fees > 0",
            "-5",
            "expect a.balance > 0 and a.fees > 0 (at a.balance > 0)",
        ),
        ("deposit a\nclose a", "5 // 0", "no_handler_error [ZeroDivisionError in Account.deposit]"),
        ("close a\ndeposit a", "{}[0]", "no_handler_error [KeyError in Account.deposit]"),
        (SEARCH, "-5", "always a.balance >= 0"),
    ],
)
def test_a_known_failure_survives_moved_lines_and_hides_no_new_bug(lines, bug, signature):
    project(lines)
    run_project(RECORD)

    project(lines, moved_by=3)
    moved = run_project()
    project(lines, amount=bug)
    broken = run_project()

    assert (moved.exit_code, broken.exit_code) == (0, 1), moved.output
    assert "1 known bug" in moved.output
    assert f"(not in known.json: {signature})" in broken.output


def test_the_baseline_of_a_project_applies_in_each_folder_unless_it_is_turned_off(monkeypatch):
    project("close a")
    run_project(RECORD, path=str(Path("tests").resolve()))
    monkeypatch.chdir("tests")

    runs = [run_project(*flags, path="a.scenario") for flags in ([], ["--no-known-failures"], ["--to=2"])]

    assert [done.exit_code for done in runs] == [0, 1, 1]


def test_a_known_failure_does_not_excuse_a_search_without_a_verdict():
    project(
        "expect a.fees == 1\nexplore\n  vary deposit a\n  limit deposit 5\n  limit depth 1\n  always a.balance >= 0"
    )

    assert run_project(RECORD).exit_code == 3


CLOSING = "\n  vary deposit a, close a\n  limit deposit 3, close 1\n  always a.balance < 20"


@pytest.mark.parametrize(
    "search",
    [
        f"explore{CLOSING}",
        f"reach a.balance > 14{CLOSING}",
        "explore\n  limit runs 20, deposit 3\n  always a.balance < 20",
    ],
)
def test_a_known_failure_does_not_end_a_search(search):
    project(search)
    run_project(RECORD)

    known = run_project()
    project(search, amount="7 + self.balance")
    broken = run_project()

    assert (known.exit_code, broken.exit_code) == (0, 1), known.output
    assert "(not in known.json: always a.balance < 20)" in broken.output


@pytest.mark.parametrize(("limit", "exit_code"), [("depth 2", 3), ("depth 9", 0)])
def test_a_search_with_a_known_failure_must_still_be_finished(limit, exit_code):
    project(f"explore{CLOSING}\n  limit {limit}")

    assert run_project(RECORD).exit_code == exit_code


def test_a_search_stops_at_its_first_violation_with_a_baseline_that_has_no_signatures():
    project(f"explore{CLOSING}", amount="7")
    write({"tests/a.scenario": {"checks": ["no_handler_error"], "why": "ticket 7"}})

    assert run_project().exit_code == 0


def test_an_old_baseline_is_accepted_with_a_hint_and_keeps_its_reasons_when_recorded_again():
    project("close a")
    write({"tests/a.scenario": {"checks": ["no_handler_error"], "why": "ticket 7"}})

    old, _, new = run_project(), run_project(RECORD), run_project()

    assert (old.exit_code, "hint:" in old.output, new.exit_code, "hint:" in new.output) == (0, True, 0, False)
    assert recorded()["tests/a.scenario"] == {
        "checks": ["no_handler_error"],
        "signatures": ["no_handler_error [KeyError in Account.close]"],
        "why": "ticket 7",
        "system": "account0.py:system",
    }


def test_recording_another_cause_prints_the_reason_that_it_replaces():
    project("close a")
    write({"tests/a.scenario": {"checks": ["expect"], "why": "ticket 7"}})

    done = run_project(RECORD)

    assert "ticket 7" in done.output
    assert "KeyError" in recorded()["tests/a.scenario"]["why"]


def test_a_scenario_that_is_no_longer_exercised_fails_until_it_is_recorded():
    lines = "deposit a\npremise a.balance > 0\nexpect a.fees == 0"
    project(lines)
    run_project(RECORD)
    project(lines, amount="-5")

    grown, _, listed = run_project(), run_project(RECORD), run_project()
    project(lines)
    exercised = run_project()

    assert (grown.exit_code, listed.exit_code, exercised.exit_code) == (1, 3, 0)
    assert "known.json does not list it" in grown.output
    assert "1 skipped" in listed.output and "nothing was tested" in listed.output
    assert "tests/a.scenario passes now" in exercised.output


def test_an_old_baseline_gives_no_verdict_on_a_scenario_that_is_not_exercised():
    project("premise a.balance > 0\nexpect a.fees == 0")
    write({})

    done = run_project()

    assert (done.exit_code, "hint:" in done.output) == (3, True)


def test_failures_are_grouped_by_signature():
    results = []
    for lines, amount in ("close a", "5"), ("deposit a\nclose a", "5"), ("deposit a", "{}[0]"):
        project(lines, amount)
        results += run_file("tests/a.scenario").instances

    groups = {group[0].signature_of(group[0].cause).exception: len(group) for group in groups_of(results)}

    assert groups == {"KeyError in Account.close": 2, "KeyError in Account.deposit": 1}


def test_pytest_reads_the_baseline_of_the_project():
    project("close a")
    for name, line in ("fixed", "expect a.balance < 0"), ("new", "close a"), ("unexercised", "premise a.balance > 0"):
        check = "expect a.balance > 0" if name == "new" else "expect a.fees == 0"
        Path(f"tests/{name}.scenario").write_text(f"scenario: {name}\ndeposit a\n{line}\n{check}\n")
    Path("tests/search.scenario").write_text(f"scenario: search\nexplore{CLOSING}, a.balance > -9\n")
    run_project(RECORD)
    project("close a", amount="-5")

    words = [sys.executable, "-m", "pytest", "-q", "-Werror::UserWarning"]
    output = subprocess.run(words, cwd="tests", capture_output=True, text=True, check=False).stdout

    assert "3 failed, 1 passed, 1 xfailed, 1 warning" in output
    assert "known.json: always a.balance > -9" in output
    assert "known.json: expect a.balance > 0" in output
    assert "tests/fixed.scenario passes now" in output
