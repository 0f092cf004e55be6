"""The faults of an adapted Raft: at its writes, in its state machine, and requests to the wrong server."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from checker.model.abilities import abilities_of
from checker.model.faults.write_faults import (
    CRASH,
    FAIL,
    FAIL_WRITE,
    FINISH_WRITE,
    POWER_FAILURE,
    REPAIR_DISK,
    SEARCHED_FAULTS,
)
from checker.model.system import EventKind, System, kinds_by_name
from checker.model.system_info import LOSES_UNSYNCED, crash_effects_of

APPLY: Final = "apply"  # the background event in which a state machine applies committed entries
MISDIRECTED: Final = "misdirected"
"""The budget of requests to servers that do not lead, and the first word of their kinds. With a budget of their own,
they take no commands away from leaders."""
UNGUARDED_COMMAND: Final = "command in any role"  # no run takes it; it shows whether a follower would append a command
MISDIRECTED_COMMAND: Final = f"{MISDIRECTED} command"
FIRST_MISDIRECTED: Final = 100_000  # the number of the first such command; no other command gets that far


def counts_writes(system: System, events: Mapping[str, str]) -> bool:
    """Check whether the servers restart from files that they write within their steps."""
    return abilities_of(system).counts_writes and events.get("restart") in ("restart", "power_failure")


def write_kinds(background: Sequence[str]) -> Sequence[str]:
    """Return the events among *background* that may complete a write."""
    if FINISH_WRITE in background:
        return (FINISH_WRITE,)
    return tuple(kind for kind in background if kind not in ("timer", APPLY))


def possible_faults(system: System, events: Mapping[str, str]) -> dict[str, bool]:
    """Return whether the events of *system* allow each fault that concerns them."""
    budgets = {kind.name: kind.budget for kind in system.local_kinds}
    found = {"disk_faults": FAIL_WRITE in budgets, "slow_apply": budgets.get(APPLY, "") is None}
    features = {name: is_on for name, is_on in found.items() if is_on or FINISH_WRITE in budgets}
    if "restart" in events and write_kinds([name for name, budget in budgets.items() if budget is None]):
        features["crash_points"] = True  # a crash could always come between two events
    return features


def fault_kinds(
    system: System, events: Mapping[str, str], enabled: Collection[str], names: Sequence[str]
) -> Iterator[EventKind]:
    """Yield the events that the *enabled* faults and demands add to a cluster of *names*."""
    if "any_role" in enabled:
        yield EventKind(MISDIRECTED_COMMAND, MISDIRECTED, numbered=True, is_expected=False)
        for name in names if "transfer" in events else ():
            yield EventKind(f"{MISDIRECTED} transfer to {name}", MISDIRECTED, is_expected=False)
    own = kinds_by_name(system)
    faults = [fault for fault, name in ((CRASH, "crash_points"), (FAIL, "disk_faults")) if name in enabled]
    loses_power = events.get("restart") == POWER_FAILURE and crash_effects_of(system)[POWER_FAILURE] == LOSES_UNSYNCED
    faults += [POWER_FAILURE] * (CRASH in faults and loses_power)
    if faults and counts_writes(system, events):
        kinds = (*(kind for fault in faults for kind in SEARCHED_FAULTS[fault]), REPAIR_DISK)
        yield from (kind for kind in kinds if kind.name not in own)
