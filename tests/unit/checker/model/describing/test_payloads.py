"""Traces show the bytes of a message as fields."""

from __future__ import annotations

import json
import zlib

import msgpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.model.describing.payloads import describe_payload

VOTE = {"type": "vote", "term": 4711}
JSON = json.dumps(VOTE).encode()


def deflated(data):
    stream = zlib.compressobj(wbits=-15)
    return (stream.compress(data) + stream.flush(zlib.Z_SYNC_FLUSH))[:-4]


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (JSON, "vote term=4711"),
        (msgpack.packb(VOTE), "vote term=4711"),
        (b'{"term": 1, "ok": true}', "data term=1 ok=True"),
        (JSON + b"\n" + JSON + b"\n", "vote term=4711 + vote term=4711"),
        (len(JSON).to_bytes(4, "big") + JSON, "vote term=4711"),
        (b"\0" + bytes(range(20)) + msgpack.packb(["ping", [7]]), "ping [7] header=00000102…"),
        (b"\1" + bytes(20) + msgpack.packb(b"name"), "data b'name' header=01000000…"),
        (b"POST /votes HTTP/1.1\r\nHost: a\r\n\r\n" + JSON, "POST /votes vote term=4711"),
        (b"HTTP/1.1 409 Conflict\r\n\r\ntaken", "HTTP 409 Conflict b'taken'"),
        (b"\x81\x82\x01\x02\x03\x04" + bytes([ord("m") ^ 1, ord("e") ^ 2]), "text b'me'"),
        (b"\xc1" + bytes([len(deflated(JSON))]) + deflated(JSON), "text vote term=4711"),
        (b"acquire\n", None),
        (b"17", None),
        (b"", None),
        (b"[" * 50_000, None),
    ],
    ids=lambda value: repr(value)[:30],
)
def test_known_formats_become_fields_and_others_stay_bytes(data, text):
    assert describe_payload(data) == text


@settings(max_examples=200, derandomize=True, deadline=None)
@given(st.sampled_from([b"", b"\x81", b"\xc1", b"\x92", b"GET / HTTP/1.1\r\n\r\n", b'{"a": "']), st.binary(max_size=40))
def test_any_bytes_give_one_printable_line_or_none(start, rest):
    text = describe_payload(start + rest)

    assert text is None or text.isprintable()
