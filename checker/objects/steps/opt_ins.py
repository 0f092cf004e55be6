"""The opt-in disk faults of an `ObjectSystem`."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from checker.errors import UsageError
from checker.model.editions import Edition
from checker.model.system import EventKind
from checker.model.write_faults import (
    CRASH,
    DISK_MODES,
    FAIL,
    MEDIA_FAULTS,
    POWER_FAILURE,
    REPAIR_DISK,
    REPEAT_START,
    SEARCHED_FAULTS,
)
from checker.objects.steps.driver import RESTART


def damage_kinds(edition: Edition, events: Collection[str]) -> list[EventKind]:
    """Return the events of *edition* that damage a disk, except for those that the user's *events* replace."""
    if RESTART in events:
        return []
    kinds = [kind for kind in (*DISK_MODES, REPEAT_START) if kind.budget in edition.opt_ins]
    kinds += MEDIA_FAULTS if "media_faults" in edition.opt_ins else ()
    return [kind for kind in kinds if kind.name not in events and kind.budget not in events]


class DiskOptIns(NamedTuple):
    """Tells which faults are on. Each method takes the user's own *events*, which replace simulated ones."""

    crash_points: bool
    disk_faults: bool
    failed_sync_loses_data: bool
    faults_in_restarts: bool

    def under(self, edition: Edition, events: Collection[str]) -> DiskOptIns:
        """Return these faults and those of *edition*. Raise UsageError if it opts out of one of these."""
        for name, is_on in self._asdict().items():
            if is_on and name in edition.opt_out:
                raise UsageError(f"opt_out has {name!r}, but an argument of the ObjectSystem turns it on; remove one")
        if RESTART in events:
            return self
        return DiskOptIns(*(is_on or name in edition.opt_ins for name, is_on in self._asdict().items()))

    def kinds(self, events: Collection[str]) -> list[EventKind]:
        """Return the events that inject these faults in a search."""
        kinds: list[EventKind] = []
        if self.crash_points:
            kinds += SEARCHED_FAULTS[CRASH]
        if self.disk_faults:
            kinds += SEARCHED_FAULTS[FAIL]
        if kinds:
            kinds.append(REPAIR_DISK)
        if self.crash_points and POWER_FAILURE not in events:
            kinds += SEARCHED_FAULTS[POWER_FAILURE]
        return [kind for kind in kinds if kind.name not in events]

    def missing(self, events: Collection[str]) -> dict[str, str]:
        """Return the faults that are off, each with the thing that it needs."""
        if RESTART in events:
            return dict.fromkeys(("crash_points", "disk_faults"), "the simulated `restart`")
        return {name: "" for name, is_on in self._asdict().items() if not is_on}
