"""A program's warnings reach every report, and its refusals are usage errors."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from checker import Bounds, PipeSystem, Unbounded, check
from checker.errors import CannotCheckError
from checker.model.system import Local
from checker.pipes.protocol import FormatError, read_announcement, take_warnings

PROGRAM = """
import json, os, sys
print('{"version": 2, "nodes": ["a"], "events": [{"name": "go"}]}', flush=True)
problem = {"error": "raftframe cannot model a disk", "stack": "/mod/db@v1.2.0/db.go:3 in Open\\nmain.go:7 in save"}
extra = problem if sys.argv[1] == "refuse" else {"warnings": [problem] * (sys.argv[1] != str(os.getppid()))}
for line in sys.stdin:
    names = [request.get("event", {}).get("name") for request in json.loads(line)]
    print(json.dumps([{"state": {"last": name}} | (extra if name == "go" else {}) for name in names]), flush=True)
"""
TEXT = "raftframe cannot model a disk (main.go:7 in save)"
pytestmark = pytest.mark.filterwarnings("ignore::checker.errors.EmptyPassWarning")


def search(mode, **options):
    """The *mode* is `refuse`, or the id of a process whose program does not warn."""
    return check(PipeSystem([sys.executable, "-c", PROGRAM, mode]), bounds=Bounds({"go": 1}), **options)


@pytest.mark.parametrize("options", [{}, {"strategy": Unbounded(runs=5)}])
def test_a_search_shows_a_warning_and_ends_at_a_refusal(options):
    assert search("0", **options).warnings.count(TEXT) == 1
    with pytest.raises(CannotCheckError) as refusal:
        search("refuse", **options)

    assert str(refusal.value) == TEXT


def test_the_warning_of_another_worker_is_reported():
    assert TEXT in search(str(os.getpid()), strategy=Unbounded(runs=5, workers=2)).warnings


def test_a_scenario_shows_a_warning(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    command = [sys.executable, "-c", PROGRAM, "0"]
    (tmp_path / "warner.py").write_text(f"from checker import PipeSystem\nsystem = PipeSystem({command!r})\n")
    (tmp_path / "go.scenario").write_text("scenario: a step\nsystem: warner.py:system\ngo a\n")

    done = subprocess.run(
        [Path(sys.executable).with_name("raftframe"), "run", "go.scenario"], capture_output=True, check=True
    )

    assert f"warning: {TEXT}" in done.stdout.decode()


@pytest.mark.parametrize("given", ["text", ["text"], [{}], [{"error": 1}], [{"error": "x", "line": 1}]])
def test_malformed_warnings_are_refused(given):
    with pytest.raises(FormatError):
        take_warnings({"warnings": given})


def test_an_optional_condition_may_be_absent():
    announced = read_announcement(b'{"version": 2, "nodes": ["a"], "events": [{"name": "go", "if": "tasks?"}]}')

    assert [announced.rules_out(Local("go"), state) for state in ({}, {"tasks": 0}, {"tasks": 1})] == [
        True,
        True,
        False,
    ]
