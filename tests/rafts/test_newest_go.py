"""Goroutines, services and labs run on the newest Go, which GOTOOLCHAIN or go.mod puts into the module cache."""

import os
import shutil

import pytest

from checker import PipeSystem, build_program, lab_adapter
from tests.rafts.lab_projects import COPIER, write
from tests.rafts.tools import BIN, PROBE, run, steps
from tests.tidy.repository import ROOT

NEWEST_GO = os.environ.get("RAFTFRAME_NEWEST_GO")

pytestmark = pytest.mark.skipif(not NEWEST_GO, reason="RAFTFRAME_NEWEST_GO names no toolchain, such as go1.27.3")


@pytest.fixture(autouse=True)
def _on_the_newest_go(monkeypatch):
    monkeypatch.setenv("GOTOOLCHAIN", NEWEST_GO)
    monkeypatch.delenv("RAFTS", raising=False)


def test_goroutines_the_library_and_a_service_pass_their_tests():
    service = "tests/rafts/test_hashicorp_service.py::"
    tests = [
        f"{service}test_a_replica_may_skip_the_entries_of_its_checkpoint",
        f"{service}test_a_wrong_checkpoint_fails",
    ]
    tests += ["tests/rafts/test_go.py", "tests/rafts/test_go_library.py", "tests/rafts/test_go_files.py"]

    printed = run(ROOT, BIN / "pytest", "-q", *tests, "-k", "not oldest_go")

    assert "skipped" not in printed


@pytest.mark.parametrize("lines", ["go {version}", "go 1.25\ntoolchain go{version}"])
def test_go_mod_may_select_the_toolchain(lines, tmp_path, monkeypatch):
    monkeypatch.setenv("GOTOOLCHAIN", "auto")
    folder = shutil.copytree(PROBE / "library", tmp_path / "library")
    selection = lines.format(version=NEWEST_GO.removeprefix("go"))
    sdk = f'require raftframe v0.0.0\nreplace raftframe => "{ROOT}/sdk/go"'
    (folder / "go.mod").write_text(f"module library\n{selection}\n{sdk}\n")

    (step,) = steps(PipeSystem([build_program(folder)]), "json_error")  # only Go 1.27 has this event

    assert step.state["result"].startswith("json: cannot unmarshal")


def test_a_lab_may_use_the_newest_language(tmp_path):
    write(tmp_path, {"raft1/raft.go": COPIER + "func (rf *Raft) same[T any](value T) T { return value }\n"})

    assert len(lab_adapter(tmp_path / "raft1").actors) >= 3
