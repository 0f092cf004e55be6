"""Contested quorums: operations at different nodes overlap, and each reaches another bare majority.

A quorum protocol is safe because any two majorities share a node. Its bugs show where they share only one, and where an
earlier operation has stopped halfway. Random partitions seldom build that several times in a row.

An *operation* is all that follows from one request, or from a timeout of one node, which may be an election.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import Factory, define

from checker.model.preemption import preempts_thread
from checker.runs.run import Packet, Run
from checker.simulation.guide import Guide
from checker.simulation.strategy import BACKLOG, RandomStrategy

TIMEOUT_RATES: Final = (0.0, 0.25, 0.4)  # an operation is a timeout; one rate for each run
SUSPEND_RATE: Final = 0.4  # a request stops halfway
BROADCAST_STOP_RATE, STOP_RATE = 0.5, 0.2  # it does so at one of its broadcasts, or at a single message
RESUME_RATES: Final = (0.0, 0.03, 0.1)  # an earlier operation continues between two steps of a later one
RACE_RATE: Final = 0.5  # in those runs, it does so if both have a message of the same type for the same node
SAME_QUORUM_RATE: Final = 0.5  # an operation misses the node that the last one has missed
FAILOVER_RATE: Final = 0.7  # a timeout misses the last coordinator
WITHHOLD_RATE: Final = 0.7  # the rest of an operation's messages waits once its client has the result
RIVAL_REQUEST_RATE: Final = 0.75  # a whole request overtakes a preempted thread
MOST_BLOCKED_RIVALS: Final = 2  # of a run; each open call can double the time to check its history
ALL_REACHED_RATE: Final = 0.15
MOST_RETRIES: Final = 4  # timeouts among the nodes of a request that has no result
MOST_SILENT_TIMERS: Final = 30  # until a node sends something


@define(eq=False)
class MessageFlow:
    """The `waiting` messages of an operation, and its `nodes` so far. Its first broadcast sets `excluded`."""

    waiting: list[Packet] = Factory(list)
    nodes: list[int] = Factory(list)
    excluded: Sequence[int] | None = None
    held_type: str | None = None  # such messages wait too
    is_answered: bool = False


class QuorumStrategy(RandomStrategy):
    """Chooses the moves of one such run. The guide's own strategy chooses the requests."""

    def __init__(self, guide: Guide, run: Run) -> None:
        super().__init__(guide, run)
        self._requests, choice = guide.strategy(run), self.random.choice
        self._timers, self._prompt = [*sorted(guide.deadline_kinds), *guide.ticks], guide.prompt_kinds(run.rules)
        self._resume_rate, self._timeout_rate = choice(RESUME_RATES), choice(TIMEOUT_RATES)
        self._suspended: list[MessageFlow] = []
        self._coordinator = self._missed = -1  # of the last broadcast
        self._preempted = -1  # the node whose thread a request is overtaking
        self._blocked_rivals = 0

    def sample_fault_phases(self) -> Sequence[int]:
        """Return a short length: in many protocols, only the first operations compete."""
        return (self.random.choice((4, 6, 10, 16)),)

    def take_phases(self, count: int) -> None:
        """Start *count* operations. If no node takes a request, one times out."""
        self.start_nodes()
        for _ in range(count):
            self.run.take_sent()
            if not self.chance(SAME_QUORUM_RATE):
                self._missed = -1
            if not self.chance(self._timeout_rate) and self._requests.request(self._timers):
                self.work(self.run.moves[-1].actor)
                self._continue(MessageFlow(), may_stop=self.chance(SUSPEND_RATE), retries=MOST_RETRIES)
            elif not self._take_over():
                self._resume(self._suspended)

    def start_nodes(self) -> None:
        """Do the first background work, and deliver its messages."""
        for node in self.actors:
            self.work(node)
        self.drain()

    def finish(self) -> None:
        """Let the open requests end."""
        self._requests.finish()

    def work(self, actor: int) -> None:
        """Do all background work of *actor*. Another request may come before a preempted thread continues."""
        if actor == self._preempted:
            return
        for _ in range(BACKLOG):
            if self._can_overtake(actor) and self.chance(RIVAL_REQUEST_RATE):
                self._overtake(actor)
            if not sum(self.run.fire(actor, kind) for kind in self._prompt):
                return

    def _can_overtake(self, actor: int) -> bool:
        moves = self.run.moves
        is_preempted = bool(moves) and preempts_thread(moves[-1].choice) and moves[-1].actor == actor
        return is_preempted and self._blocked_rivals < MOST_BLOCKED_RIVALS

    def _overtake(self, actor: int) -> None:
        """Run a request to its end while *actor* does no background work. It may need many messages to get there."""
        run, requests = self.run, self._requests
        waiting, saved = run.take_sent(), (self._preempted, run.choice_rate, requests.hanging)
        self._preempted, run.choice_rate, requests.hanging = actor, 0.0, {(actor, kind) for kind in self._prompt}
        if requests.request(self._timers):
            self._continue(rival := MessageFlow(excluded=()))
            self._blocked_rivals += not rival.is_answered
        self._preempted, run.choice_rate, requests.hanging = saved
        run.schedule(waiting)

    def _take_over(self) -> bool:
        """Let another node than the last coordinator time out. Its first attempts may only teach it a later ballot."""
        node = self.random.choice([node for node in self.actors if node != self._coordinator] or self.actors)
        if self.chance(FAILOVER_RATE):
            self._missed = self._coordinator
        for attempt in range(self.random.randint(1, 3)):
            if not self._time_out(node):
                return attempt > 0
            self._continue(MessageFlow())
        return True

    def _time_out(self, node: int) -> bool:
        """Fire the timers of *node* alone, until it sends something. Return False if it has none."""
        self._requests.pass_time()
        for count in range(MOST_SILENT_TIMERS):
            if not any(self.run.fire(node, kind) for kind in self.shuffled(self._timers)):
                return count > 0
            self.work(node)
            if self.run.sent:
                break
        return True

    def _rivals_of(self, sent: Sequence[Packet]) -> list[MessageFlow]:
        """Return the suspended operations that have only messages like *sent*, to the same nodes."""
        label, targets = self.run.rules.label, {packet.target for packet in sent}
        rivals = (rival for rival in self._suspended if targets == {packet.target for packet in rival.waiting})
        return [rival for rival in rivals if label(rival.waiting[0]) == label(sent[0])]

    def _resume(self, operations: Sequence[MessageFlow]) -> None:
        if operations:
            self._suspended.remove(operation := self.random.choice(operations))
            operation.excluded = operation.excluded if self.chance(SAME_QUORUM_RATE) else None
            self._continue(operation)

    def _continue(self, operation: MessageFlow, *, may_stop: bool = False, retries: int = 0) -> None:
        run, left = self.run, self.most_messages
        while left > 0:
            sent = self.shuffled(run.take_sent())
            is_broadcast = self._note(operation, sent)
            if may_stop and sent and self.chance(BROADCAST_STOP_RATE if is_broadcast else STOP_RATE):
                left = self.random.randrange(len(sent))
            if sum(run.deliver_in_turn(reply) for reply in sent if reply.target not in self.actors):
                left, retries = 0 if self.chance(WITHHOLD_RATE) else left, 0
                operation.is_answered = True
            if self.chance(self._resume_rate):
                self._resume(self._suspended)
            elif self._resume_rate and self.chance(RACE_RATE):
                self._resume(self._rivals_of(sent))
            if left and not self._deliver_one(operation):
                if not retries or not any(map(self._time_out, self.shuffled(operation.nodes))):
                    break
                retries -= 1
            left -= 1
        operation.waiting = [packet for packet in (*operation.waiting, *run.take_sent()) if packet in run.flight]
        if operation.waiting:
            self._suspended.append(operation)

    def _note(self, operation: MessageFlow, sent: Sequence[Packet]) -> bool:
        """Add the messages *sent*, and check whether they are a broadcast. The first one excludes a minority."""
        operation.waiting += sent
        operation.nodes += {packet.source for packet in sent if packet.source in self.actors} - {*operation.nodes}
        targets = [*dict.fromkeys(packet.target for packet in sent if packet.target in self.actors)]
        if len(targets) < 2:
            return False
        if not operation.excluded:
            self._coordinator = sent[0].source
        if operation.excluded is None:
            others = sorted((node for node in targets if node != self._coordinator), key=self._missed.__ne__)
            operation.excluded = () if self.chance(ALL_REACHED_RATE) else others[: len(others) // 2]
            self._missed = others[0]
        return True

    def _deliver_one(self, operation: MessageFlow) -> bool:
        for packet in operation.waiting:
            if operation.held_type is not None and self.run.rules.label(packet) == operation.held_type:
                continue
            if packet.target not in (operation.excluded or ()) and self.run.deliver_in_turn(packet):
                operation.waiting.remove(packet)
                self.work(packet.target)
                return True
        return False
