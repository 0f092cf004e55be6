"""Reads a Raft message by the field names of the paper and their usual spellings.

Names are compared without case and punctuation, so `prevLogIndex` is `prev_log_index`. A name has a meaning only in the
types of message that list it. A field with any other name stays unread: a missing field turns a rule off, whereas a
misread one would blame a correct Raft.
"""

from __future__ import annotations

import re
from collections import UserList, deque
from collections.abc import Callable, Mapping
from enum import Enum
from functools import lru_cache
from typing import Any, Final

from checker.objects.ground.values import ATOMS
from checker.objects.world.network.fields import Fields, fields_of, is_protobuf
from checker.objects.world.network.packets import RpcMessage
from checker.raft.adapter.reading.wire import frames, values_in
from checker.raft.view import APPEND, APPENDED, INSTALLED, OTHER, PRE_VOTE, REQUEST_VOTE, SNAPSHOT, VOTE

_REQUESTS: Final = {
    **dict.fromkeys(("requestvote", "vote"), REQUEST_VOTE),
    **dict.fromkeys(("prevote", "requestprevote"), PRE_VOTE),
    **dict.fromkeys(("appendentries", "appendentry", "append"), APPEND),
    **dict.fromkeys(("installsnapshot", "snapshot"), SNAPSHOT),
    "timeoutnow": "TimeoutNow",
}
_TYPE_NAME: Final = re.compile(r"(?:msg)?(.*?)(?:request|req|args|(response|resp|reply|result))?(?:message|msg|rpc)?")
_TOPICS: Final = {"prevote": PRE_VOTE, "vote": REQUEST_VOTE, "snapshot": SNAPSHOT, "append": APPEND}
_MAY_APPEND: Final = re.compile("heartbeat|log|replicat|entries|^(ae|ack|res|reply|result|dict|$)")
_RESPONSE: Final = re.compile("resp|reply|result|answer|(ack|res)$")

_TYPES: Final = "type msgtype messagetype rpctype mtype kind rpc method action op msg message cmd"
_ENVELOPES: Final = "payload data body args arguments params content message msg request response reply result"
_TERMS: Final = (
    "term currentterm currterm curterm senderterm leaderterm candidateterm voterterm followerterm cterm termnumber"
)
_GRANTS: Final = "grant votegranted granted success succeeded successful accepted ok vote result status response"
_YES: Final = ("ok", "yes", "true", "success", "granted", "accept", "accepted", "ack")
_OF_VOTES: Final = {
    "index": "lastlogindex lastlogidx lastindex lastidx lastentryindex logindex index",
    "log_term": "lastlogterm lastterm lastentryterm logterm clogterm lastlogtermnumber",
    "length": "loglength loglen cloglength lastloglength",
}
_SPELLINGS: Final[Mapping[str, Mapping[str, str]]] = {
    REQUEST_VOTE: _OF_VOTES,
    PRE_VOTE: _OF_VOTES,
    APPEND: {
        "index": "prevlogindex prevlogidx previndex previdx previouslogindex previousindex index",
        "log_term": "prevlogterm prevterm previouslogterm previousterm prefixterm logterm prevlogtermnumber",
        "length": "prefixlen prefixlength",
        "entries": "entries logentries newentries suffix entry logs log",
        "commit": "leadercommit leadercommitindex leadercommitidx commitindex commitidx commit",
    },
    APPENDED: {"index": "matchindex matchidx matchedindex index"},
    SNAPSHOT: {"index": "lastincludedindex lastincludedidx snapshotindex lastindex index"},
    INSTALLED: {"index": "matchindex lastincludedindex index"},
}
"""The spellings of each field by the type of message, the most specific first. A `length` counts entries, whatever the
first index is. It is read only to recognise the type."""
_ENTRY_TERMS: Final = "term logterm entryterm termnumber"


@lru_cache(maxsize=256)
def canonical_type(name: str) -> str:
    """Return the paper's name for a type of message: `request_vote_reply` is `RequestVoteResponse`.

    Any other name is returned as one word with a capital.
    """
    match = _TYPE_NAME.fullmatch(plain_name(name))
    if match and match[1] in _REQUESTS:
        return _REQUESTS[match[1]] + ("Response" if match[2] else "")
    return "".join(word[:1].upper() + word[1:] for word in re.split(r"[\W_]+", name)) or OTHER


@lru_cache(maxsize=4096)
def plain_name(name: str) -> str:
    """Return the letters of *name* in lower case."""
    return re.sub(r"[^a-z]", "", name.lower())


def word_of(value: Any) -> str:
    """Return a role or a type as a string. It may be a member of an enumeration, or a class."""
    return value.name if isinstance(value, Enum) else value.__name__ if isinstance(value, type) else str(value)


def message_fields(
    message: Any, decode: Callable[[Any], Any] | None = None, *, aliases: Mapping[str, str] | None = None
) -> dict[str, Any] | None:
    """Return the fields of a Raft message in the form that `RaftAdapter` expects, or None for any other message.

    *message* is a dict, an object, a protobuf or gRPC message, a pair (type, fields), or bytes with JSON, msgpack,
    pickle or HTTP. Of several messages in the same bytes, return the last successful response, or else the last one.

    *decode* turns any other format into a dict or an object. It gets each message without the length in front of it,
    if both were sent together. Otherwise it may also get the length alone, and must return None for that.
    *aliases* translates your own names of types and fields: `{"ping": "AppendEntries", "yes": "vote_granted"}`. A field
    that is translated to a type gives that type to messages that have no other.
    """
    plain = {plain_name(own): usual for own, usual in aliases.items()} if aliases else {}
    found = [fields for value in decoded_values(message, decode) if (fields := _read(value, plain)) is not None]
    return max(reversed(found), key=lambda fields: bool(fields.get("grant")), default=None)


def own_fields(message: Any, decode: Callable[[Any], Any] | None) -> list[tuple[list[str], dict[str, Any]]]:
    """Return the names that may be the type, and the fields by their plain names, of each message in *message*."""
    return [_flattened(value) for value in decoded_values(message, decode)]


def decoded_values(message: Any, decode: Callable[[Any], Any] | None) -> list[Any]:
    """Return the values in *message*, by the user's *decode* or else by a known format."""
    if decode is not None:
        return [*map(decode, frames(message) if isinstance(message, bytes) else [message])]
    if isinstance(message, bytes | bytearray | str):
        return values_in(message.encode(errors="replace") if isinstance(message, str) else bytes(message))
    return [message]


def members_of(thing: Any) -> dict[str, Any] | None:
    """Return the keys or attributes of *thing* by their names, or None if it is no record."""
    if isinstance(thing, Mapping):
        return {name: value for name, value in thing.items() if isinstance(name, str)}
    if isinstance(thing, tuple) and hasattr(thing, "_fields"):
        return dict(zip(thing._fields, thing, strict=True))
    if isinstance(thing, RpcMessage | Fields):
        return dict((thing if isinstance(thing, Fields) else thing.rpc_frame.fields).rpc_items)
    if isinstance(thing, type | Enum):
        return None
    if is_protobuf(thing):
        return dict(fields_of(thing, b"").rpc_items)
    slots = [name for base in type(thing).__mro__ for name in vars(base).get("__slots__", ()) if name[:2] != "__"]
    members = {name: getattr(thing, name) for name in slots if hasattr(thing, name)} | getattr(thing, "__dict__", {})
    return members or None


def _plain_members(thing: Any) -> dict[str, Any]:
    return {plain_name(name): value for name, value in (members_of(thing) or {}).items()}


def _read(message: Any, aliases: Mapping[str, str]) -> dict[str, Any] | None:
    names, values = _flattened(message)
    implied = None
    if aliases:
        names = [aliases.get(plain_name(name), name) for name in names]
        implied = next((aliases[name] for name in values if aliases.get(name) in (*_SPELLINGS, VOTE)), None)
        values |= {plain_name(aliases[name]): value for name, value in values.items() if name in aliases}
    term, grant = _first(values, _TERMS, int), _first(values, _GRANTS, bool)
    if grant is None and (number := _first(values, "grant votegranted granted success", int)) in (0, 1):
        grant = number == 1
    if aliases and (word := _first(values, "grant votegranted success", str)) is not None:
        grant = plain_name(word) in _YES
    kind = next(filter(None, (_raft_type(name, values, grant) for name in names)), None)
    kind = kind or _type_by_fields(names, values, grant) or implied
    if kind is None:
        return None if term is None or not names else {"type": canonical_type(names[0]), "term": term}
    fields = {"type": kind, "term": term}
    for name, spellings in _SPELLINGS.get(kind, {}).items():
        if name == "entries":
            fields[name] = _entries(values, spellings)
        elif name != "length":
            fields[name] = _first(values, spellings, int)
    if kind.endswith("Response"):
        fields["grant"] = grant
    if kind == APPENDED and fields["index"] is None and isinstance(message, RpcMessage):
        fields["index"] = _last_index_of(_flattened(message.rpc_frame.request)[1])
    return fields


def _flattened(message: Any, depth: int = 0) -> tuple[list[str], dict[str, Any]]:
    """Return the names that may be the type of *message*, and its fields. Those inside an envelope come first."""
    if isinstance(message, list | tuple) and not hasattr(message, "_fields"):
        parts = [_flattened(part, depth + 1) for part in message if members_of(part)]
        names = [word_of(part) for part in message if isinstance(part, str | Enum)]
        return (names + parts[0][0], parts[0][1]) if parts else (names[:1], {})
    values = _plain_members(message)
    names = [word_of(values[key]) for key in _TYPES.split() if key in values and isinstance(values[key], str | Enum)]
    if isinstance(message, RpcMessage):
        names.insert(0, message.rpc_frame.type)
    elif values and not isinstance(message, Mapping | Fields):
        own = getattr(type(message), "type", None)  # a constant of the class
        names += [word_of(own)] * isinstance(own, str | Enum) + [type(message).__name__]
    for key, value in [item for item in values.items() if type(item[1]) not in ATOMS] if depth < 2 else ():
        is_typed = any(topic in key for topic in _TOPICS)  # as in a `oneof`
        if (is_typed or key in _ENVELOPES.split()) and members_of(value):
            inner_names, inner = _flattened(value, depth + 1)
            if _first(values, _TERMS, int) is None or not _first(inner, "command index", object):  # else an entry
                names, values = [*names, *inner_names, *[key] * is_typed], values | inner
    return names, values


def _raft_type(name: str, values: Mapping[str, Any], grant: bool | None) -> str | None:
    """Return the paper's type that *name* spells. A request and its response may have the same name."""
    plain = plain_name(name)
    kind = next((kind for topic, kind in _TOPICS.items() if topic in plain), None)
    if kind is None or (_first(values, _TERMS, int) is None and grant is None):  # such as a client's `append`
        return None
    if kind == REQUEST_VOTE and _first(values, "prevote isprevote", bool):
        kind = PRE_VOTE
    is_request = any(_has(values, _SPELLINGS[kind].get(field, "")) for field in ("log_term", "entries"))
    return f"{kind}Response" if _RESPONSE.search(plain) or (grant is not None and not is_request) else kind


def _type_by_fields(names: list[str], values: Mapping[str, Any], grant: bool | None) -> str | None:
    """Return the type of a message whose name says nothing, such as the body of an HTTP response."""
    if _first(values, _TERMS, int) is None:
        return None
    if _has(values, "votegranted granted") or _first(values, "vote", bool) is not None:
        return VOTE
    if grant is not None:
        return APPENDED if not names or any(_MAY_APPEND.search(plain_name(name)) for name in names) else None
    if _has(values, "lastincludedindex"):
        return SNAPSHOT
    if _has(values, "entries prevlogindex prevlogterm prefixterm"):
        return APPEND
    return REQUEST_VOTE if _has(values, "candidateid candidate") else None


def _has(values: Mapping[str, Any], spellings: str) -> bool:
    return not values.keys().isdisjoint(spellings.split())


def _first(values: Mapping[str, Any], spellings: str, kind: type) -> Any:
    """Return the first field with one of *spellings* whose value is a *kind*, or None. No bool counts as an int."""
    for name in spellings.split():
        value = values.get(name)
        if value is not None and isinstance(value, kind) and not (kind is int and isinstance(value, bool)):
            return value
    return None


def _entries(values: Mapping[str, Any], spellings: str) -> list[int] | int | None:
    """Return the terms of the entries, or only their number if they do not name their terms."""
    name = next((name for name in spellings.split() if name in values), None)
    if name is None or values[name] is None:
        return None if name is None else 0
    entries = values[name]
    is_single = _entry_term(entries) is not None or (name == "entry" and entries)
    if not is_single and not isinstance(entries, list | tuple | UserList | deque):
        return None
    terms = [_entry_term(entry) for entry in ([entries] if is_single else entries)]
    return len(terms) if None in terms else [term for term in terms if term is not None]


def _entry_term(entry: Any) -> int | None:
    term: int | None = _first(_plain_members(entry), _ENTRY_TERMS, int)
    return term


def _last_index_of(request: Mapping[str, Any]) -> int | None:
    """Return the index of the last entry in an AppendEntries request, or None if it has no entry."""
    index, entries = (
        _first(request, _SPELLINGS[APPEND]["index"], int),
        _entries(request, _SPELLINGS[APPEND]["entries"]),
    )
    count = len(entries) if isinstance(entries, list) else entries
    return index + count if index is not None and count else None
