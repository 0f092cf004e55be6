"""The state space of a Raft cluster: its servers, what may happen, and where a search starts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from attrs import field, frozen

from checker.model.properties import Property
from checker.model.state_space import Action, Delivery, GlobalState, LocalEvent, StateSpace, Transition, make_state
from checker.model.system import ActorId, Bounds, State
from checker.raft.builtin.client_history import linearizable
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.system import OperatorEvent, RaftServer, RaftSystem, Request
from checker.raft.builtin.timers import votes_restart_the_timer
from checker.traces.replay import Properties
from raftframe import NOOP, DurableState, Entry, Log, Options, StandardStateMap
from raftframe.api.app import RecordingApp


@frozen(kw_only=True)
class Space:
    """All states that *servers* servers with *options* can reach on *network* within *bounds*.

    `initial_logs` has the servers' first logs, as terms, and `initial_term` their first term (`initial_terms` for
    single servers). Use them for situations that need a long history.

    `prelude` contains actions before the search, in short form, for histories that logs cannot express: `timeout s1`,
    `client c2 read s1`, or the delivery of a message, `RequestVote s1 s2`. If several messages match, the first is
    delivered, or the one with the given number, from 0.

    `requests` contains the requests of clients, whose history must then be linearizable. `prelude_requests` contains
    those that only occur in the prelude. `orders`, `joining` and `learners` are as in `checker.raft.builtin.system`.
    """

    bounds: Mapping[str, int]
    servers: int = 3
    network: str = "unordered"
    options: Options = field(factory=lambda: Options(noop=False, announce_commit=False))
    initial_logs: Mapping[str, tuple[int, ...]] = field(factory=dict)
    initial_term: int = 0
    initial_terms: Mapping[str, int] = field(factory=dict)
    prelude: tuple[str, ...] = ()
    properties: tuple[Property, ...] = RAFT_PROPERTIES
    requests: tuple[Request, ...] = ()
    prelude_requests: tuple[Request, ...] = ()
    orders: tuple[OperatorEvent, ...] = ()
    joining: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()
    checks_timers: bool = False  # by `votes_restart_the_timer`
    app: type[RecordingApp] = RecordingApp

    def cluster(self, states: StandardStateMap | None = None) -> RaftSystem:
        """Return the cluster with the rules in *states*; None means the correct ones."""
        return self._cluster(states or StandardStateMap(self.app(), self.options))

    def _cluster(self, states: StandardStateMap, prelude_requests: tuple[Request, ...] = ()) -> RaftSystem:
        return RaftSystem(
            states,
            servers=self.servers,
            operations=("x", "y", "z"),
            requests=(*prelude_requests, *self.requests),
            orders=self.orders,
            joining=self.joining,
            learners=self.learners,
        )

    def properties_of(self, system: RaftSystem) -> tuple[Property, ...]:
        """Return the properties to check in *system*, which `cluster()` has made."""
        history = (linearizable(system),) if self.requests else ()
        timers = (votes_restart_the_timer(system),) if self.checks_timers else ()
        return (*self.properties, *history, *timers)

    def start(self, system: RaftSystem) -> GlobalState | None:
        """Return the initial state of the search, or None for a new cluster."""
        if self.prelude:
            *_, last = self._prelude_transitions(system)
            return last.state
        if not self.initial_logs and not self.initial_term:
            return None
        servers: dict[ActorId, State] = {actor: self._restarted(system, str(actor)) for actor in system.actors}
        return make_state(system, network=self.network, states=servers)

    def _restarted(self, system: RaftSystem, server: str) -> RaftServer:
        """Return *server* with its initial log. Entries with equal index and term are equal, as log matching needs."""
        log = Log(tuple(Entry(term, NOOP) for term in self.initial_logs.get(server, ())))
        stored = DurableState(term=self.initial_terms.get(server, self.initial_term), log=log)
        return system.restarted(server, RaftServer.down_with(stored))

    def prelude_events(self, system: RaftSystem) -> tuple[Action, ...]:
        """Return the actions of `prelude`, starting from a new cluster."""
        return tuple(transition.action for transition in self._prelude_transitions(system))

    def _prelude_transitions(self, system: RaftSystem) -> Iterator[Transition]:
        system = self._cluster(system.states, self.prelude_requests)
        rules = StateSpace(
            system=system,
            network=self.network,
            bounds=Bounds({kind.budget: 99 for kind in system.local_kinds if kind.budget}),
            monitors=Properties.by_shape(self.properties_of(system)).monitors,
        )
        state = rules.initial()
        for text in " ; ".join(self.prelude).split(";"):
            event = _prelude_event(state, text.split())
            transition = rules.apply(state, event)
            assert transition is not None, f"the prelude's {text!r} cannot happen"
            yield transition
            state = transition.state

    @property
    def bound(self) -> Bounds:
        """The bounds in the checker's type."""
        return Bounds(dict(self.bounds))


def _prelude_event(state: GlobalState, words: list[str]) -> Action:
    if words[0] == "client" or len(words) == 2:
        return LocalEvent(words[-1], " ".join(words[:-1]))
    what, actor, target, nth = (*words, "0")[:4]
    content = dict(state.channels)[actor, target]
    alike = [message for message in content.choices() if type(message).__name__ == what]
    return Delivery(actor, target, alike[int(nth)])
