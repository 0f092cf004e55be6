"""The folder that a search uses when memory does not suffice.

Its files have no names, so the operating system removes them when the search ends, however it ends.
"""

from __future__ import annotations

import io
import os
import shutil
import tempfile
import threading
from pathlib import Path
from typing import Any, Final

import numpy as np
from attrs import Factory, field, frozen
from attrs.validators import ge, gt
from numpy.typing import NDArray

from checker.engine.layout import UInt64s
from checker.errors import DiskError, UsageError
from checker.model.support.machine import memory_bytes

SPARE_BYTES: Final = 1 << 30


def half_of_memory() -> int:
    """Return half the bytes of this machine's memory, or of its container's."""
    return memory_bytes() // 2


@frozen(kw_only=True)
class Spill:
    """Lets a search move its states to files in *folder* once they exceed *memory_bytes*. The search leaves at least
    *spare_bytes* of that disk free.

    *memory_bytes* covers the visited set and the levels. Tables and the candidates of a round come on top.
    """

    folder: Path = field(converter=Path)
    memory_bytes: int = field(default=Factory(half_of_memory), validator=gt(0))
    spare_bytes: int = field(default=SPARE_BYTES, validator=ge(0))


class SpillDisk:
    """The files in the folder of *place*. `bytes` are in them now, and `most_bytes` is the most there has been."""

    def __init__(self, place: Spill) -> None:
        self._folder = place.folder
        self._spare_bytes = place.spare_bytes
        self.bytes = self.most_bytes = 0
        try:
            self._folder.mkdir(parents=True, exist_ok=True)
            self.open().close()
        except OSError as error:
            raise UsageError(f"{self._folder}: nothing can be written there: {error.strerror}") from error

    def open(self) -> DiskFile:
        """Create an empty file."""
        with tempfile.TemporaryFile(dir=self._folder, buffering=0) as file:
            return DiskFile(self, os.dup(file.fileno()))

    def reserve(self, count: int) -> None:
        """Count *count* bytes that will be written. Raises DiskError if too little of the disk would stay free."""
        if shutil.disk_usage(self._folder).free < count + self._spare_bytes:
            raise DiskError(f"{self._folder}: the disk is full, except for a reserve of {self._spare_bytes:,} bytes")
        self.bytes += count
        self.most_bytes = max(self.most_bytes, self.bytes)

    def disk_error(self, error: OSError) -> DiskError:
        """Return the DiskError to raise for *error*."""
        return DiskError(f"{self._folder}: {error.strerror}")

    def release(self, count: int) -> None:
        """Count *count* bytes as free again."""
        self.bytes -= count


class DiskFile(io.FileIO):
    """A file of a `SpillDisk`. It grows at its end. Several threads may read it anywhere at the same time."""

    def __init__(self, disk: SpillDisk, descriptor: int) -> None:
        super().__init__(descriptor, "w+b")
        self._disk = disk
        self._moving = threading.Lock()  # where the system cannot read or write at an offset
        self.size = 0

    def write(self, data: Any, /) -> int:
        """Append *data*. Raises DiskError if the disk refuses any of it."""
        view = memoryview(data)
        if not view.nbytes:
            return 0
        view = view.cast("B")
        count = len(view)
        self._disk.reserve(count)
        try:
            while len(view):
                written = self._write_at(view, self.size)
                self.size += written
                view = view[written:]
        except OSError as error:
            self._disk.release(len(view))
            raise self._disk.disk_error(error) from error
        return count

    def words(self, begin: int, count: int) -> UInt64s:
        """Read *count* 64-bit words, beginning with the word number *begin*."""
        return self.array(begin * 8, count, np.uint64)

    def array(self, offset: int, count: int, kind: Any) -> NDArray[Any]:
        """Read *count* numbers of type *kind* from byte *offset* on. Raises DiskError if they cannot be read."""
        array = np.empty(count, kind)
        if not count:
            return array
        view = array.data.cast("B")
        try:
            while len(view):
                read = self._read_at(view, offset)
                if not read:
                    raise OSError(0, "a file is shorter than it was")
                offset, view = offset + read, view[read:]
        except OSError as error:
            raise self._disk.disk_error(error) from error
        return array

    def _write_at(self, view: memoryview, offset: int) -> int:
        if hasattr(os, "pwrite"):
            return os.pwrite(self.fileno(), view, offset)
        with self._moving:
            self.seek(offset)
            return super().write(view)

    def _read_at(self, view: memoryview, offset: int) -> int:
        if hasattr(os, "preadv"):
            return os.preadv(self.fileno(), [view], offset)
        with self._moving:
            self.seek(offset)
            return self.readinto(view) or 0

    def close(self) -> None:
        """Release the disk space."""
        if not self.closed:
            self._disk.release(self.size)
        super().close()
