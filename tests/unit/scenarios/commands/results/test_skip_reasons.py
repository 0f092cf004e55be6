"""A run in which all of the user's scenario files are skipped says why."""

import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from scenarios.cli import raftframe

SYSTEM = "examples.small_raft:raft"
LACKS = "requires membership, which this system lacks"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("own").mkdir()
    lines = {
        "own/a": "reconfigure remove s1",
        "own/b": "reconfigure remove s2",
        "own/c": "transfer s1 -> s2",
        "plain": "",
    }
    for name, line in lines.items():
        Path(f"{name}.scenario").write_text(f"scenario: {name}\nsystem: {SYSTEM}\n\nelect s1\n{line}\n")


@pytest.mark.parametrize(
    ("paths", "lines"),
    [
        (["own/a.scenario"], [f"own/a.scenario  ({LACKS})"]),
        (["own/a.scenario", "portable/elections/first_election"], [f"own/a.scenario  ({LACKS})"]),
        (
            ["own"],
            [f"own/a.scenario and 1 more  ({LACKS})", "own/c.scenario  (requires transfer, which this system lacks)"],
        ),
        (["own/a.scenario", "--verbose"], [f"own/a.scenario  ({LACKS})"]),
        (["portable/membership/one_change_at_a_time"], [f"portable/membership/one_change_at_a_time  ({LACKS})"]),
        (["own", "plain.scenario"], []),
    ],
)
def test_run_prints_each_reason_once(paths, lines):
    result = CliRunner().invoke(raftframe, ["run", *paths, "--system", SYSTEM, "--workers", "1"])

    skips = [line.removeprefix("SKIP").strip() for line in result.output.splitlines() if line.startswith("SKIP")]
    assert (result.exit_code, skips) == (0 if "passed" in result.output.splitlines()[-1] else 3, lines)


@pytest.mark.parametrize(
    ("paths", "is_explained"), [(["portable/elections/first_election"], True), (["plain.scenario"], False)]
)
def test_pytest_prints_the_reason_if_no_file_of_the_user_runs(paths, is_explained):
    command = [sys.executable, "-m", "pytest", "-q", "own/a.scenario", *paths, "--scenario-system", SYSTEM]

    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout

    assert "1 passed, 1 skipped" in output
    assert (f"raftframe skipped own/a.scenario: {LACKS}" in output) == is_explained
