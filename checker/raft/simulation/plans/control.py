"""Lets Raft's operations act on a run of random simulation.

Live nodes cannot look ahead, so an event is tried where a scenario would ask first. A message that a plan loses only
leaves `Run.sent`. It stays in flight, and may still arrive late.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any, NamedTuple

from checker.model.faults.write_faults import CRASHED_IN_WRITE
from checker.model.system import Deliver, Event, Step
from checker.raft.operations.control import Condition, Link, OperationLimits, RaftControl, any_packet
from checker.raft.operations.elections import has_unasked_voter
from checker.raft.operations.progress import next_timer
from checker.raft.simulation.hints import RaftHints
from checker.raft.view import CANDIDATE, FOLLOWER
from checker.runs.run import Packet, Run
from checker.simulation.write_faults import WriteFaults


class StepAbandoned(Exception):
    """The plan continues with its next step: messages do not cease, or a crash has ended the block of a sweep."""


class PacketFilter(NamedTuple):
    """Selects the messages on some links. Without `types`, it selects all of them."""

    links: Collection[Link]
    types: Collection[str] = ()


class PlanRequest(NamedTuple):
    """The event `kind` with `number`, which `server` took when the run had `outputs` outputs. It appended `entry`."""

    kind: str
    number: int
    server: int
    outputs: int
    entry: tuple[int, int] | None = None  # index and term


class PlanControl(RaftControl):
    """Controls *run*. If it *is_eager*, a server does its background work after each message.

    wakes_removed: a server without a vote gets its turn to time out, as in a scenario. That is slow if it never stands.
    holds: the filters of messages that the plan does not choose, also of those that are not sent yet.
    swept: the server whose crash ends the current block. `has_crashed` tells that it has.
    """

    endless_error = StepAbandoned

    def __init__(self, guide: RaftHints, run: Run, limits: OperationLimits, *, is_eager: bool) -> None:
        super().__init__(run, guide.traits, limits)
        self._guide, self._is_eager, self.write_faults = guide, is_eager, WriteFaults(guide, run)
        self.holds: dict[str, PacketFilter] = {}
        self.reads: list[PlanRequest] = []
        self.swept: int | None = None
        self.has_crashed = self.wakes_removed = False
        self._idle: dict[tuple[int, str], object] = {}  # the last state in which an event was impossible
        self.watch_connects(ends_them=True)

    def matches(self, wanted: PacketFilter, packet: Packet) -> bool:
        """Check whether *wanted* selects *packet*."""
        return (packet.source, packet.target) in wanted.links and (
            not wanted.types or self.type_of(packet) in wanted.types
        )

    def is_held(self, packet: Packet) -> bool:
        """Check whether a hold keeps *packet* back."""
        return any(self.matches(hold, packet) for hold in self.holds.values())

    def is_answered(self, request: PlanRequest) -> bool:
        """Check whether the client of *request* has its result."""
        outputs = self.run.outputs[request.outputs :]
        return bool(outputs) and self._guide.answer(request.kind, request.number, outputs) is not None

    def observe(self, server: int, before: Any, event: Event, step: Step) -> None:
        super().observe(server, before, event, step)
        if step.marks and ("crashed" in step.marks or CRASHED_IN_WRITE in step.marks):
            self.reads = [read for read in self.reads if read.server != server]
            self.has_crashed |= server == self.swept

    def is_up(self, server: int) -> bool:
        state: Any = self.run.states[server]
        is_up: bool = state.is_up
        return is_up

    is_running = is_up

    def waiting(self) -> Iterable[Packet]:
        return filter(self.run.flight.__contains__, self.run.sent)

    def can_move(self, packet: Packet) -> bool:
        if self.holds and self.is_held(packet):
            return False
        if not self.run.rules.is_ordered:
            return True
        link = packet.source, packet.target
        if type(packet.event) is not Deliver:
            return not self.is_unaware(packet.target, packet.source)
        is_first = packet is next(other for other in self.waiting() if (other.source, other.target) == link)
        return is_first and not (self.run.rules.is_tcp and link in self.run.cut)

    def can(self, server: int, kind: str) -> bool:
        run, state = self.run, self.run.states[server]
        if self._idle.get((server, kind)) is state or kind not in run.rules.kinds:
            return False
        if kind in self.traits.background and not self._guide.is_worth_trying(kind, state, run.random):
            self._idle[server, kind] = state
            return False
        return True

    def may_time_out(self, server: int) -> bool:
        view = self.view(server)
        has_turn = self.wakes_removed or view.has_uncommitted or self._guide.may_stand(server, view)
        return has_turn and server not in self.timer_is_off

    def keeps_term(self, server: int, kind: str) -> bool:
        view = self.view(server)
        if kind != "timeout":  # it forgets the leader, which is slow; so only where the guide knows that it matters
            is_needed = (kind, False) in self._guide.preparations(self.run.rules.kinds["timeout"])
            return is_needed and view.role == FOLLOWER and view.term > 0
        if view.role == CANDIDATE:
            return has_unasked_voter(self, server, self.servers)
        return "prevote" in self.traits.reader.features

    def would_greet(self, server: int) -> bool:
        return False

    def has_open_read(self, servers: Collection[int]) -> bool:
        return any(read.server in servers and not self.is_answered(read) for read in self.reads)

    def fire(self, server: int, kind: str) -> bool:
        run, before = self.run, self.run.states[server]
        has_happened = self.write_faults.work(server, kind)
        if not has_happened and kind == "expire" and kind in run.rules.kinds:  # read leases may have to end first
            for earlier, _ in self._guide.preparations(run.rules.kinds[kind]):
                for other in self.servers:
                    run.fire(other, earlier)
                has_happened = run.fire(server, kind)
        if run.states[server] is before and kind != "expire":
            self._idle[server, kind] = before
        if self.has_crashed:
            raise StepAbandoned
        return has_happened

    def force(self, server: int, kind: str) -> bool:
        """Do `fire`, even if the event is held."""
        names = self.run.held.get((server, kind), ())
        for name in names:
            self.run.set_hold((server, kind), is_held=False, name=name)
        has_happened = self.fire(server, kind)
        for name in names:
            self.run.set_hold((server, kind), is_held=True, name=name)
        return has_happened

    def work_once(self, servers: Collection[int]) -> None:
        """Let each kind of background work happen once at *servers*."""
        for act in self.pending_work(servers, self.traits.background):
            act()

    def fire_timer(self, server: int, kind: str, *, flushes: bool = True) -> None:
        self.watch_timer(server, kind, lambda: self.fire(server, kind))

    def deliver(self, packet: Packet, choice: str = "") -> None:
        """Deliver *packet*, for the first time or again. Messages ahead of it in a queue are lost, if they can be.

        The outcome *choice* leaves work for later, so no background work follows it.
        """
        self.drop(packet)
        if choice and self.run.deliver_outcome(packet, choice):
            return
        has_arrived = self.run.deliver(packet) or self.run.deliver_in_turn(packet)
        if self.has_crashed:
            raise StepAbandoned
        if has_arrived and self._is_eager:
            for kind in self.traits.background:
                if (packet.target, kind) not in self.run.held:
                    self.try_fire(packet.target, kind)

    def drop(self, packet: Packet) -> None:
        if packet in self.run.sent:
            self.run.pop_sent(self.run.sent.index(packet))

    def disconnect(self, first: int, second: int) -> None:
        self.run.disconnect(first, second)

    def run_until(self, condition: Condition) -> None:
        most_idle = self.idle_rounds + self.limits.idle_rounds
        for _ in range(self.limits.rounds):
            self.settle(self.servers, any_packet, condition)
            if condition() or self.idle_rounds > most_idle or (timer := next_timer(self)) is None:
                return
            timer()
        self.settle(self.servers, any_packet, condition)
