"""Decodes a pickled message for a trace. It imports no module and runs no code that the pickle names."""

from __future__ import annotations

import io
import pickle
import re
import zlib
from contextlib import suppress
from typing import Any, Final

from checker.model.describing.description import describe, describe_as_message, show
from checker.model.support.own_code import package_of

_START: Final = re.compile(rb"\x80[\x02-\x05]|\x78[\x01\x5e\x9c\xda]")  # of a pickle, or of zlib's stream
_LONGEST_HEADER: Final = 32  # bytes, such as a length
_MOST_BYTES: Final = 100_000


class _Instance:
    """Takes the place of any pickled object, and keeps its fields."""

    def __new__(cls, *arguments: object, **keywords: object) -> _Instance:
        instance = super().__new__(cls)
        vars(instance).update({"args": arguments} if arguments else {}, **keywords)
        return instance

    def __setstate__(self, state: Any) -> None:
        parts = state if isinstance(state, tuple) and isinstance(state[-1], dict) else [state]  # `__dict__`, and slots
        for part in filter(None, parts):
            vars(self).update(part if isinstance(part, dict) else {"state": part})


class _InertUnpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if (module, name) == ("_codecs", "encode"):  # protocol 2 stores bytes in this way
            return lambda text, _encoding: text.encode("latin-1")
        return type(name.rpartition(".")[2], (_Instance,), {})


def describe_pickled(message: Any) -> str | None:
    """Return the values in bytes, a datagram or a segment as one line. Return None unless all are pickles."""
    data, texts = _content_of(message), []
    if type(data) is not bytes or len(data) > _MOST_BYTES:
        return None
    while data:
        if (first := _first_value(data)) is None:
            return None
        value, data = first
        texts.append(describe(value).text if isinstance(value, str) else describe_as_message(value))
    return " + ".join(texts) or None


def describe_binary(message: Any) -> str | None:
    """Do the same for any known format whose bytes are unreadable, such as msgpack."""
    if type(data := _content_of(message)) is not bytes or data.isascii():
        return describe_pickled(message)
    from checker.model.describing.payloads import describe_payload  # it imports msgpack

    return describe_pickled(message) or describe_payload(data)


def show_decoded(thing: object) -> str:
    """Return the values in *thing* if it is binary, and else its `repr`."""
    return describe_binary(thing) or show(thing)


def _content_of(message: Any) -> Any:
    kind = type(message)
    is_packet = package_of(kind.__module__) == "checker" and kind.__name__ in ("Datagram", "Segment")
    return message.data if is_packet else message


def _first_value(data: bytes) -> tuple[object, bytes] | None:
    """Return the first pickled value, and the bytes after it."""
    for start in _START.finditer(data, 0, _LONGEST_HEADER):
        body, inflater = data[start.start() :], zlib.decompressobj()
        with suppress(Exception):  # pickle can raise anything
            stream = io.BytesIO(body if body.startswith(pickle.PROTO) else inflater.decompress(body, _MOST_BYTES))
            return _InertUnpickler(stream).load(), stream.read() + inflater.unused_data
    return None
