"""A conformance scenario that is not exercised fails a baseline only if the recording could have run it."""

import json
import os
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker.traces.baseline import FORMAT, Baseline
from raftframe.release import RELEASE
from scenarios.commands.run import command
from scenarios.raft.adapter import portable
from tests.tidy.commands import run_raftframe

from .support import FILES, ROOT

OF_0_5, OF_0_6 = "portable/elections/first_election", "portable/snapshots/snapshot_overtakes_the_acknowledgements"
LATER = "portable/elections/later"


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that runs a stand-in for a conformance scenario, and returns the exit code."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(portable, "FOLDER", tmp_path.resolve() / "suite")
    monkeypatch.setattr("scenarios.language.project.LIBRARY", portable.FOLDER)

    def run(name, flag, *, is_exercised=False):
        path = portable.FOLDER / f"{name.removeprefix('portable/')}.scenario"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"scenario: a premise\nformat: 3\n\npremise s1 is {'follower' if is_exercised else 'leader'}\n")
        Path("passing.scenario").write_text("scenario: it passes\nformat: 3\n\nexpect s1 is follower\n")
        return CliRunner().invoke(command, [str(path), "passing.scenario", f"--{flag}-failures=known.json"]).exit_code

    return run


def write(version, **tables):
    Path("known.json").write_text(json.dumps({"format": version, "failures": {}, "not_exercised": {}, **tables}))


@pytest.mark.parametrize(("version", "codes"), [(1, [0, 0, 0]), (2, [1, 0, 0]), (3, [1, 1, 0])])
def test_a_newer_scenario_is_skipped_and_an_older_one_fails(version, codes, run):
    write(version)

    assert [run(name, "known") for name in (OF_0_5, OF_0_6, LATER)] == codes


@pytest.mark.parametrize("version", [1, 2, 3])
def test_a_newer_scenario_must_stay_exercised_once_it_is_recorded(version, run):
    write(version)

    assert run(LATER, "record", is_exercised=True) == 0
    assert [run(LATER, "known"), run(f"{LATER}_still", "known")] == [1, 0]


def test_a_newer_scenario_with_a_known_failure_must_stay_exercised(run):
    write(2, failures={OF_0_6: {"checks": ["expect"], "signatures": ["expect s1 is leader"], "why": "a bug"}})

    assert run(OF_0_6, "known") == 1


def test_recording_other_scenarios_does_not_make_a_baseline_newer(run):
    write(2)

    assert [run(OF_0_5, "record"), run(OF_0_6, "known")] == [0, 0]


def test_a_folder_named_like_the_suite_does_not_excuse_an_older_scenario(run):
    write(3)
    Path("portable").mkdir()

    assert run(OF_0_5, "known") == 1


@pytest.mark.parametrize(("version", "covered"), [(2, [True, False]), (3, [True, True])])
def test_a_baseline_is_written_in_the_newest_format_and_covers_the_same_scenarios(version, covered, tmp_path):
    path = tmp_path / "known.json"
    path.write_text(json.dumps({"format": version, "failures": {}, "not_exercised": {}}))

    Baseline.read(path).write()

    assert json.loads(path.read_text()).items() >= {"format": FORMAT, "release": RELEASE}.items()
    assert [Baseline.read(path).covers(name) for name in (OF_0_5, OF_0_6)] == covered


@pytest.mark.parametrize("commit", ["9cf3333", "3ac34021", "01fab0af"])
def test_the_pysyncobj_example_passes_with_the_baseline_of_a_release(commit, tmp_path):
    pytest.importorskip("pysyncobj")
    example = shutil.copytree(ROOT / "examples" / "pysyncobj", tmp_path / "examples" / "pysyncobj")
    shutil.copy(FILES / "examples" / commit / "pysyncobj" / "known_failures.json", example)
    (tmp_path / "pyproject.toml").touch()
    line = f"raftframe run {OF_0_5} {OF_0_6} --workers 1 --system examples/pysyncobj/adapter.py:raft"
    line += " --known-failures examples/pysyncobj/known_failures.json"

    code = run_raftframe(line.split(), tmp_path, os.environ | {"PYTHONPATH": str(tmp_path)}, tmp_path / "output")

    output = (tmp_path / "output").read_text()
    assert code == 0 and "1 passed, 1 skipped (1 not exercised)" in output, output
