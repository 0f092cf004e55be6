"""The guide of the built-in Raft."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence

from checker.model.system import ActorId, EventKind, State
from checker.raft.lease_timers import BAD_CLOCKS, WithHeartbeats
from checker.raft.properties import server_of
from checker.raft.system import STORE, TORN, RaftSystem
from checker.raft.unbounded.guide import RaftGuide
from checker.raft.unbounded.hints import DOWN, LEADER, REMOVED_LEADER, ServerShape
from raftframe import Configuration
from raftframe import effects as fx
from raftframe.marks import Mark
from raftframe.server_state import FollowerData, LeaderData, ServerState


class BuiltinGuide(RaftGuide):
    """Reads the servers of *system*."""

    background = ("stores", "receipts", "applies")
    sampled_only = ("wipes",)

    def __init__(self, system: RaftSystem) -> None:
        super().__init__(system.actors)
        self._system, self._options = system, system.states.options
        if self._options.lease_reads:  # each heartbeat begins a lease
            self.weights = {**self.weights, "heartbeats": 2.0}
        first_of_budget: dict[str, str] = {}
        for kind, request in system.requests.items():
            first_of_budget.setdefault(request.budget, kind)
        self.demands = [*first_of_budget.values()] or ["command"]

    def shape(self, actor: ActorId, state: State) -> ServerShape:
        """Return what the guide knows of a server."""
        server = server_of(state)
        running, log, term = server.state, server.durable.log, server.durable.term
        if running is None:
            return ServerShape(DOWN, term, log.terms, 0, log.base_index, log.base_term)
        is_receiving = isinstance(running.data, FollowerData) and running.data.incoming_snapshot is not None
        waiting = len(running.reads) + bool(server.stores or server.receipts) + is_receiving
        members = running.configuration.members
        commit = running.commit_index
        return ServerShape(
            self._role(running),
            term,
            log.terms,
            commit,
            log.base_index,
            log.base_term,
            members,
            waiting,
            self._rest(running),
        )

    def _role(self, server: ServerState) -> str:
        """Set a removed leader apart that stays by the option."""
        is_out = server.role == LEADER and not server.configuration.is_voter(server.identity)
        stays = self._options.removed_leader_stays and is_out and server.configuration_index <= server.commit_index
        return REMOVED_LEADER if stays else str(server.role)

    def _rest(self, server: ServerState) -> str:
        data, parts = server.data, []
        if self._options.membership:
            sizes = [len(half) for half in server.configuration.electorates]
            is_committed = server.configuration_index <= server.commit_index
            parts.append(f"{sizes} {server.configuration.is_voter(server.identity)} {is_committed}")
        if isinstance(data, FollowerData) and data.incoming_snapshot is not None:
            parts.append(f"part {min(2, len(data.incoming_snapshot.parts))}")
        if isinstance(data, LeaderData):
            flags = {"transfer": data.successor, "rounds": data.last_round, "lease": data.lease.acks}
            parts += [name for name, value in flags.items() if value]
        return " ".join(parts)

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
        shapes = list(map(self.shape, self._system.actors, states))
        leader = next((shape for shape in shapes if shape.role == LEADER), None)
        if leader is None or shapes[actor] is leader or not leader.commit or not self.can_do_without(states, [actor]):
            return False
        at_rest = leader.term, leader.last_index, leader.last_index, 0
        return all((shape.term, shape.last_index, shape.commit, shape.waiting) == at_rest for shape in shapes)

    def can_do_without(self, states: Sequence[State], gone: Collection[int]) -> bool:
        """Check whether the others are a majority of every configuration that a server uses or may come to use."""
        names = {self._system.actors[server] for server in gone}
        configurations = {self._system.configuration}
        for server in map(server_of, states):
            for durable in (server.durable, server.disk.written, server.disk.synced):
                configurations |= {one.command for one in durable.log if isinstance(one.command, Configuration)}
                configurations |= set() if durable.snapshot is None else {durable.snapshot.configuration}
        return all(2 * len(names.intersection(half)) < len(half) for one in configurations for half in one.electorates)

    def expected_marks(self) -> Collection[str]:
        """Return the marks of the rules that the options turn on."""
        return [str(mark) for mark in Mark if self._is_on(mark)]

    def _is_on(self, mark: Mark) -> bool:
        needed = [names for word, names in _OPTIONS_OF_MARKS.items() if word in mark]
        return all(any(getattr(self._options, name) for name in names.split()) for names in needed)


_OPTIONS_OF_MARKS = {
    word: options
    for options, words in {
        "linearizable_reads": "_read read_",
        "lease_reads": "in_lease revoked_lease",
        "prevote": "prevote precandidate",
        "check_quorum": "stuck_ lease_ended _quorum",
        "transfer": "transfer timeout_now took_over",
        "forget_leader": "forgot_",
        "sessions": "repeated_answer passed_over",
        "membership": "_change configuration joint removed stranger kept_from",
        "snapshots snapshot_every": "snapshot compacted _part longer_log",
        "async_storage": "stored completion",
        "progress pipelining inflight": "held_back probing resumed",
    }.items()
    for word in words.split()
}
"""A mark with one of these words in its name needs one of the options."""
