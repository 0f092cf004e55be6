"""Equivalent programs get the same verdict, whatever their transport, runtime and clock.

The tests run enough variants to cover all pairs of values. They can miss a fault that needs three particular values.
"""

from itertools import combinations
from pathlib import Path

import pytest

from scenarios.runner import run_file
from tests.unit.conftest import call as call

from .equivalent_stores import BUGS, PAIRWISE_VARIANTS, VARIANTS

RANDOM = [f"--without={name}" for name in ("restarts", "power_failures", "tears", "disconnects")]
RUNS = {"buggy": 200, "fixed": 12}  # a search ends at its first failure, and twelve runs can miss the failed write


def cause_of(text, system):
    """Return the check that fails when the scenario *text* runs on *system*, or else its verdict."""
    Path("a.scenario").write_text(text.replace("glue.py:buggy", f"glue.py:{system}"))
    result = run_file("a.scenario")
    assert not result.errors, result.errors[0].message
    instance = result.instances[0]
    return instance.cause.check if instance.verdict == "fail" else instance.verdict


def pairs_in(variants):
    return {pair for variant in variants for pair in combinations(variant, 2)}


def test_the_tested_variants_cover_all_pairs_of_values():
    assert set(PAIRWISE_VARIANTS) <= set(VARIANTS)
    assert pairs_in(PAIRWISE_VARIANTS) == pairs_in(VARIANTS)


@pytest.fixture(params=[pytest.param(one, id=str(one)) for one in PAIRWISE_VARIANTS])
def variant(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in request.param.files().items():
        Path(name).write_text(text)
    return request.param


def test_a_scenario_fails_with_the_bug_and_passes_without(variant):
    header = "scenario: a classic bug\nformat: 3\nsystem: glue.py:buggy\nnetwork: tcp\ninvariant: glue.py:holds\n\n"

    causes = [cause_of(header + variant.scenario(), system) for system in ("buggy", "fixed")]

    assert causes == [BUGS[variant.bug].check, "pass"]


# A retry replaces the pending reply, and the store leaves its connection to the finalizer, which warns in Python too.
@pytest.mark.filterwarnings("ignore:unclosed <StreamWriter:ResourceWarning")
def test_a_search_and_its_saved_scenario_fail_with_the_bug_and_pass_without(variant, call):
    def search(system, *flags):
        size = [f"--bound={bound}" for bound in variant.bounds()] or [f"--runs={RUNS[system]}", *RANDOM]
        return call("check", "--invariant=glue.py:holds", "--workers=1", f"--system=glue.py:{system}", *size, *flags)

    buggy, fixed = search("buggy", "--write=saved.scenario"), search("fixed")

    assert (buggy[0], fixed[0]) == (1, 0), (buggy, fixed)
    saved = Path("saved.scenario").read_text()
    assert [cause_of(saved, system) for system in ("buggy", "fixed")] == [BUGS[variant.bug].check, "pass"], saved
