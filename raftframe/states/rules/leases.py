"""Leader leases: reads without a round of heartbeats (option `lease_reads`; dissertation §6.4.1).

With the option `check_quorum`, a server that hears from a leader does not help to replace it for the shortest election
timeout (`leader_stickiness`). So after a majority has answered a heartbeat, no other server can become leader before
the next heartbeat is due: the interval is shorter than an election timeout, and it counts from the moment when the
heartbeat was *sent*. Until then the leader answers reads immediately. When the heartbeat timer fires, the lease ends,
and the answers to the new heartbeat start the next one. A read in between takes a round of its own.

A lease assumes that clocks run at about the same rate. `leader_stickiness` keeps a follower's promise through restarts
and late responses. The target of a leadership transfer ignores leases, and may start its election much later. Therefore
a leader that has started a transfer has no lease for the rest of its term.

The lease is not derived from the check of the quorum, as it is in etcd. The result of that check may be a whole
interval old.
"""

from __future__ import annotations

from attrs import evolve

from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import Acknowledgement
from raftframe.server_state import Lease, ReadRound, ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data
from raftframe.states.rules.leadership_transfer import LeadershipTransfer
from raftframe.states.rules.linearizable_reads import LeaderReads


class LeaseReads(LeadershipTransfer, LeaderReads):
    """Rules of a leader that answers reads from its lease."""

    def begin_lease(self, step: PendingStep) -> PendingStep:
        """End the lease, because a heartbeat is due. The answers to this heartbeat start the next lease (dissertation
        §6.4.1).
        """
        data = leader_data(step.state)
        if not self.states.options.lease_reads or data.lease.is_revoked:
            return step
        number = data.last_round + 1
        return step.change(data=evolve(data, lease=Lease(number), last_round=number))

    def acknowledge_rounds(self, step: PendingStep, message: Acknowledgement) -> PendingStep:
        """Count the response for the lease too, if it answers the latest heartbeat."""
        lease = leader_data(step.state).lease
        if self.counts_for_lease(message, lease) and message.source not in lease.acks:
            lease = evolve(lease, acks=tuple(sorted((*lease.acks, message.source))))
            step = step.change(data=evolve(leader_data(step.state), lease=lease))
        return super().acknowledge_rounds(step, message)

    def latest_read_round(self, state: ServerState) -> int:
        """Return the number of the latest heartbeat, even if no read waits for it."""
        return max(super().latest_read_round(state), leader_data(state).lease.number)

    def confirm_read(self, step: PendingStep, read: ReadRound) -> PendingStep:
        """Confirm the read immediately if the leader has a lease."""
        if not self.may_read_in_lease(step.state):
            return super().confirm_read(step, read)
        return self.finish_read(step.mark(Mark.READ_IN_LEASE), evolve(read, index=self.read_index(step.state)))

    def on_transfer(self, step: PendingStep, wanted: ServerId | None) -> PendingStep:
        """Revoke the lease, because followers may vote for the successor."""
        step = super().on_transfer(step, wanted)
        data = leader_data(step.state)
        return self.revoke_lease(step) if data.successor is not None and not data.lease.is_revoked else step

    def revoke_lease(self, step: PendingStep) -> PendingStep:
        """Give up leases for the rest of the term: the successor may start its election late (dissertation §3.10,
        §6.4.1).
        """
        if not self.states.options.lease_reads:
            return step
        return step.change(data=evolve(leader_data(step.state), lease=Lease(is_revoked=True))).mark(Mark.REVOKED_LEASE)

    # Rules

    def may_read_in_lease(self, state: ServerState) -> bool:
        """Return whether no other server can lead now, and this leader knows the latest commit index (dissertation
        §6.4.1).
        """
        return self.has_lease(state) and self.knows_commit_index(state)

    def has_lease(self, state: ServerState) -> bool:
        """Return whether a majority has answered the latest heartbeat. The lease ends when the next one is due
        (dissertation §6.4.1).
        """
        lease = leader_data(state).lease
        return lease.number > 0 and self.is_quorum((state.identity, *lease.acks), state.configuration)

    def counts_for_lease(self, message: Acknowledgement, lease: Lease) -> bool:
        """Return whether *message* answers the latest heartbeat. An earlier heartbeat was sent too long ago: its lease
        is over (dissertation §6.4.1).
        """
        return 0 < lease.number <= message.read_round
