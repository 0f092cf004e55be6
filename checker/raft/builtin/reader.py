"""Reads the servers and messages of the built-in Raft."""

from __future__ import annotations

from typing import Any

from checker.raft.view import DOWN, MessageView, RaftReader, ServerView
from raftframe import DurableState, ServerState
from raftframe import messages as msg


class BuiltinReader(RaftReader):
    """The reader of a `RaftSystem`."""

    def message(self, message: Any) -> MessageView:  # Any: one of raftframe.messages
        """Return the fields of *message*."""
        return read_message(message)


def read_server(running: ServerState | None, durable: DurableState) -> ServerView:
    """Return the fields of a server. One that is down knows no members, and no commit beyond its snapshot."""
    if running is None:
        return ServerView(DOWN, durable.term, durable.voted_for, durable.log.base_index, None, durable.log, None, None)
    configuration = running.configuration
    return ServerView(
        running.role.value,
        durable.term,
        durable.voted_for,
        running.commit_index,
        running.applied_index,
        durable.log,
        configuration.voters,
        running.app_state,
        configuration.learners,
        configuration.outgoing,
    )


def read_message(message: msg.Message) -> MessageView:
    """Return the fields of a message of the built-in Raft."""
    kind, term = type(message).__name__, message.term
    match message:
        case msg.AppendEntries():
            terms = tuple([entry.term for entry in message.entries])
            index, log_term = message.previous_index, message.previous_term
            return MessageView(kind, term, index, log_term, len(terms), message.commit_index, terms=terms)
        case msg.AppendEntriesResponse() | msg.ReadIndexResponse():
            return MessageView(kind, term, message.index, grant=message.success)
        case msg.RequestVote() | msg.PreVote():
            return MessageView(kind, term, message.last_log_index, message.last_log_term)
        case msg.RequestVoteResponse() | msg.PreVoteResponse():
            return MessageView(kind, term, grant=message.granted)
        case msg.InstallSnapshot():
            return MessageView(kind, term, message.index, message.last_term)
        case msg.InstallSnapshotResponse():
            return MessageView(kind, term, message.index, grant=message.installed)
    return MessageView(kind, term)
