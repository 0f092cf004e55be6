"""No program outlives its scenario or its command, and an interrupted command prints what it has done."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from checker.model.support.programs import MAX_SHARED, programs_of
from checker.pipes import PipeSystem
from scenarios.runner.files import run_file

NODE = """
import json, os, sys, time
def note(name):
    with open(os.path.join(os.path.dirname(__file__), name), "a") as file:
        print(os.getpid(), file=file)
note("started")
os.makedirs(os.environ["RAFTFRAME_TMPDIR"] + "/data")
with open(os.path.join(os.path.dirname(__file__), "folders"), "a") as file:
    print(os.environ["RAFTFRAME_TMPDIR"], file=file)
print('{"version": 2, "nodes": ["a"], "events": [{"name": "go"}, {"name": "hang"}]}', flush=True)
for line in sys.stdin:
    if '"hang"' in line:
        note("hanging")
        time.sleep(600)
    print(json.dumps([{"state": 0} for _ in json.loads(line)]), flush=True)
"""
SYSTEM = """
import sys
from pathlib import Path
from checker import PipeSystem

def made():
    return PipeSystem([sys.executable, "-S", Path(__file__).with_name("node.py")], timeout_s=500)
"""
HEADER = "scenario: steps\nsystem: piped.py:made\n\ngo a\n"


@pytest.fixture
def folder(tmp_path):
    for name, text in ("node.py", NODE), ("piped.py", SYSTEM), ("a.scenario", HEADER):
        (tmp_path / name).write_text(text)
    (tmp_path / "b.scenario").write_text(f"{HEADER}hang a\n")
    return tmp_path


def _started(folder):
    return [int(pid) for pid in (folder / "started").read_text().split()]


def _running(folder):
    command = ["ps", "-o", "stat=", "-p", ",".join(map(str, _started(folder)))]
    listed = subprocess.run(command, capture_output=True, check=False)
    return sum(not state.startswith(b"Z") for state in listed.stdout.split())


def _left_folders(folder):
    return list(filter(os.path.exists, (folder / "folders").read_text().splitlines()))


def _comes_true(condition):
    end_s = time.monotonic() + 60
    while not condition() and time.monotonic() < end_s:
        time.sleep(0.02)
    return condition()


def _system(folder):
    return PipeSystem([sys.executable, "-S", folder / "node.py"])


def test_a_program_ends_with_its_scenario_though_the_result_is_kept(folder):
    result = run_file(folder / "a.scenario")

    assert (_running(folder), _left_folders(folder)) == (0, [])
    assert result.instances[0].ok


def test_a_program_that_a_second_scenario_needs_stays_for_the_third(folder):
    with programs_of("first"):
        system = _system(folder)

    for name in "second", "third":
        with programs_of(name):
            system.initial("a")

    assert (len(_started(folder)), _running(folder)) == (2, 1)


def test_only_a_few_shared_programs_stay(folder):
    with programs_of("first"):
        systems = [_system(folder) for _ in range(MAX_SHARED + 1)]

    with programs_of("second"):
        for system in systems:
            system.initial("a")

    assert _running(folder) == MAX_SHARED


def test_a_child_that_has_outlived_its_program_is_ended(folder):
    system = PipeSystem(["sh", "-c", """yes '"hang"' | "$0" -S "$1" &""", sys.executable, f"{folder}/node.py"])

    system.close()

    assert _comes_true(lambda: _running(folder) == 0)


def _interrupted(folder, how, *words):
    """Signal the command while its program hangs. Return the exit code and the output."""
    command = [sys.executable, "-c", "from scenarios.cli import main; main()", *words]
    environment = os.environ | {"PYTHONPATH": str(Path(__file__).parents[4])}
    with subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert _comes_true((folder / "hanging").exists)
            process.send_signal(how)
            output, _ = process.communicate(timeout=60)
        finally:
            process.kill()
    assert _comes_true(lambda: _running(folder) == 0 and not _left_folders(folder))
    return process.returncode, output


@pytest.mark.parametrize(("how", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, -signal.SIGTERM)])
@pytest.mark.parametrize(
    ("words", "printed"),
    [
        (["run", "."], "unknown: 1 passed, 1 unknown"),
        (["replay", "b.scenario"], "unknown: b.scenario (interrupted in line 5)"),
        (["show", "b.scenario"], "go a"),
        (["coverage", "."], "only the coverage points that were hit are counted"),
    ],
)
def test_an_interrupted_command_prints_what_it_has_done(words, printed, how, code, folder):
    ended, output = _interrupted(folder, how, *words)

    assert ended == code
    assert printed in output


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("words", [[], ["--reduce", "none"]])
def test_a_search_that_waits_for_its_program_ends_with_its_report(how, words, folder):
    bounds = ["--bound", "go=1", "--bound", "hang=1"]

    code, output = _interrupted(folder, how, "check", "--system", "piped.py:made", *bounds, *words, "--json")

    report = json.loads(output)
    assert (code, report["verdict"], report["limits_hit"]) == (3, "unknown", ["interrupted"])


def test_a_busy_program_ends_even_after_sigkill(folder):
    assert _interrupted(folder, signal.SIGKILL, "run", ".") == (-signal.SIGKILL, "")
