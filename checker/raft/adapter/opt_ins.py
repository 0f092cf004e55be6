"""Decides which opt-ins of an edition an adapted Raft can support."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from checker.model.editions import PROCESS_FAULTS, RAFT, Edition, edition_of, missing_opt_ins
from checker.model.system import System, kinds_by_name
from checker.model.system_info import KEEPS_UNSYNCED, crash_effects_of
from checker.model.write_faults import POWER_FAILURE
from checker.objects.system import ObjectSystem
from checker.pipes.system import PipeSystem
from checker.raft.adapter.clock import find_clock_event
from checker.raft.adapter.events import find_events
from checker.raft.adapter.faults import APPLY, counts_writes, fault_features
from checker.raft.features import OPT_INS

_WRITE_FAULTS: Final = ("crash_points", "disk_faults")
_ALWAYS_POSSIBLE: Final = PROCESS_FAULTS | {
    *("lasting_faults", "file_faults", "split_votes", "brief_timers"),
    *("promises", "availability", "late_requests", "whole_core"),
}


def under_edition(system: System, edition: Edition) -> System:
    """Return *system* with the *edition* of its adapter."""
    edition.require_compatible(edition_of(system), RAFT)
    if isinstance(system, ObjectSystem):  # the adapter adds the events of write faults, if its servers restart
        return system._with_edition(edition._replace(opt_ins=edition.opt_ins.difference(_WRITE_FAULTS)))
    return system._with_edition(edition) if isinstance(system, PipeSystem) else system


def events_under_edition(
    system: System, given: Mapping[str, str | None], features: Collection[str], edition: Edition
) -> dict[str, str]:
    """Return the system's name for each event. An edition makes each restart a power failure, unless it is *given*."""
    if "power_failures" in edition.opt_ins and _can_lose_power(system):
        given = {"restart": POWER_FAILURE, **given}
    return find_events(system, given, features)


def _can_lose_power(system: System) -> bool:
    effects = crash_effects_of(system)
    if isinstance(system, ObjectSystem):  # the simulated power failure would bypass the user's own restart
        return effects["restart"] in (KEEPS_UNSYNCED, effects[POWER_FAILURE])
    return POWER_FAILURE in effects


def has_late_requests(system: System, edition: Edition) -> bool:
    """Check whether the servers of *system* listen for simulated streams, on which *edition* lets a request wait."""
    is_on = "late_requests" in edition.opt_ins
    return is_on and isinstance(system, ObjectSystem) and system.runner.driver.listens_at_start


def has_pipe_version_2(system: System) -> bool:
    """Check whether *system* is a program of that protocol, which defines `tick` and the `FEATURE_FIELDS`."""
    return isinstance(system, PipeSystem)


def needs_of(
    system: System, events: Mapping[str, str], habits: Collection[str], *, has_replies: bool, shows_requests: bool
) -> dict[str, str]:
    """Return each opt-in feature that concerns a Raft, with the thing that it lacks for it, or an empty text."""
    needs = dict.fromkeys(OPT_INS, "")
    if "unguarded_commands" in habits:
        del needs["guarded_commands"], needs["any_role"]
    if has_pipe_version_2(system) or "tick" not in kinds_by_name(system) or "tick" in events.values():
        del needs["ticks"]
    if find_clock_event(system, events) is None:
        needs["clock"] = "an event `elapse`"
    if not shows_requests:
        needs["answers"] = "the field `open_requests`"
        if not has_replies:  # the adapter itself answers the clients
            del needs["answers"]
    faults = fault_features(system, events, ())
    if "slow_apply" not in faults:
        del needs["slow_apply"]
    elif not faults["slow_apply"]:
        needs["slow_apply"] = f"an event `{APPLY}`"
    for name in _WRITE_FAULTS:
        if name not in faults and "restart" not in events:
            del needs[name]
        elif not faults.get(name) and not counts_writes(system, events):
            needs[name] = missing_opt_ins(system).get(name) or "a simulated disk"
    return needs


def missing_faults(
    system: System, events: Mapping[str, str], features: frozenset[str], edition: Edition
) -> dict[str, str]:
    """Return the opt-ins that are no features, concern a Raft and are off, each with the thing that it needs."""
    missing, inner = dict.fromkeys(sorted(edition.opt_out & _ALWAYS_POSSIBLE), ""), missing_opt_ins(system)
    if events.get("restart", POWER_FAILURE) != POWER_FAILURE and _can_lose_power(system):
        missing["power_failures"] = "events= without `restart`"
    for name, faults in (("failed_sync_loses_data", ["disk_faults"]), ("faults_in_restarts", _WRITE_FAULTS)):
        if name in inner and not features.isdisjoint(faults):
            missing[name] = inner[name]
    return missing
