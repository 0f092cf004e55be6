"""Searches for events that a log does not have, so that the states after them can still be checked.

The protocol itself says what each event would have done. An unseen event is a timeout, a restart, a message that was
sent to the server and that no line receives, or commands that a later message contains.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from attrs import frozen

from raftframe import protocol
from raftframe.effects import SendMessage
from raftframe.entries import Command, Entry
from raftframe.events import TIMEOUTS, ClientRequests, Event, MessageReceived
from raftframe.ids import Index, Term
from raftframe.messages import Message
from raftframe.server_state import Role, ServerState
from raftframe.states.state_map import StandardStateMap

MOST_EVENTS: Final = 3  # in a row
MOST_STEPS: Final = 3_000
MOST_STATES: Final = 16  # with which a server continues
MOST_MESSAGES: Final = 32  # the latest ones
_UNKNOWN_COMMAND: Final = Command("unknown", 2, b"")  # a leader may keep serial 1 out of its log


@frozen
class UnseenEvents:
    """The state after some unseen events, and the messages that the server sent in them."""

    state: ServerState
    sent: tuple[Message, ...] = ()


@frozen
class KnownTraffic:
    """The messages and entries of other lines, which a server may have received in events that its log lacks."""

    received: Sequence[Message]  # messages to the server that it may have received
    entries: Mapping[tuple[Index, Term], Entry]  # that were sent anywhere


def find_unseen(
    possible: Sequence[ServerState],
    count: int,
    last_index: Index,
    states: StandardStateMap,
    traffic: KnownTraffic,
    fits: Callable[[ServerState], bool],
) -> list[UnseenEvents]:
    """Return what up to *count* unseen events can lead to from one of the *possible* states, if it *fits*.

    The shortest explanations come first. The log of the server may grow up to *last_index*.
    """
    level = [UnseenEvents(state) for state in possible]
    seen, found, steps = set(possible), [one for one in level if fits(one.state)], 0
    for _ in range(min(count, MOST_EVENTS)):
        following: list[UnseenEvents] = []
        for before in level:
            for after in _next(before, last_index, states, traffic):
                steps += 1
                if steps > MOST_STEPS or len(found) >= MOST_STATES:
                    return found
                if after.state not in seen:
                    seen.add(after.state)
                    following.append(after)
                    if fits(after.state):
                        found.append(after)
        level = following
    return found


def _next(
    before: UnseenEvents, last_index: Index, states: StandardStateMap, traffic: KnownTraffic
) -> Iterator[UnseenEvents]:
    state = before.state
    for event in _events(state, last_index, traffic):
        step = protocol.step(state, event, states)
        sent = [effect.message for effect in step.effects if isinstance(effect, SendMessage)]
        yield UnseenEvents(step.state, (*before.sent, *sent))
    yield UnseenEvents(protocol.recover(state.identity, state.bootstrap, state.durable, states), before.sent)


def _events(state: ServerState, last_index: Index, traffic: KnownTraffic) -> Iterator[Event]:
    for message in traffic.received:
        yield MessageReceived(message)
    if state.role is Role.LEADER:
        commands: list[Command] = []
        for index in range(state.log.last_index + 1, last_index + 1):
            entry = traffic.entries.get((index, state.term), Entry(state.term, _UNKNOWN_COMMAND))
            if not isinstance(entry.command, Command):
                break
            commands.append(entry.command)
            yield ClientRequests(tuple(commands))
    yield from TIMEOUTS.values()
