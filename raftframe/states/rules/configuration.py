"""The cluster's configuration: which servers belong to it, and what other servers may do (dissertation §4).

A server uses the latest configuration in its log, whether it is committed or not (§4.1). If that entry is removed from
the log, the previous configuration is in effect again. The configuration therefore depends only on the log and on the
configuration with which the cluster started.
"""

from __future__ import annotations

from attrs import evolve

from raftframe.configuration import Configuration
from raftframe.effects import Redirected, Refused, Reply
from raftframe.events import LeaveJoint, Reconfigure
from raftframe.ids import Index
from raftframe.log import Log
from raftframe.marks import Mark
from raftframe.membership import latest_configuration
from raftframe.messages import Message, PreVote, RequestVote, Response
from raftframe.server_state import ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.base import Rules


class ConfigurationRules(Rules):
    """Rules of configurations that hold in every role."""

    # Events

    def on_reconfigure(self, step: PendingStep, event: Reconfigure | LeaveJoint) -> PendingStep:
        """Redirect the operator: only a leader changes the configuration."""
        if not self.states.options.membership:
            return self.refuse_change(step, event, "servers are not added or removed without the option membership")
        reply = Reply(event.client, event.serial, Redirected(step.state.leader))
        return step.reply(reply).mark(Mark.REDIRECTED_CLIENT)

    def refuse_change(self, step: PendingStep, event: Reconfigure | LeaveJoint, reason: str) -> PendingStep:
        """Refuse the change, and tell the operator why."""
        return step.reply(Reply(event.client, event.serial, Refused(reason))).mark(Mark.REFUSED_CHANGE)

    # Rules: the configuration in effect

    def replace_log(self, step: PendingStep, log: Log, kept: Index) -> PendingStep:
        """Replace the log by *log*, and use the latest configuration in it. The first *kept* entries are the same as
        before.
        """
        before = step.state
        step = step.store(log=log)
        if not self.states.options.membership:
            return step
        index, configuration = self.configuration_after(before, log, kept)
        if index == before.configuration_index and configuration == before.configuration:
            return step
        mark = Mark.RESTORED_CONFIGURATION if index < before.configuration_index else Mark.CHANGED_CONFIGURATION
        return step.change(configuration_index=index, configuration=configuration).mark(mark)

    def configuration_after(self, state: ServerState, log: Log, kept: Index) -> tuple[Index, Configuration]:
        """Return the configuration in effect after *log* replaces the log of *state*, and its index. The latest one
        counts as soon as it is in the log (dissertation §4.1).
        """
        fresh = latest_configuration(log, log.last_index, first=kept + 1)
        if fresh is not None:
            return fresh
        if state.configuration_index <= kept:
            return state.configuration_index, state.configuration
        return self.configuration_at(state, log, kept)

    def configuration_at(self, state: ServerState, log: Log, index: Index) -> tuple[Index, Configuration]:
        """Return the latest configuration in *log* up to *index*, and its index. Without one, return that of the
        snapshot; without a snapshot, the one that the cluster started with, at index 0.
        """
        latest = latest_configuration(log, index)
        if latest is not None:
            return latest
        snapshot = state.snapshot
        return (0, state.bootstrap) if snapshot is None else (snapshot.configuration_index, snapshot.configuration)

    def restore_configuration(self, state: ServerState) -> ServerState:
        """After a restart, use the latest configuration in the log, whether it is committed or not (dissertation
        §4.1).
        """
        if not self.states.options.membership:
            return state
        index, configuration = self.configuration_at(state, state.log, state.log.last_index)
        return evolve(state, configuration_index=index, configuration=configuration)

    # Rules: who may do what

    def may_campaign(self, state: ServerState) -> bool:
        """Return whether this server may become a candidate: it must be a voter. A voter whose removal is in its log
        but not committed may also, because no other server may have that entry, and then no other could be elected
        (dissertation §4.2.2, figure 4.6).
        """
        if state.configuration.is_voter(state.identity):
            return True
        if state.configuration_index <= state.commit_index:
            return False
        _, before = self.configuration_at(state, state.log, state.configuration_index - 1)
        return before.is_voter(state.identity)

    def is_stranger(self, state: ServerState, message: Message) -> bool:
        """Return whether *message* comes from a server outside the configuration and cannot be useful.

        Requests from unknown servers can be useful, because this server's configuration may be out of date. A leader
        that has just added this server is unknown to it, and so is a candidate that was added by an entry that has not
        arrived yet (§4.1). The log of that candidate is newer than this one. An unknown candidate without a newer log
        was removed or never belonged to the cluster. Its request could only raise the term, so it is ignored (§4.2.3).
        Responses from unknown servers are ignored too.
        """
        if message.source in state.configuration:
            return False
        if not self.states.options.membership:
            return True
        match message:
            case RequestVote() | PreVote():
                own = (state.log.last_term, state.log.last_index)
                return (message.last_log_term, message.last_log_index) <= own
        return isinstance(message, Response)
