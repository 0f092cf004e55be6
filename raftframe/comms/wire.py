"""Encodes values, entries and messages as bytes, for the network and for the disk.

The format is msgpack with the following structure. `[...]` is a msgpack array; maps are not used.

    value       nil, true, false, float, text, bytes, and integers from -2**63 to 2**64 - 1, as in msgpack
                ext 1      any other integer: two's complement, big-endian, as short as possible
                [0, ...]   a tuple of values; other numbers stand for other collections (`containers.TAGS`)
                ["C", ...] an object of the class registered as "C": the values of its attributes, in order, or a
                           single value with all of them if it is not an attrs class
    entry       [term]                             a no-op
                [term, client, serial, value]      a command
                [term, voters, outgoing, learners, next_learners, auto_leave]   a configuration: names in arrays
                [term, ..., auto_leave, addresses]  a configuration with addresses, each [name, [host, port]]
    message     [tag, attribute ...]               attributes in order; `entries` is an array of entries; trailing
                                                   attributes that have their default are omitted

The first element of an array states its type, so a tuple cannot be mistaken for an object.

Pickle would let a sender run any code. This decoder only uses classes that the application has registered, and only
calls their constructors or their `__setstate__`.

Decoding is strict: bytes that encoding would never produce raise `WireError`. Examples are a wrong number of
attributes, True in place of 1, a large integer that is not as short as possible, bytes after the end, and everything
that `messages.problem_with` rejects. The only exception is that msgpack may write a small integer in a long form.
Strictness gives each value one encoding, so digests of the bytes can be compared. Bytes from the network reach this
module only after the sender has proven that it has the cluster's key (`frames`).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, cast

import attrs
import msgpack

from raftframe.comms.containers import (
    TAGS,
    are_ascending,
    collection_of,
    collection_parts,
    is_kept_by_state,
    object_of,
    state_of,
)
from raftframe.configuration import Configuration
from raftframe.entries import NOOP, Command, Entry, problem_with_command, problem_with_entry
from raftframe.messages import (
    AppendEntries,
    AppendEntriesResponse,
    InstallSnapshot,
    InstallSnapshotResponse,
    Message,
    PreVote,
    PreVoteResponse,
    ReadIndex,
    ReadIndexResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
    problem_with,
)
from raftframe.server_state import Snapshot
from raftframe.sessions import NO_SESSIONS, Session, Sessions

MAX_DEPTH: Final = 32  # of nested values
LARGEST_OPERATION_BYTES: Final = 1 << 20
MAX_INDEX: Final = (1 << 63) - 1  # also the largest term and serial; SQLite stores no larger integer
LONGEST_NUMBER_BYTES: Final = 1024

MESSAGE_TAGS: Final[Mapping[int, type[Message]]] = {
    1: RequestVote,
    2: RequestVoteResponse,
    3: AppendEntries,
    4: AppendEntriesResponse,
    5: PreVote,
    6: PreVoteResponse,
    7: TimeoutNow,
    8: ReadIndex,
    9: ReadIndexResponse,
    10: InstallSnapshot,
    11: InstallSnapshotResponse,
}
"""A tag must never be reused, not even after its message type has been removed."""

_TAGS: Final = {kind: tag for tag, kind in MESSAGE_TAGS.items()}
_ATTRIBUTES: Final = {kind: tuple(attrs.fields_dict(kind)) for kind in MESSAGE_TAGS.values()}
_DEFAULTS: Final = {
    kind: tuple(a.default for a in attrs.fields(kind) if a.default is not attrs.NOTHING)
    for kind in MESSAGE_TAGS.values()
}
_PLAIN: Final = frozenset({type(None), bool, str, bytes})
_ARRAY_OF_4: Final = b"\x94"
_MAX_CACHED_BYTES: Final = 1024  # of one command; with the next limit, the cache has at most 4 MB
_MAX_CACHED_COMMANDS: Final = 4096
_TUPLE: Final = 0
_LARGE_NUMBER: Final = 1
_LOWEST, _HIGHEST = -(1 << 63), (1 << 64) - 1  # the integers of msgpack


class WireError(Exception):
    """Bytes that cannot be decoded, or a value that cannot be encoded. The message gives the reason."""


class Codec:
    """Encodes and decodes values, entries and messages. Threads may share a codec.

    *classes* are the application's own classes; plain values and collections need none. Pass a mapping with names if
    two classes have the same name. A name must keep its class forever, because logs on disk contain it. Raise
    ValueError for a class that cannot be rebuilt from its attributes.

    The codec caches the bytes of small commands. A leader encodes each command once for its store and once for each
    follower.
    """

    def __init__(self, classes: Iterable[type] | Mapping[str, type] = ()) -> None:
        self._classes = _by_name(classes)
        self._names = {kind: name for name, kind in self._classes.items()}
        self._attributes = {kind: tuple(attrs.fields_dict(kind)) if attrs.has(kind) else None for kind in self._names}
        # The key is the id, because hashing a command would cost more than encoding it. The cache keeps the command
        # itself too: while it is there, no other object can get the same id.
        self._commands: dict[int, tuple[Command, bytes]] = {}

    def __getstate__(self) -> dict[str, Any]:
        """Leave the cache out: another thread may be changing it, and its ids mean nothing in a copy."""
        return {**vars(self), "_commands": {}}

    def __repr__(self) -> str:
        return f"Codec({sorted(self._classes)})"

    def problem_with(self, command: Command, largest_bytes: int = LARGEST_OPERATION_BYTES) -> str | None:
        """Return why *command* cannot be sent or stored, or None.

        Call this before the command enters a log, because every entry of a log must be sent to other servers.
        """
        problem = problem_with_command(command)
        if problem is not None:
            return problem
        if command.serial > MAX_INDEX:
            return f"a serial is at most {MAX_INDEX}"
        try:
            size = len(_ARRAY_OF_4) + 1 + len(self._command_bytes(command))  # with a term of one byte
        except WireError as error:
            return str(error)
        return None if size <= largest_bytes else f"it has {size} bytes, and only {largest_bytes} are allowed"

    def problem_with_decoding(self, command: Command) -> str | None:
        """Return why other servers could not decode *command*, which has passed `problem_with`, or None. A class may
        refuse the attributes of one of its own objects.
        """
        if not self._classes or type(command.operation) in _PLAIN:
            return None
        try:
            self.decode_entry(self.encode_entry(Entry(1, command)))
        except WireError as error:
            return str(error)
        return None

    def encode_value(self, value: object) -> bytes:
        """Return the bytes of *value*. Raise WireError if its class is neither plain nor registered."""
        return _pack(self._to_plain(value, MAX_DEPTH))

    def decode_value(self, data: bytes) -> Any:  # Any: the application's own
        """Return the value of *data*, equal to the encoded one and of the same type. Raise WireError."""
        return self._from_plain(_unpack(data), MAX_DEPTH)

    def encode_entry(self, entry: Entry) -> bytes:
        """Return the bytes of *entry*. Raise WireError if its operation cannot be encoded."""
        command = entry.command
        if not isinstance(command, Command):
            parts = _configuration_parts(command) if isinstance(command, Configuration) else ()
            return _pack([entry.term, *parts])
        return _ARRAY_OF_4 + _pack(entry.term) + self._command_bytes(command)

    def decode_entry(self, data: bytes) -> Entry:
        """Return the entry of *data*. Raise WireError."""
        entry = self._entry_from_plain(_unpack(data))
        problem = problem_with_entry(entry)
        if problem is not None:
            raise WireError(problem)
        return entry

    def encode_message(self, message: Message) -> bytes:
        """Return the bytes of *message*. Raise WireError if an operation in it cannot be encoded."""
        kind = type(message)
        if kind not in _TAGS:
            raise WireError(f"a {kind.__name__} has no tag in MESSAGE_TAGS")
        values = [getattr(message, name) for name in _ATTRIBUTES[kind]]
        if isinstance(message, InstallSnapshot):
            values = self._part_to_plain(message, values)
        needed = _sent_count(kind, values)
        if kind is AppendEntries:
            at = _ATTRIBUTES[kind].index("entries")
            entries = self._entries_bytes(values[at])
            before, after = _elements([_TAGS[kind], *values[:at]]), _elements(values[at + 1 : needed])
            return b"".join((_array_header(1 + needed), before, _array_header(len(values[at])), entries, after))
        return _pack([_TAGS[kind], *values[:needed]])

    def decode_message(self, data: bytes) -> Message:
        """Return the message of *data*, checked by `messages.problem_with`. Raise WireError."""
        tag, *values = _array(_unpack(data))
        kind = MESSAGE_TAGS.get(_number(tag, "a message's tag"))
        if kind is None:
            raise WireError(f"no type of message has the tag {tag}")
        names = _ATTRIBUTES[kind]
        if not len(names) - len(_DEFAULTS[kind]) <= len(values) <= len(names):
            raise WireError(f"a {kind.__name__} has {len(names)} attributes, not {len(values)}")
        if _sent_count(kind, values) != len(values):
            raise WireError(f"a {kind.__name__} omits trailing attributes that have their default")
        if kind is AppendEntries:
            at = names.index("entries")
            if type(values[at]) is not tuple:
                raise WireError("the entries of an AppendEntries are not an array")
            values[at] = tuple(self._entry_from_plain(entry) for entry in values[at])
        if kind is InstallSnapshot:
            values = self._part_from_plain(values)
        if any(
            type(value) is int and value > MAX_INDEX and name != "part"
            for name, value in zip(names, values, strict=False)
        ):
            raise WireError("a term or an index is beyond what can be stored")
        message = cast(Callable[..., Message], kind)(*values)
        problem = problem_with(message)
        if problem is not None:
            raise WireError(problem)
        return message

    def encode_snapshot(self, snapshot: Snapshot) -> tuple[bytes, ...]:
        """Return the bytes of the metadata of *snapshot*, followed by those of each part. Raise WireError."""
        sessions = self._sessions_to_plain(snapshot.sessions)
        place = [snapshot.last_index, snapshot.last_term, snapshot.configuration_index]
        about = _pack([*place, _configuration_parts(snapshot.configuration), sessions])
        return about, *(self.encode_value(part) for part in snapshot.parts)

    def decode_snapshot(self, data: Sequence[bytes]) -> Snapshot:
        """Return the snapshot of *data*, the result of `encode_snapshot`. Raise WireError."""
        about, *parts = data
        values = _array(_unpack(about))
        if len(values) != 5 or not parts:
            raise WireError("a snapshot has an index, a term, a configuration, its index, sessions, and parts")
        last_index, last_term, configuration_index = (
            _number(value, "a snapshot's index or term") for value in values[:3]
        )
        joined = tuple(self.decode_value(part) for part in parts)
        sessions = self._sessions_from_plain(values[4])
        configuration = _configuration(_array(values[3]))
        return Snapshot(last_index, last_term, joined, sessions, configuration, configuration_index)

    def _part_to_plain(self, message: InstallSnapshot, values: list[Any]) -> list[Any]:
        """Return *values* of *message* in a form that msgpack can encode."""
        names = _ATTRIBUTES[InstallSnapshot]
        values[names.index("configuration")] = _configuration_parts(message.configuration)
        values[names.index("part")] = self._to_plain(message.part, MAX_DEPTH)
        if message.sessions != NO_SESSIONS:
            values[names.index("sessions")] = self._sessions_to_plain(message.sessions)
        return values

    def _part_from_plain(self, values: list[Any]) -> list[Any]:
        """Reverse `_part_to_plain`. Trailing values may be missing if they have their default."""
        names = _ATTRIBUTES[InstallSnapshot]
        at, part, sessions = names.index("configuration"), names.index("part"), names.index("sessions")
        values[at] = _configuration(_array(values[at]))
        values[part] = self._from_plain(values[part], MAX_DEPTH)
        if sessions < len(values):
            values[sessions] = self._sessions_from_plain(values[sessions])
            if values[sessions] == NO_SESSIONS:
                raise WireError("an InstallSnapshot omits trailing attributes that have their default")
        return values

    def _sessions_to_plain(self, sessions: Sessions) -> list[object]:
        """Return whether some sessions were closed, then for each session its client, its numbers, and its answers."""
        table = [
            [
                session.client,
                session.used,
                session.given_up,
                *([serial, self._to_plain(answer, MAX_DEPTH)] for serial, answer in session.answers),
            ]
            for session in sessions.table
        ]
        return [sessions.some_closed, *table]

    def _sessions_from_plain(self, plain: object) -> Sessions:
        some_closed, *table = _array(plain)
        sessions = tuple(self._session_from_plain(_array(one)) for one in table)
        clients = [session.client for session in sessions]
        if type(some_closed) is not bool or clients != sorted(set(clients)):
            raise WireError("a table of sessions has each client once, in order, and says whether some were closed")
        return Sessions(sessions, some_closed)

    def _session_from_plain(self, parts: tuple[Any, ...]) -> Session:
        if len(parts) < 4 or type(parts[0]) is not str:
            raise WireError("a session has a client's name, two numbers, and answers")
        used, given_up = _number(parts[1], "an index"), _number(parts[2], "a serial")
        pairs = [_array(pair) for pair in parts[3:]]
        if any(len(pair) != 2 for pair in pairs):
            raise WireError("an answer comes with its serial")
        answers = tuple((_number(serial, "a serial"), self._from_plain(one, MAX_DEPTH)) for serial, one in pairs)
        serials = [serial for serial, _ in answers]
        if serials != sorted(set(serials)):
            raise WireError("the answers of a session are in the order of their serials")
        return Session(parts[0], used, answers, given_up)

    def _entries_bytes(self, entries: Iterable[Entry]) -> bytes:
        """Return the concatenated bytes of *entries*.

        Most commands are in the cache, since the leader has encoded them for its store. The cache is therefore read
        here directly: a method call for each entry would take longer than the look-up.
        """
        term, begun, known = 0, b"", self._commands
        parts: list[bytes] = []
        for entry in entries:
            if entry.term != term:
                term, begun = entry.term, _ARRAY_OF_4 + _pack(entry.term)
            remembered = known.get(id(entry.command))
            if remembered is not None and remembered[0] is entry.command:
                parts += (begun, remembered[1])
            else:
                parts.append(self.encode_entry(entry))
        return b"".join(parts)

    def _command_bytes(self, command: Command) -> bytes:
        """Return the elements of an entry that belong to its command."""
        known = self._commands.get(id(command))
        if known is not None and known[0] is command:
            return known[1]
        elements = _elements([command.client, command.serial, self._to_plain(command.operation, MAX_DEPTH)])
        if len(elements) <= _MAX_CACHED_BYTES:
            if len(self._commands) >= _MAX_CACHED_COMMANDS:
                self._commands.clear()
            self._commands[id(command)] = command, elements
        return elements

    def _entry_from_plain(self, plain: object) -> Entry:
        """Return the entry of *plain*. The caller must still check it with `problem_with_entry`."""
        parts = _array(plain)
        term = _number(parts[0], "a term")
        if len(parts) == 4:
            _, client, serial, operation = parts
            return Entry(term, Command(client, _number(serial, "a serial"), self._from_plain(operation, MAX_DEPTH)))
        if len(parts) == 1:
            return Entry(term, NOOP)
        if len(parts) in (6, 7):
            return Entry(term, _configuration(parts[1:]))
        raise WireError(f"an entry has 1 part, 4, 6 or 7, not {len(parts)}")

    # An application's values have any type, hence `object`.
    def _to_plain(self, value: object, depth: int) -> object:
        kind = type(value)
        if kind in _PLAIN:
            return value
        if kind is int:
            return _number_to_plain(cast(int, value))
        if kind is float:
            return _comparable(cast(float, value))
        if depth == 0:
            raise WireError(f"values are nested more than {MAX_DEPTH} deep")
        if kind is tuple:
            return [_TUPLE, *self._each_to_plain(cast(tuple[object, ...], value), depth - 1)]
        if kind in TAGS:
            return self._collection_to_plain(value, depth - 1)
        name = self._names.get(kind)
        if name is None:
            raise WireError(
                f"a {kind.__name__} is neither a plain value nor of a class that was given to Codec(classes=...)"
            )
        attributes = self._attributes[kind]
        try:
            parts = [state_of(value)] if attributes is None else [getattr(value, part) for part in attributes]
        except Exception as error:  # the application's `__getstate__` may raise anything
            raise WireError(f"a {name} does not give its attributes: {error!r:.200}") from error
        return [name, *self._each_to_plain(parts, depth - 1)]

    def _collection_to_plain(self, collection: object, depth: int) -> list[object]:
        try:
            parts = self._each_to_plain(collection_parts(collection), depth)
        except ValueError as error:
            raise WireError(str(error)) from error
        if isinstance(collection, set | frozenset):
            parts.sort(key=_pack)  # the order of a set differs from process to process
        return [TAGS[type(collection)], *parts]

    def _each_to_plain(self, values: Iterable[object], depth: int) -> list[object]:
        """Convert each of *values*. Most are plain and need no call."""
        return [value if type(value) in _PLAIN else self._to_plain(value, depth) for value in values]

    def _from_plain(self, plain: object, depth: int) -> Any:  # Any: the application's own
        kind = type(plain)
        if kind in _PLAIN or kind is int:
            return plain
        if kind is float:
            return _comparable(cast(float, plain))
        if kind is msgpack.ExtType:
            return _number_from_plain(cast(msgpack.ExtType, plain))
        if depth == 0:
            raise WireError(f"values are nested more than {MAX_DEPTH} deep")
        tag, *parts = _array(plain)
        values = [part if type(part) in _PLAIN else self._from_plain(part, depth - 1) for part in parts]
        if type(tag) is str:
            return self._object(tag, values)
        if type(tag) is not int:
            raise WireError(f"an array begins with a number or with the name of a class, not with {tag!r:.40}")
        return tuple(values) if tag == _TUPLE else _collection(tag, parts, values)

    def _object(self, name: str, values: list[Any]) -> object:
        kind = self._classes.get(name)
        if kind is None:
            raise WireError(f"no class {name[:40]!r} was given to Codec(classes=...)")
        attributes = self._attributes[kind]
        count = 1 if attributes is None else len(attributes)
        if len(values) != count:
            raise WireError(f"a {name} has {count} attributes, not {len(values)}")
        try:
            made: object = object_of(kind, *values) if attributes is None else kind(*values)
        except Exception as error:  # the application's validators may raise anything
            raise WireError(f"{name} refuses its attributes: {error!r:.200}") from error
        return made


def leading_values(data: bytes) -> tuple[object, ...]:
    """Return the elements of the tuple that *data* encodes, or none. Only plain elements are decoded."""
    try:
        tag, *values = _array(_unpack(data))
    except WireError:
        return ()
    return tuple(values) if tag == _TUPLE else ()


def _collection(tag: int, parts: Sequence[object], values: Sequence[object]) -> object:
    """Return the collection with *tag* that has *values*, which were decoded from *parts*."""
    try:
        made = collection_of(tag, values)
    except (ValueError, TypeError, KeyError, IndexError) as error:
        raise WireError(f"no collection: {error!s:.200}") from error
    if isinstance(made, set | frozenset) and not are_ascending([_pack(part) for part in parts]):
        raise WireError("the elements of a set are in the order of their bytes, each once")
    return made


def _by_name(classes: Iterable[type] | Mapping[str, type]) -> dict[str, type]:
    """Return *classes* by the names that stand for them in the bytes. Raise ValueError."""
    pairs = list(classes.items()) if isinstance(classes, Mapping) else [(kind.__name__, kind) for kind in classes]
    for name, kind in pairs:
        if not attrs.has(kind) and not is_kept_by_state(kind):
            raise ValueError(
                f"{name} has data outside of its attributes: wrap it in a class that has it as an attribute"
            )
        unset = [a.name for a in attrs.fields(kind) if not a.init or a.kw_only] if attrs.has(kind) else ()
        if unset:
            raise ValueError(
                f"{name} does not take {', '.join(unset)} as a positional argument: it could not be rebuilt"
            )
    names, kinds = [name for name, _ in pairs], [kind for _, kind in pairs]
    for twice in (name for name in names if names.count(name) > 1):
        raise ValueError(f"two classes are called {twice}: give Codec a mapping with a name for each")
    for again in (kind.__name__ for kind in kinds if kinds.count(kind) > 1):
        raise ValueError(f"{again} has two names: give it one")
    return dict(pairs)


def _sent_count(kind: type[Message], values: list[Any]) -> int:
    """Return how many of the first *values* of a message are sent. The others have their defaults."""
    defaults, first = _DEFAULTS[kind], len(_ATTRIBUTES[kind]) - len(_DEFAULTS[kind])
    count = len(values)
    while count > first and values[count - 1] == defaults[count - 1 - first]:
        count -= 1
    return count


def _configuration_parts(configuration: Configuration) -> tuple[object, ...]:
    """Return the parts of *configuration*. Without addresses they are those that protocol 2 and log format 3 have."""
    parts = attrs.astuple(configuration, recurse=False)
    return parts if configuration.addresses else parts[:-1]


def _configuration(parts: tuple[Any, ...]) -> Configuration:
    """Return the configuration that *parts* encode. Raise WireError if encoding would have written other parts."""
    if len(parts) not in (5, 6):
        raise WireError(f"a configuration has 5 parts or 6, not {len(parts)}")
    *groups, auto_leave = parts[:5]
    named = all(type(group) is tuple and all(type(name) is str for name in group) for group in groups)
    if not named or type(auto_leave) is not bool:
        raise WireError("a configuration has four arrays of names, and true or false")
    try:
        configuration = Configuration(*parts)
    except (ValueError, TypeError) as error:
        raise WireError(f"no configuration: {error!s:.200}") from error
    if _configuration_parts(configuration) != parts:
        raise WireError("the names of a configuration are sorted")
    if any(server not in configuration for server, _address in configuration.addresses):
        raise WireError("a configuration has the address of a server that is not a member")
    return configuration


def _pack(plain: object) -> bytes:
    try:
        return cast(bytes, msgpack.packb(plain, use_bin_type=True))
    except (ValueError, OverflowError, TypeError) as error:  # for example a lone surrogate in a text, or 4 GB of bytes
        raise WireError(f"msgpack cannot hold it: {error!s:.200}") from error


def _array_header(length: int) -> bytes:
    """Return the bytes that precede the elements of an array."""
    return cast(bytes, msgpack.Packer().pack_array_header(length))


def _elements(values: Sequence[object]) -> bytes:
    """Return the bytes of *values*, of which there are fewer than 16, without the header of an array."""
    return _pack(values)[1:]


def _unpack(data: bytes) -> object:
    try:
        return msgpack.unpackb(data, use_list=False, raw=False, strict_map_key=True)
    except Exception as error:  # msgpack raises a dozen types of errors for invalid bytes
        raise WireError(f"not msgpack: {type(error).__name__}") from error


def _array(plain: object) -> tuple[Any, ...]:
    """Return *plain* if it is an array with at least one element. Raise WireError otherwise."""
    if type(plain) is not tuple or not plain:
        raise WireError(f"expected an array with at least one element, not a {type(plain).__name__}")
    return plain


def _number(plain: object, what: str) -> int:
    """Return *plain* if it is an integer from 0 to `MAX_INDEX`. Raise WireError otherwise."""
    if type(plain) is not int or not 0 <= plain <= MAX_INDEX:
        raise WireError(f"{what} is a whole number from 0 to {MAX_INDEX}, not {plain!r:.40}")
    return plain


def _comparable(value: float) -> float:
    """Return *value*. Raise WireError for NaN: it does not equal itself, so logs with it could not be compared."""
    if math.isnan(value):
        raise WireError("a log cannot contain NaN, because NaN does not equal itself")
    return value


def _number_to_plain(value: int) -> object:
    if _LOWEST <= value <= _HIGHEST:
        return value
    data = value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True)
    if len(data) > LONGEST_NUMBER_BYTES:
        raise WireError(f"a whole number has at most {LONGEST_NUMBER_BYTES} bytes, not {len(data)}")
    return msgpack.ExtType(_LARGE_NUMBER, data)


def _number_from_plain(plain: msgpack.ExtType) -> int:
    if plain.code != _LARGE_NUMBER or len(plain.data) > LONGEST_NUMBER_BYTES:
        raise WireError(f"an extension {plain.code} of {len(plain.data)} bytes is not a large number")
    value = int.from_bytes(plain.data, "big", signed=True)
    if _LOWEST <= value <= _HIGHEST or len(plain.data) != value.bit_length() // 8 + 1:
        raise WireError("a large number is not encoded in its shortest form")
    return value
