"""Reconfiguration: a leader adds and removes servers (dissertation §4).

A change is a log entry that holds the new configuration. It takes effect when the leader appends it. Two leaders cannot
be elected in one term as long as any two configurations that may be in effect at the same time have overlapping
majorities. Therefore a change must wait until

* the previous change is committed (§4.1); otherwise some servers could be two changes behind;
* the leader has committed an entry of its own term. Otherwise two leaders of different terms could each change the same
  configuration without knowing of the other change (the bug found in the dissertation's rules in 2015).

A second entry ends a joint configuration after the first is committed. The leader appends it automatically (implicit),
or when an operator asks for it (explicit). A leader that is no voter of the committed configuration steps down
(§4.2.2).

If a change took effect only when it is applied, as in etcd, a candidate would have to wait for its application to catch
up.
"""

from __future__ import annotations

from collections.abc import Collection

from attrs import evolve

from raftframe.configuration import Configuration
from raftframe.effects import Done, Reply
from raftframe.events import LeaveJoint, Reconfigure
from raftframe.ids import Index, ServerId
from raftframe.log import Log
from raftframe.marks import Mark
from raftframe.membership import Change, configuration_after_change, configuration_after_joint, problem_with_change
from raftframe.messages import Acknowledgement
from raftframe.server_state import LeaderData, PendingReconfiguration, Progress, ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data, match_indexes
from raftframe.states.rules.replication import Replication


class Reconfiguration(Replication):
    """Rules of a leader that changes the configuration."""

    # Events

    def on_reconfigure(self, step: PendingStep, event: Reconfigure | LeaveJoint) -> PendingStep:
        """Append the new configuration, or refuse the change. The operator gets an answer when the change is
        committed.
        """
        problem = self.problem_with(step.state, event)
        if problem is not None:
            return self.refuse_change(step, event, problem)
        waiting = PendingReconfiguration(event.client, event.serial)
        step = step.change(data=evolve(leader_data(step.state), pending_reconfiguration=waiting)).mark(
            Mark.ACCEPTED_CHANGE
        )
        if isinstance(event, LeaveJoint):
            return self.leave_joint(step)
        return self.replicate_new(self.append(step, self.next_configuration(step.state, event)))

    def finish_reconfiguration(self, step: PendingStep) -> PendingStep:
        """Handle a committed configuration: leave a joint one, answer the operator, and step down if this leader was
        removed.
        """
        state = step.state
        if state.configuration_index > state.commit_index or not self.states.options.membership:
            return step
        if self.leaves_joint_automatically(state):
            return self.finish_reconfiguration(self.leave_joint(step))
        step = self.answer_operator(step)
        if self.is_removed(state) and self.steps_down_when_removed(state):
            return self.states.step_down_when_removed(step.mark(Mark.STEPPED_DOWN_REMOVED))
        return step

    # What it does

    def leave_joint(self, step: PendingStep) -> PendingStep:
        """Append the configuration that follows the joint one (§4.3)."""
        return self.replicate_new(
            self.append(step, configuration_after_joint(step.state.configuration)).mark(Mark.LEFT_JOINT)
        )

    def answer_operator(self, step: PendingStep) -> PendingStep:
        """Tell the operator that the change is committed."""
        data = leader_data(step.state)
        if data.pending_reconfiguration is None:
            return step
        done = Reply(
            data.pending_reconfiguration.client,
            data.pending_reconfiguration.serial,
            Done(str(step.state.configuration)),
        )
        return step.change(data=evolve(data, pending_reconfiguration=None)).reply(done)

    def replace_log(self, step: PendingStep, log: Log, kept: Index) -> PendingStep:
        """Replace the log. If the configuration changes, keep progress for exactly the members of the new one."""
        before = step.state.configuration
        step = super().replace_log(step, log, kept)
        if step.state.configuration == before:
            return step
        step = step.change(data=self.progress_of_members(step.state))
        successor = leader_data(step.state).successor
        if successor is None or step.state.configuration.is_voter(successor):
            return step
        step = step.change(data=evolve(leader_data(step.state), successor=None))
        return step.mark(Mark.CALLED_OFF_TRANSFER)

    def progress_of_members(self, state: ServerState) -> LeaderData:
        """Return the leader's data for the current members. New members count as active until they had time to respond;
        otherwise a leader that adds them would step down (§6.2).
        """
        data = leader_data(state)
        known = {progress.server: progress for progress in data.progress}
        progress = tuple(known.get(peer) or self.progress_of_newcomer(state, peer) for peer in state.peers)
        newcomers = () if not self.states.options.check_quorum else tuple(p for p in state.peers if p not in known)
        data = evolve(data, progress=progress, heard=tuple(sorted({*data.heard, *newcomers})))
        return self.with_rejoining(self.without_members(data, known.keys() - set(state.peers)))

    def without_members(self, data: LeaderData, removed: Collection[ServerId]) -> LeaderData:
        """Return *data* with the servers in *removed* as former members, whose answers back no lease any more."""
        lease = evolve(data.lease, acks=tuple(server for server in data.lease.acks if server not in removed))
        return evolve(data, lease=lease, former_members=tuple(sorted({*data.former_members, *removed})))

    def with_rejoining(self, data: LeaderData) -> LeaderData:
        """Return *data* with a new round for each former member that is a member again. A response repeats the round
        of its request, and so shows whether the earlier server of that name has sent it.
        """
        for progress in data.progress:
            if progress.server in data.former_members:
                former = tuple(server for server in data.former_members if server != progress.server)
                data = evolve(data, last_round=data.last_round + 1, former_members=former)
                data = data.with_progress(evolve(progress, first_round=data.last_round))
        return data

    # Rules

    def next_configuration(self, state: ServerState, event: Reconfigure) -> Configuration:
        """Return the next configuration. It is the requested one if all majorities of the old and the new one overlap,
        and a joint one otherwise (§4.3).
        """
        return configuration_after_change(state.configuration, event.change, event.transition)

    def problem_with(self, state: ServerState, event: Reconfigure | LeaveJoint) -> str | None:
        """Return why the change is refused, or None."""
        if not self.states.options.membership:
            return "servers are not added or removed without the option membership"
        if isinstance(event, LeaveJoint) and not state.configuration.is_joint:
            return f"the configuration {state.configuration} is not joint"
        if not self.states.options.disable_conf_change_validation:
            if not self.last_change_is_committed(state):
                return f"the change to {state.configuration} is not committed yet"
            if not self.has_committed_in_its_term(state):
                return f"nothing of term {state.term} is committed yet"
        if isinstance(event, LeaveJoint):
            return None
        return self.problem_with_newcomers(state, event.change) or problem_with_change(
            state.configuration, event.change, event.transition
        )

    def last_change_is_committed(self, state: ServerState) -> bool:
        """Return whether the previous change is committed, since only one may be in progress (§4.1)."""
        return state.configuration_index <= state.commit_index

    def has_committed_in_its_term(self, state: ServerState) -> bool:
        """Return whether an entry of the leader's own term is committed. From then on no earlier leader can commit a
        change that this one does not know (raft-dev, 2015).
        """
        return state.log.term_at(state.commit_index) == state.term

    def problem_with_newcomers(self, state: ServerState, change: Change) -> str | None:
        """With the option `catch_up`, refuse a new voter that lacks committed entries, so that commits need not wait
        for it. It must catch up as a learner first (§4.2.1).
        """
        if not self.states.options.catch_up:
            return None
        match = match_indexes(state)
        behind = [
            server
            for server in change.voters
            if not state.configuration.is_voter(server) and match.get(server, 0) < state.commit_index
        ]
        return f"{', '.join(behind)} must first catch up, as a learner" if behind else None

    def leaves_joint_automatically(self, state: ServerState) -> bool:
        """Return whether the leader leaves the committed joint configuration without being asked (§4.3)."""
        return state.configuration.is_joint and state.configuration.auto_leave

    def problem_with_leadership(self, state: ServerState) -> str | None:
        """Return why this leader takes no commands: it was removed from the configuration. None if it was not."""
        return f"{state.identity} is no longer a voter" if self.is_removed(state) else None

    def is_removed(self, state: ServerState) -> bool:
        """Return whether the committed configuration gives this leader no vote."""
        committed = state.configuration_index <= state.commit_index
        return committed and not state.configuration.is_voter(state.identity)

    def steps_down_when_removed(self, state: ServerState) -> bool:
        """Return whether a removed leader steps down. It leads until its removal is committed (§4.2.2)."""
        return not self.states.options.removed_leader_stays

    def progress_of_newcomer(self, state: ServerState, server: ServerId) -> Progress:
        """Return the progress of a server that was just added: it has no entries, as far as the leader knows."""
        return evolve(self.initial_progress(state, server), next_index=1)

    def is_of_former_member(self, state: ServerState, message: Acknowledgement) -> bool:
        """Return whether *message* answers a request from before its sender was removed and added again. The server
        may have come back empty. A match index from the old response would keep the leader from sending it the log.
        """
        return message.read_round < leader_data(state).of(message.source).first_round

    def progress_after_rejoining(self, state: ServerState, progress: Progress) -> Progress:
        """Return *progress* without its first round, once the server has stored the latest configuration. The earlier
        server of that name had less, so its responses are no news from then on. A lease keeps the round, since an old
        response could still count for it.
        """
        if not progress.first_round or progress.match_index < state.configuration_index:
            return progress
        return progress if self.states.options.lease_reads else evolve(progress, first_round=0)
