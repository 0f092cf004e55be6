"""The owners of one search, as the coordinator sees them. `ray_pool.py` runs them on other machines."""

from __future__ import annotations

from typing import Any, Protocol, TypeAlias

from checker.engine.distributed.exchange import Mail, SuperstepOrder, SuperstepResult, Update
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


def first_mail(size: int, number: int) -> list[Mail | None]:
    """Return the mail for owner *number* in its first superstep: empty, and None from itself."""
    return [None if sender == number else Mail() for sender in range(size)]
