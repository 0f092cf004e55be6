"""Checks the arguments of an `ObjectSystem`."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import Any

from checker.errors import UsageError
from checker.model.describing.description import show
from checker.model.system import ActorId
from checker.objects.servers.lockstep import RealServer


def check_options(timers: str, interleave: str, grace_period_s: float | None) -> None:
    """Raise UsageError for an unknown value."""
    if timers not in ("in order", "any order"):
        raise UsageError(f"timers={timers!r} is unknown; write 'in order' or 'any order'")
    if grace_period_s is not None and not (isinstance(grace_period_s, int | float) and 0 < grace_period_s < inf):
        raise UsageError(f"grace_period_s is {show(grace_period_s)}; write a positive number of seconds")
    if interleave not in ("awaits", "all", "none", "locks", "lines"):
        raise UsageError(f"interleave={interleave!r} is unknown; write 'awaits', 'all', 'none', 'locks' or 'lines'")


def read_servers(servers: object) -> dict[ActorId, RealServer]:
    """Return the argument `servers`. Raise UsageError unless it maps names to real servers."""
    if not isinstance(servers, Mapping) or not all(isinstance(one, RealServer) for one in servers.values()):
        raise UsageError(f"servers is {show(servers)}; write a dict such as {{'db': Postgres()}}, from checker")
    return dict(servers)


def names_of_errors(kinds: tuple[Any, ...]) -> frozenset[tuple[str, str]]:
    """Return the module and the name of each class in `expected_errors`. Raise UsageError for anything else."""
    if not all(isinstance(kind, type) and issubclass(kind, Exception) for kind in kinds):
        raise UsageError(f"expected_errors is {show(kinds)}; write classes, as in expected_errors=[ValueError]")
    return frozenset((kind.__module__, kind.__qualname__) for kind in kinds)
