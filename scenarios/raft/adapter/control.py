"""Lets Raft's operations try and fire the events of an adapter."""

from __future__ import annotations

from typing import Any, Final

from checker.model.system import EVENT_IGNORED, Local
from checker.objects.world.network.packets import Segment
from checker.objects.world.output import OUTPUT
from checker.raft.adapter import RaftAdapter
from checker.raft.adapter.properties import server_of
from checker.raft.adapter.traits import AdapterTraits
from checker.raft.features import FAIL_CALL
from scenarios.raft.cluster import RaftCluster
from scenarios.raft.control import ScenarioControl

READ: Final = "read"


class AdaptedControl(ScenarioControl):
    """Controls *cluster*, whose system is *raft*. Its run can look ahead, so all its answers are exact."""

    def __init__(self, cluster: RaftCluster, raft: RaftAdapter) -> None:
        super().__init__(cluster, AdapterTraits(raft, measures_settings=True))
        self._raft = raft
        self.has_lost_delayed_message = False  # by ending a connect

    def can(self, server: int, kind: str) -> bool:
        cluster, state = self._cluster, self.run.states[server]
        if kind not in cluster.setup.kinds or not self.is_running(server):
            return False
        if kind == "timeout" and (is_pending := self._is_election_pending(server)) is not None:
            return is_pending
        return any(
            EVENT_IGNORED not in step.marks and (violations or step.sends or step.outputs or step.state != state)
            for step, violations, _ in cluster.outcomes(self.names[server], cluster.local_event(kind))
        )

    def is_blocked(self, server: int) -> bool:
        raft: Any = self._raft
        idle = raft.system.idle_kinds(server_of(self.run.states[server]).state) if raft.has_threads else ()
        return raft.stepper.events["command"] in idle and self.can(server, FAIL_CALL)

    def may_time_out(self, server: int) -> bool:
        """Only the turn of *server* fires its timer."""
        return server not in self.timer_is_off and self._is_election_pending(server) is not False

    def _is_election_pending(self, server: int) -> bool | None:
        with OUTPUT.discarded():
            return self._raft.stepper.is_election_pending(server_of(self.run.states[server]))

    def keeps_term(self, server: int, kind: str) -> bool:
        return self.can(server, kind) and all(
            server_of(outcome.step.state).view.term == self.view(server).term
            for outcome in self._cluster.outcomes(self.names[server], Local(kind))
        )

    def would_greet(self, server: int) -> bool:
        """A campaign whose RPCs begin with a `connect` sends no message of Raft either, so role and term must stay."""
        before = self.view(server)
        for step, _, _ in self._cluster.outcomes(self.names[server], Local("timeout")):
            after = server_of(step.state).view
            if (after.role, after.term) == (before.role, before.term) and self._raft.stepper.greets(step):
                return True
        return False

    def fire(self, server: int, kind: str) -> bool:
        cluster, name = self._cluster, self.names[server]
        if not cluster.is_running(name) or not cluster.outcomes(name, cluster.local_event(kind)):
            return False
        cluster.local(name, kind)
        cluster.flush(name)
        return True

    def refuse(self, server: int, peer: int) -> bool:
        cluster = self._cluster
        for envelope in cluster.messages.between(self.names[server], self.names[peer]):
            is_delayed = envelope.target not in cluster.down and not cluster.is_cut_off(envelope)
            has_data = type(envelope.message) is Segment and bool(envelope.message.data)
            self.has_lost_delayed_message |= is_delayed and (has_data or cluster.messages.is_held(envelope))
        return super().refuse(server, peer)
