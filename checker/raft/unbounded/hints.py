"""Describes the states of any Raft to the search, by the role, term, log and commit index of servers."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import takewhile
from typing import Any, Final, NamedTuple

from checker.model.system import ActorId, EventKind, State
from checker.search.phases.guide import Guide

LEADER, CANDIDATE, DOWN = "leader", "candidate", "down"
REMOVED_LEADER: Final = "removed leader"  # it may serve nobody until its operator shuts it down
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
    """The fields of a server that the guide reads.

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


class RaftHints(Guide, ABC):
    """The hints of a Raft with *actors*. A subclass reads its servers, and names its events.

    timeout, heartbeat, expire, crash, restart: the names of these local events.
    demands: the requests of clients that a cluster must answer when the faults have ended.
    leader_timer: the event with which a leader checks its quorum and gives up a transfer.
    turns: the rounds for each server after which a cluster is stuck, if no log has changed in them.
    """

    weights: Mapping[str, float] = WEIGHTS
    timeout, heartbeat, expire, crash, restart = "timeout", "heartbeat", "expire", "crash", "restart"
    periodic = ("heartbeat",)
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

    def is_setback(self, before: Any, after: Any) -> bool:
        """Check whether a log gets shorter."""
        return bool(after.last_index < before.last_index)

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
        """Compare each server with each other one. A leader decides the most, so its situations weigh more.

        So do those of a server that is in the middle of something.
        """
        for place, own in enumerate(shapes):
            if own.role != DOWN:
                is_alone = sum(one.log[-1:] == own.log[-1:] and one.last_index == own.last_index for one in shapes) < 2
                for other in [*shapes[:place], *shapes[place + 1 :]] or [own]:
                    for situation in _compared(own, other, is_alone=is_alone):
                        yield place, situation, ROLE_WEIGHTS.get(own.role, 0.5) * (2 if own.waiting else 1)

    def can_do_without(self, states: Sequence[State], gone: Collection[int]) -> bool:
        """Check whether the servers but those at the places *gone* are a majority, whatever the cluster does next."""
        return 2 * len(gone) < len(states)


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
