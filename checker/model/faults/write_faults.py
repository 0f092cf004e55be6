"""The events and marks through which a system shows its writes, so that crashes and failures can be aimed at them.

A system shows writes in one of two ways:

* A write is pending until the event `finish_write` completes it, or `fail write` fails it. The SDKs do this.
  A program that announces `losses` also takes `unsynced loss N`, which selects what its next crash loses.
* Writes happen within steps, as in an `ObjectSystem`. The events `crash after write N`, `power_failure after write N`
  and `fail write N` then arm a fault, which fires at the node's Nth write from now. `repair disk` and a restart disarm
  it. With `faults_in_restarts`, it can still fire within that restart, and a second fault can be armed for the restart
  that follows the first one.

Each of the `DISK_MODES` makes a node's disk harsher for the rest of the run. `repeat first start` takes back the start
of a node that has handled no event yet, so that an armed fault can fire in it. An SDK arms such a fault with further
events of the same budget.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from checker.model.abilities import abilities_of
from checker.model.caveats import untried
from checker.model.system import EventKind, FinalSend, Local, Step, System

SLOW_DISK: Final = "slow_disk"  # the setting that makes writes wait for FINISH_WRITE
FINISH_WRITE: Final = "finish_write"
FAIL_WRITE: Final = "fail write"
REPAIR_DISK: Final = EventKind("repair disk", "repairs", is_expected=False)

# The budget of each of these events has the name of its fault.
TEAR_WRITES: Final = EventKind("tear writes", "torn_writes", is_expected=False)
SHORTEN_WRITES: Final = EventKind("shorten failed writes", "partial_writes", is_expected=False)
SHUFFLE_LISTINGS: Final = EventKind("shuffle listings", "listing_order", is_expected=False)
REPEAT_START: Final = EventKind("repeat first start", "faults_in_starts", is_expected=False)
DISK_MODES: Final = (TEAR_WRITES, SHORTEN_WRITES, SHUFFLE_LISTINGS)
START_AGAIN: Final = Local(REPEAT_START.name)
"""No step rule sees this event, because the state before it has never existed in the run."""

WIPE_DISK: Final = EventKind("wipe disk", "wiped_disks", is_expected=False)
FLIP_BYTE: Final = EventKind("flip byte", "flipped_bytes", is_expected=False)
FLIP_LOG_BYTE: Final = EventKind("flip log byte", "flipped_log_bytes", is_expected=False)
"""Many programs have checksums only in the files that they append to."""

NOT_ON_EXT4: Final = "impossible_on_ext4"
"""The mark of a power failure that undoes only such changes of folders as ext4 would have kept."""
CRASHED_IN_WRITE: Final = "crashed_in_write"
"""The mark of a step in which the node crashed at a write, or stopped after a failed one or SIGTERM, and restarted."""
WRITE_FAILED: Final = "write_failed"
"""The mark of a step in which an armed failure fired. In a trace, the failure of a pending write has it too."""
FAULT_MARKS: Final = frozenset({CRASHED_IN_WRITE, WRITE_FAILED})
MESSAGES_ARRIVE: Final = "its last messages arrive"
"""The choice of a crash within a step, in which all that the node has sent until then reaches its peers."""
STORES_PART: Final = "stores {} of {} bytes"
"""The choice of a failed write after `shorten failed writes`."""
LOSES_FOLDERS, LOSES_WRITES, TEARS_FILE = "loses changes of folders", "loses writes to ", "tears "
"""The choices of a power failure. The name of a file follows the last two."""
SYNC_LOST_DATA: Final = "failed_sync_lost_data"
"""The mark of a restart after which the data of a failed sync is gone."""
ARMED_FOR_RESTART: Final = "armed_for_restart"
"""The mark of a step that arms a fault while another one waits."""


class FaultMark(str):
    """One of the FAULT_MARKS, and equal to it. `write` names the write at which the fault came, as in `sync of log`."""

    write = ""
    is_wal_sync = False  # of SQLite's write-ahead log

    @classmethod
    def at(cls, mark: str, write: str, *, is_wal_sync: bool = False) -> FaultMark:
        """Return *mark* for a fault at *write*."""
        made = cls(mark)
        made.write, made.is_wal_sync = write, is_wal_sync
        return made


def faulty_write(marks: Iterable[object]) -> str:
    """Return the name of the write at which a step with these *marks* met its fault, or an empty string."""
    return next((mark.write for mark in marks if isinstance(mark, FaultMark)), "")


def has_final_sends(step: Step) -> bool:
    """Check whether *step* is an outcome with the choice MESSAGES_ARRIVE."""
    return bool(step.sends) and type(step.sends[0]) is FinalSend


def stores_other_part(step: Step) -> bool:
    """Check whether *step* is an outcome with the choice STORES_PART."""
    return re.search(STORES_PART.format(r"\d+", r"\d+"), step.choice) is not None


WRITE_OF_ERROR: Final = "_raftframe_write"
"""The attribute of an exception in the restart after a fault. It names the write, since that step has no marks."""
MARKS_OF_ERROR: Final = "_raftframe_marks"
"""The attribute of a program's error that has the marks of the step so far. Only traces show them."""

CRASH: Final = "crash"
POWER_FAILURE: Final = "power_failure"
FAIL: Final = "fail"
FAIL_READ: Final = "fail file read"
_ARMING: Final = re.compile(r"(crash|power_failure) after write (\d+)|(fail) write(?: (\d+))?|fail file read (\d+)")


def arming_kind(fault: str, write: int) -> EventKind:
    """Return the event that arms CRASH, POWER_FAILURE or FAIL for the one-based *write* from now, or FAIL_READ."""
    if fault == FAIL_READ:
        return EventKind(f"{fault} {write}", "failed_reads", is_expected=False)
    if fault != FAIL:
        return EventKind(f"{fault} after write {write}", "tears", is_expected=False)
    return EventKind(FAIL_WRITE if write == 1 else f"{FAIL_WRITE} {write}", "failed_writes", is_expected=False)


def loss_kind(number: int) -> EventKind:
    """Return the event that selects the one-based *number* of the ways in which a crash can lose unsynced data."""
    return EventKind(f"unsynced loss {number}", "tears", is_expected=False)


def armed_by(kind: str) -> tuple[str, int] | None:
    """Return the arguments with which `arming_kind` makes the event *kind*, or None for any other event."""
    match = _ARMING.fullmatch(kind)
    return None if match is None else (match[1] or match[3] or FAIL_READ, int(match[2] or match[4] or match[5] or 1))


SEARCHED_FAULTS: Final = {
    CRASH: tuple(arming_kind(CRASH, write) for write in range(1, 13)),
    POWER_FAILURE: tuple(arming_kind(POWER_FAILURE, write) for write in range(1, 13)),
    FAIL: tuple(arming_kind(FAIL, write) for write in range(1, 9)),
}
"""The events that a system declares. They reach past two atomic file replacements in one step. A sweep has no limit,
and neither has a random run with `late_writes`."""
FAILED_READS: Final = tuple(arming_kind(FAIL_READ, read) for read in range(1, 5))
POWER_FAILURE_KINDS: Final = frozenset(SEARCHED_FAULTS[POWER_FAILURE])
LATE_WRITE: Final = "the bug may have moved to a later write"
LATE_CRASH_GAP: Final = untried(
    f"searches crash only at the first {len(SEARCHED_FAULTS[CRASH])} writes of a step, and a step has more: "
    "`sweep crash` in a scenario tries all"
)
LATE_FAILURE_GAP: Final = untried(
    f"searches fail only the first {len(SEARCHED_FAULTS[FAIL])} writes of a step, and a step may have more: "
    "`sweep fail` in a scenario tries all"
)


def late_write_warning(system: System, kinds: Iterable[str]) -> str:
    """Return a warning if a saved run with the events *kinds* has a fault that an edit may have moved out of reach.

    Call it after the search near that run, whose steps have counted the writes. Without such a fault, it is empty.
    """
    gaps = {LATE_FAILURE_GAP if armed[0] == FAIL else LATE_CRASH_GAP for kind in kinds if (armed := armed_by(kind))}
    noted = abilities_of(system).not_explored() if gaps else None
    late = sorted(gaps.intersection((noted or "").splitlines()))
    return "; ".join([LATE_WRITE, *late]) if late else ""
