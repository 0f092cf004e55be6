"""A `Service` whose nodes show a Raft's `role` and `term`, with a random simulation that knows about leaders.

A blind one spends its runs on failed elections, and on calls that followers refuse.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from checker.model.describing.description import describe_as_message
from checker.model.system import ActorId, EventKind, Message, System
from checker.raft.adapter.replicas import replica_properties
from checker.raft.logs import describe_terms
from checker.runs.run import Run
from checker.simulation.strategy import MOST_OLD, RandomStrategy
from checker.workloads.guide import ServiceGuide, ServiceStrategy
from checker.workloads.service import CALLS, Service
from checker.workloads.workloads import Workload

EVENTS: Final = frozenset({"timeout", "heartbeat", "expire", "elapse", "fail_call"})
FIELDS: Final = frozenset({"role", "term", "vote", "log", "commit", "applied", "snapshot"})
TIMERS: Final = ("elapse", "fail_call")  # all clocks advance evenly, so that recovery deposes no leader in vain
WEIGHTS: Final = {"timeouts": 0.4, "expires": 0.2, "ticks": 0.2, "clock_ticks": 0.2}
_ENCODED: Final = frozenset({"method", "args", "reply"})

CALM_RATE: Final = 0.5  # a run has partitions and restarts, but messages on open links arrive at once and in order
ELECTION_RATE: Final = 0.7  # a phase without a working leader is an election
FAILOVER_RATE: Final = 0.15  # a phase with a working leader replaces it, with calls before and after
LATE_RESPONSE_RATE: Final = 0.5  # the old leader has a call whose responses arrive only after the failover
STEP_DOWN_RATE: Final = 0.5  # the old leader's lease expires during its calls, before it learns of the new term
CALL_RATE: Final = 0.4  # any other phase is a few calls
LEADER_RATE: Final = 0.8  # a call goes to a server that thinks it leads
LEADER_VICTIM_RATE: Final = 0.5  # a partition cuts such a server off
MOST_CALLS: Final = 4  # in one phase
MOST_LEASE_TICKS: Final = 12  # each is a fifth of an election timeout, and a leader steps down within two
MOST_ELECTIONS: Final = 3  # in one failover; the first candidate may lack entries


def is_on_raft(system: System) -> bool:
    """Check whether *system* has the events and the fields of the Go package `goroutines/adapter`."""
    first: Any = system.initial(system.actors[0])
    return EVENTS.issubset(kind.name for kind in system.local_kinds) and FIELDS.issubset(first)


class RaftService(Service):
    """A service whose system `is_on_raft`."""

    GUIDE = "checker.raft.service:RaftServiceGuide"

    def __init__(self, system: Any, workload: Workload | None = None, **arguments: Any) -> None:  # Any: as in Service
        super().__init__(system, workload, **arguments)
        self.properties += replica_properties(system)

    def describe_state(self, actor: ActorId, state: Any) -> Mapping[str, str]:  # Any: the fields of a node, or a client
        """Return the fields that traces show, with the terms of the log in place of its entries."""
        if actor in self.clients:
            return {"outcome": state.outcome}
        index, term = state["snapshot"]
        shown = {"role": state["role"].lower(), "term": state["term"], "voted_for": state["vote"] or "-"}
        shown |= {"log": describe_terms([entry[0] for entry in state["log"]]), "commit": state["commit"]}
        shown |= {"applied": state["applied"]} | ({"snapshot": f"{index}/{term}"} if index else {})
        return {name: str(value) for name, value in shown.items()}

    def describe_message(self, message: Message) -> str:
        """Leave out the library's own encoding. It is long, and a scenario that names it fits only one service."""
        if isinstance(message, Mapping) and "call" in message:
            return describe_as_message({name: one for name, one in message.items() if name not in _ENCODED})
        return super().describe_message(message)


class RaftServiceGuide(ServiceGuide):
    """The guide of a `RaftService`."""

    begins_with_short_runs = False  # an election alone takes several phases

    def __init__(self, service: Service) -> None:
        super().__init__(service)
        self.weights = {**WEIGHTS, **self.weights}

    def strategy(self, run: Run) -> RandomStrategy:
        """Draw the rates of *run*."""
        return RaftServiceStrategy(self, run)


class RaftServiceStrategy(ServiceStrategy):
    """Elects a leader when none can commit, and sends most calls to leaders, deposed or not."""

    def __init__(self, guide: ServiceGuide, run: Run) -> None:
        super().__init__(guide, run)
        self.time_rate /= 3  # elections need no rounds of time here
        if self.chance(CALM_RATE):
            self.complete_rate, self.link_rate = 1.0, max(self.link_rate, 0.15)
            self.delay_rate = self.repeat_rate = self.disorder_rate = self.old_rate = self.time_rate = 0.0

    def phase(self) -> None:
        """Continue the run by an election, some calls, or a phase of any service."""
        leader = self._working_leader()
        if leader is None and self.chance(ELECTION_RATE):
            self._elect()
            self.spread()
        elif leader is not None and CALLS in self.names and self.chance(FAILOVER_RATE):
            self._fail_over(leader)
        elif CALLS in self.names and self.chance(CALL_RATE):
            self._call()
        else:
            super().phase()

    def pick_victim(self) -> int:
        """Prefer a leader."""
        leaders = self._leaders()
        return self.random.choice(leaders) if leaders and self.chance(LEADER_VICTIM_RATE) else super().pick_victim()

    def _field(self, server: int, name: str) -> Any:  # Any: a value of JSON
        state: Any = self.run.states[server]
        return state[name]

    def _leaders(self) -> list[int]:
        return [server for server in self.actors if self._field(server, "role") == "Leader"]

    def _majority_of(self, server: int) -> Sequence[int]:
        """Return the servers that *server* reaches both ways, itself included, or none if they are too few."""
        cut = {*self.closed, *self.ailing}
        reached = [
            other for other in self.actors if cut.isdisjoint({(server, other), (other, server)} - {(other, other)})
        ]
        return reached if 2 * len(reached) > len(self.actors) else ()

    def _working_leader(self) -> int | None:
        terms = {server: self._field(server, "term") for server in self.actors}
        for leader in self._leaders():
            if terms[leader] == max((terms[other] for other in self._majority_of(leader)), default=None):
                return leader
        return None

    def _elect(self) -> None:
        """Begin an election. Its messages are still to be delivered."""
        leaders = self._leaders()
        candidates = [server for server in self.actors if server not in leaders and self._majority_of(server)]
        if not candidates:
            self.change_links()
            return
        candidate = self.random.choice(candidates)
        for voter in self._majority_of(candidate):
            if voter != candidate:
                self.run.fire(voter, "expire")  # one that has a leader refuses to vote
        if self.run.fire(candidate, "timeout"):
            self.work(candidate)

    def _elect_another(self) -> set[int]:
        """Hold elections until the moment at which a server becomes leader. Return it, or none if they all fail."""
        before = set(self._leaders())
        for _ in range(MOST_ELECTIONS):
            self._elect()
            self.drain(self.closed, lambda: not before.issuperset(self._leaders()))
            if elected := set(self._leaders()) - before:
                return elected
        return set()

    def _fail_over(self, old: int) -> None:
        """Call the new leader before its first entry commits, and then the old one before it learns of the new term.

        A read is stale at the first without a barrier, and at the second without a fresh majority. The pending calls of
        the old leader end in either way that deposes it: its lease expires, or the partition heals.
        """
        run, inward = self.run, {(other, old) for other in self.actors if other != old}
        self._call_at(old)
        if self.chance(LATE_RESPONSE_RATE):
            self.closed = inward
            self._call_at(old)
        self.closed = inward | {(old, other) for other, _ in inward}
        for new in self._elect_another():
            first_entries = run.take_sent()
            self._call_at(new)
            run.schedule([*first_entries, *run.sent])
            self.spread()
            for server in (new, new, old, old):  # two calls are more often a write at one, and a read at the other
                self._call_at(server)
            if self.chance(STEP_DOWN_RATE):
                self._outlast_lease(old)
            run.schedule([*run.sent, *[one for one in run.flight if one.target == old][-MOST_OLD:]])
            self.closed = ()
        self.spread()

    def _outlast_lease(self, leader: int) -> None:
        """Advance the clock of *leader* until it steps down. The event `expire` would lose its replies to clients."""
        for _ in range(MOST_LEASE_TICKS):
            if leader not in self._leaders() or not self.run.fire(leader, "elapse"):
                break
            self.work(leader)
        self.spread()

    def _call(self) -> None:
        if self.chance(2 * self.link_rate):
            self.change_links()
        for _ in range(self.random.randint(1, MOST_CALLS)):
            leaders = self._leaders()
            self._call_at(self.random.choice(leaders if leaders and self.chance(LEADER_RATE) else self.actors))

    def _call_at(self, server: int) -> None:
        target, events = self._service.servers[server], self._service.client_events
        kind: EventKind = self.random.choice([one for one in self.budgets[CALLS] if events[one.name][1] == target])
        if self._begin_anywhere(kind):
            self.spread()
