"""The guide of the built-in Raft.

Its runs follow plans, and never scenarios. A scenario builds this Raft from its own headers, so it would not test the
options and the application that the search was given.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Mapping, Sequence
from random import Random

from checker.model.properties import Property
from checker.model.state_space import StateSpace
from checker.model.system import EventKind, State
from checker.raft.builtin.lease_timers import BAD_CLOCKS, WithHeartbeats
from checker.raft.builtin.properties import server_of
from checker.raft.builtin.system import APPLY, RECEIPT, STORE, TORN, RaftServer, RaftSystem
from checker.raft.operations.traits import RaftTraits
from checker.raft.simulation.cluster import ResizableCluster, promised_properties
from checker.raft.simulation.guide import RaftGuide
from checker.raft.simulation.marks import OPTIONS_OF_MARKS
from checker.raft.view import LEADER, ServerView, has_majority
from checker.runs.run import Run
from raftframe import Configuration
from raftframe import effects as fx
from raftframe.marks import Mark
from raftframe.server_state import FollowerData


class BuiltinGuide(RaftGuide):
    """The guide of *system*."""

    sampled_only = ("wipes",)
    begins_with_short_runs = False  # even its long runs take only milliseconds

    def __init__(self, system: RaftSystem) -> None:
        super().__init__(system)
        self._system, self._options = system, system.states.options
        self.spares = len(system.actors) - len(system.configuration.members)
        self.background = (STORE, RECEIPT, APPLY) if self._options.async_storage else ()
        if self._options.lease_reads:  # each heartbeat begins a lease
            self.weights = {**self.weights, "heartbeats": 2.0}
        first_of_budget: dict[str, str] = {}
        for kind in self.kinds_of("command"):
            first_of_budget.setdefault(system.requests[kind].budget if system.requests else "", kind)
        self.demands = [*first_of_budget.values()]
        self.tests_recovery = bool(self.demands)

    def own_properties(self) -> Sequence[Property]:
        """Return the promised properties, if the cluster has other sizes."""
        return self._system.promised if isinstance(self._system, ResizableCluster) else ()

    def fatal_properties(self) -> Collection[str]:
        """Return the promised properties, also for a cluster of a fixed size."""
        return {promised.name for promised in promised_properties(self._system)}

    def is_serving(self, server: int, view: ServerView) -> bool:
        """A removed leader must step down, unless the option lets it stay."""
        return super().is_serving(server, view) if self._options.removed_leader_stays else view.role == LEADER

    def is_worth_trying(self, name: str, state: State, random: Random) -> bool:
        """Check whether the server has such work."""
        server = server_of(state)
        return bool(server.stores if name == STORE else server.receipts if name == RECEIPT else server.applies)

    def is_success(self, output: object) -> bool:
        """Check whether *output* is a reply that says done."""
        return isinstance(output, fx.Reply) and isinstance(output.outcome, fx.Done)

    def let_time_pass(self, run: Run, leader: int, idle_rounds: int) -> None:
        """Fire the leader's election timer."""
        run.fire(leader, "timeout")

    @property
    def traits(self) -> RaftTraits:
        """The traits that follow from the options."""
        options = self._options
        return RaftTraits(
            self.reader, self.background, checks_quorum=options.check_quorum, has_lease=options.lease_reads
        )

    def unchecked(self, space: StateSpace) -> Mapping[str, str]:
        """Return why no time is measured."""
        return {"time": "the built-in Raft has clocks only in scenarios"}

    def answer(self, demand: str, number: int, outputs: Sequence[object]) -> bool | None:
        """Look for the reply to the client's command. That its session has expired is an answer too."""
        event = self._system.client_event(demand, number)
        assert event is not None, "a demand is a request"
        asked = event.command.client, event.command.serial
        outcomes = [one.outcome for one in outputs if isinstance(one, fx.Reply) and (one.client, one.serial) == asked]
        return any(isinstance(outcome, fx.Done | fx.Expired) for outcome in outcomes) if outcomes else None

    def preparations(self, kind: EventKind) -> Sequence[tuple[str, bool]]:
        """Let time pass before a timeout: a leader's lease ends with its heartbeat, and then those of its followers."""
        leases = (("heartbeat", True),) if self._options.lease_reads and kind.name in ("timeout", "expire") else ()
        return (*leases, ("expire", False)) if self._options.check_quorum and kind.name == "timeout" else leases

    def end_leases(self, run: Run, server: int) -> None:
        """End the leader's lease with its next heartbeat, and then the follower's, as good clocks would."""
        if self._options.lease_reads:
            known = len(run.sent)
            for leader in [at for at, state in enumerate(run.states) if self.view(state).role == LEADER]:
                run.fire(leader, "heartbeat")
            while len(run.sent) > known:  # the heartbeat stays in flight: it would renew the lease
                run.pop_sent(-1)
            run.fire(server, "expire")

    def is_void(self, history: Hashable) -> bool:
        """Check whether a timer has fired too early for good clocks."""
        return history == BAD_CLOCKS

    def open_calls(self, history: Hashable) -> int:
        """Look behind the timers of leases."""
        return super().open_calls(history.inner if isinstance(history, WithHeartbeats) else history)

    def follow_up(self, kind: EventKind) -> str | None:
        """Return the restart for every kind of crash."""
        return "restart" if kind.name in ("crash", "wipe", *TORN) else None

    def plainer(self, name: str) -> Sequence[Sequence[str]]:
        """Prefer a crash before or after a deferred write to one in its middle, which no scenario can say."""
        return (("crash",), (STORE, "crash")) if name in TORN else ()

    def permits(self, states: Sequence[State], kind: EventKind, actor: int) -> bool:
        """Let a follower lose its disk only when all servers have the same term and the same committed log.

        Raft relies on disks. At any other moment, correct rules may lose a vote or an entry with one.
        """
        views = list(map(self.view, states))
        leader = next((view for view in views if view.role == LEADER), None)
        if leader is None or views[actor] is leader or not leader.commit or not self.can_do_without(states, [actor]):
            return False
        at_rest = leader.term, leader.log.last_index, leader.log.last_index
        is_busy = any(map(_is_busy, map(server_of, states)))
        return not is_busy and all((view.term, view.log.last_index, view.commit) == at_rest for view in views)

    def can_do_without(self, states: Sequence[State], gone: Collection[int]) -> bool:
        """Check whether the others are a majority of every configuration that a server uses or may come to use."""
        others = self.names_except(gone)
        configurations = {self._system.configuration}
        for server in map(server_of, states):
            for durable in (server.durable, server.disk.written, server.disk.synced):
                configurations |= {one.command for one in durable.log if isinstance(one.command, Configuration)}
                configurations |= set() if durable.snapshot is None else {durable.snapshot.configuration}
        return all(has_majority(others, configuration) for configuration in configurations)

    def expected_marks(self) -> Collection[str]:
        """Return the marks of the rules that the options turn on."""
        is_on = {names: any(getattr(self._options, name) for name in names) for names in OPTIONS_OF_MARKS}
        left_out = {mark for names, marks in OPTIONS_OF_MARKS.items() if not is_on[names] for mark in marks}
        return [str(mark) for mark in Mark if mark not in left_out]


def _is_busy(server: RaftServer) -> bool:
    """Check whether *server* has begun something and not finished it."""
    running = server.state
    is_receiving = running and isinstance(running.data, FollowerData) and running.data.incoming_snapshot is not None
    return bool(running is None or running.reads or server.stores or server.receipts or is_receiving)
