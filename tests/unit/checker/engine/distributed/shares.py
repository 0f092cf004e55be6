"""Explores with shares: the search of several owners, all of them in this process."""

from __future__ import annotations

from typing import Any
from unittest import mock

import numpy as np
from attrs import asdict

from checker.engine.distributed.exchange import Shape, SuperstepOrder, SuperstepResult, Update, home_of
from checker.engine.distributed.owner import Owner
from checker.engine.distributed.owner_pool import Superstep, first_mail
from checker.engine.interface import WorkerStats
from checker.engine.layout import Int32s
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


class InProcessPool:
    """All owners in this process, one after the other."""

    def __init__(self, size: int, shape: Shape) -> None:
        self.size = size
        self._owners = [Owner(number, size, shape) for number in range(size)]

    def begin(self, update: Update, root: tuple[Int32s, int], width: int) -> None:
        home = home_of(root[1], self.size)
        for number, owner in enumerate(self._owners):
            owner.begin(update, root if number == home else None, width, self.size)

    def start_superstep(self, before: Superstep | None, order: SuperstepOrder, update: Update | None) -> Superstep:
        results = []
        for number, owner in enumerate(self._owners):
            mail = first_mail(self.size, number) if before is None else [result[1 + number] for result in before]
            results.append([_sealed(part) for part in owner.run_superstep(order, _sealed(update), *mail)])
        return results

    def results(self, superstep: Superstep) -> list[SuperstepResult]:
        return [result[0] for result in superstep]

    def trace_back(self, owner: int, ordinal: int) -> tuple[list[int], int | None]:
        return self._owners[owner].trace_back(ordinal)

    def worker_stats(self) -> list[WorkerStats]:
        return [owner.stats() for owner in self._owners]

    def close(self) -> None:
        for owner in self._owners:
            owner.close()


def _sealed(value: Any) -> Any:
    """Return *value* with read-only arrays, as Ray delivers it. So tests find code that writes to shared memory."""
    if isinstance(value, np.ndarray):
        seen = value.view()
        seen.setflags(write=False)
        return seen
    if isinstance(value, tuple):
        parts = [_sealed(part) for part in value]
        return type(value)(*parts) if hasattr(value, "_fields") else tuple(parts)
    return {name: _sealed(part) for name, part in value.items()} if isinstance(value, dict) else value
