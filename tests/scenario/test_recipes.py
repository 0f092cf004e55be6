"""The index of recipes in docs/scenarios.md is complete, and its mutants fail."""

from __future__ import annotations

import re

import pytest

from scenarios.runner import Verdict, run_file
from tests.tidy.repository import ROOT

RECIPES = ROOT / "scenarios" / "library" / "recipes"
PAGE = (ROOT / "docs" / "scenarios.md").read_text(encoding="utf-8")
MUTANTS = dict(re.findall(r"/recipes/(\w+)\.scenario\) \|[^|]+\| `?(\w*)", PAGE))


def test_the_index_lists_every_recipe():
    assert set(MUTANTS) == {path.stem for path in RECIPES.glob("*.scenario")}


@pytest.mark.parametrize(("name", "mutant"), [row for row in MUTANTS.items() if row[1]])
def test_a_recipe_fails_with_its_mutant(name, mutant):
    (result,) = run_file(RECIPES / f"{name}.scenario", state_map=mutant).instances

    assert result.verdict is Verdict.FAIL
    assert result.failures[0].check != "setup"
