"""The moves that the runs of one system may make."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cached_property
from typing import Any, cast

from checker.model.abilities import abilities_of
from checker.model.describing.message_text import describe_message, kind_of
from checker.model.environment import Timeout, elapsed_ms, is_environment
from checker.model.faults.write_faults import armed_by
from checker.model.live import Stale
from checker.model.network import DROPS, DUPLICATES, rules_of
from checker.model.scripted_events import scripted_kinds
from checker.model.state_space import GlobalState, StateSpace
from checker.model.system import ActorId, Bounds, Disconnected, EventKind, State, System, kinds_by_name
from checker.runs import NO_BOUND
from checker.runs.checks import Histories, PastSteps
from checker.runs.moves import Move, Packet
from checker.runs.prefix import Prefix


class PastState(Stale):
    """Stands for a state that a live node has left. It keeps the *timeouts*, and whether the node *is_interrupted*."""

    def __init__(self, timeouts: Sequence[Timeout], is_interrupted: bool) -> None:
        self.timeouts, self.is_interrupted = timeouts, is_interrupted

    def _is_interrupted(self) -> bool:
        return bool(object.__getattribute__(self, "is_interrupted"))


class RunGuide(Histories):
    """The knowledge of a system that a run needs. This class has none.

    background: the names of events that happen by themselves soon, such as a deferred write.
    sampled_only: the budgets that exhaustive searches leave at 0, because `permits` decides on their events.
    """

    background: Sequence[str] = ()
    sampled_only: Collection[str] = ()

    def permits(self, states: Sequence[State], kind: EventKind, actor: int) -> bool:
        """Check whether an event of *kind*, which is `sampled_only`, may happen at *actor* in *states*.

        No message that was sent before such an event arrives after it.
        """
        return True

    def lasting_state(self, state: State, unread: State) -> State:
        """Return the part of a live node's *state* that stays valid, with *unread* in place of the rest."""
        return unread


class RunRules:
    """Allows every event of *system* and every fault of *network*, any number of times.

    repeated_prefix: the steps with which live nodes have repeated `prefix`. Later runs resume from there if they can.
    """

    def __init__(self, system: System, network: str = "unordered", actors: Sequence[ActorId] = ()) -> None:
        self.system, self.network, self.guide = system, rules_of(network), RunGuide()
        self.is_ordered, self.is_tcp = self.network.is_ordered, self.network.has_connections
        self.actors = tuple(actors) or system.actors
        self.indexes = {actor: index for index, actor in enumerate(self.actors)}
        self.kinds = kinds_by_name(system)
        self.scripted_kinds: dict[str, EventKind] = {kind.name: kind for kind in abilities_of(system).scripted_kinds}
        self._timers_of = abilities_of(system)._pending_timers
        self.max_delay_ms = abilities_of(system)._max_delay_ms
        self.start: GlobalState | None = None
        self.prefix: Prefix | None = None
        self.repeated_prefix: PastSteps | None = None
        self.permitted: frozenset[tuple[str, ActorId]] | None = None
        self.blocked: frozenset[tuple[int, int]] = frozenset()
        self.used: dict[str | None, int] = {}
        self._budgets = [*(kind.budget for kind in system.local_kinds if kind.budget), *self.network.faults]
        self.allowed: dict[str | None, int] = dict.fromkeys((DROPS, DUPLICATES), 0 if self.is_tcp else NO_BOUND)
        self.allowed.update(dict.fromkeys((None, *self._budgets), NO_BOUND))

    @classmethod
    def within(cls, space: StateSpace, guide: RunGuide) -> RunRules:
        """Return the rules that keep a run within *space*."""
        rules = cls(space.system, space.network)
        rules.space, rules.guide, rules.permitted = space, guide, space.allow.local
        if space.start is not None:
            rules.start, rules.prefix = space.initial(), space.start if isinstance(space.start, Prefix) else None
            rules.used.update(space.start.used)
        rules.allowed.update({name: space.bounds.of(name) + rules.used.get(name, 0) for name in space.budgets})
        for name, is_allowed in ((DROPS, space.allow.drop), (DUPLICATES, space.allow.duplicate)):
            if rules.network.keeps_messages:
                rules.allowed[name] = NO_BOUND
            elif not is_allowed:
                rules.allowed[name] = 0
        rules.blocked = frozenset(
            (rules.indexes[source], rules.indexes[target])
            for source in rules.actors
            for target in rules.actors
            if not space.allow.deliver or (source, target) in space.blocked
        )
        return rules

    @cached_property
    def space(self) -> StateSpace:
        """The state space of these runs. Making one validates the system, which may itself need a run."""
        bounds = Bounds(dict.fromkeys(self._budgets, NO_BOUND))
        return StateSpace(system=self.system, bounds=bounds, network=self.network.name)

    def kind(self, name: str) -> EventKind | None:
        """Return the event *name*, which may be one that no search samples, or None."""
        kind = self.kinds.get(name) or self.scripted_kinds.get(name)
        if kind is None and armed_by(name):
            return next((late for late in scripted_kinds(self.system, [name]) if late.name == name), None)
        return EventKind(name) if kind is None and self._timers_of and is_environment(name) else kind

    @cached_property
    def nodes(self) -> range:
        """The indexes of the actors that are no clients of a workload."""
        return range(len(self.actors) - len(abilities_of(self.system)._client_names))

    @cached_property
    def named_environment(self) -> Collection[str]:
        """Those of `clock` and `random` that the code of the nodes may read, if a run can set them."""
        return frozenset(abilities_of(self.system)._named_environment())

    def timeouts(self, state: State) -> Sequence[Timeout]:
        """Return the pending timers of a node in *state*, the next one first, as far as the system tells them."""
        if type(state) is PastState:
            return cast(Sequence[Timeout], object.__getattribute__(state, "timeouts"))
        return self._timers_of(state) if self._timers_of else ()

    def affected_nodes(self, kind: str, states: Sequence[State]) -> Sequence[int]:
        """Return the nodes that could notice the environment event *kind*."""
        if elapsed_ms(kind) is None:
            return self.nodes if "random" in self.named_environment else ()
        if self.max_delay_ms:  # The clocks must agree even if only a library reads them.
            return self.nodes if self._timers_of else ()
        return [node for node in self.nodes if "clock" in self.named_environment or self.timeouts(states[node])]

    def label(self, packet: Packet | Move) -> str:
        """Return the type of the message of *packet*, as a trace shows it."""
        if isinstance(packet, Move):
            return self._type_of(packet.message)
        if packet.label is None:
            packet.label = self._type_of(packet.message)
        return packet.label

    def _type_of(self, message: Any) -> str:
        word = "" if isinstance(message, Disconnected) else kind_of(describe_message(self.system, message))
        return word or type(message).__name__
