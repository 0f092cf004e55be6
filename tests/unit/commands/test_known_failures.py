"""`raftframe run --record-failures` and `--known-failures`."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from scenarios.commands.run import command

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
    assert "older log" in recorded()[FAILING]["why"]
    assert "1 passed, 1 known bug" in second.output and "failed first" not in second.output


@pytest.mark.parametrize("failures", [{}, {FAILING: {"checks": ["election_restriction"], "why": "only a rule"}}])
def test_another_file_or_a_further_check_is_a_new_failure(failures):
    write(failures)

    assert run(FAILING, KNOWN).exit_code == 1


def test_a_mended_failure_is_named_and_then_struck():
    run(FAILING, RECORD)

    told, _ = (run(FAILING, flag, system="examples.small_raft:raft") for flag in (KNOWN, RECORD))

    assert (told.exit_code, f"mended: {FAILING} passes now" in told.output, recorded()) == (0, True, {})


def test_recording_keeps_a_team_s_reasons_and_the_files_that_did_not_run():
    run(FAILING, RECORD)
    failures = {FAILING: {**recorded()[FAILING], "why": "ticket 7"}, "other": {"checks": ["expect"], "why": "later"}}
    write(failures)

    run(FAILING, RECORD)

    assert recorded() == failures


@pytest.mark.parametrize("text", ["", "[]", '{"format": 2, "failures": {}}', '{"format": 1, "failures": {"a": 1}}'])
@pytest.mark.parametrize("flag", [KNOWN, RECORD])
def test_another_kind_of_file_is_refused_and_kept(text, flag):
    Path("known.json").write_text(text)

    done = run(PASSING, flag)

    assert "known.json" in str(done.exception) and Path("known.json").read_text() == text


def test_the_report_lists_the_habits_of_the_adapter():
    done = run(PASSING, system="tests.unit.adapter.unusual_rafts:no_single_server")

    assert "declared habit no_single_server: a cluster has two voters or more" in done.output
