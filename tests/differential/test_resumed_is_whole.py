"""A search that resumes from a checkpoint gives the report of one that never paused."""

from functools import partial

import pytest

from checker import Checkpoint, Full, Limits, check
from checker.engine.native.compiled import KERNELS
from checker.engine.tables import sparse
from tests.example_counts import examples

from .random_systems import draw_rules


def counts(report):
    runs = sorted((one.property, len(one.schedule)) for one in report.violations)
    return report.verdict, report.states, report.transitions, runs, report.not_resumed


@pytest.mark.parametrize("kernels", ["python", "native"])
def test_random_systems(kernels, tmp_path, monkeypatch):
    monkeypatch.setenv(KERNELS, kernels)
    resumed = 0
    for seed in range(examples(10)):
        (space, properties), folder = draw_rules(seed), tmp_path / str(seed)
        monkeypatch.setattr(sparse, "DENSE_BYTES", 1 << 26 if seed % 2 else 0)
        asked = {"properties": properties, "bounds": space.bounds, "network": space.network, "stop_at_first": False}
        search = partial(check, space.system, limits=Limits(depth=5), **asked)

        search(strategy=Full(Checkpoint(folder=folder, every_s=0)), limits=Limits(depth=3))

        if (folder / "latest.json").exists():
            resumed += 1
            report = search(strategy=Full(Checkpoint(folder=folder, resume=True)))
            assert counts(report) == counts(search(strategy=Full())), seed
    assert resumed
