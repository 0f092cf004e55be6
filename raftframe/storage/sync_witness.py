"""Counts the completed syncs of a store in a small file beside it.

SQLite reads its write-ahead log up to the first damaged frame and takes that for the end. If the log was cut, or its
last transaction is damaged, SQLite opens an older state without an error. The log alone cannot show the difference
between this case and a last transaction that was never finished. A second file can.

Each transaction contains the number of syncs so far. When the transaction is on the disk, the same number is written
here. This file therefore never claims more than what was synced, and a database with a smaller number has lost data:

    commit ──▶ fsync ──▶ write the count here ──▶ the server answers

The write to this file is not synced, so it costs only microseconds. If the process dies, the operating system still has
the new count. If the machine loses power within seconds, the file may be older than the database, which is harmless.

The file has a single record of 24 bytes: the count and its digest. Disks replace so few bytes as a whole.
"""

from __future__ import annotations

import hashlib
import os
from pathlib import Path
from typing import Final

from attrs import define

from raftframe.storage.drives import sync_to_drive

_COUNT_BYTES: Final = 8
_DIGEST_BYTES: Final = 16


def witness_of(path: Path) -> Path:
    """Return the path of the witness of the database *path*. If that is a symbolic link, the witness may have moved
    with the database, or stayed beside the link.
    """
    beside = path.with_name(f"{path.name}-synced")
    return witness_of(path.resolve()) if path.is_symlink() and path.exists() and not beside.exists() else beside


@define
class SyncWitness:
    """The witness of the database *path*. *seed* is different for each server, so the file of another server is not
    accepted.
    """

    path: Path
    seed: bytes
    _descriptor: int | None = None

    def create(self) -> None:
        """Create the file for a database without any sync. Raise OSError."""
        descriptor = os.open(witness_of(self.path), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        try:
            os.pwrite(descriptor, self._record(0), 0)
            sync_to_drive(descriptor)
        finally:
            os.close(descriptor)

    def read(self) -> int | None:
        """Return the number of completed syncs; None if the file is damaged. Raise OSError."""
        record = witness_of(self.path).read_bytes()
        count = int.from_bytes(record[:_COUNT_BYTES], "big")
        return count if record == self._record(count) else None

    def open(self) -> None:
        """Open the file now, so that `note` needs no new file descriptor. Raise OSError."""
        self._descriptor = os.open(witness_of(self.path), os.O_WRONLY)

    def note(self, count: int) -> None:
        """Write that *count* syncs are completed. The file must be open. Raise OSError."""
        assert self._descriptor is not None
        os.pwrite(self._descriptor, self._record(count), 0)

    def close(self) -> None:
        """Close the file. Closing twice is allowed."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _record(self, count: int) -> bytes:
        number = count.to_bytes(_COUNT_BYTES, "big")
        return number + hashlib.blake2b(self.seed + number, digest_size=_DIGEST_BYTES).digest()
