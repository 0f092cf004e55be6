"""Levels in portions: packed states, in memory as long as there is room, else on disk.

Most slots hold small numbers, and many hold nearly the same number in all states of a portion. So only the difference
to the smallest number of each slot is stored, in as many bytes as the largest difference needs.
"""

from __future__ import annotations

import numpy as np
from attrs import frozen

from checker.engine.layout import Int32s, Int64s, Level, UInt8s, UInt64s
from checker.engine.spilling import kernel
from checker.engine.spilling.disk import DiskFile, SpillDisk
from checker.engine.workers import Workers

PACKED_TOGETHER = 1 << 16  # states that one worker packs at a time


@frozen(eq=False)
class Portion:
    """*count* packed states of a level, in order. Rows and fingerprints are in the arrays, or one after the other in
    *file*.
    """

    count: int
    least: Int32s
    sizes: Int64s
    packed: UInt8s
    fingerprints: UInt64s
    file: DiskFile | None = None

    @classmethod
    def of(cls, level: Level, begin: int, end: int, workers: Workers) -> Portion:
        """Pack the states of *level* from *begin* to *end*, at least one."""
        count, rows = end - begin, level.rows[begin:end]
        least, most = rows.min(axis=0), rows.max(axis=0)
        sizes = np.array([(int(spread).bit_length() + 7) // 8 for spread in most.astype(np.int64) - least], np.int64)
        packed = np.empty((count, int(sizes.sum())), np.uint8)

        def pack(start: int) -> None:
            kernel.pack(rows, start, min(start + PACKED_TOGETHER, count), least, sizes, packed)

        workers.map(pack, range(0, count, PACKED_TOGETHER))
        return cls(count, least, sizes, packed, level.fingerprint[begin:end].copy())

    @property
    def bytes(self) -> int:
        """Return the memory or disk space that it takes."""
        return self.count * (int(self.sizes.sum()) + 8)

    def to_disk(self, disk: SpillDisk) -> Portion:
        """Return the same portion on disk."""
        file = disk.open()
        try:
            file.write(self.packed)
            file.write(self.fingerprints)
        except BaseException:
            file.close()
            raise
        return Portion(self.count, self.least, self.sizes, np.empty((0, 0), np.uint8), self.fingerprints[:0], file)

    def load(self, level: Level, begin: int, empty: list[int], workers: Workers) -> None:
        """Unpack the states into *level* from *begin* on, and release the portion.

        Slots that were added since then hold the last contents of *empty*.
        """
        states, size = slice(begin, begin + self.count), int(self.sizes.sum())
        if self.file is None:
            packed, level.fingerprint[states] = self.packed, self.fingerprints
        else:
            with self.file as file:
                packed = file.array(0, self.count * size, np.uint8).reshape(self.count, size)
                level.fingerprint[states] = file.array(self.count * size, self.count, np.uint64)
        rows = level.rows[states]

        def unpack(start: int) -> None:
            kernel.unpack(packed, start, min(start + PACKED_TOGETHER, self.count), self.least, self.sizes, rows)

        workers.map(unpack, range(0, self.count, PACKED_TOGETHER))
        lacking = rows.shape[1] - len(self.sizes)
        rows[:, len(self.sizes) :] = empty[len(empty) - lacking :]

    def close(self) -> None:
        """Release the disk space."""
        if self.file is not None:
            self.file.close()
