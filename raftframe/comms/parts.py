"""Splits the state of any application into parts that fit into messages, for servers that send messages as bytes."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from attrs import evolve, frozen

from raftframe.api import SupportsChunkedState
from raftframe.api.comms import CommsAPI
from raftframe.comms.wire import Codec, WireError
from raftframe.server_state import DurableState


class StateError(Exception):
    """The codec cannot encode the application's state, so no snapshot can be taken. The message gives the reason."""


class UnsplitState(bytes):
    """The only part of a migrated snapshot, if it consists of bytes. They are the application's own, and must not be
    decoded like those of `EncodedParts`.
    """


@frozen
class EncodedParts:
    """Splits the encoded state into parts of at most *part_bytes*. The snapshot is a copy, so later commands do not
    change it.

    Implements `raftframe.api.SupportsChunkedState` for applications that do not.
    """

    codec: Codec
    part_bytes: int

    # The state has the application's own type, hence Any.
    def parts_of(self, state: Any) -> tuple[object, ...]:
        """Return the bytes of *state* in parts. Raise StateError."""
        try:
            data = self.codec.encode_value(state)
        except WireError as error:
            raise StateError(f"the application's state cannot be written as bytes: {error}") from error
        return tuple(data[at : at + self.part_bytes] for at in range(0, len(data), self.part_bytes))

    def joined(self, parts: tuple[Any, ...]) -> object:
        """Return the state that *parts* encode. Raise WireError.

        A single part that is not bytes is the state itself: the server that stored it did not split its snapshots.
        """
        if len(parts) == 1 and not isinstance(parts[0], bytes):
            return parts[0]
        return self.codec.decode_value(b"".join(parts))


def with_current_parts(durable: DurableState, chunker: SupportsChunkedState | None) -> DurableState:
    """Return *durable*, with an `UnsplitState` replaced by the parts that *chunker* joins and followers expect."""
    snapshot = durable.snapshot
    if snapshot is None or not isinstance(snapshot.parts[0], UnsplitState):
        return durable
    part = bytes(snapshot.parts[0])
    parts = chunker.parts_of(part) if isinstance(chunker, EncodedParts) else (part,)
    return evolve(durable, snapshot=evolve(snapshot, parts=parts))


def cutting_for(comms: CommsAPI) -> Callable[[int], SupportsChunkedState] | None:
    """Return a function that makes an `EncodedParts` for a size of parts; None if *comms* send messages without
    encoding them.
    """
    codec = getattr(comms, "codec", None)
    return partial(EncodedParts, codec) if isinstance(codec, Codec) else None
