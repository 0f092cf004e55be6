"""The owners of one search, as the coordinator sees them. `InProcessPool` runs them here, and `ray_pool.py` on other
machines.
"""

from __future__ import annotations

from typing import Any, Protocol, TypeAlias

import numpy as np

from checker.engine.distributed.exchange import Mail, Shape, SuperstepOrder, SuperstepResult, Update, home_of
from checker.engine.distributed.owner import Owner
from checker.engine.interface import WorkerStats
from checker.engine.layout import Int32s

Superstep: TypeAlias = Any  # a pool's handle to the results and the mail of one superstep


class OwnerPool(Protocol):
    """Owners that run supersteps together. Call `begin` first. `close` may be called at any time."""

    size: int

    def begin(self, update: Update, root: tuple[Int32s, int], width: int) -> None:
        """Prepare the owners. Returns when all are ready."""
        ...

    def start_superstep(self, before: Superstep | None, order: SuperstepOrder, update: Update | None) -> Superstep:
        """Let every owner run a superstep on the mail of the superstep *before*. May return before it has ended."""
        ...

    def results(self, superstep: Superstep) -> list[SuperstepResult]:
        """Wait for a superstep and return its results, by owner."""
        ...

    def trace_back(self, owner: int, ordinal: int) -> tuple[list[int], int | None]:
        """Return what `Owner.trace_back` returns."""
        ...

    def worker_stats(self) -> list[WorkerStats]:
        """Return the statistics of each owner."""
        ...

    def close(self) -> None:
        """End the owners."""
        ...


class InProcessPool:
    """All owners in this process, one after the other. Tests use it, and it shows what the division alone costs."""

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


def first_mail(size: int, number: int) -> list[Mail | None]:
    """Return the mail for owner *number* in its first superstep: empty, and None from itself."""
    return [None if sender == number else Mail() for sender in range(size)]
