"""Steers the search without bounds through any Raft, by the role, term, log and commit index of its servers."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import takewhile
from random import Random
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from checker.model.system import ActorId, EventKind, State
from checker.raft.unbounded.recovery import Calm
from checker.raft.unbounded.reigns import Reigns
from checker.search.phases.guide import Guide, Inconclusive
from checker.search.phases.phase import Style

if TYPE_CHECKING:
    from checker.search.phases.run import Run
    from checker.search.phases.steps import StepTable

LEADER, CANDIDATE, DOWN = "leader", "candidate", "down"
WEIGHTS: Final = {
    "timeouts": 2.0,
    "commands": 2.0,
    "reads": 1.5,
    "crashes": 0.4,
    "tears": 0.2,
    "leases": 0.3,
    "heartbeats": 0.7,
}
"""Most bugs need some elections and some entries. A server that is down does nothing, so crashes are rarer."""
ROLE_WEIGHTS: Final = {LEADER: 3.0, "follower": 1.0}


class ServerShape(NamedTuple):
    """What the guide knows of a server.

    log: the terms of its entries, behind the `base` entries that a snapshot covers, whose last has `base_term`.
    members: the servers that it replicates to if it leads; None for all.
    waiting: the number of things that it has begun and not finished, such as reads.
    rest: anything else that tells kinds of states apart. It should name no term.
    """

    role: str
    term: int
    log: tuple[int, ...]
    commit: int
    base: int = 0
    base_term: int = 0
    members: tuple[ActorId, ...] | None = None
    waiting: int = 0
    rest: str = ""

    @property
    def last_index(self) -> int:
        """The index of the last entry."""
        return self.base + len(self.log)


class RaftGuide(Guide, ABC):
    """The guide of a Raft with *actors*. A subclass reads its servers, and names its events.

    timeout, heartbeat, expire, crash, restart: the names of these local events.
    demands: the requests of clients that a cluster must answer when the faults have ended.
    leader_timer: the event with which a leader checks its quorum and gives up a transfer.
    turns: the rounds for each server after which a cluster is stuck, if no log has changed in them.
    """

    weights: Mapping[str, float] = WEIGHTS
    timeout, heartbeat, expire, crash, restart = "timeout", "heartbeat", "expire", "crash", "restart"
    demands: Sequence[str] = ()
    turns = 6
    leader_timer: str | None = "timeout"

    def __init__(self, actors: Sequence[ActorId]) -> None:
        self.endings = 2 + len(actors)

    @abstractmethod
    def shape(self, actor: ActorId, state: State) -> ServerShape:
        """Return what the guide knows of the server *actor* in *state*."""

    @abstractmethod
    def answer(self, demand: str, number: int, outputs: Sequence[object]) -> bool | None:
        """Return True if *outputs* answer the event *demand* with this *number*, False if they refuse it, else None."""

    def style(self, table: StepTable, random: Random, focus: int) -> Style:
        """Draw the habits of a run: mostly reigns, and sometimes blind phases, which assume less."""
        return Reigns(self, table, random, focus) if random.random() < 0.8 else Style(table, random, focus)

    def follow_up(self, kind: EventKind) -> str | None:
        """Return the restart for a crash."""
        return self.restart if kind.name == self.crash else None

    def classify(self, shapes: Sequence[Any]) -> tuple[Hashable, float]:
        """Return the servers in any order, with terms by their rank. The size counts terms, entries and waiting."""
        terms = sorted({term for shape in shapes for term in (shape.term, *shape.log)})
        rank = {term: place for place, term in enumerate(terms)}
        kind = sorted(
            (one.role, rank[one.term], [rank[term] for term in one.log], one.commit, one.base, one.waiting, one.rest)
            for one in shapes
        )
        waiting = sum((shape.role in (CANDIDATE, DOWN)) + shape.waiting for shape in shapes)
        return repr(kind), len(terms) + max(shape.last_index for shape in shapes) + 2 * waiting

    def situations(self, shapes: Sequence[Any]) -> Iterator[tuple[int, Hashable, float]]:
        """Compare each server with each other one. A leader decides the most, so its situations weigh more."""
        for place, own in enumerate(shapes):
            if own.role != DOWN:
                is_alone = sum(one.log[-1:] == own.log[-1:] and one.last_index == own.last_index for one in shapes) < 2
                for other in [*shapes[:place], *shapes[place + 1 :]] or [own]:
                    for situation in _compared(own, other, is_alone=is_alone):
                        yield place, situation, ROLE_WEIGHTS.get(own.role, 0.5)

    def recovery_problem(self, run: Run, ending: int) -> str | None:
        """Demand a leader, answers and equal logs. Old messages still arrive in the ending 0, and are lost in all
        others. From the ending 2 on, one server is gone for good.
        """
        gone = [ending - 2] if ending >= 2 and self.can_do_without(run, [ending - 2]) else []
        if self.restart not in run.rules.places or not run.may_spend("restarts"):
            gone = [place for place, state in enumerate(run.states) if self._is_down(run, state)]
            if gone and not self.can_do_without(run, gone):
                raise Inconclusive
        return Calm(self, run, gone).problem(loses_messages=ending > 0)

    def _is_down(self, run: Run, state: int) -> bool:
        shape: Any = run.table.shape(state)
        return bool(shape.role == DOWN)

    def needed_to_recover(self, kinds: Sequence[EventKind]) -> Collection[str]:
        """Return the budgets of timers, of background work and of the demands."""
        names = {self.timeout, self.heartbeat, self.expire, *self.demands}
        return {kind.budget for kind in kinds if kind.budget and (kind.name in names or kind.budget in self.background)}

    def can_do_without(self, run: Run, gone: Collection[int]) -> bool:
        """Check whether the servers but those at the places *gone* are a majority, whatever the cluster does next."""
        return 2 * len(gone) < len(run.states)


@lru_cache(maxsize=1 << 16)
def _compared(own: ServerShape, other: ServerShape, *, is_alone: bool) -> tuple[Hashable, ...]:
    """Compare the logs of two servers, their commit indexes, their snapshots, and the rest.

    *is_alone* says that no other log ends with the last entry of *own*.
    """
    first = max(own.base, other.base)
    pairs = zip(own.log[first - own.base :], other.log[first - other.base :], strict=False)
    common = min(first + sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], pairs)), own.last_index)
    if own.base < other.base <= own.last_index:
        common -= own.log[other.base - own.base - 1] != other.base_term
    ahead, behind = min(2, own.last_index - common), _clipped(other.last_index - common, 0)
    roles, age = (own.role, other.role == LEADER), _clipped(other.term - own.term, -1, 1)
    missed, is_shared = _clipped(other.commit - own.commit, 0), bool(ahead and behind and not is_alone)
    found: list[Hashable] = [
        ("logs", roles, age > 0, ahead, behind, own.log[-1:] < other.log[-1:], is_shared),
        ("commits", roles, age, missed, own.commit < own.last_index, own.waiting > 0),
    ]
    if other.base:
        found.append(("snapshots", roles, own.base > 0, _clipped(other.base - common, 0), ahead, is_shared))
    if own.rest:
        found.append(("rest", roles, own.rest, own.members == other.members, missed))
    return tuple(found)


def _clipped(number: int, least: int, most: int = 2) -> int:
    return max(least, min(most, number))
