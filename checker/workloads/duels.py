"""Dueling writes: one write stops halfway, a rival overtakes it, and then every node reads.

Contested quorums sample each operation by itself. Few of their runs have two writes of one key that overlap, and
reads that show the result before a third write hides it. Here that frame is fixed, and only its details are sampled.
"""

from __future__ import annotations

from typing import Final

from checker.runs.run import Run
from checker.simulation import NO_BOUND
from checker.simulation.portfolio import QUORUMS, RunPortfolio
from checker.simulation.quorums import MOST_RETRIES, MessageFlow, QuorumStrategy
from checker.simulation.variants import SimulationConfig
from checker.workloads.clients import OK, ClientReply
from checker.workloads.guide import ServiceGuide, ServiceStrategy
from checker.workloads.operations import OLD, Operation
from checker.workloads.service import CALLS, RETRY
from checker.workloads.workloads import ask

DUELS: Final = "dueling writes"
MOST_ELECTIONS: Final = 6  # until the first write succeeds
PLAIN_PHASES: Final = 8  # of a run that cannot have a duel
SAME_NODE_RATE: Final = 0.3  # the rival arrives at the node of the first write
READING_RIVAL_RATE: Final = 0.25
RESTART_RATE: Final = 0.4  # the nodes between the two restart


class ServicePortfolio(RunPortfolio):
    """Adds duels to the strategies of any system, if a service has several nodes and no bound on calls."""

    def __init__(self, config: SimulationConfig, guide: ServiceGuide, seed: int) -> None:
        super().__init__(config, guide, seed)
        service = guide.service
        if service.clients and len(service.servers) > 1 and config.space.bounds.of(CALLS) >= NO_BOUND:
            self._shares |= {QUORUMS: 1, DUELS: 2}
            self._strategies[DUELS], self._spent[DUELS] = DuelStrategy, 0.0


class DuelStrategy(QuorumStrategy):
    """Chooses the moves of one such run. A phase is one duel."""

    _requests: ServiceStrategy

    def __init__(self, guide: ServiceGuide, run: Run) -> None:
        super().__init__(guide, run)
        service, workload = guide.service, guide.service.workload
        assert workload is not None, "only clients can duel"
        self._resume_rate = self._requests.crash_rate = self._requests.early_retry_rate = 0.0
        self._fronts = [run.rules.indexes[node] for node in service.nodes]
        templates = [template for template, _ in service.client_events.values() if template is not RETRY]
        key = ask(workload.key_of, self.random.choice(templates))
        same_key = [template for template in templates if ask(workload.key_of, template) == key]
        self._reads = [template for template in same_key if workload._is_read(template)] or same_key
        self._writes = [kind for kind in same_key if kind not in self._reads and OLD not in kind] or same_key
        self._types: list[str] = []  # of the messages of a write without faults

    def sample_fault_phases(self) -> tuple[int]:
        """Return the number of duels."""
        return (self.random.randint(1, 3),)

    def take_phases(self, count: int) -> None:
        """Take *count* duels."""
        self.start_nodes()
        for _ in range(count):
            if not self._write_without_faults():  # it needs no other node, or none of them is ready
                self._requests.take_phases(PLAIN_PHASES)
                return
            self._duel()

    def _call(self, templates: list[Operation], node: int) -> MessageFlow | None:
        """Call one of *templates* at *node*, or elsewhere if it refuses."""
        self.run.take_sent()
        if not self._requests.call(self.random.choice(templates), node) or self.run.moves[-1].actor not in self.actors:
            return None
        self.work(server := self.run.moves[-1].actor)
        return MessageFlow(nodes=[server])

    def _write_without_faults(self) -> bool:
        """Let a write reach all nodes, and note its messages. It may need an election first."""
        run = self.run
        for _ in range(MOST_ELECTIONS):
            first = len(run.moves)
            if write := self._call(self._writes, self._front()):
                write.excluded = ()
                self._continue(write, retries=1)
                arrived = [move for move in run.moves[first:] if move.is_step and move.peer in self.actors]
                self._continue(write)
                if any(type(move.message) is ClientReply and move.message.outcome == OK for move in arrived):
                    self._types = sorted({run.rules.label(move) for move in arrived if move.actor in self.actors})
                    return bool(self._types)
            if self._time_out(self.random.choice(self.actors)):
                self._continue(MessageFlow(excluded=()))
        return False

    def _front(self) -> int:
        return self._coordinator if self._coordinator in self._fronts else self.random.choice(self._fronts)

    def _duel(self) -> None:
        choice, stop = self.random.choice, self.random.choice(self._types)
        self._missed = -1
        if (first := self._call(self._writes, self._front())) is None:
            return
        first.held_type, node = stop, first.nodes[0]
        self._continue(first)
        if self.chance(0.5):
            self._deliver_in_part(first)
        has_failover = self.chance(0.5)
        if is_same_node := self.chance(SAME_NODE_RATE):
            other, self._missed = node, -1
        else:
            others = [front for front in self._fronts if front != node] or [node]
            other = choice([front for front in others if front in (first.excluded or ())] or others)
            if has_failover:
                self._fail_over(node, other)
            self._missed = node
        rival = self._call(self._reads if self.chance(READING_RIVAL_RATE) else self._writes, other) or MessageFlow()
        rival.held_type = choice((stop, None))
        self._continue(rival, retries=0 if rival.held_type else MOST_RETRIES)
        if self.chance(RESTART_RATE):
            for between in sorted({*first.nodes, *rival.nodes} - {node, other}):
                self._restart(between)
        if is_same_node and rival.held_type:
            self._deliver_in_part(rival)
        self._end(first, node)
        rival.held_type = None
        if rival.waiting and not rival.is_answered:
            self._continue(rival)
        if has_failover and self.chance(0.5):
            self._fail_over(other, choice([peer for peer in self.actors if peer != other] or [other]))
        self._read_everywhere(other)

    def _deliver_in_part(self, write: MessageFlow) -> None:
        """Let one of the held messages arrive, if possible the one that its sender has sent to itself."""
        held = [packet for packet in write.waiting if self.run.rules.label(packet) == write.held_type]
        for packet in sorted(held, key=lambda packet: packet.source != packet.target)[:1]:
            if self.run.deliver_in_turn(packet):
                self.work(packet.target)
                write.waiting += self.run.take_sent()

    def _fail_over(self, absent: int, successor: int) -> None:
        """Let *successor* time out without *absent*, after the nodes that take no calls, such as a lock server."""
        for node in (*(node for node in self.actors if node not in self._fronts), successor, successor):
            if self._time_out(node):
                self._continue(MessageFlow(excluded=[absent]))

    def _restart(self, node: int) -> None:
        self.run.fire(node, "crash")
        if any(self.run.fire(node, kind) for kind in self.shuffled(("restart", "power_failure"))):
            self.work(node)
            self._continue(MessageFlow(excluded=()))

    def _end(self, write: MessageFlow, node: int) -> None:
        """Let the stopped *write* at *node* go on, send its messages again, give up, or stay as it is."""
        match self.random.choice(("go on", "go on", "resend", "give up", "stay", "stay")):
            case "go on":
                write.held_type = None
                self._continue(write)
            case "resend":
                self._continue(MessageFlow(nodes=[node], excluded=write.excluded), retries=MOST_RETRIES)
            case "give up":
                for _ in range(2 * MOST_RETRIES):
                    self._time_out(node)
                    self._continue(MessageFlow(excluded=self.actors))

    def _read_everywhere(self, last_writer: int) -> None:
        """Read at each node with a bare majority. The first reads do without *last_writer*, which knows the most."""
        for node in sorted(self.shuffled(self._fronts), key=last_writer.__eq__):
            self._missed = last_writer
            if read := self._call(self._reads, node):
                self._continue(read, retries=2)
