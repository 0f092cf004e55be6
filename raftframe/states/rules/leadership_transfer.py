"""Leadership transfer: a leader makes another server the leader (dissertation §3.10).

1. The leader stops accepting commands, and brings the log of its successor up to date.
2. It sends a TimeoutNow. The successor becomes a candidate immediately, without pre-votes. Its requests for votes carry
   the flag `transfer`, which overrides leader stickiness.
3. The old leader steps down when it sees the new term. If that takes longer than an election timeout, it cancels the
   transfer and accepts commands again.
"""

from __future__ import annotations

from attrs import evolve

from raftframe.effects import Timer
from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import TimeoutNow
from raftframe.server_state import ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data
from raftframe.states.rules.replication import Replication


class LeadershipTransfer(Replication):
    """Rules of a leader that transfers its leadership."""

    def on_transfer(self, step: PendingStep, wanted: ServerId | None) -> PendingStep:
        """Start a transfer, or change the successor of the current one. The time limit of the current one stays."""
        successor = self.best_successor(step.state) if wanted is None else wanted
        if successor is None or not self.may_succeed(step.state, successor):
            return step.mark(Mark.REFUSED_TRANSFER)
        under_way = leader_data(step.state).successor
        if under_way == successor:
            return step.mark(Mark.IGNORED_ORDER)
        if under_way is None:
            step = step.start_timer(Timer.ELECTION, longest=True)
        step = step.change(data=evolve(leader_data(step.state), successor=successor)).mark(Mark.BEGAN_TRANSFER)
        if self.is_ready_to_lead(step.state, successor):
            return self.transfer_leadership(step)
        return self.send_entries(step, successor)

    def transfer_leadership(self, step: PendingStep) -> PendingStep:
        """Send the successor a TimeoutNow if its log is complete. A second one has no effect, because it belongs to a
        finished term.
        """
        state, successor = step.state, leader_data(step.state).successor
        if successor is None or not self.is_ready_to_lead(state, successor):
            return step
        return step.send(TimeoutNow(state.identity, successor, state.term)).mark(Mark.SENT_TIMEOUT_NOW)

    def call_off_transfer(self, step: PendingStep) -> PendingStep:
        """Cancel the transfer, because the successor was not elected in time (dissertation §3.10)."""
        if leader_data(step.state).successor is None:
            return step
        return step.change(data=evolve(leader_data(step.state), successor=None)).mark(Mark.CALLED_OFF_TRANSFER)

    # Rules

    def best_successor(self, state: ServerState) -> ServerId | None:
        """Return the other voter with the highest match index, which can take over first, or None if there is no other
        voter.
        """
        voters = [known for known in leader_data(state).progress if state.configuration.is_voter(known.server)]
        return max(voters, key=lambda known: known.match_index).server if voters else None

    def may_succeed(self, state: ServerState, server: ServerId) -> bool:
        """Return whether *server* can become the leader: it must be another server, and a voter (dissertation
        §3.10).
        """
        may = server != state.identity and state.configuration.is_voter(server)
        return bool(self.states.options.transfer) and may

    def is_ready_to_lead(self, state: ServerState, server: ServerId) -> bool:
        """Return whether the log of *server* is complete, so that it can win the election (dissertation §3.10)."""
        return leader_data(state).of(server).match_index == state.log.last_index

    def takes_commands(self, state: ServerState) -> bool:
        """Return whether this leader accepts commands. During a transfer it does not, or the log of the successor might
        never be complete (dissertation §3.10).
        """
        return leader_data(state).successor is None
