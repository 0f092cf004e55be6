"""The guide of a Raft behind a `RaftAdapter`."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from checker.model.system import ActorId, EventKind, State
from checker.raft.adapter.properties import server_of
from checker.raft.adapter.views import Confirmation
from checker.raft.unbounded.guide import RaftGuide
from checker.raft.unbounded.hints import LEADER, REMOVED_LEADER, ServerShape
from checker.search.phases.guide import Inconclusive

if TYPE_CHECKING:
    from checker.raft.adapter.system import RaftAdapter
    from checker.search.phases.run import SampledRun


class AdapterGuide(RaftGuide):
    """Reads the servers of *raft* through their views."""

    demands = ("command",)
    turns = 15  # an implementation may count heartbeats to tell that an election timeout has passed

    def __init__(self, raft: RaftAdapter) -> None:
        super().__init__(raft.actors)
        self.background = raft.background_kinds
        # A leader gives a transfer up after an election timeout. Without the event, only its heartbeats let time pass.
        self.leader_timer = "expire" if "transfer" in raft.features and "expire" in raft.stepper.events else None
        self._may_wait_for_ever = self.leader_timer is None and raft.stepper.timer is None
        self._has_members = "membership" in raft.features

    def shape(self, actor: ActorId, state: State) -> ServerShape:
        """Return what the view shows of a server."""
        server = server_of(state)
        view, log = server.view, server.view.log
        rest = f"{len(view.members)} {actor in view.members}" if self._has_members and view.members else ""
        members = (*view.members, *view.outgoing, *view.learners) if self._has_members and view.members else None
        base = log.base_index, log.base_term
        is_removed = self._has_members and actor not in (view.members or (actor,)) and view.commit == log.last_index
        role = REMOVED_LEADER if server.role == LEADER and is_removed else server.role
        return ServerShape(role, view.term, log.terms, view.commit, *base, members, 0, rest)

    def answer(self, demand: str, number: int, outputs: Sequence[object]) -> bool | None:
        """Look for the confirmation of the command. An adapter does not tell refusals."""
        return (
            any(isinstance(one, Confirmation) and (one.kind, one.number) == (demand, number) for one in outputs) or None
        )

    def recovery_problem(self, run: SampledRun, ending: int) -> str | None:
        """Blame no leader that may wait for a transfer, if no event lets its time pass."""
        problem = super().recovery_problem(run, ending)
        if problem is not None and self._may_wait_for_ever and run.used.get("transfers"):
            raise Inconclusive
        return problem

    def preparations(self, kind: EventKind) -> Sequence[tuple[str, bool]]:
        """Let the voters forget their leader before a timeout."""
        return ((self.expire, False),) if kind.name == self.timeout else ()

    def can_do_without(self, states: Sequence[State], gone: Collection[int]) -> bool:
        """Check whether the others are a majority. A view does not show the members that a log has yet to bring."""
        return not self._has_members and super().can_do_without(states, gone)
