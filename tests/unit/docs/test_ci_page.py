"""The workflow of docs/guides/ci.md works as described, in a fresh project and with the environment of GitHub's runner.

This test cannot run the actions that the workflow uses, and it installs nothing.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.tidy.documents import blocks
from tests.tidy.repository import ROOT


def workflows() -> list[Any]:
    """The YAML of docs/guides/ci.md."""
    page = (ROOT / "docs/guides/ci.md").read_text(encoding="utf-8")
    return [yaml.safe_load(block.code) for block in blocks(page) if block.language == "yaml"]


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """The inventory of docs/tutorial.md with its bug, and one scenario that does not show it."""
    subprocess.run([Path(sys.executable).with_name("raftframe"), "init"], cwd=tmp_path, check=True, capture_output=True)
    code = tmp_path / "inventory.py"
    code.write_text(code.read_text().replace("count > state.free", "state.free == 0"))
    for name in ("reserve.scenario", "test_inventory.py"):
        (tmp_path / "tests" / name).unlink()
    return tmp_path


def run_step(step: dict[str, Any], project: Path) -> subprocess.CompletedProcess[str]:
    """Run the script of *step* as GitHub's runner does."""
    environment = {
        **os.environ,
        "PATH": os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]]),
        "CI": "true",
        "GITHUB_ACTIONS": "true",
        "GITHUB_WORKSPACE": str(project),
        "GITHUB_STEP_SUMMARY": str(project / "summary.md"),
    }
    script = ["bash", "-e", "-c", step["run"]]
    return subprocess.run(script, cwd=project, env=environment, capture_output=True, text=True, check=False)


def test_the_workflow_runs_tests_and_finds_the_bug(project: Path) -> None:
    """The scenario passes, the search fails, and the folder that is uploaded has the page and the scenario."""
    (tests, search, upload), _ = workflows()
    written = yaml.safe_load((project / ".github" / "workflows" / "raftframe.yml").read_text())

    tested, searched = (run_step(step, project) for step in (tests, search))

    assert written["jobs"]["test"]["steps"][-3:] == [tests, search, upload]
    assert tested.returncode == 0 and "1 passed" in tested.stdout, tested.stdout + tested.stderr
    assert searched.returncode == 1, searched.stdout + searched.stderr
    assert "::error file=inventory.py,line=" in searched.stdout
    assert "never\\_oversold" in (project / "summary.md").read_text("utf-8")
    assert (project / upload["with"]["path"] / "never_oversold.html").exists()
    assert (project / upload["with"]["path"] / "never_oversold.scenario").exists()


def test_the_steps_for_code_scanning_write_their_file(project: Path) -> None:
    """The file that is uploaded is the one that is written."""
    _, (run, upload) = workflows()

    done = run_step(run, project)

    assert done.returncode == 0, done.stderr
    assert '"version": "2.1.0"' in (project / upload["with"]["sarif_file"]).read_text(encoding="utf-8")
