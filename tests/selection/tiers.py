"""Computes the tier of each test from its recorded CPU seconds. docs/internals/testing.md says what each tier is for.

The cases of a test function enter CI in the order of their cost, until the function has spent its budget. So a
function with a hundred cases gives CI a sample, and the slow tier has the rest. A scenario file counts as a function.
"""

from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

import pytest

QUICK, EXTENDED, SLOW = "quick", "extended", "slow"
QUICK_S = 0.03  # of a quick case
FREE_S = 0.1  # of a case that spends no budget, and so is never slow


class Budget(NamedTuple):
    """The CPU seconds in CI of all cases of a function. Its cheapest case may take up to `cheapest_s` instead."""

    total_s: float
    cheapest_s: float


USUAL, SAMPLE = Budget(total_s=1.5, cheapest_s=2), Budget(total_s=0.5, cheapest_s=0.5)
# The source of these folders gets only fixes, so their expensive tests guard little that changes.
FROZEN = (
    "tests/unit/checker/engine",
    "tests/unit/checker/linearizability",
    "tests/unit/checker/raft/validation",
    "tests/unit/raftframe",
    "tests/unit/scenarios/editor",
    "tests/unit/scenarios/explorer",
    "tests/browser/test_explorer.py",
)
NEEDS_TOOLCHAINS, SERVERS = "tests/rafts", "tests/unit/checker/objects/servers"
NEVER_QUICK = (  # They need Chromium, Ray, or PostgreSQL and Redis.
    "tests/browser",
    "tests/unit/checker/engine/distributed/test_ray.py",
    *(f"{SERVERS}/test_{name}.py" for name in ("clients", "keeper", "postgres", "redis", "scenarios", "searches")),
)
NEVER_IN_CI = (
    # A small change of a page should not need new pictures at once.
    "tests/tidy/test_pictures.py::test_pictures_look_like_the_pages_of_today",
    # Each case takes between half a minute and four minutes.
    "tests/quality/test_suite_on_corpus.py",
    # Each case builds a Raft or runs `check`. Another test of that file has a sample.
    "tests/quality/test_styles.py::test_the_core_fails_each_bug_in_each_style",
    "tests/quality/test_styles.py::test_check_fails_each_bug",
    "tests/quality/test_styles.py::test_check_passes_a_correct_raft_of_each_style",
    # Each case searches an application on PostgreSQL.
    f"{SERVERS}/test_searches.py",
    # The first of these cases to run would have to build a public Raft, which takes minutes.
    *(f"tests/rafts/test_{name}.py" for name in ("known_bugs", "microraft", "noraft", "openraft", "raft_rs")),
)


def read_list(name):
    """Return the lines of the list *name*, without comments."""
    lines = Path(__file__).with_name(f"{name}.txt").read_text(encoding="utf-8").splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def file_of(nodeid):
    return nodeid.partition("::")[0]


def function_of(nodeid):
    file = file_of(nodeid)
    return file if file.endswith(".scenario") else nodeid.partition("[")[0]


def names_of(nodeid):
    """Return every name by which a list can select a test: its case, its function, its file and its folders."""
    file = Path(file_of(nodeid))
    return {nodeid, nodeid.partition("[")[0], file.as_posix(), *(folder.as_posix() for folder in file.parents)}


def compute_tiers(durations, nodeids):
    """Return the tier of each of *nodeids*. That of a recorded test does not depend on the other *nodeids*."""
    recorded, new, tiers = defaultdict(dict), defaultdict(list), {}
    for nodeid, seconds in durations.items():
        recorded[function_of(nodeid)][nodeid] = seconds
    for nodeid in nodeids:
        new[function_of(nodeid)] += [] if nodeid in durations else [nodeid]
    for function, unrecorded in new.items():
        tiers |= _tiers_of_cases(names_of(function), recorded[function], unrecorded)
    return {nodeid: tiers[nodeid] for nodeid in nodeids}


def _tiers_of_cases(names, recorded, unrecorded):
    """An *unrecorded* case counts as the most expensive one. A new function is quick, unless it may need a build."""
    if names.intersection(NEVER_IN_CI) or (NEEDS_TOOLCHAINS in names and not recorded):
        return dict.fromkeys([*recorded, *unrecorded], SLOW)
    budget = SAMPLE if names.intersection([*FROZEN, NEEDS_TOOLCHAINS]) else USUAL
    guess_s, spent_s, tiers = max(recorded.values(), default=0), 0, {}
    for nodeid in [*sorted(recorded, key=lambda nodeid: (recorded[nodeid], nodeid)), *unrecorded]:
        seconds = recorded.get(nodeid, guess_s)
        spent_s += seconds if seconds > FREE_S else 0
        if seconds <= QUICK_S and not names.intersection(NEVER_QUICK):
            tiers[nodeid] = QUICK
        else:
            fits = seconds <= FREE_S or spent_s <= (budget.total_s if tiers else budget.cheapest_s)
            tiers[nodeid] = EXTENDED if fits else SLOW
    return tiers


class Tiers:
    """A plugin that sets the markers `extended` and `slow` before `-m` selects by them."""

    def __init__(self, durations):
        self.durations = durations

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items):
        tiers = compute_tiers(self.durations, [item.nodeid for item in items])
        for item in items:
            if item.get_closest_marker(EXTENDED) or item.get_closest_marker(SLOW):
                raise pytest.UsageError(f"{item.nodeid} names its tier; remove the marker, and run `make durations`")
            tier = tiers[item.nodeid]
            if tier == SLOW and item.get_closest_marker("always"):
                tier = EXTENDED
            if tier != QUICK:
                item.add_marker(tier)
