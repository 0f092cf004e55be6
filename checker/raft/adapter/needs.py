"""Decides which faults and demands an adapted Raft can support."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from checker.model.faults.table import DEMANDS, FAULTS
from checker.model.faults.without import not_tried
from checker.model.faults.write_faults import POWER_FAILURE
from checker.model.system import System
from checker.model.system_info import KEEPS_UNSYNCED, crash_effects_of
from checker.objects.system import ObjectSystem
from checker.raft.adapter.clock import find_clock_event
from checker.raft.adapter.events import find_events
from checker.raft.adapter.faults import counts_writes, possible_faults


def events_of(
    system: System, given: Mapping[str, str | None], features: Collection[str], without: Collection[str]
) -> dict[str, str]:
    """Return the system's name for each event. Each restart is a power failure, unless it is *given*."""
    if "power_failures" not in without and can_lose_power(system):
        given = {"restart": POWER_FAILURE, **given}
    return find_events(system, given, features)


def can_lose_power(system: System) -> bool:
    """Check whether a power failure can stand for the restart of *system*."""
    effects = crash_effects_of(system)
    if isinstance(system, ObjectSystem):  # the simulated power failure would bypass the user's own restart
        return effects["restart"] in (KEEPS_UNSYNCED, effects[POWER_FAILURE])
    return POWER_FAILURE in effects


def needs_of(
    system: System, events: Mapping[str, str], habits: Collection[str], *, has_replies: bool, shows_requests: bool
) -> dict[str, str]:
    """Return the names that `requires:` can ask of this Raft, each with the thing that it lacks, or an empty text."""
    needs = {"strict_recovery": "", "clock": "" if find_clock_event(system, events) else "an event `elapse`"}
    if "unguarded_commands" not in habits:
        needs["any_role"] = ""
    if shows_requests or has_replies:  # otherwise the adapter itself answers the clients
        needs["answers"] = "" if shows_requests else DEMANDS["answers"].needs
    faults = possible_faults(system, events)
    if "slow_apply" in faults:
        needs["slow_apply"] = "" if faults["slow_apply"] else FAULTS["slow_apply"].needs
    for name in ("crash_points", "disk_faults"):
        if faults.get(name) or counts_writes(system, events):
            needs[name] = ""
        elif name in faults or "restart" in events:
            needs[name] = not_tried(system).get(name, FAULTS[name].needs)
    return needs
