"""Rewrites the files of SQLite so that equal contents have equal bytes.

SQLite puts counters and random numbers into its files, and a write-ahead log has every version of a page. With these,
each commit would make a new state, and no step would repeat. Each function returns a valid file that SQLite reads and
recovers as it would the original. The formats are those of https://www.sqlite.org/fileformat2.html.
"""

from __future__ import annotations

import struct
from functools import lru_cache
from typing import Final

_DATABASE_MAGIC: Final = b"SQLite format 3\0"
_JOURNAL_MAGIC: Final = bytes.fromhex("d9d505f920a163d7")
_LOG_MAGICS: Final = (bytes.fromhex("377f0682"), bytes.fromhex("377f0683"))
_JOURNAL_HEADER: Final = struct.Struct(">8s5I")  # magic, records, nonce, pages, bytes of a sector, bytes of a page
_LOG_HEADER_BYTES: Final = 32
_FRAME_HEADER: Final = struct.Struct(">II8s8x")  # page, pages of the database if the frame commits, salt
_WORD_MASK: Final = 0xFFFF_FFFF


def is_log(data: bytes | bytearray) -> bool:
    """Check whether *data* is a write-ahead log."""
    return len(data) >= _LOG_HEADER_BYTES and data[:4] in _LOG_MAGICS


def change_counter(data: bytes | bytearray) -> int:
    """Return the number by which a connection notices that a database has changed."""
    return int.from_bytes(data[24:28])


def with_change_counter(data: bytes | bytearray, counter: int) -> bytes:
    """Return a database, or its first page, with another counter of changes. Return other data as it is."""
    if not data.startswith(_DATABASE_MAGIC) or len(data) < 100:
        return bytes(data)
    word = counter.to_bytes(4)
    return b"".join((data[:24], word, data[28:92], word, data[96:]))


def plain_database(data: bytes | bytearray) -> bytes:
    """Return a database, or its first page, without the counter of changes."""
    return with_change_counter(data, 0)


def plain_journal(data: bytes | bytearray) -> bytes:
    """Return a rollback journal with the nonce 0. Zeros replace the parts that a recovery would not read."""
    plain = bytearray()
    while data.startswith(_JOURNAL_MAGIC, len(plain)) and len(data) >= len(plain) + _JOURNAL_HEADER.size:
        magic, records, _nonce, pages, sector_bytes, page_bytes = _JOURNAL_HEADER.unpack_from(data, len(plain))
        plain += _JOURNAL_HEADER.pack(magic, records, 0, pages, sector_bytes, page_bytes).ljust(sector_bytes, b"\0")
        for _ in range(min(records, (len(data) - len(plain)) // (page_bytes + 8))):
            number, page = data[len(plain) : len(plain) + 4], data[len(plain) + 4 : len(plain) + 4 + page_bytes]
            page = bytearray(plain_database(page)) if int.from_bytes(number) == 1 else page
            plain += number + page + sum(page[page_bytes - 200 : 0 : -200]).to_bytes(4)
        plain += bytes(-len(plain) % max(1, sector_bytes))
    return bytes(plain[: len(data)].ljust(len(data), b"\0"))


def plain_log(data: bytes | bytearray) -> bytes:
    """Return a write-ahead log with the salt 0 and one commit, which has the last committed version of each page."""
    if not is_log(data):
        return bytes(data)
    page_bytes, pages = int.from_bytes(data[8:12]), 0
    frame_bytes = _FRAME_HEADER.size + page_bytes
    committed: dict[int, int] = {}  # the place of each page in the log, by its number
    pending: dict[int, int] = {}
    for place in range(_LOG_HEADER_BYTES, len(data) - frame_bytes + 1, frame_bytes):
        number, pages_after, salt = _FRAME_HEADER.unpack_from(data, place)
        if salt != data[16:24]:  # the frame is left from before the log began anew
            break
        pending[number] = place + _FRAME_HEADER.size
        if pages_after:
            committed, pending, pages = committed | pending, {}, pages_after
    header = _LOG_MAGICS[0] + data[4:12] + bytes(12)
    sums = _checksum(header, (0, 0))
    plain = [header, struct.pack(">II", *sums)]
    numbers = sorted(number for number in committed if number <= pages)
    for number in numbers:
        page = bytes(data[committed[number] : committed[number] + page_bytes])
        page = plain_database(page) if number == 1 else page
        start = struct.pack(">II", number, pages if number == numbers[-1] else 0)
        sums = _checksum(start + page, sums)
        plain += (start, bytes(8), struct.pack(">II", *sums), page)
    return b"".join(plain)


@lru_cache(maxsize=1 << 10)  # a replay writes the same pages again
def _checksum(data: bytes, sums: tuple[int, int]) -> tuple[int, int]:
    first, second = sums
    for even, odd in struct.iter_unpack("<II", data):
        first = (first + even + second) & _WORD_MASK
        second = (second + odd + first) & _WORD_MASK
    return first, second
