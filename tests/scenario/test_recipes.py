"""The manual's index of recipes is complete, its mutants fail, and the recipes run on other Rafts."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from scenarios.runner import Verdict, run_file
from tests.tidy.repository import ROOT

RECIPES = ROOT / "scenarios" / "library" / "recipes"
PAGE = (ROOT / "docs/reference/scenarios.md").read_text(encoding="utf-8")
MUTANTS = dict(re.findall(r"/recipes/(\w+)\.scenario\) \|[^|]+\| `?(\w*)", PAGE))


def test_the_index_lists_every_recipe():
    assert set(MUTANTS) == {path.stem for path in RECIPES.glob("*.scenario")}


@pytest.mark.parametrize(("name", "mutant"), [row for row in MUTANTS.items() if row[1]])
def test_a_recipe_fails_with_its_mutant(name, mutant):
    (result,) = run_file(RECIPES / f"{name}.scenario", state_map=mutant).instances

    assert result.verdict is Verdict.FAIL
    assert result.failures[0].check != "setup"


@pytest.mark.parametrize(
    ("system", "skipped"),
    [
        (
            "adapter.py:raft",
            {"client_retries", "follower_far_behind", "leader_in_the_end", "one_way_link", "stale_read"},
        ),
        ("checker.raft.adapter.builtin:raft", {"leader_in_the_end", "one_way_link", "vote_after_restart"}),
    ],
    ids=["init", "reference"],
)
def test_copied_recipes_run_on_the_raft_of_the_project(system, skipped, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    subprocess.run([Path(sys.executable).with_name("raftframe"), "init", "--for", "raft"], check=True)
    Path("pyproject.toml").write_text(f'[tool.raftframe]\nsystem = "{system}"\n')
    shutil.copytree(RECIPES, "recipes")

    results = {name: run_file(f"recipes/{name}.scenario").instances[0] for name in MUTANTS}

    verdicts = {name: result.verdict for name, result in results.items()}
    assert verdicts == {name: Verdict.SKIP if name in skipped else Verdict.PASS for name in MUTANTS}
    assert {result.system.partition(" ")[0] for name, result in results.items() if name not in skipped} == {system}
