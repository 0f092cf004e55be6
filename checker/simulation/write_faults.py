"""Aims crashes and failures of a random run at single writes. A crash at a random moment rarely falls between two."""

from __future__ import annotations

from typing import Final

from checker.model.abilities import abilities_of, innermost_system
from checker.model.faults.searched_events import is_searched
from checker.model.faults.without import left_out
from checker.model.faults.write_faults import (
    CRASH,
    DISK_MODES,
    FAIL,
    FAIL_WRITE,
    POWER_FAILURE,
    REPAIR_DISK,
    REPEAT_START,
    SEARCHED_FAULTS,
    armed_by,
    arming_kind,
)
from checker.runs.run import Run
from checker.simulation.hints import Hints

DISTANCES: Final = (1, 1, 1, 2, 2, 2, 3, 3, 4, 6)
"""The pending writes until a fault. Few updates take more than three."""
LONGEST_DISTANCE: Final = 64  # with `late_writes`
SWARM_RATE: Final = 1 / 3  # a run has a fault with `Draw.AT_START`
LATE_RATE: Final = 0.5  # with `late_writes`, a fault is aimed at any write of the longest step


class WriteFaults:
    """The faults that wait for a write in *run*. Background events must go through `work`, which counts the writes."""

    def __init__(self, guide: Hints, run: Run) -> None:
        self._run, self._writes = run, guide.write_kinds
        self._aimed: dict[int, tuple[str, int, bool]] = {}  # by actor: the fault, its distance, and `restarts`
        self._has_late_writes = "late_writes" not in left_out(run.rules.system)
        self._start_faults = guide.start_faults

    def begin_run(self) -> None:
        """Turn on a random subset of the disk modes, and perhaps interrupt the first start of a node."""
        run = self._run
        for kind in DISK_MODES:
            for node in run.rules.nodes if self._draws(kind.budget) else ():
                run.fire(node, kind.name)
        if self._draws(REPEAT_START.budget):
            node = run.random.choice(run.rules.nodes)
            if self._start_faults:
                run.fire(node, run.random.choice(self._start_faults))
            elif REPAIR_DISK.name in run.rules.kinds:
                self.aim(node, run.random.choice((CRASH, FAIL)))
            if not run.fire(node, REPEAT_START.name):
                self.cancel(node)

    def _draws(self, budget: str | None) -> bool:
        return self._run.may_spend(budget) and self._run.random.random() < SWARM_RATE

    def _counts_writes(self) -> bool:
        """Check whether the system counts its own writes. Else each one is a background event."""
        return any(kinds[-1].name in self._run.rules.kinds for kinds in SEARCHED_FAULTS.values())

    def _is_late(self) -> bool:
        return self._has_late_writes and self._run.random.random() < LATE_RATE

    def _fire(self, actor: int, kind: str) -> bool:
        """Let the event *kind* happen. A fault may move to another write, and the restart of an SDK may get one."""
        run = self._run
        if self._start_faults and kind == "restart" and self._draws(REPEAT_START.budget):
            run.fire(actor, run.random.choice(self._start_faults))
        armed = self._has_late_writes and armed_by(kind)
        most = armed and armed[0] in SEARCHED_FAULTS and abilities_of(innermost_system(run.rules.system))._most_writes
        if armed and most and self._is_late():
            kind = arming_kind(armed[0], run.random.randint(1, most)).name
        return run.fire(actor, kind)

    def aim(self, actor: int, fault: str, *, restarts: bool = True) -> None:
        """Let *fault* come at one of the next writes of *actor*. With *restarts*, a restart follows a crash at once."""
        run = self._run
        if self._counts_writes():
            kinds, outage = SEARCHED_FAULTS[fault], SEARCHED_FAULTS[POWER_FAILURE][0]
            if fault == CRASH and outage.name in run.rules.kinds and is_searched(run.rules.space, outage):
                kinds += SEARCHED_FAULTS[POWER_FAILURE]
            self._fire(actor, run.random.choice(kinds).name)
        else:
            is_late = restarts and self._is_late()  # a plan crashes a server within the next few steps
            distance = int(LONGEST_DISTANCE ** run.random.random()) if is_late else run.random.choice(DISTANCES)
            self._aimed[actor] = fault, distance, restarts

    def aim_anywhere(self) -> None:
        """Aim a random fault at a random actor."""
        run = self._run
        faults = (CRASH, FAIL) if FAIL_WRITE in run.rules.kinds else (CRASH,)
        self.aim(run.random.randrange(len(run.states)), run.random.choice(faults))

    def cancel(self, actor: int) -> None:
        """Forget the fault that waits at *actor*."""
        self._aimed.pop(actor, None)
        self._run.fire(actor, REPAIR_DISK.name)

    def work(self, actor: int, kind: str) -> bool:
        """Let the background event *kind* happen at *actor*, with a fault if one is due. Return False if it cannot."""
        run = self._run
        if actor not in self._aimed or kind not in self._writes:
            return self._fire(actor, kind)
        fault, distance, restarts = self._aimed[actor]
        if fault == FAIL and distance <= 1 and run.fire(actor, FAIL_WRITE):
            del self._aimed[actor]
            return True
        if not run.fire(actor, kind):
            return False
        self._aimed[actor] = fault, distance - 1, restarts
        if fault == CRASH and distance == 1:
            del self._aimed[actor]
            if not run.fire(actor, "crash") or restarts:  # many systems have only a restart
                self._fire(actor, "restart")
        return True
