"""Writes the events that a server handles to a file that `raftframe validate` reads (docs/reference/recordings.md).

A line has an event and the visible part of the state after it. A *start line* has the stored state with which a server
starts. Together they are enough to repeat every step with `raftframe.protocol`. Operations and answers belong to the
application and are not written. Of an operation only its size counts, because messages and snapshots are limited by
bytes.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum
from functools import partial
from pathlib import Path
from typing import Any, Final, get_args

import attrs

from raftframe.batches import CompletedStep
from raftframe.chunked import ChunkedEntries
from raftframe.configuration import Configuration
from raftframe.effects import Refused, Reply
from raftframe.entries import NOOP, Command, Entry, FirstCommand, is_whole_number
from raftframe.events import ClientRequest, ClientRequests, Event
from raftframe.ids import ServerId
from raftframe.log import Log
from raftframe.membership import Change, ChangeStyle
from raftframe.messages import MESSAGE_TYPES
from raftframe.options import Options
from raftframe.private_files import make_private_folder, open_private
from raftframe.release import RELEASE
from raftframe.server_state import (
    CandidateData,
    DurableState,
    FollowerData,
    FollowerProgress,
    IncomingSnapshot,
    LeaderData,
    Lease,
    PendingRead,
    PendingReconfiguration,
    PreCandidateData,
    Progress,
    ReadRound,
    ServerState,
    Snapshot,
)
from raftframe.sessions import Session, Sessions
from raftframe.sizes import OmittedValue, value_bytes

REVISION: Final = 3
"""The revision of the rules. It rises when a rule changes, because a log is repeated with the rules that wrote it."""

_CLASSES: Final[Mapping[str, type]] = {
    kind.__name__: kind
    for kind in (
        *get_args(Event),
        *MESSAGE_TYPES,
        *(Change, Configuration, DurableState, Log, Options, Session, Sessions, Snapshot),
        *(ServerState, FollowerData, PreCandidateData, CandidateData, LeaderData, IncomingSnapshot, PendingRead),
        *(Progress, ReadRound, Lease, PendingReconfiguration),
    )
}
_WITHOUT_DATA: Final[Mapping[str, Callable[[Any], object]]] = {  # Any: the application's own
    "app_state": lambda _state: None,
    "own_fields": lambda _values: [],
    "part": lambda _part: None,
    "parts": lambda parts: [None] * len(parts),
    "answers": lambda answers: [[serial, None] for serial, _answer in answers],
}


class EventLog:
    """Writes the events of one server. *options* are those of its cluster.

    Each line is appended at once, before a message of its step leaves the server. So a killed process loses no event
    that another server can know of. An error of the file ends the server, like one of its storage.
    """

    def __init__(self, path: Path | str, options: Options) -> None:
        self._number = _count_lines(Path(path))  # a server that restarts continues its log
        self._file = open_private(Path(path))
        self._options = options.for_servers()

    def start(self, state: ServerState) -> None:
        """Write that a server starts with *state*."""
        start = {"configuration": state.bootstrap, "options": self._options, "stored": state.durable}
        plain = {name: to_plain(value) for name, value in start.items()}
        self._write([{"server": state.identity, "start": {**plain, "revision": REVISION}, "release": RELEASE}])

    def replace(self, state: ServerState) -> None:
        """Write that a server continues from *state*, whatever its state was."""
        self._write([{"server": state.identity, "given": to_plain(state)}])

    def write(self, steps: Sequence[CompletedStep]) -> None:
        """Write the events of *steps*."""
        self._write(
            [
                {
                    "server": taken.before.identity,
                    "event": to_plain(_without_refused(taken)),
                    "state": visible_state(taken.step.state),
                }
                for taken in steps
            ]
        )

    def close(self) -> None:
        """Close the file."""
        self._file.close()

    def _write(self, lines: Sequence[Mapping[str, object]]) -> None:
        now, first = time.time(), self._number + 1
        numbered = [{"time": now, "number": number, **line} for number, line in enumerate(lines, first)]
        self._file.write("".join(f"{json.dumps(line)}\n" for line in numbered).encode())
        self._number += len(lines)


def _count_lines(path: Path) -> int:
    if not path.exists():
        return 0
    with path.open("rb") as file:
        return sum(part.count(b"\n") for part in iter(partial(file.read, 1 << 20), b""))


def open_event_log(directory: Path | None, server: ServerId, options: Options) -> EventLog | None:
    """Return the log of *server* in *directory*, which is created if necessary. Return None without a directory."""
    if directory is None:
        return None
    make_private_folder(directory)
    return EventLog(directory / f"{server}.jsonl", options)


def remove_event_logs(directory: Path | None, servers: Iterable[ServerId]) -> None:
    """Remove what an earlier cluster has left of logs of *servers* in *directory*."""
    if directory is not None:
        for server in servers:
            (directory / f"{server}.jsonl").unlink(missing_ok=True)


def visible_state(state: ServerState) -> dict[str, object]:
    """Return the part of *state* that a line shows."""
    snapshot = state.snapshot
    shown: dict[str, object] = {
        "role": state.role.value,
        "term": state.term,
        "voted_for": state.voted_for,
        "commit_index": state.commit_index,
        "last_index": state.log.last_index,
        "last_term": state.log.last_term,
    }
    if snapshot is not None:
        shown |= {
            "snapshot_index": snapshot.last_index,
            "snapshot_parts": len(snapshot.parts),
            "base_index": state.log.base_index,
        }
    return shown


def to_plain(value: object) -> object:
    """Return *value*, a part of an event or of a state, as JSON has it."""
    match value:
        case Entry(term, command):
            rest = to_plain(command)
            return [term] if command is NOOP else [term, *(rest if isinstance(rest, list) else [rest])]
        case FirstCommand(client, serial, operation, since):
            return [client, serial, value_bytes(operation), since]
        case Command(client, serial, operation):
            return [client, serial, value_bytes(operation)]
        case Enum():
            return value.value
        case tuple() | ChunkedEntries():
            return [to_plain(part) for part in value]
        case None | bool() | int() | str():
            return value
    fields: dict[str, object] = {"type": type(value).__name__}
    kind: Any = type(value)  # all that is left are classes of attrs
    for attribute in attrs.fields(kind):
        name, part = attribute.name, getattr(value, attribute.name)
        if part != _default(attribute):
            fields[name] = _WITHOUT_DATA.get(name, to_plain)(part)
    return fields


def from_plain(plain: object) -> Any:  # Any: the caller knows what it reads
    """Return the value that `to_plain` has converted. Raise ValueError if there is none."""
    if isinstance(plain, list):
        return tuple(from_plain(part) for part in plain)
    if not isinstance(plain, dict):
        return plain
    kind: Any = _CLASSES.get(str(plain.get("type")))
    if kind is None:
        raise ValueError(f"no event, message or part of a state has the type {plain.get('type')!r}")
    try:
        return kind(**{name: _read_field(name, part) for name, part in plain.items() if name != "type"})
    except TypeError as error:
        raise ValueError(str(error).removeprefix(f"{kind.__name__}.__init__() ")) from error


def _read_field(name: str, plain: object) -> object:
    return _READERS[name](plain) if name in _READERS else from_plain(plain)


def _command(plain: Any) -> Command:
    if (
        not isinstance(plain, list)
        or len(plain) not in (3, 4)
        or not all(map(is_whole_number, plain[2:]))
        or plain[2] < 0
    ):
        raise ValueError(f"a command is [client, serial, bytes], not {plain!r:.40}")
    client, serial, size, *since = plain
    return (FirstCommand if since else Command)(client, serial, OmittedValue(size), *since)


def _entry(plain: Any) -> Entry:
    if not isinstance(plain, list) or not plain:
        raise ValueError(
            f"an entry is [term], [term, client, serial, bytes] or [term, configuration], not {plain!r:.40}"
        )
    term, *command = plain
    if not command:
        return Entry(term, NOOP)
    return Entry(term, from_plain(command[0]) if isinstance(command[0], dict) else _command(command))


_READERS: Final[Mapping[str, Callable[[Any], object]]] = {  # Any: JSON
    "command": _command,
    "commands": lambda plain: tuple(map(_command, plain)),
    "entries": lambda plain: tuple(map(_entry, plain)),
    "state": FollowerProgress,
    "transition": ChangeStyle,
}


def _default(attribute: attrs.Attribute[Any]) -> object:
    default: Any = attribute.default  # a value, or what `attrs.Factory` makes, which has no type of its own
    if not hasattr(default, "factory"):
        return default
    return attrs.NOTHING if default.takes_self else default.factory()


def _without_refused(taken: CompletedStep) -> Event:
    """Return the event without the commands that were refused. Only the application knows why."""
    event = taken.event
    if not isinstance(event, ClientRequest | ClientRequests):
        return event
    replies = [effect for effect in taken.step.effects if isinstance(effect, Reply)]
    refused = {(reply.client, reply.serial) for reply in replies if isinstance(reply.outcome, Refused)}
    commands = (event.command,) if isinstance(event, ClientRequest) else event.commands
    return ClientRequests(tuple(one for one in commands if (one.client, one.serial) not in refused))
