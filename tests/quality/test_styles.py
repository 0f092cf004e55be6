"""The default `check` finds each bug of Figure 2 in a Raft of any style, and passes that Raft without the bug.

The core fails each bug in each style, and `check` runs the whole core in each style. A `check` of each pair would take
hours, so each bug gets one. Its runs suffice for the core and little else, so no verdict depends on the luck of a
random run. CI runs a sample.
"""

import json
import os
import random
import subprocess
import sys
from functools import cache
from itertools import cycle, product
from pathlib import Path

import pytest

from checker.raft.simulation.plans.core import FIGURE_2, core_plans
from checker.simulation.portfolio import ScenarioStatus
from tests.quality.styled_rafts import BUGS, STYLES, adapter, scenario_runner
from tests.tidy.repository import ROOT

RAFTFRAME = Path(sys.executable).with_name("raftframe")
RUNS = len(core_plans(())) * 5 // 4  # A few random runs come between the scenarios of the core.
CLAUSES = {bug: clause for clause, bugs in BUGS.items() for bug in bugs.split()}
SAMPLE = [*zip(STYLES, random.Random(0).sample([*CLAUSES], len(STYLES)), strict=True)]


def check(folder, style, bug=None):
    """Return the JSON report of `check` for a Raft of *style* that has *bug*."""
    source = f"from tests.quality.styled_rafts import adapter\n\nraft = adapter({style!r}, {bug!r})\n"
    (folder / "adapter.py").write_text(source, encoding="utf-8")
    command = [RAFTFRAME, "check", "--system=adapter.py:raft", f"--runs={RUNS}", "--shrink-time=1", "--json"]
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    return json.loads(done.stdout)


def test_each_clause_has_a_bug():
    assert BUGS.keys() == FIGURE_2.keys()


@cache
def correct_runner(style):
    return cache(scenario_runner(adapter(style)))


def assert_the_clause_fails_only_the_bug(style, bug):
    faulty = scenario_runner(adapter(style, bug))

    failed = next((name for name in FIGURE_2[CLAUSES[bug]].split() if faulty(name).finding), None)

    assert failed is not None
    control = correct_runner(style)(failed)
    assert (control.status, control.finding) == (ScenarioStatus.RAN, None)


@pytest.mark.always
@pytest.mark.parametrize(("style", "bug"), SAMPLE)
def test_a_scenario_of_the_core_fails_only_the_raft_with_the_bug(style, bug):
    assert_the_clause_fails_only_the_bug(style, bug)


@pytest.mark.parametrize(("style", "bug"), list(product(STYLES, CLAUSES)))
def test_the_core_fails_each_bug_in_each_style(style, bug):
    assert_the_clause_fails_only_the_bug(style, bug)


@pytest.mark.always
def test_check_fails_a_stale_vote_that_counts_at_the_next_tick(tmp_path):
    assert check(tmp_path, "callbacks_deferring_with_lease", "counts_stale_votes")["verdict"] == "fail"


@pytest.mark.parametrize(("style", "bug"), list(zip(cycle(STYLES), CLAUSES)))
def test_check_fails_each_bug(style, bug, tmp_path):
    assert check(tmp_path, style, bug)["verdict"] == "fail"


@pytest.mark.parametrize("style", STYLES)
def test_check_passes_a_correct_raft_of_each_style(style, tmp_path):
    report = check(tmp_path, style)

    core = report["sampling"]["core"]
    assert (report["verdict"], report["violations"]) == ("pass", [])
    assert (core["ended"], core["not_exercised"]) == (core["plans"], 0)
