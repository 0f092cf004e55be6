"""Decodes the bytes of a datagram or a stream into the values that a Raft has serialized.

The format is guessed: JSON, msgpack, pickle or a Python literal. Values may follow each other, each may have a length
or another header in front, and they may be the body of an HTTP request or response.
"""

from __future__ import annotations

import ast
import json
import pickle
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from io import BytesIO
from typing import Any, Final
from urllib.parse import parse_qsl, urlsplit

import msgpack

from checker.model.describing.payloads import HTTP_REQUEST

_LENGTHS: Final = ((4, "big"), (4, "little"), (8, "big"), (8, "little"), (2, "big"))
_MOST_HEADER_BYTES: Final = 32
_JSON_START: Final = re.compile(r'\{\s*"|\[\s*["{]')
_PICKLE_START: Final = re.compile(rb"\x80[\x02-\x05]")
_CHUNK: Final = re.compile(rb"(?:\r\n)?([0-9a-fA-F]+)\r\n")


def values_in(data: bytes) -> list[Any]:
    """Return the values in *data*, or none if its format is unknown. An HTTP request is the pair (path, body)."""
    request = HTTP_REQUEST.match(data)
    if request is None and not data.startswith(b"HTTP/1."):
        return _values(data)
    head, _, body = data.partition(b"\r\n\r\n")
    body = b"".join(_chunks(body)) if b"transfer-encoding: chunked" in head.lower() else body
    if request is None:
        return _values(body)
    url = urlsplit(request[2].decode("latin-1"))
    form = {name: _from_form(text) for name, text in parse_qsl(url.query or body.decode("latin-1"))}
    return [(url.path.rstrip("/").rpartition("/")[2], value) for value in _values(body) or [form]]


def frames(data: bytes) -> list[bytes]:
    """Return the pieces of *data* without their lengths, or *data* itself if it has no lengths."""
    return next(filter(None, (_split(data, size, order) for size, order in _LENGTHS)), [data])


def _from_form(text: str) -> object:
    return int(text) if re.fullmatch(r"-?[0-9]{1,18}", text) else text


def _chunks(body: bytes) -> Iterator[bytes]:
    while (size := _CHUNK.match(body)) is not None:
        end = size.end() + int(size[1], 16)
        yield body[size.end() : end]
        body = body[end:]


def _values(data: bytes) -> list[Any]:
    for size, order in _LENGTHS:
        pieces = _split(data, size, order)
        if values := [value for piece in pieces for value in _unframed(piece)]:
            return values
    return _unframed(data)


def _split(data: bytes, size: int, order: Any) -> list[bytes]:
    """Return the pieces of *data* if each has a length of *size* bytes in front, and otherwise none."""
    pieces, start = [], 0
    while start < len(data):
        end = start + size + int.from_bytes(data[start : start + size], order)
        if end > len(data):
            return []
        pieces.append(data[start + size : end])
        start = end
    return pieces


def _unframed(data: bytes) -> list[Any]:
    readers: tuple[Callable[[bytes], list[Any]], ...] = (_pickles, _msgpack, _json, _literals)
    for read in readers:
        with suppress(Exception):  # pickle can raise anything
            if values := read(data):
                return values
    return []


class _Pickled:
    """Holds the attributes of an object whose class exists only within a program.

    The pickle of a named tuple lacks the names of its fields. So such a message cannot be read if the script under test
    defines its class.
    """

    def __new__(cls, *arguments: Any) -> Any:
        if arguments:  # the value of a member of an enumeration, or the items of a named tuple
            return arguments[0] if len(arguments) == 1 else arguments
        return super().__new__(cls)


class _MessageUnpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        try:
            return super().find_class(module, name)
        except AttributeError, ImportError:  # each node has its own modules, `__main__` among them
            return type(name.rpartition(".")[2], (_Pickled,), {})


def _pickles(data: bytes) -> list[Any]:
    """Load what a server under test has pickled. Its peer is about to do the same."""
    values, stream = [], BytesIO(data)
    while (start := _PICKLE_START.search(data, stream.tell(), stream.tell() + _MOST_HEADER_BYTES)) is not None:
        stream.seek(start.start())
        values.append(_MessageUnpickler(stream).load())
    return values


def _msgpack(data: bytes) -> list[Any]:
    values = list(msgpack.Unpacker(BytesIO(data), strict_map_key=False))
    return values if all(isinstance(value, dict | list) for value in values) else []  # any text is a row of numbers


def _json(data: bytes) -> list[Any]:
    values, text, end = [], data.decode(errors="replace"), 0
    while (start := _JSON_START.search(text, end, end + _MOST_HEADER_BYTES)) is not None:
        value, end = _json_at(text, start.start(), has_header=start.start() > end)
        values.append(value)
    return values


def _json_at(text: str, place: int, *, has_header: bool) -> tuple[Any, int]:
    """Return the value at *place*, and its end. The last bytes of a checksum can look like the start of a value."""
    try:
        return json.JSONDecoder().raw_decode(text, place)
    except ValueError:
        later = _JSON_START.search(text, place + 1, place + _MOST_HEADER_BYTES)
        if not has_header or later is None or ":" in text[place : later.start()]:
            raise
        return _json_at(text, later.start(), has_header=True)


def _literals(data: bytes) -> list[Any]:
    return [ast.literal_eval(line) for line in data.decode().splitlines() if line.startswith(("{", "(", "["))]
