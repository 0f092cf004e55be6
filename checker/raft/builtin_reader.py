"""Reads the servers and messages of the built-in Raft."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from checker.raft.features import EVENTS, features_with
from checker.raft.view import DOWN, EventView, MessageView, RaftReader, ServerView
from raftframe import events as ev
from raftframe import messages as msg

if TYPE_CHECKING:
    from checker.raft.system import RaftSystem


class BuiltinReader(RaftReader):
    """The reader of *system*."""

    def __init__(self, system: RaftSystem) -> None:
        super().__init__(system.actors, features_with(system.states.options), dict(_events(system)))

    def server(self, state: Any) -> ServerView:  # Any: a RaftServer
        """Return the fields of a server. One that is down knows no members, and has applied nothing."""
        running, durable = state.state, state.durable
        if running is None:
            return ServerView(DOWN, durable.term, durable.voted_for, state.commit_index, None, durable.log, None, None)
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

    def message(self, message: Any) -> MessageView:  # Any: one of raftframe.messages
        """Return the fields of *message*."""
        return read_message(message)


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


def _events(system: RaftSystem) -> Iterator[tuple[str, EventView]]:
    yield from ((kind.name, EventView(kind.name)) for kind in system.local_kinds if kind.name in EVENTS)
    for kind in system.requests:
        yield kind, EventView("read" if isinstance(system.client_event(kind, 0), ev.ClientRead) else "command")
    for kind, order in system.orders.items():
        match order.event:
            case ev.TransferLeadership(target) if target is not None:
                yield kind, EventView("transfer", (target,))
            case ev.Reconfigure(change=change):
                parts = {"add": change.voters, "remove": change.removed, "demote": change.learners}
                named = [EventView(name, (server,)) for name, servers in parts.items() for server in servers]
                yield kind, named[0] if len(named) == 1 else EventView("change_voters")
