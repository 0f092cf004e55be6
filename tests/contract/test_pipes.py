"""Each implementation of the pipe protocol passes its transcripts, and the transcripts notice a wrong one."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.contract.pipes import TRANSCRIPTS, first_difference

TALLY = Path(__file__).with_name("pipes") / "tally.py"
SDK = Path(__file__).parents[2] / "sdk"


def _differences(*command):
    return [found for file in TRANSCRIPTS if (found := first_difference(list(map(str, command)), file))]


def _run(folder, *command):
    if shutil.which(command[0]) is None:
        pytest.skip(f"{command[0]} is not installed")
    done = subprocess.run(command, cwd=SDK / folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_program_in_python_passes():
    assert len(TRANSCRIPTS) == 5
    assert _differences(sys.executable, "-S", TALLY) == []


@pytest.mark.parametrize(
    ("right", "wrong", "place"),
    [
        ('nodes.pop(request["id"], None)', "pass", "nodes.txt"),
        ('"seeds": 4', '"seeds": 5', "nodes.txt:2"),
        (', "details": node["adds"]', "", "histories.txt"),
        ('{"disconnects": True}', "{}", "events.txt"),
        ('{"error": "failed on purpose"}', "sys.exit(1)", "failures.txt"),
    ],
)
def test_a_wrong_program_fails(right, wrong, place, tmp_path):
    program = tmp_path / "tally.py"
    program.write_text(TALLY.read_text().replace(right, wrong))

    found = first_difference([sys.executable, "-S", str(program)], TALLY.with_name(place.partition(":")[0]))

    assert found.startswith(place)


@pytest.mark.slow
def test_the_library_for_rust_passes(tmp_path, monkeypatch):
    monkeypatch.setenv("CARGO_TARGET_DIR", str(tmp_path))

    _run("rust", "cargo", "fmt", "--check")
    _run("rust", "cargo", "clippy", "--all-targets", "--", "-D", "warnings")
    _run("rust", "cargo", "test")  # it builds the example too

    assert _differences(tmp_path / "debug" / "examples" / "tally") == []
