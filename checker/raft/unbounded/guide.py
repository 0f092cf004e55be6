"""Steers the search without bounds through any Raft, by the role, term, log and commit index of its servers."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Hashable, Sequence
from itertools import takewhile
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from checker.model.system import ActorId, EventKind, State
from checker.raft.unbounded.recovery import Calm
from checker.search.phases.guide import Guide, Inconclusive

if TYPE_CHECKING:
    from checker.search.phases.run import Run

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


class ServerShape(NamedTuple):
    """What the guide knows of a server.

    log: the terms of its entries, behind the `base` entries that a snapshot covers.
    members: the servers that it replicates to if it leads; None for all.
    waiting: the number of things that it has begun and not finished, such as reads.
    rest: anything else that tells kinds of states apart. It should name no term.
    """

    role: str
    term: int
    log: tuple[int, ...]
    commit: int
    base: int = 0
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

    weights = WEIGHTS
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

    def situations(self, own: ServerShape, other: ServerShape) -> Sequence[Hashable]:
        """Compare the logs of two servers, their commit indexes, their snapshots, and the rest."""
        first = max(own.base, other.base)
        pairs = zip(own.log[first - own.base :], other.log[first - other.base :], strict=False)
        common = min(first + sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], pairs)), own.last_index)
        ahead, behind = min(2, own.last_index - common), _clipped(other.last_index - common, 0)
        roles, age = (own.role, other.role == LEADER), _clipped(other.term - own.term, -1, 1)
        return (
            ("logs", roles, age, ahead, behind, own.log[-1:] < other.log[-1:]),
            (
                "commits",
                roles,
                age,
                _clipped(other.commit - own.commit, 0),
                own.commit < own.last_index,
                own.waiting > 0,
            ),
            ("snapshots", roles, own.base > 0, _clipped(other.base - common, -1) if other.base else None, ahead),
            ("rest", roles, own.rest, own.members == other.members, behind > 0),
        )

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


def _clipped(number: int, least: int, most: int = 2) -> int:
    return max(least, min(most, number))
