"""Rewrites the files of SQLite so that equal contents have equal bytes.

SQLite puts counters and random numbers into its files, and a write-ahead log has every version of a page. With these,
each commit would make a new state, and no step would repeat. Each function returns a valid file that SQLite reads and
recovers as it would the original. The formats are those of https://www.sqlite.org/fileformat2.html.
"""

from __future__ import annotations

import struct
from functools import cache, lru_cache
from typing import Final

_DATABASE_MAGIC: Final = b"SQLite format 3\0"
_JOURNAL_MAGIC: Final = bytes.fromhex("d9d505f920a163d7")
_LOG_MAGICS: Final = (bytes.fromhex("377f0682"), bytes.fromhex("377f0683"))
_JOURNAL_HEADER: Final = struct.Struct(">8s5I")  # magic, records, nonce, pages, bytes of a sector, bytes of a page
_LOG_HEADER_BYTES: Final = 32
_FRAME_HEADER: Final = struct.Struct(">II8sII")  # page, pages of the database if the frame commits, salt, checksum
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
        magic, records, nonce, pages, sector_bytes, page_bytes = _JOURNAL_HEADER.unpack_from(data, len(plain))
        plain += _JOURNAL_HEADER.pack(magic, records, 0, pages, sector_bytes, page_bytes).ljust(sector_bytes, b"\0")
        for _ in range(min(records, (len(data) - len(plain)) // (page_bytes + 8))):
            number, page = data[len(plain) : len(plain) + 4], data[len(plain) + 4 : len(plain) + 4 + page_bytes]
            end, sample = len(plain) + page_bytes + 8, slice(page_bytes - 200, 0, -200)
            if int.from_bytes(data[end - 4 : end]) != (nonce + sum(page[sample])) & _WORD_MASK:
                return bytes(plain.ljust(len(data), b"\0"))  # The record is left from an earlier transaction.
            page = bytearray(plain_database(page)) if int.from_bytes(number) == 1 else page
            plain += number + page + sum(page[sample]).to_bytes(4)
        plain += bytes(-len(plain) % max(1, sector_bytes))
    return bytes(plain[: len(data)].ljust(len(data), b"\0"))


def plain_log(data: bytes | bytearray) -> bytes:
    """Return a write-ahead log with the salt 0 and one commit, which has the last committed version of each page."""
    if not is_log(data):
        return bytes(data)
    page_bytes, pages = int.from_bytes(data[8:12]), 0
    frame_bytes = _FRAME_HEADER.size + page_bytes
    committed: dict[int, bytes] = {}  # the pages by their numbers
    pending: dict[int, bytes] = {}
    data, order = bytes(data), "<" if data.startswith(_LOG_MAGICS[0]) else ">"
    sums = _checksum((0, 0), order, data[:24])
    if sums != struct.unpack_from(">II", data, 24):  # SQLite ignores such a log
        return data
    for place in range(_LOG_HEADER_BYTES, len(data) - frame_bytes + 1, frame_bytes):
        number, pages_after, salt, *stored = _FRAME_HEADER.unpack_from(data, place)
        pending[number] = data[place + _FRAME_HEADER.size : place + frame_bytes]
        sums = _checksum(sums, order, data[place : place + 8], pending[number])
        # A frame from before the log began anew has another salt. A frame of a failed commit has the same salt, but its
        # checksum does not continue that of the shorter commit which has overwritten the frames before it.
        if salt != data[16:24] or sums != tuple(stored):
            break
        if pages_after:
            committed, pending, pages = committed | pending, {}, pages_after
    header = _LOG_MAGICS[0] + data[4:12] + bytes(12)
    sums = _checksum((0, 0), "<", header)
    plain = [header, struct.pack(">II", *sums)]
    numbers = sorted(number for number in committed if number <= pages)
    for number in numbers:
        page = plain_database(committed[1]) if number == 1 else committed[number]
        start = struct.pack(">II", number, pages if number == numbers[-1] else 0)
        sums = _checksum(sums, "<", start, page)
        plain += (start, bytes(8), struct.pack(">II", *sums), page)
    return b"".join(plain)


def _checksum(sums: tuple[int, int], order: str, *parts: bytes) -> tuple[int, int]:
    """Continue the checksum *sums* over *parts*, whose words have the byte *order* of `struct`.

    The checksum is linear: it adds that of a part alone to what as many zeros make of *sums*. A page is therefore
    summed only once, although each replay writes it after another random salt.
    """
    for part in parts:
        (first, second), (low, high) = _sums_of(part, order), _factors(len(part))
        first += low * sums[0] + high * sums[1]
        second += high * sums[0] + (low + high) * sums[1]
        sums = first & _WORD_MASK, second & _WORD_MASK
    return sums


@cache
def _factors(size: int) -> tuple[int, int]:
    """Return what *size* zeros make of the checksum (1, 0): two Fibonacci numbers."""
    return _sums_of(bytes(size), "<", 1)


@lru_cache(maxsize=1 << 12)  # a log has about 1,000 pages at its checkpoint
def _sums_of(data: bytes, order: str, first: int = 0) -> tuple[int, int]:
    second = 0
    for even, odd in struct.iter_unpack(f"{order}II", data):
        first = (first + even + second) & _WORD_MASK
        second = (second + odd + first) & _WORD_MASK
    return first, second
