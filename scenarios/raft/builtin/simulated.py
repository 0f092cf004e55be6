"""The `sim` mode: a cluster whose servers are values, and whose steps are function calls."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from attrs import evolve

from checker.model.faults.write_faults import CRASH
from checker.model.properties import Property
from checker.model.step_runner import StepOutcome
from checker.model.system import Local
from checker.raft.builtin.failed_writes import FAIL_WRITE, handles_failed_writes
from checker.raft.builtin.system import APPLY, RECEIPT, STORE, RaftServer
from checker.traces.departures import result_of
from raftframe import effects as fx
from raftframe import events as ev
from raftframe.marks import Mark
from raftframe.protocol import StepResult as ProtocolStep
from raftframe.protocol import first_timers
from scenarios.raft.builtin.cluster import BuiltInCluster, HandledEvent
from scenarios.raft.builtin.disks import LATER_KINDS, EffectFault, Fault, LaterKind
from scenarios.raft.builtin.nodes import ProtocolEvent, protocol_result
from scenarios.raft.builtin.setup import RaftParts
from scenarios.raft.clock import RaftClock
from scenarios.raft.cluster import TIMER_VERBS
from scenarios.raft.setup import RaftSetup
from scenarios.runner.cluster.trace_recorder import StepCause

HELD_AS: Final[Mapping[str, LaterKind]] = {STORE: "append", RECEIPT: "sync", APPLY: "apply"}
"""The word of `disk n hold` for each kind of deferred event."""
EVENT_OF: Final = {word: kind for kind, word in HELD_AS.items()}


class SimCluster(BuiltInCluster):
    """A cluster whose servers are values: a step is a function call."""

    mode = "sim"

    def __init__(
        self, setup: RaftSetup, parts: RaftParts, *, title: str = "", properties: Iterable[Property] | None = None
    ) -> None:
        self.disks: dict[str, Fault] = {}
        super().__init__(setup, parts, RaftClock(parts.seed, timing=parts.timing), title=title, properties=properties)
        for name in parts.servers:
            self.clock.carry_out(name, fx.StartTimer(fx.Timer.ELECTION))
        self.check_states()

    def _take(self, name: str, event: ev.Event, cause: StepCause) -> tuple[str, ...]:
        """Let *name* handle *event*, and return the marks of that step.

        With `async_storage`, deferred writes that no `disk hold` stops follow at once, as steps of their own.
        """
        (outcome,) = self.outcomes(name, ProtocolEvent(cause.label, event=event))
        marks = self._take_outcome(outcome, name, event, cause)
        self.catch_up(name, send_at_once=cause.send_at_once)
        return marks

    def _take_outcome(self, outcome: StepOutcome, name: str, event: HandledEvent, cause: StepCause) -> tuple[str, ...]:
        if outcome.violations:
            reason = outcome.violations[0].reason
            self.recorder.remember_reaction(self.servers[name], event, result_of(outcome.step, outcome.violations))
            self._record_exception(name, reason, cause.label, cause.envelope)
            return ()
        after, step = protocol_result(outcome)
        if self._meets_sweep(name, step, cause):
            return ()
        fault = self.disks.get(name)
        problem = fault.problem_with(step.effects) if fault is not None else None
        if problem is not None:
            self._fail(name, problem, step, cause)
            return ()
        fresh, replies = self._record_protocol_step(name, event, after, step, cause)
        for sent in fresh:
            sent.delay_ms = fault.delay_ms(step.effects) if fault is not None else 0
        self._forward(name, fresh if cause.send_at_once else [], replies)
        return tuple(map(str, step.marks))

    def _meets_sweep(self, name: str, step: ProtocolStep, cause: StepCause) -> bool:
        """Replace *step* by the fault of a `sweep`, if that is due at one of its writes."""
        fault = self.write_fault
        if not isinstance(fault, EffectFault) or fault.server != name:
            return False
        writes = fault.writes_until_fault(step.effects)
        if not writes:
            return False
        if fault.fault == CRASH:
            self._add_to_run(name, cause, None)
            self.recorder.step(cause.kind, cause.label, name, message=cause.envelope)
            written = evolve(self.servers[name], disk=self.servers[name].disk.after(*writes))
            self._go_down(name, "crashed", self.system.crashed(written, losing_unsynced=False))
        else:
            self._fail(name, f"{type(writes[-1]).__name__}: the disk fails", step, cause)
            if not self.is_up(name):
                self.start(name)
        fault.fire(type(writes[-1]).__name__)
        return True

    # Deferred writes and applications (option `async_storage`)

    def complete(self, name: str, kind: LaterKind, *, send_at_once: bool = False) -> bool:
        """Complete the oldest deferred *kind* of the running *name*. Return False if there is none."""
        event, has_work = EVENT_OF[kind], self._has_deferred(name, kind)
        if has_work:
            if self._is_recorded_singly(name):
                self.recorder.act("disk", name, f"release {kind} 1")
            cause = StepCause(Local(event), event, send_at_once=send_at_once)
            self._take_outcome(self.outcomes(name, ProtocolEvent(event))[0], name, Local(event), cause)
        return has_work

    def _has_deferred(self, name: str, kind: LaterKind) -> bool:
        server = self.servers[name]
        return bool({STORE: server.stores, RECEIPT: server.receipts, APPLY: server.applies}[EVENT_OF[kind]])

    def catch_up(self, name: str, *, send_at_once: bool = False) -> None:
        """Complete all deferred work of *name* that is not held."""
        if self.servers[name].state is None or not self.parts.states.options.async_storage:
            return
        free = [kind for kind in LATER_KINDS if not self.is_work_held(name, EVENT_OF[kind])]
        while self.is_running(name) and any(self.complete(name, kind, send_at_once=send_at_once) for kind in free):
            pass

    def hold_disk(self, name: str, kind: LaterKind) -> None:
        """Hold deferred work of *kind* at *name* until it is released."""
        if not self._is_recorded_singly(name):
            self.recorder.act("disk", name, f"hold {kind}")
        self.run.set_hold((self.indexes[name], EVENT_OF[kind]), is_held=True)
        self.note(f"disk {name} hold {kind}")

    def release_disk(self, name: str, kind: LaterKind, count: int | None = None) -> bool:
        """Complete *count* deferred operations of *name*. Without *count*, complete all and end the hold.

        Return False if there were too few, or no hold.
        """
        if count and not self._has_deferred(name, kind):
            return False  # A replay would take the recorded line for one that cannot happen.
        place, has_line = len(self.run.moves), not self._is_recorded_singly(name)
        if has_line:
            self.recorder.act("disk", name, f"release {kind}" if count is None else f"release {kind} {count}")
        if count is None:
            held = self.run.set_hold((self.indexes[name], EVENT_OF[kind]), is_held=False)
            self.note(f"disk {name} release {kind}")
            self.catch_up(name)
            return held
        completed = sum(self.complete(name, kind) for _ in range(count))
        if has_line and 0 < completed < count:
            self.recorder.reword(place, detail=f"release {kind} {completed}")
        self.catch_up(name)
        return completed == count

    def tear(self, name: str, count: int) -> bool:
        """Crash *name* after *count* writes of its next deferred append. Return False if that has fewer, or is none."""
        server = self.servers[name]
        if not self.is_up(name) or not server.stores or len(server.stores[0].writes) < count:
            return False
        self._go_down(name, "crashed", self.system.torn(server, count))
        self.recorder.reword(self.recorder.last_worded(), verb="disk", detail=f"tear {count}")  # in place of the crash
        return True

    def resume(self, name: str) -> None:
        """Resume the paused *name*, and complete the work that it deferred during the pause."""
        super().resume(name)
        self.catch_up(name)

    def set_disk(self, name: str, fault: Fault | None) -> None:
        """Give the disk of *name* the *fault*, or repair it (None)."""
        was_singly = self._is_recorded_singly(name)
        self.disks.pop(name, None)
        if fault is not None:
            self.disks[name] = fault
        for kind in LATER_KINDS if self._is_recorded_singly(name) != was_singly else ():
            if not self.is_work_held(name, EVENT_OF[kind]):
                self.recorder.act("disk", name, f"{'release' if was_singly else 'hold'} {kind}")
        words = "ok" if fault is None else " ".join(filter(None, (fault.action, fault.kind)))
        if handles_failed_writes(self.system.states_of(name)):  # otherwise a replay has a crash in place of the fault
            self.recorder.act("disk", name, words)
        self.note(f"disk {name} {words}")

    def _is_recorded_singly(self, name: str) -> bool:
        """Check whether a deferred write can crash *name*.

        The disk of a replay works, so it must not get that write. A replay therefore holds all deferred work while the
        fault lasts, and releases each operation that succeeded.
        """
        can_fail = name in self.disks and self.disks[name].action != "slow"
        is_deferred = self.parts.states.options.async_storage
        return can_fail and is_deferred and not handles_failed_writes(self.system.states_of(name))

    def line_for(self, name: str, kind: str) -> str | None:
        """Return the line for a timer, an order that has an effect, or deferred work that a disk holds."""
        if kind in HELD_AS:
            return f"disk {name} release {HELD_AS[kind]} 1" if self.is_work_held(name, kind) else None
        if kind in self.system.orders:
            is_ignored = any(Mark.IGNORED_ORDER in one.step.marks for one in self.outcomes(name, Local(kind)))
            return None if is_ignored else self.system.orders[kind].line(name)
        verb = "start" if kind == "restart" and self.down.get(name) == "not started" else kind
        return f"{verb} {name}" if kind in (*TIMER_VERBS.values(), "crash", "restart") else None

    def _fail(self, name: str, problem: str, step: ProtocolStep, cause: StepCause) -> None:
        """Leave out *step* of *name*, whose write has failed. The server crashes, unless its rules go on."""
        self._add_to_run(name, cause, None)
        self.recorder.step(cause.kind, cause.label, name, message=cause.envelope, marks=("disk_failed",))
        if handles_failed_writes(self.system.states_of(name)):
            if self._goes_on(name, problem, step, cause):
                return
        elif self.run.moves[index := self.recorder.last_worded()].wording.verb == "deliver":
            self.recorder.reword(index, verb="drop")  # the disk of a replay works, so there the message must be lost
        else:
            self.run.set_wording(index, None)
        self.note(f"{name} ends: {problem}")
        self._go_down(name, "crashed", self.system.crashed(self.servers[name], losing_unsynced=False))

    def _goes_on(self, name: str, problem: str, failed: ProtocolStep, cause: StepCause) -> bool:
        """Tell the rules of *name* that a write has failed. Return False if they end it, or make another such write."""
        cause = StepCause(Local(FAIL_WRITE), FAIL_WRITE, send_at_once=cause.send_at_once)
        outcomes = self.outcomes(name, ProtocolEvent(FAIL_WRITE, failed=(problem, failed.effects)))
        if not outcomes:
            return False
        (outcome,) = outcomes
        if outcome.violations:
            self._record_exception(name, outcome.violations[0].reason, cause.label, None)
            return False
        if name in self.disks and self.disks[name].problem_with(protocol_result(outcome)[1].effects):
            return False
        self._take_outcome(outcome, name, Local(FAIL_WRITE), cause)
        return True

    def _restart_server(self, name: str, before: RaftServer) -> RaftServer:
        after = self.system.restarted(name, before)
        assert after.state is not None
        for timer in first_timers(after.state):
            self.clock.carry_out(name, timer)
        return after
