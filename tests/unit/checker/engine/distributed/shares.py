"""Explores with shares: the search of several owners, all of them in this process."""

from __future__ import annotations

from typing import Any
from unittest import mock

from attrs import asdict

from checker.engine.distributed.exchange import Shape
from checker.engine.distributed.owner_pool import InProcessPool
from checker.explore import Distributed, Report, check
from checker.model.system import System

# What no machine and no number of workers may change. A counterexample is compared by what breaks, and after how many
# events: of several runs that are equally short, the local engine may tell another.
SAME = (
    *("verdict", "complete", "limits_hit", "states", "transitions", "depth", "deadlocks", "pruned", "distinct_steps"),
    *("sometimes", "marks", "events", "never_enabled", "first_depth", "collision_probability"),
)


def check_in_shares(system: System, *, workers: int, **options: Any) -> Report:
    """As `check` with `Distributed(workers)`, without Ray."""

    def crew(size: int, shape: Shape, _address: str | None) -> InProcessPool:
        return InProcessPool(size, shape)

    with mock.patch("checker.engine.distributed.ray_pool.RayPool", crew):
        return check(system, strategy=Distributed(workers), **options)


def summary(report: Report) -> dict[str, object]:
    """Return what every engine must agree on."""
    told: dict[str, object] = {name: getattr(report, name) for name in SAME}
    told["broken"] = {failure.property: len(failure.schedule) for failure in report.violations}
    told["reached"] = None if report.reached is None else len(report.reached.schedule)
    return told


def everything(report: Report) -> dict[str, object]:
    """All that a report says, but its times, and who held what."""
    kept = asdict(report, recurse=False)
    return {name: value for name, value in kept.items() if "seconds" not in name and name not in OF_MACHINES}


OF_MACHINES = ("worker_stats", "visited_bytes")
