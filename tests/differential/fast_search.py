"""Runs the engine, for a comparison with another search."""

from __future__ import annotations

from checker.explore import Report, check
from checker.model.state_space import StateSpace

DEPTH = 5


def explore_fast(rules: StateSpace, properties: tuple[object, ...], **options: object) -> Report:
    """The same exploration by the kernel."""
    return check(
        rules.system,
        properties=properties,  # type: ignore[arg-type]
        bounds=rules.bounds,
        network=rules.network,
        blocked=rules.blocked,
        allow=rules.allow,
        state_constraint=rules.state_constraint,
        stop_at_first=False,
        **options,  # type: ignore[arg-type]
    )
