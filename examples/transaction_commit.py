"""Two-phase commit as Gray and Lamport specify it in "Consensus on Transaction Commit" (2006).

This restates `TwoPhase.tla` of the TLA+ examples, which publish 288 states for three resource managers. The network is
`ever-sent`: messages are never removed. A resource manager prepares or aborts without being asked, and the transaction
manager may abort at any time. `two_phase_commit.py` is the protocol with requests, votes and crashes.

    raftframe check --system examples/transaction_commit.py:transaction_commit --network ever-sent \
      --invariant examples/transaction_commit.py:consistent --reduce none
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Any

from attrs import field, frozen

from checker import ActorId, Deliver, Event, EventKind, Send, State, Step

MANAGER = "manager"


class Phase(StrEnum):
    """The states of a resource manager. Each but the first is also the message that tells of it."""

    WORKING = "working"
    PREPARED = "prepared"
    COMMITTED = "committed"
    ABORTED = "aborted"


@frozen
class Manager:
    """The transaction manager, its decision, and the resource managers that are prepared."""

    phase: Phase = Phase.WORKING
    prepared: frozenset[ActorId] = frozenset()


@frozen
class Resource:
    """One resource manager."""

    phase: Phase = Phase.WORKING


@frozen
class TransactionCommit:
    """The system: a transaction manager, and the resource managers 1, 2 ..."""

    resources: int = 3
    local_kinds: tuple[EventKind, ...] = (EventKind("prepare"), EventKind("commit"), EventKind("abort"))
    actors: tuple[ActorId, ...] = field(init=False)

    @actors.default
    def _actors(self) -> tuple[ActorId, ...]:
        return (MANAGER, *range(1, self.resources + 1))

    def initial(self, actor: ActorId) -> State:
        """Return the state before any decision."""
        return Manager() if actor == MANAGER else Resource()

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Handle *event*. Return None if *event* is not possible in *state*."""
        match state, event:
            case Resource(), Deliver(_, Phase() as decision):
                return Step(Resource(decision))
            case Manager(Phase.WORKING, prepared), Deliver(resource, Phase.PREPARED):
                return Step(Manager(Phase.WORKING, prepared | {resource}))
            case ((Resource(Phase.WORKING) | Manager(Phase.WORKING)), _) if not isinstance(event, Deliver):
                return self._decide(state, event)
        return None

    def _decide(self, state: Resource | Manager, event: Any) -> Step | None:
        match state, event.kind:
            case Resource(), "prepare":
                return Step(Resource(Phase.PREPARED), (Send(MANAGER, Phase.PREPARED),))
            case Resource(), "abort":
                return Step(Resource(Phase.ABORTED))
            case Manager(_, prepared), "commit" if len(prepared) == self.resources:
                return Step(Manager(Phase.COMMITTED, prepared), self._to_all(Phase.COMMITTED))
            case Manager(_, prepared), "abort":
                return Step(Manager(Phase.ABORTED, prepared), self._to_all(Phase.ABORTED))
        return None

    def _to_all(self, decision: Phase) -> tuple[Send, ...]:
        return tuple(Send(resource, decision) for resource in self.actors[1:])


def consistent(actors: Mapping[ActorId, Any]) -> bool:
    """Check that no resource manager has committed while another one has aborted."""
    return not {Phase.COMMITTED, Phase.ABORTED} <= {actor.phase for name, actor in actors.items() if name != MANAGER}


def transaction_commit(servers: int = 4) -> TransactionCommit:
    """Return the system. *servers* counts the transaction manager too."""
    return TransactionCommit(servers - 1)
