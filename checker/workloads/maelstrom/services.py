"""The services that every node can call: `lin-kv`, `seq-kv`, `lww-kv` and `lin-tso`.

Each is a function of its state and a request. Its random choices come from a digest of the requests so far.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple, TypeAlias

from attrs import evolve, frozen

from checker.model.system import Send, Step
from checker.workloads.clients import OutsiderState
from checker.workloads.maelstrom.protocol import (
    KEY_DOES_NOT_EXIST,
    LAGGING_SERVICES,
    PRECONDITION_FAILED,
    JsonMessage,
    compact,
)

Body: TypeAlias = dict[str, Any]
Store: TypeAlias = tuple[tuple[str, str], ...]
"""Keys and values as JSON texts."""

MOST_VERSIONS: Final = 32
CATCH_UP_REPLIES, CATCH_UP_MS = 3, 2_000
"""A series of stale replies to a node ends once it has reached both. Otherwise a rare run would starve a node that
polls. A count alone would pass a node that just repeats its read."""
REDRAW_EVERY: Final = 4  # requests of a node that lags at `seq-kv`; the others meet the same version again


class ReaderPosition(NamedTuple):
    """The number of the last `version` that a node has seen, and the count and the start of its stale replies."""

    version: int = 0
    stale_replies: int = 0
    stale_since_ms: int = 0


@frozen
class StoreState(OutsiderState):
    """The state of a service.

    versions: the recent contents, the latest first.
    writes: the number of versions or timestamps so far.
    now_ms: the time at which the latest request was sent.
    """

    versions: tuple[Store, ...] = ((),)
    writes: int = 0
    readers: tuple[tuple[str, ReaderPosition], ...] = ()
    now_ms: int = 0
    digest: int = 0

    @property
    def data(self) -> dict[str, Any]:
        """The latest contents, for traces."""
        return {key.strip('"'): json.loads(value) for key, value in self.versions[0]}

    def with_value(self, key: str, value: str) -> StoreState:
        """Return the state after a write."""
        latest = tuple((dict(self.versions[0]) | {key: value}).items())
        return evolve(self, versions=(latest, *self.versions[: MOST_VERSIONS - 1]), writes=self.writes + 1)

    def draw_age(self, node: str, *, is_monotonic: bool) -> int:
        """Return the index of the version that *node* meets."""
        reader = dict(self.readers).get(node, ReaderPosition())
        if reader.stale_replies >= CATCH_UP_REPLIES and self.now_ms - reader.stale_since_ms >= CATCH_UP_MS:
            return 0
        count = min(len(self.versions), self.writes - reader.version + 1) if is_monotonic else len(self.versions)
        rest, age = divmod(self.digest, count)
        return count - 1 if is_monotonic and reader.stale_replies and rest % REDRAW_EVERY else age

    def seen_by(self, node: str, age: int) -> StoreState:
        """Return the state after *node* has met the version with the index *age*."""
        readers = dict(self.readers)
        _, count, since_ms = readers.get(node, ReaderPosition())
        readers[node] = ReaderPosition(self.writes - age, count + 1 if age else 0, since_ms if count else self.now_ms)
        return evolve(self, readers=tuple(readers.items()))


def _field(request: Body, name: str) -> str:
    return json.dumps(request.get(name), sort_keys=True)


def _apply(store: Store, request: Body) -> tuple[Body, str | None]:
    """Return the reply to *request*, and the value that it writes, if any."""
    kind, value = request["type"], dict(store).get(_field(request, "key"))
    if kind == "write":
        return {"type": "write_ok"}, _field(request, "value")
    if kind == "cas" and (request.get("create_if_not_exists") if value is None else value == _field(request, "from")):
        return {"type": "cas_ok"}, _field(request, "to")
    if value is None:
        return {"type": "error", "code": KEY_DOES_NOT_EXIST, "text": "key does not exist"}, None
    if kind == "read":
        return {"type": "read_ok", "value": json.loads(value)}, None
    text = f"current value {value} is not {_field(request, 'from')}"
    return {"type": "error", "code": PRECONDITION_FAILED, "text": text}, None


def _apply_at(state: StoreState, age: int, request: Body) -> tuple[StoreState, Body]:
    """Answer *request* from the version of that *age*. A write goes on top of the latest version."""
    reply, written = _apply(state.versions[age], request)
    return state if written is None else state.with_value(_field(request, "key"), written), reply


def _linearizable(state: StoreState, _node: str, request: Body) -> tuple[StoreState, Body]:
    return _apply_at(state, 0, request)


def _sequential(state: StoreState, node: str, request: Body) -> tuple[StoreState, Body]:
    """Serve a request from the past if it changes nothing there. A node never goes back in time."""
    age = state.draw_age(node, is_monotonic=True)
    reply, written = _apply(state.versions[age], request)
    if written is None or (_field(request, "key"), written) in state.versions[age]:
        return state.seen_by(node, age), reply
    state, reply = _linearizable(state, node, request)
    return state.seen_by(node, 0), reply


def _last_write_wins(state: StoreState, node: str, request: Body) -> tuple[StoreState, Body]:
    """Serve a request at a replica that may lag. Its write overwrites those that the replica has missed."""
    age = state.draw_age(node, is_monotonic=False)
    state = evolve(state, versions=state.versions[: age + 1]).seen_by(node, age)  # the older replicas catch up
    return _apply_at(state, age, request)


def _timestamp(state: StoreState, _node: str, _request: Body) -> tuple[StoreState, Body]:
    return evolve(state, writes=state.writes + 1), {"type": "ts_ok", "ts": state.writes}


_STORE_REQUESTS: Final = ("read", "write", "cas")
SERVICES: Final[Mapping[str, tuple[Callable[[StoreState, str, Body], tuple[StoreState, Body]], tuple[str, ...]]]] = {
    "lin-kv": (_linearizable, _STORE_REQUESTS),
    "seq-kv": (_sequential, _STORE_REQUESTS),
    "lww-kv": (_last_write_wins, _STORE_REQUESTS),
    "lin-tso": (_timestamp, ("ts",)),
}


def serve(name: str, state: StoreState, message: JsonMessage) -> Step:
    """Return the step of the service *name*. Like Maelstrom's, it ignores a request of an unknown type."""
    (handle, types), request = SERVICES[name], message.body
    if request.get("type") not in types:
        return Step(state)
    if name == "lww-kv":  # in Maelstrom, only the other stores read this field
        request.pop("create_if_not_exists", None)
    digest = hashlib.shake_128(f"{state.digest} {message.src} {request['type']}".encode()).digest(8)
    after, reply = handle(evolve(state, digest=int.from_bytes(digest), now_ms=message.sent_ms), message.src, request)
    is_stale = name in LAGGING_SERVICES and reply != _apply(state.versions[0], request)[0]
    text = compact(reply | {"in_reply_to": request.get("msg_id")})
    return Step(after, (Send(message.src, JsonMessage(name, text, is_stale=is_stale)),))
