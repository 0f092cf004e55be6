"""Detects damage in SQLite's write-ahead log that SQLite itself ignores.

SQLite reads the log up to the first frame with a wrong checksum and takes that for the end, because an interrupted
write leaves such a frame. But a bit that flips in the middle of the log after a sync looks the same. SQLite then
silently forgets everything that follows, and a server that forgets a vote breaks Raft. The file is therefore checked
here before SQLite opens it:

    header    32 bytes   magic, version, page size, checkpoint number, salt (8 bytes), checksum (8 bytes)
    frame     24 bytes   page number, size of the database if this ends a transaction (else 0), salt, checksum
              + 1 page
    frame ...

Each transaction is synced before the next one begins. Suppose that the end of a transaction follows the bad frame, and
another frame with the salt of this log follows that end. Then the bad frame *was* synced, and its data is lost.

If no frame follows that end, the bad frame belongs to the last transaction. It was either interrupted while it was
written, which is harmless because nothing was acknowledged, or damaged later. This file cannot tell; `sync_witness`
can.

Format: "Database File Format", section 4, of SQLite's documentation.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final

from attrs import frozen

_HEADER = struct.Struct(">IIIIIIII")
_FRAME = struct.Struct(">IIIIII")
_MAGIC: Final = 0x377F0682  # plus 1 if the checksums are computed over big-endian words


@frozen
class WalFrame:
    """One frame. `summed` has the bytes that its checksum covers."""

    salt: tuple[int, int]
    sums: tuple[int, int]
    ends_transaction: bool
    summed: bytes


def problem_with_wal(path: Path) -> str | None:
    """Return which synced data the write-ahead log *path* has lost, as text, or None. Raise OSError if it cannot be
    read.
    """
    data = path.read_bytes()
    if len(data) < _HEADER.size + _FRAME.size:
        return None
    header = _HEADER.unpack_from(data)
    order = ">" if header[0] & 1 else "<"
    sums = _sums(data[: _HEADER.size - 8], (0, 0), order)
    frames = _frames(data, header[2])
    if header[0] & ~1 == _MAGIC and sums == header[6:8]:
        salt = header[4:6]
        bad = _first_bad(frames, salt, sums, order)
    else:
        salt = frames[0].salt if frames else (0, 0)
        bad = 0
    if not _was_synced(frames[bad:], salt):
        return None
    where = "its header is" if bad == 0 and sums != header[6:8] else f"frame {bad + 1} of {len(frames)} is"
    return f"{where} damaged: all that was synced from there on is lost"


def _frames(data: bytes, page_bytes: int) -> list[WalFrame]:
    """Return the complete frames in *data*. If the page size is invalid, assume SQLite's default."""
    if page_bytes not in {1 << power for power in range(9, 17)}:
        page_bytes = 4096
    frames = []
    for at in range(_HEADER.size, len(data) - _FRAME.size - page_bytes + 1, _FRAME.size + page_bytes):
        _, size, *rest = _FRAME.unpack_from(data, at)
        summed = data[at : at + 8] + data[at + _FRAME.size : at + _FRAME.size + page_bytes]
        frames.append(WalFrame((rest[0], rest[1]), (rest[2], rest[3]), size > 0, summed))
    return frames


def _first_bad(frames: Sequence[WalFrame], salt: tuple[int, int], sums: tuple[int, int], order: str) -> int:
    """Return the position of the first frame that SQLite will not read, or the number of frames if it reads all."""
    for position, frame in enumerate(frames):
        if frame.salt != salt:
            return position
        sums = _sums(frame.summed, sums, order)
        if sums != frame.sums:
            return position
    return len(frames)


def _was_synced(unread: Sequence[WalFrame], salt: tuple[int, int]) -> bool:
    """Return whether a transaction ends among the *unread* frames and another frame follows it."""
    of_this_log = [frame for frame in unread if frame.salt == salt]
    return any(frame.ends_transaction for frame, _ in pairwise(of_this_log))


def _sums(data: bytes, start: tuple[int, int], order: str) -> tuple[int, int]:
    """Return SQLite's checksum of *data*, continued from *start*."""
    first, second = start
    words = struct.unpack(f"{order}{len(data) // 4}I", data)
    for even, odd in zip(words[::2], words[1::2], strict=True):
        first = (first + even + second) & 0xFFFFFFFF
        second = (second + odd + first) & 0xFFFFFFFF
    return first, second
