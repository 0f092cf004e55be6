"""The steps of a script, and the player that derives all moves of a run from them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from functools import partial
from itertools import product
from random import Random
from typing import Any, Final, TypeAlias, cast

from attrs import frozen

from checker.errors import UsageError
from checker.model.caveats import untried
from checker.model.environment import Timeout, is_environment, seed_kind
from checker.model.preemption import holds_thread
from checker.model.system import Local
from checker.objects.runtimes.base import LOOP_TURN, TIMER
from checker.runs.clock import Condition, NodeTimers, VirtualClock
from checker.runs.moves import Move
from checker.runs.run import Packet, Run
from checker.simulation.guide import Inconclusive
from checker.workloads.clients import WAITING, ClientState
from checker.workloads.maelstrom.preemption import PREEMPTED_MS, SEEDS, WARM_UP_MS
from checker.workloads.maelstrom.protocol import INIT, SETUP_TIMEOUT, TOPOLOGY, setup_output
from checker.workloads.maelstrom.system import CLIENT_TIMEOUT, MaelstromTest
from checker.workloads.operations import Operation

JITTERS_MS: Final = (0, 2, 5)  # one for each seed: the most that a busy receiver adds to the latency
SETUP_TIMEOUTS_MS: Final = {INIT: 10_000, TOPOLOGY: 5_000}
MOST_PER_MS: Final = 20  # messages to one actor, so that time also passes in an endless exchange
HOPS_PER_CALL, ENDLESS_HOP_MS = 20, 50
"""A chain of messages that is longer than all calls so far can explain is endless. Its further hops are slow."""
BUSY_TURN_MS: Final = 50
MOST_IDLE_POLLS: Final = 6  # timers in a row without a message, before each longer doze
DOZES_MS: Final = (32, 128)
MOST_STEPS_PER_NODE, MOST_IN_FLIGHT_PER_NODE = 20_000, 1_000
STORM_PER_NODE: Final = 100
_STORM_GAP: Final = untried(
    f"over {STORM_PER_NODE} messages for each node were in flight, which slows the runs: to see whether they multiply "
    "without end, try --node-count 3 --latency 0"
)
MOST_STEPS_PER_CALL: Final = 40  # of each node, in a long run


@frozen
class BeginStep:
    """Initialises the nodes. The `seed` decides their random numbers and preemptions, and all latencies."""

    seed: int


@frozen
class CallStep:
    """The actor with the index `client` calls an operation at `node`, once its last call has ended."""

    client: int
    template: Operation
    node: str


@frozen
class WaitStep:
    """Time passes."""

    duration_ms: int


@frozen
class PartitionStep:
    """Cuts exactly the links between the two groups of nodes in each of `cuts`."""

    cuts: tuple[tuple[tuple[int, ...], tuple[int, ...]], ...] = ()


@frozen
class FinalStep:
    """The recovery check with this `seed`."""

    seed: int


ScriptStep: TypeAlias = BeginStep | CallStep | WaitStep | PartitionStep


def call_count(run: Run) -> int:
    """Return the number of calls in *run*."""
    requests = [state.request for state in run.states if isinstance(state, ClientState)]
    return sum((request.id - 1) // len(requests) + 1 for request in requests if request is not None)


class CachedTimers(NodeTimers):
    """Lists the timers of each state once. The clock asks all nodes after every step of one of them."""

    def __init__(self, run: Run, kinds: Collection[str]) -> None:
        super().__init__(run, kinds)
        self._known: dict[int, tuple[object, list[Timeout]]] = {}

    def of(self, node: int) -> list[Timeout]:
        """Return the timers of *node* that can fire, the next one first."""
        state = self.run.states[node]
        if node in self.paused or self._refused.get(node) is state:
            return []
        if node not in self._known or self._known[node][0] is not state:
            self._known[node] = state, super().of(node)
        return self._known[node][1]


class ScriptPlayer:
    """Moves *run* as Maelstrom's network and clients would. Raises Inconclusive if the nodes never stop sending.

    A scenario overrides the first four methods and *timers*, to record the moves.
    """

    def __init__(self, run: Run, seed: int, timers: NodeTimers | None = None) -> None:
        self.run, self.test, self._seed = run, cast(MaelstromTest, run.rules.system), seed
        self._random, self._jitter_ms = Random(seed % SEEDS), JITTERS_MS[seed % SEEDS % len(JITTERS_MS)]
        self._timers = timers or CachedTimers(run, self.test.deadline_kinds)
        self.clock = VirtualClock(self._schedule_messages, timers=self._timers)
        self.clients = range(len(self.test.servers), len(self.test.servers) + len(self.test.clients))
        self._events = {call: name for name, call in self.test.client_events.items()}
        self._last_due_ms: Counter[int] = Counter()
        self._arrivals: Counter[tuple[int, int]] = Counter()  # by receiver and time
        self._idle_polls: Counter[int] = Counter()
        self._next_turn_ms: Counter[int] = Counter()
        self._seen_moves = len(run.moves)
        self.has_endless_chain = False
        self._hops = 0  # of the chain of messages that has caused the latest step

    def fire(self, actor: int, kind: str) -> bool:
        """Let a local event happen, or return False."""
        return self.run.fire(actor, kind)

    def deliver(self, packet: Packet) -> None:
        """Deliver *packet*, or lose it on a cut link."""
        if not self.run.deliver(packet):
            self.run.lose(packet)

    def set_cut(self, links: Iterable[tuple[int, int]]) -> None:
        """Cut exactly *links*."""
        self.run.set_cut(links)

    def send_request(self, step: CallStep) -> None:
        """Let the client of *step* send its request."""
        self.run.fire(step.client, self._events[step.template, step.node])

    # Steps

    def play(self, step: ScriptStep) -> None:
        """Record *step* in the run, and take it."""
        self.run.record_act(0, step)
        match step:
            case BeginStep():
                self.begin()
            case CallStep():
                self.await_call(step.client)
                self.call(step)
            case WaitStep():
                self.advance(step.duration_ms)
            case PartitionStep():
                self.set_cut(link for cut in step.cuts for link in (*product(*cut), *product(*cut[::-1])))

    def begin(self) -> None:
        """Send `init` and `topology` to all nodes. Raise UsageError if one does not reply."""
        if self._seed:
            self._timers.elapse(seed_kind(self._seed))
        for kind in self.test.setup_requests:
            for node, event in product(self.run.rules.nodes, ("start", kind)):
                self.fire(node, event)
            timeout_ms = SETUP_TIMEOUTS_MS[kind]
            for name in self.test.servers:
                if not self.advance(timeout_ms, partial(self.run.outputs.__contains__, setup_output(kind, name))):
                    self.run.fire_event(self.run.rules.indexes[name], Local(SETUP_TIMEOUT))
                    raise UsageError(
                        f"{name} did not reply to {kind} with {kind}_ok within {timeout_ms // 1000} s: "
                        f"{self.run.outputs[-1]}"
                    )
        self.advance(WARM_UP_MS)

    @property
    def call_count(self) -> int:
        """The calls so far."""
        return call_count(self.run)

    @property
    def timer_count(self) -> int:
        """The pending timers of all nodes."""
        return sum(len(self._timers.of(node)) for node in self.run.rules.nodes)

    def state_of(self, client: int) -> ClientState:
        """Return the state of the actor with the index *client*."""
        return cast(ClientState, self.run.states[client])

    def call(self, step: CallStep) -> None:
        """Begin a call, and schedule its timeout."""
        self.send_request(step)
        request = self.state_of(step.client).request
        self.advance(self.test.call_ms)
        if self.state_of(step.client).outcome == WAITING:
            self.clock.after(self.test.client_timeout_ms, partial(self._time_out, step.client, request))

    def _time_out(self, client: int, request: object) -> None:
        if self.state_of(client).request == request:
            self.fire(client, CLIENT_TIMEOUT)

    def await_call(self, client: int) -> None:
        """Let time pass until *client* has no open call."""
        self.advance(self.test.client_timeout_ms, lambda: self.state_of(client).outcome != WAITING)

    def advance(self, duration_ms: int, until: Condition = bool) -> bool:
        """Let at most *duration_ms* pass. Return True as soon as *until* holds."""
        return self.clock.advance(duration_ms, until)

    # The network

    def _schedule_messages(self, _until: Condition) -> None:
        run, nodes = self.run, len(self.test.servers)
        excess = run.step_count // nodes - MOST_STEPS_PER_NODE
        is_endless = excess > 0 and excess > MOST_STEPS_PER_CALL * self.call_count
        if len(run.flight) > STORM_PER_NODE * nodes:
            self.test.system.runner.driver.gaps.add(_STORM_GAP)
        if is_endless or len(run.flight) > MOST_IN_FLIGHT_PER_NODE * nodes:
            raise Inconclusive
        latest, self._seen_moves = run.moves[self._seen_moves :], len(run.moves)
        for move in latest:
            if move.is_step and move.actor < nodes and not is_environment(move.kind):
                self._slow_idle_polling(move)
                if holds_thread(move.choice):
                    self._resume_after(PREEMPTED_MS, move.actor)
                else:
                    self.resume(move.actor)
        for packet in run.take_sent():
            self.clock.after(self._delay_ms(packet), partial(self._arrive, packet, self._hops + 1))
        self._hops = 0

    def resume(self, node: int) -> None:
        """Give further turns to a thread or task that has not come to wait in its step."""
        if self.clock.now_ms >= self._next_turn_ms[node] and self.fire(node, LOOP_TURN):
            self._resume_after(BUSY_TURN_MS, node)

    def _resume_after(self, delay_ms: int, node: int) -> None:
        self._next_turn_ms[node] = self.clock.now_ms + delay_ms
        self.clock.after(delay_ms, partial(self.resume, node))

    def _slow_idle_polling(self, last: Move) -> None:
        """Let a node oversleep if it keeps waking up for nothing, or a simulated second would take thousands of steps.

        That slows a node which counts its sleeps. So it applies only where no verdict depends on a deadline.
        """
        if self.test.workload.converges or self.test.demands_availability:
            return
        node, timers = last.actor, self._timers
        if last.kind == TIMER and not self.run.sent:
            self._idle_polls[node] += 1
            dozes_ms, pending = DOZES_MS[: self._idle_polls[node] // MOST_IDLE_POLLS], timers.of(node)
            if dozes_ms and pending and 0 < pending[0].left_ms <= DOZES_MS[0]:
                timers.paused.add(node)  # all nodes wake together, which saves steps that only move their clocks
                self.clock.after(dozes_ms[-1] - self.clock.now_ms % dozes_ms[-1], partial(timers.paused.discard, node))
        elif last.kind == TIMER:
            self._idle_polls[node] = 0

    def _wake(self, node: int) -> None:
        """Fire the timers that *node* has overslept, so that no message meets a lease which should have expired."""
        self._idle_polls[node] = 0
        if node in self._timers.paused:
            self._timers.paused.remove(node)
            for _ in range(sum(timeout.left_ms <= 0 for timeout in self._timers.of(node))):
                self._timers.fire_next(node)

    def _source_of(self, packet: Packet) -> int:
        """Maelstrom goes by `src`. So a request that a node forwards in the client's name crosses any partition."""
        message: Any = packet.message
        return self.run.rules.indexes.get(getattr(message, "src", None), packet.source)

    def _delay_ms(self, packet: Packet) -> int:
        if packet.source in self.clients or packet.target in self.clients:
            return 0
        due_ms = self.clock.now_ms + self._random.randint(0, self._jitter_ms)
        if self._source_of(packet) not in self.clients:
            due_ms += self._latency_ms()
            if self.test.latency_dist == "constant" or not self.test.latency_ms:  # a receiver has one queue
                due_ms = max(due_ms, self._last_due_ms[packet.target])
        if self._hops > HOPS_PER_CALL and self._hops > HOPS_PER_CALL * (self.call_count + len(self.test.servers)):
            self.has_endless_chain = True
            due_ms = max(due_ms, self.clock.now_ms + ENDLESS_HOP_MS)
        while self._arrivals[packet.target, due_ms] >= MOST_PER_MS:
            due_ms += 1
        self._arrivals[packet.target, due_ms] += 1
        self._last_due_ms[packet.target] = max(due_ms, self._last_due_ms[packet.target])
        return due_ms - self.clock.now_ms

    def _latency_ms(self) -> int:
        mean_ms, distribution = self.test.latency_ms, self.test.latency_dist
        if distribution == "constant":
            return mean_ms
        return int(mean_ms * (self._random.uniform(0, 2) if distribution == "uniform" else self._random.expovariate(1)))

    def _arrive(self, packet: Packet, hops: int) -> None:
        link, cut = (packet.source, packet.target), self.run.cut
        if packet not in self.run.flight:  # a line of a scenario has moved it
            return
        self._hops = hops
        self._wake(packet.target)
        if link in cut and (self._source_of(packet), packet.target) not in cut:
            self.set_cut(cut - {link})
            self.deliver(packet)
            self.set_cut(cut | {link})
        else:
            self.deliver(packet)
