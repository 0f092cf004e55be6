"""The events that inject disk faults into an `ObjectSystem`. The user's own *events* replace simulated ones."""

from __future__ import annotations

from collections.abc import Collection

from checker.model.faults.table import MEDIA_KINDS
from checker.model.faults.write_faults import (
    CRASH,
    DISK_MODES,
    FAIL,
    POWER_FAILURE,
    REPAIR_DISK,
    REPEAT_START,
    SEARCHED_FAULTS,
)
from checker.model.system import EventKind


def damage_kinds(without: Collection[str], events: Collection[str]) -> list[EventKind]:
    """Return the events that damage a disk."""
    kinds = [*(kind for kind in (*DISK_MODES, REPEAT_START) if kind.budget not in without), *MEDIA_KINDS]
    return [kind for kind in kinds if kind.name not in events and kind.budget not in events]


def write_fault_kinds(without: Collection[str], events: Collection[str]) -> list[EventKind]:
    """Return the events that aim a crash or a failure at one write."""
    kinds: list[EventKind] = []
    if "crash_points" not in without:
        kinds += SEARCHED_FAULTS[CRASH]
    if "disk_faults" not in without:
        kinds += SEARCHED_FAULTS[FAIL]
    if kinds:
        kinds.append(REPAIR_DISK)
    if "crash_points" not in without and POWER_FAILURE not in events:
        kinds += SEARCHED_FAULTS[POWER_FAILURE]
    return [kind for kind in kinds if kind.name not in events]
