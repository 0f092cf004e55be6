"""Prepares the lines of etcd's traces: checks their fields, orders several files, and finds the logs that servers began
with.
"""

from __future__ import annotations

import sys
from bisect import bisect_right
from collections import defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final, NamedTuple

from checker.errors import did_you_mean
from checker.raft.validation.results import LogFormatError, LogPlace
from raftframe.entries import NOOP, Entry, is_whole_number
from raftframe.log import Log
from raftframe.server_state import Role

MOST_ENTRIES: Final = 10_000_000  # that a server starts with, or appends at once

_ROLES: Final = {
    "StateFollower": Role.FOLLOWER,
    "StateCandidate": Role.CANDIDATE,
    "StatePreCandidate": Role.FOLLOWER,
    "StateLeader": Role.LEADER,
}


class EtcdMessage(NamedTuple):
    """A message. *entries* is their number, or the last index of a snapshot."""

    type: str
    source: str
    target: str
    term: int
    log_index: int
    log_term: int
    entries: int
    commit: int
    reject: bool


class EtcdLine(NamedTuple):
    """An event with the state of its server. *members* are the voters, and those of the old configuration."""

    place: LogPlace
    name: str
    server: str
    role: Role
    is_pre_candidate: bool
    term: int
    vote: str | None
    commit: int
    last_index: int
    members: tuple[tuple[str, ...], ...]
    message: EtcdMessage | None


def is_etcd_line(plain: Mapping[str, object]) -> bool:
    """Check whether the JSON of a line has an event of etcd's raft. The same logger may write other lines."""
    event = plain.get("event")
    return isinstance(event, dict) and ("nid" in event or {"state", "role", "conf"} <= event.keys())


def read_etcd_line(event: Mapping[str, Any], place: LogPlace) -> EtcdLine:  # Any: JSON
    """Return the line that *event* describes. Raise LogFormatError."""
    try:
        name, role, state = _text(event, "name"), _text(event, "role"), event["state"]
        if role not in _ROLES:
            raise ValueError(f"there is no role {role!r:.40}; {did_you_mean(role, _ROLES)}")
        voters, outgoing = (tuple(names or ()) for names in event["conf"])
        message = _message(event["msg"]) if name.startswith(("Send", "Receive")) else None
        server, vote = _text(event, "nid"), _text(state, "vote")
        if message is not None and server != (message.source if name.startswith("Send") else message.target):
            raise ValueError(f"server {server} logs a message from {message.source} to {message.target}")
        numbers = _number(state, "commit"), _number(event, "log")
        own = _ROLES[role], role == "StatePreCandidate", _number(state, "term"), None if vote == "0" else vote
        return EtcdLine(place, name, server, *own, *numbers, _members(voters, outgoing), message)
    except (KeyError, TypeError, ValueError) as error:
        reason = f"the key {error} is missing" if isinstance(error, KeyError) else error
        raise LogFormatError(f"{place}: {reason}") from error


def _message(plain: Mapping[str, Any]) -> EtcdMessage:
    if not isinstance(plain["reject"], bool):
        raise ValueError(f"reject cannot be {plain['reject']!r:.40}")
    term, index, log_term, entries, commit = (
        _number(plain, key) for key in ("term", "index", "logTerm", "entries", "commit")
    )
    ends = _text(plain, "from"), _text(plain, "to")
    return EtcdMessage(_text(plain, "type"), *ends, term, index, log_term, entries, commit, plain["reject"])


@lru_cache(maxsize=1024)
def _members(*groups: tuple[str, ...]) -> tuple[tuple[str, ...], ...]:
    if not all(isinstance(name, str) for group in groups for name in group):
        raise ValueError(f"conf cannot be {groups!r:.40}")
    return groups


def _text(plain: Mapping[str, Any], key: str) -> str:
    if not isinstance(plain[key], str) or not plain[key]:
        raise ValueError(f"{key} cannot be {plain[key]!r:.40}")
    return sys.intern(plain[key])


def _number(plain: Mapping[str, Any], key: str) -> int:
    value: int = plain[key]
    if not is_whole_number(value) or value < 0:
        raise ValueError(f"{key} cannot be {value!r:.40}")
    return value


def in_causal_order(lines: Sequence[EtcdLine]) -> list[EtcdLine]:
    """Return the lines of several files in an order in which each message is sent before it is received.

    The clocks of two machines need not agree, so times are not used. If a message is never sent, its line comes when no
    other one can.
    """
    queues: dict[str, deque[EtcdLine]] = defaultdict(deque)
    for line in lines:
        queues[line.server].append(line)
    unsent = {line.message for line in lines if line.name.startswith("Send")}
    ordered: list[EtcdLine] = []
    while waiting := [queue for queue in queues.values() if queue]:
        ready = [queue for queue in waiting if not _waits(queue[0], unsent)]
        for queue in ready or waiting[:1]:
            ordered.append(queue.popleft())
            if ordered[-1].name.startswith("Send"):
                unsent.discard(ordered[-1].message)
    return ordered


def _waits(line: EtcdLine, unsent: set[EtcdMessage | None]) -> bool:
    return line.name.startswith("Receive") and line.message in unsent


class StartingLogs:
    """The logs that servers had in their storage when the trace began.

    A trace has only the lengths of logs. So the term of an entry is taken from a message that names it, or an earlier
    entry. That is exact for committed entries, which all servers share. For others it is a guess.
    """

    def __init__(self, lines: Iterable[EtcdLine]) -> None:
        named = {
            (message.log_index, message.log_term)
            for line in lines
            if (message := line.message) and message.type in ("MsgApp", "MsgVote") and message.log_term
        }
        self._terms = dict(sorted(named, reverse=True))  # the earliest term of each index
        self._indexes = sorted(self._terms)

    def log(self, snapshot_index: int, last_index: int) -> Log:
        """Return the log of a server that began with a snapshot, and entries up to *last_index*."""
        if not 0 <= last_index - snapshot_index <= MOST_ENTRIES:
            raise ValueError(f"a log cannot reach from {snapshot_index} to {last_index}; the limit is {MOST_ENTRIES:,}")
        entry = lru_cache(None)(lambda term: Entry(term, NOOP))
        entries = tuple([entry(self._term_at(index)) for index in range(snapshot_index + 1, last_index + 1)])
        return Log(entries, snapshot_index, self._term_at(snapshot_index) if snapshot_index else 0)

    def _term_at(self, index: int) -> int:
        place = bisect_right(self._indexes, index)
        return self._terms[self._indexes[place - 1]] if place else 1
