"""`raftframe check --keep-going` gives each signature its own files and results."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from scenarios.commands.check import command
from scenarios.runner.files import run_file
from tests.unit.checker.two_bugs import EXCEPTIONS


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def check(*words):
    system = "--system=tests.unit.checker.two_bugs:plain"
    return CliRunner().invoke(command, [system, "--runs=20", *words], catch_exceptions=False)


def test_each_finding_has_a_scenario_that_fails_with_its_signature_and_a_link_in_the_index():
    report = json.loads(check("--keep-going", "--json", "--write=found.scenario", "--html=pages/found.html").stdout)

    files = [found["files"]["scenario"] for found in report["violations"]]
    results = [run_file(Path(file)).instances[0] for file in files]
    assert files == ["found.scenario", "found_no_handler_error_zerodivisionerror_in_share.scenario"]
    assert [str(result.signature_of(result.cause)) for result in results] == EXCEPTIONS
    assert all(f'href="../{file}"' in Path(report["files"]["index"]).read_text() for file in files)


def test_without_the_flag_only_the_named_files_are_written():
    check("--html=found.html")

    assert [path.name for path in Path().iterdir()] == ["found.html"]


def test_sarif_has_the_signature_and_the_count():
    results = json.loads(check("--keep-going", "--format=sarif").stdout)["runs"][0]["results"]

    assert [result["partialFingerprints"]["signature/v1"] for result in results] == EXCEPTIONS
    assert all(result["occurrenceCount"] > 1 for result in results)


@pytest.mark.parametrize(("known", "exit_code"), [(EXCEPTIONS[:1], 1), (EXCEPTIONS[1:], 1), (EXCEPTIONS, 0)])
def test_a_known_exception_is_not_announced_and_hides_no_other(known, exit_code):
    Path("known.json").write_text(json.dumps({"format": 2, "failures": {}, "findings": dict.fromkeys(known, "later")}))

    done = check("--known-failures=known.json")

    assert done.exit_code == exit_code
    assert [signature for signature in EXCEPTIONS if f"found {signature}: " not in done.stderr] == known
