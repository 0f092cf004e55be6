"""The option `--eventually` of `raftframe check`: temporal properties of your own system, and the recovery of Raft."""

from __future__ import annotations

from typing import TYPE_CHECKING

from attrs import evolve

from checker.errors import UsageError, did_you_mean

if TYPE_CHECKING:
    from collections.abc import Callable

    from checker.engine.watchdog import Limits
    from checker.explore import Report
    from checker.model.system import System
    from checker.model.temporal import TemporalProperty
    from checker.traces.pytest_file import ImportableName

STEADY = {"noop": "off", "announce_commit": "off"}  # else logs would always grow
LOG = 3  # entries: a new leader appends one, and the storm before may leave others


def temporal_properties(references: tuple[str, ...]) -> tuple[TemporalProperty, ...]:
    """Return the objects that *references* name. A plain function of the actors' states must hold eventually."""
    from checker.model.temporal import Eventually, TemporalProperty
    from scenarios.runner.user_code import load_name

    found = [load_name(reference, "a condition or a temporal property") for reference in references]
    return tuple(one if isinstance(one, TemporalProperty) else Eventually(one) for one in found)


def importable_property(reference: str) -> ImportableName:
    """Return how a test imports the temporal property that *reference* names, as `temporal_properties` reads it."""
    from checker.model.temporal import TemporalProperty
    from scenarios.runner.user_code import importable_name, load_name

    is_property = isinstance(load_name(reference, "a temporal property"), TemporalProperty)
    return evolve(importable_name(reference), wrapper=None if is_property else "Eventually")


def standard_options(names: tuple[str, ...]) -> dict[str, str]:
    """Return the options of Raft for a search for the properties *names*, unless the user sets them."""
    return {} if "equal_logs" in names else STEADY


def explore_recovery(
    names: tuple[str, ...],
    make_system: Callable[[dict[str, str]], System],
    bounds: dict[str, int],
    *,
    limits: Limits,
    stop_at_first: bool,
    stop: Callable[[], bool],
) -> Report:
    """Check that a cluster of Raft recovers after any faults, as `--eventually leader` asks.

    *make_system* returns the cluster, with the given options unless the user has set them.
    """
    from checker.raft.recovery import EQUAL_LOGS, RECOVERY_PROPERTIES, check_recovery
    from checker.raft.synchronous import SynchronousRaft
    from checker.raft.system import RaftSystem

    for name in names:
        if name not in RECOVERY_PROPERTIES:
            raise UsageError(f"--eventually {name}: for Raft, {did_you_mean(name, sorted(RECOVERY_PROPERTIES))}")
    if other := sorted(bounds.keys() - {"crashes", "restarts", "log"}):
        raise UsageError(f"--bound {other[0]} has no use beside --eventually: all timers fire again and again")
    properties = tuple(RECOVERY_PROPERTIES[name] for name in names)
    needs_log = EQUAL_LOGS in properties
    raft = make_system(standard_options(names))
    assert isinstance(raft, RaftSystem)
    log = bounds.get("log", LOG if needs_log else 0)
    space = SynchronousRaft(raft, crashes=bounds.get("crashes", 0) > 0, log=log)
    return check_recovery(space, properties, limits=limits, stop_at_first=stop_at_first, stop=stop)
