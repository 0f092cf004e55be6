"""Each scenario in the folder of a public Raft fails as its header `known-bug:` predicts."""

import pytest

from scenarios.runner.files import run_file
from tests.tidy.repository import ROOT

FILES = sorted((ROOT / "examples").glob("*/*.scenario"))


@pytest.mark.parametrize(
    ("name", "file"), [pytest.param(file.parent.name, file, id=f"{file.parent.name}/{file.stem}") for file in FILES]
)
def test_the_scenario_shows_its_bug(name, file):
    (result,) = run_file(file).instances

    assert result.verdict == "known-bug", f"{name}: {result.failures}"
