"""Leader stickiness: a server that hears from a leader does not help to replace it (dissertation §4.2.3, §6.2).

The option `check_quorum` has two halves, and neither is sound alone:

* A leader that hears from no majority for an election timeout steps down (`check_quorum`). Otherwise stickiness could
  keep a leader that reaches nobody.
* A server that hears from a leader ignores requests for votes. Otherwise a server that was disconnected could depose,
  with its higher term, a leader that a majority follows.

A follower sticks to its leader as long as it knows one. Each message of the leader restarts the lease timer. When the
timer fires, after the shortest election timeout, the follower forgets its leader.

With `lease_reads`, stickiness is a promise on which stale reads depend. A follower must then not lose it early:

* A response of a later term, such as a late refusal of its own pre-vote, would make it forget its leader. It ignores
  such a response.
* A restart makes it forget its leader. So it sticks to an unknown leader until its first lease timeout.
"""

from __future__ import annotations

from raftframe.effects import Timer
from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import Message, RequestVote, Response
from raftframe.server_state import DurableState, FollowerData, ServerState, follower_data
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.base import Rules


class LeaderStickiness(Rules):
    """Rules of leader stickiness that hold in every role."""

    def on_lease_timeout(self, step: PendingStep) -> PendingStep:
        """Ignore the timeout: only a follower that knows a leader has a lease."""
        return step.mark(Mark.IGNORED_TIMEOUT)

    def on_forget_leader(self, step: PendingStep) -> PendingStep:
        """Ignore the order: only a follower that knows a leader can forget it."""
        return step.mark(Mark.IGNORED_ORDER)

    def hear_from_leader(self, step: PendingStep, leader: ServerId) -> PendingStep:
        """Follow *leader*, and restart the timers that wait for its silence (§5.2)."""
        step = step.change(data=follower_data(leader)).start_timer(Timer.ELECTION)
        return step.start_timer(Timer.LEASE) if self.states.options.check_quorum else step

    def stop_lease_timer(self, step: PendingStep) -> PendingStep:
        """Stop the lease timer, because this server no longer knows a leader."""
        return step.stop_timer(Timer.LEASE) if self.states.options.check_quorum else step

    # Rules

    def sticks_to_leader(self, state: ServerState, candidate: ServerId) -> bool:
        """Return whether this server has heard from a leader other than *candidate* within the shortest election
        timeout (dissertation §4.2.3). A candidate is no longer a leader, so its own followers may vote for it.
        """
        return self.states.options.check_quorum and (state.leader not in (None, candidate) or may_back_lease(state))

    def waits_after_restart(self, stored: DurableState) -> bool:
        """Return whether a server that restarts from *stored* must not vote for the shortest election timeout, because
        it may have answered a heartbeat just before (dissertation §6.4.1). A server of term 0 has answered none.
        """
        return self.states.options.lease_reads and stored.term > 0

    def would_break_lease(self, state: ServerState, message: Message) -> bool:
        """Return whether *message*, of a later term, is a response that would end this follower's promise to its leader
        (dissertation §6.4.1). The leader itself takes every later term, and gives up its lease with it.
        """
        if not self.states.options.lease_reads or not isinstance(state.data, FollowerData):
            return False
        return isinstance(message, Response) and self.sticks_to_leader(state, message.source)

    def is_disruptive(self, state: ServerState, message: Message) -> bool:
        """Return whether *message* requests a vote in a later term while this server sticks to its leader. Such a
        request changes no term and gets no answer (dissertation §4.2.3). The target of a leadership transfer is exempt.
        """
        if isinstance(message, RequestVote):
            return not message.transfer and self.sticks_to_leader(state, message.source)
        return self.would_break_lease(state, message)


def may_back_lease(state: ServerState) -> bool:
    """Return whether *state* is a restarted follower that waits for a lease which it may have backed before."""
    return isinstance(state.data, FollowerData) and state.data.may_back_lease
