"""Scenarios take the same steps as when they were recorded. `tests/rafts/test_releases.py` runs them on etcd's raft."""

import copy
import json

import pytest

from .digests import SUITES, digest_of, digests_of, recorded
from .support import FILES


@pytest.mark.extended
@pytest.mark.parametrize("suite", [suite for suite in SUITES if suite != "etcd"])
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
