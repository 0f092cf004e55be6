"""Reads the values in the bytes of a message."""

import pytest

from checker.raft.adapter.reading.wire import values_in


@pytest.mark.parametrize("checksum", [b"\x18mO[", b'\x18{"O', b'["{"', b"\x18mOO"])
def test_a_checksum_that_looks_like_json_hides_no_message(checksum):
    assert values_in(b"\0\0\0\x0b" + checksum + b'{"term": 7}') == [{"term": 7}]


def test_a_part_of_a_cut_message_is_no_message():
    assert values_in(b'\0\0\0\x20{"entry": {"term": 7}') == []
