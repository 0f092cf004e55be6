"""Scenarios take the same steps as when they were recorded.

`DigestCheck` compares the library's scenarios, and `tests/rafts/test_suites.py` those on etcd's raft.
"""

import copy
import json
import subprocess
import sys

import pytest

from .digests import LIBRARY, RUN_BY_PYTEST, SUITES, DigestCheck, digest_of, digests_of, recorded
from .support import FILES, ROOT


@pytest.mark.always
@pytest.mark.parametrize("suite", [suite for suite in SUITES if suite not in ("etcd", *RUN_BY_PYTEST)])
def test_scenarios_keep_their_steps(suite):
    expected = recorded(suite)

    assert expected
    assert digests_of(suite, expected) == expected


def test_another_order_of_steps_has_another_digest():
    trace = json.loads((FILES / "stored" / "3ac34021" / "scenario_trace.json").read_text())
    reordered = copy.deepcopy(trace)
    first, second = [place for place, step in enumerate(trace["steps"]) if "message" in step][:2]
    reordered["steps"][first], reordered["steps"][second] = trace["steps"][second], trace["steps"][first]

    assert digest_of([{"verdict": "pass", "trace": trace}]) != digest_of([{"verdict": "pass", "trace": reordered}])


def test_each_recorded_file_of_the_library_exists():
    names = {name.partition("[")[0] for name in DigestCheck().expected}

    assert [name for name in names if not (LIBRARY / f"{name}.scenario").exists()] == []


def test_a_scenario_with_another_digest_fails_under_pytest():
    code = """if True:
        import pytest, tests.releases.digests as digests
        digests.recorded = lambda suite: {"commit/c01_majority_commits[N=3,k=1,committed=1]": "pass 1 00000000"}
        pytest.main(["-q", "scenarios/library/commit/c01_majority_commits.scenario", "-p", "tests.conftest"])
    """

    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True)

    assert "1 failed, 27 passed" in done.stdout
    assert "digest was `pass 1 00000000`" in done.stdout
