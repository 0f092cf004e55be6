"""Injects the fault of a `sweep` at one write of a server. There is a class for each way in which writes show."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from checker.model.environment import is_environment
from checker.model.faults.write_faults import (
    ARMED_FOR_RESTART,
    CRASH,
    CRASHED_IN_WRITE,
    FAIL,
    FAIL_WRITE,
    FAULT_MARKS,
    POWER_FAILURE,
    arming_kind,
    faulty_write,
    has_final_sends,
    loss_kind,
    stores_other_part,
)
from checker.model.network import SIGTERM, avoids_reset
from checker.model.step_runner import HandlerError, Outcomes, StepViolation
from checker.model.system import Step
from checker.model.system_info import has_faults_in_restarts
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.trace_recorder import StepCause
from scenarios.runner.errors import ActionError

MOST_WRITES: Final = 1_000  # in a row, of a server that never stops writing


class CrashPointReached(Exception):
    """Ends the block of a `sweep crash` or `sweep power_failure`."""


class WriteFault:
    """A crash or power failure of *server* after its write number *point* from now, or the failure of that write.

    `write` names that write without its number, once the fault has come, even if the restart then raises.
    `first_step` is the number of the first step that the fault can have changed.
    `has_missed_steps` is True if the server has taken a step after a graceful stop had disarmed the fault.
    """

    def __init__(self, cluster: Cluster, server: str, fault: str, point: int) -> None:
        self.cluster, self.server, self.fault, self.point = cluster, server, fault, point
        self.has_fired, self.write, self.first_step = False, "", 0
        self.has_missed_steps = False
        self.pick_loss: Callable[[int], int] = lambda count: count  # one of so many, counted from 1
        self._loss: str | None = None

    def __str__(self) -> str:
        loss = f" ({self._loss})" * bool(self._loss)
        if self.fault == CRASH:
            return f"{self.server} crashes after write {self.point}{loss}"
        if self.fault == POWER_FAILURE:
            return f"{self.server} loses power after write {self.point}{loss}"
        return f"write {self.point} of {self.server} fails{loss}"

    def begin(self) -> None:
        """Prepare the fault, before the block."""

    def choice_among(self, outcomes: Outcomes, choice: str | None) -> str | None:
        """Return *choice*. If the fault comes in this step, add what the disk and the network lose in this run."""
        is_partial = any(stores_other_part(outcome.step) for outcome in outcomes)
        marks = FAULT_MARKS if is_partial else {CRASHED_IN_WRITE}
        steps = [outcome.step for outcome in outcomes if not marks.isdisjoint(_without_stop(outcome.step.marks))]
        steps = [step for step in steps if step.choice.startswith(choice or "") and not avoids_reset(step.choice)]
        if self._loss is None and any(
            is_partial or self.fault == POWER_FAILURE or has_final_sends(one) for one in steps
        ):
            if not self.cluster.setup.network_rules.has_connections:  # only a reset tells the same messages apart
                plain = [_messages_of(step) for step in steps if not has_final_sends(step)]
                steps = [step for step in steps if not has_final_sends(step) or _messages_of(step) not in plain]
            self._loss = choice = steps[self.pick_loss(len(steps)) - 1].choice
        return choice

    def see(self, step: Step, violations: Sequence[StepViolation]) -> None:
        """Note the write that the next step of the server names, before the step is recorded."""
        errors = (one.reason.write for one in violations if isinstance(one.reason, HandlerError))
        write = faulty_write(_without_stop(step.marks)) or next(errors, "")
        if not self.write and write not in ("", SIGTERM.name):
            self.write, self.first_step = write, self.cluster.step_count + 1

    def after_step(self, kind: str | None, marks: Sequence[str]) -> None:
        """Observe a step of the server. *kind* is that of a local event."""

    def end(self) -> None:
        """Take the last chance to fire, after the block."""

    def fire(self, write: str = "write") -> None:
        """Record that the fault has come, at *write* unless its step names one. Raise CrashPointReached for a crash."""
        if not self.write:
            self.write, self.first_step = write, self.cluster.step_count
        self.has_fired = True
        self.cluster.note(f"sweep: {self}")
        if self.fault != FAIL:
            raise CrashPointReached


class ArmedFault(WriteFault):
    """For a system that writes within its steps, and counts the writes itself."""

    _disarmed_by: str | None = None  # the event that has restarted the server
    _has_stopped = False

    def begin(self) -> None:
        kind = arming_kind(self.fault, self.point)
        self.cluster.setup.add_kind(kind)
        outcomes = self.cluster.outcomes(self.server, self.cluster.local_event(kind.name))
        if not outcomes or ARMED_FOR_RESTART in outcomes[0].step.marks:
            raise ActionError(f"the fault of an earlier line still waits for a write of {self.server}")
        self.cluster.local(self.server, kind.name)

    def after_step(self, kind: str | None, marks: Sequence[str]) -> None:
        self.has_missed_steps |= self._has_stopped and not is_environment(kind or "")
        self._has_stopped |= faulty_write(marks) == SIGTERM.name
        if not FAULT_MARKS.isdisjoint(_without_stop(marks)):
            self.fire()
        elif self._disarmed_by is not None and (self._disarmed_by, kind) != ("crash", "restart"):
            raise ActionError(f"the restart of {self.server} has disarmed the sweep; move this line out of its block")
        elif kind in ("crash", "restart", "power_failure"):
            if not has_faults_in_restarts(self.cluster.setup.system):
                raise ActionError(
                    f"a restart of {self.server} would disarm the sweep; move this line out of its block, or use "
                    "a system with `faults_in_restarts`"
                )
            self._disarmed_by = kind


class PendingWriteFault(WriteFault):
    """For a system whose writes complete in events of their own."""

    _completed, _write = 0, "write"

    def begin(self) -> None:
        self.after_step(None, ())

    def after_step(self, kind: str | None, marks: Sequence[str]) -> None:
        cluster = self.cluster
        self._completed += kind in cluster.setup.write_kinds
        if kind not in cluster.setup.write_kinds:  # such a system names no file
            self._write = "write" if kind is None else f"write after {kind}"
        if self.fault != FAIL:
            if self._completed == self.point:
                if self.fault == POWER_FAILURE:
                    self._choose_loss()
                self.fire(self._write)
        elif self._completed >= self.point - 1 and _is_possible(cluster, self.server, FAIL_WRITE):
            self.fire(self._write)
            cluster.local(self.server, FAIL_WRITE)
            cluster.flush(self.server)

    def _choose_loss(self) -> None:
        """Tell the server what its crash loses in this run."""
        cluster, count = self.cluster, 0
        while True:
            cluster.setup.add_kind(kind := loss_kind(count + 1))
            if not cluster.outcomes(self.server, cluster.local_event(kind.name)):
                break
            count += 1
        # `follow_step` would complete the pending writes after this step, and so move the crash behind them.
        following, cluster.follow_step = cluster.follow_step, None
        try:
            cluster.local(self.server, loss_kind(self.pick_loss(count)).name)
        finally:
            cluster.follow_step = following
        self._loss = ", ".join(cluster.recorder.steps[-1].marks)

    def end(self) -> None:
        complete_writes(self.cluster, self.server)


def _without_stop(marks: Sequence[str]) -> list[str]:
    """Return *marks* without that of a graceful stop, which equals the mark of a crash at a write."""
    return [mark for mark in marks if faulty_write([mark]) != SIGTERM.name]


def _messages_of(step: Step) -> list[object]:
    return [(send.target, send.message) for send in step.sends]


def follow_step(cluster: Cluster, server: str, cause: StepCause, marks: Sequence[str]) -> None:
    """Show a step to the sweep. If the disks are slow only for its sake, complete the writes of that step."""
    fault, kind = cluster.write_fault, getattr(cause.checker_event, "kind", None)
    if fault is not None and fault.server == server and not fault.has_fired:
        fault.after_step(kind, marks)
    is_due = cluster.setup.completes_writes and kind not in cluster.setup.write_kinds
    if is_due and complete_writes(cluster, server) and cause.send_at_once:
        cluster.flush(server)


def complete_writes(cluster: Cluster, server: str) -> bool:
    """Complete the pending writes of *server*, unless its disk is held. Return whether there were any."""
    for count in range(MOST_WRITES):
        kinds = (kind for kind in cluster.setup.write_kinds if not cluster.is_work_held(server, kind))
        kind = next((kind for kind in kinds if _is_possible(cluster, server, kind)), None)
        if kind is None:
            return count > 0
        cluster.local(server, kind)
        if "raised" in cluster.recorder.steps[-1].marks:
            return True
    raise ActionError(f"{server} is still writing after {MOST_WRITES:,} writes")


def _is_possible(cluster: Cluster, server: str, kind: str) -> bool:
    if kind not in cluster.setup.kinds or not cluster.is_running(server):
        return False
    outcomes, state = cluster.outcomes(server, cluster.local_event(kind)), cluster.servers[server]
    return any(outcome.violations or outcome.step.state != state for outcome in outcomes)
