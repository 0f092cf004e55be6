"""A set of 64-bit words on disk, as sorted files.

Words come in large batches, and each batch becomes one sorted file. No word is looked up alone: a batch of words is
sorted and merged with each file in order. So the disk reads long stretches, which it does fast, and skips stretches
without any word of the batch. The first word of each block stays in memory and says where to read. Files have only the
differences between neighbours: at a billion words, 38 bits instead of 64.

When there are `FAN_IN` files of the same *tier*, they are merged into one of the next tier (a log-structured merge
tree). So n batches make at most FAN_IN * log(n) files, and each word is written log(n) times, with logarithms to the
base FAN_IN.

This is the method of Stern and Dill (1998). Billions of single seeks would take weeks. A Bloom filter would not help,
because half of the words belong to states that were seen before.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Final

import numpy as np
from attrs import frozen
from numpy.typing import NDArray

from checker.engine.layout import Int64s, UInt8s, UInt64s
from checker.engine.spilling import kernel
from checker.engine.spilling.disk import DiskFile, SpillDisk
from checker.engine.workers import Workers

BLOCK: Final = 1 << 12  # words
PIECE: Final = 1 << 19  # words of a file that are read and merged at a time
CODED: Final = BLOCK << 10  # words that are encoded together
WORDS_PER_PIECE: Final = 64  # if fewer words than this are looked up in a piece, only their blocks are read
FAN_IN: Final = 8  # files that are merged into one


@frozen(eq=False)
class Blocks:
    """The index of a sorted file. For each block it has the first word, the number of words, the bits of each
    difference, and the place in the file. `starts` has one more entry, the end.
    """

    firsts: UInt64s
    counts: Int64s
    bits: Int64s
    starts: Int64s

    @classmethod
    def of(cls, words: UInt64s, start: int) -> Blocks:
        """Return the index of *words*, which are ascending and begin at *start* in the file."""
        firsts = words[::BLOCK].copy()
        counts = np.full(len(firsts), BLOCK, np.int64)
        counts[-1:] = len(words) - BLOCK * (len(firsts) - 1)
        bits = np.empty(len(firsts), np.int64)
        kernel.measure(words, BLOCK, bits)
        starts = start + np.concatenate([[0], ((counts - 1) * bits + 63) // 64]).cumsum()
        return cls(firsts, counts, bits, starts)

    @classmethod
    def joined(cls, parts: Sequence[Blocks]) -> Blocks:
        """Join the indices *parts*, at least one."""
        starts = [part.starts[:-1] for part in parts[:-1]] + [parts[-1].starts]
        firsts = np.concatenate([part.firsts for part in parts])
        counts, bits = np.concatenate([(part.counts, part.bits) for part in parts], axis=1)
        return cls(firsts, counts, bits, np.concatenate(starts))

    def encode(self, words: UInt64s) -> UInt64s:
        """Return *words*, whose blocks these are, as they are written to the file."""
        places = self.starts - self.starts[0]
        coded = np.zeros(places[-1], np.uint64)
        kernel.encode(words, BLOCK, self.bits, places, coded)
        return coded

    def decode(self, coded: UInt64s) -> UInt64s:
        """Return the words that *coded* stands for. *coded* has one word more than they need."""
        words = np.empty(int(self.counts.sum()), np.uint64)
        kernel.decode(coded, self.firsts, self.bits, self.starts, self.counts, words)
        return words

    def some(self, begin: int, end: int) -> Blocks:
        """Return the index of the blocks from *begin* to *end*."""
        some = slice(begin, end)
        return Blocks(self.firsts[some], self.counts[some], self.bits[some], self.starts[begin : end + 1])


class SortedFile:
    """Ascending words in a *file*, with *blocks* as their index."""

    def __init__(self, file: DiskFile, blocks: Blocks, tier: int) -> None:
        self._file = file
        self._blocks = blocks
        self.count = int(blocks.counts.sum())
        self.tier = tier

    @classmethod
    def write(cls, disk: SpillDisk, parts: Iterable[UInt64s], tier: int) -> SortedFile:
        """Write the words of *parts* to a new file. Each part is ascending and comes after the one before."""
        file, start, blocks = disk.open(), 0, [Blocks.of(np.empty(0, np.uint64), 0)]
        try:
            for part in parts:
                for begin in range(0, len(part), CODED):
                    words = part[begin : begin + CODED]
                    blocks.append(Blocks.of(words, start))
                    coded = blocks[-1].encode(words)
                    file.write(coded)
                    start += len(coded)
            file.write(np.zeros(1, np.uint64))  # `decode` reads one word beyond the last block
        except BaseException:
            file.close()
            raise
        return cls(file, Blocks.joined(blocks), tier)

    def between(self, low: int, high: int) -> UInt64s:
        """Return the words from *low* to *high*, both included."""
        begin = max(0, int(self._blocks.firsts.searchsorted(np.uint64(low), "right")) - 1)
        blocks = self._blocks.some(begin, int(self._blocks.firsts.searchsorted(np.uint64(high), "right")))
        if not len(blocks.firsts):
            return blocks.firsts
        start, end = blocks.starts[[0, -1]].tolist()
        words = blocks.decode(self._file.words(start, end - start + 1))
        return words[words.searchsorted(np.uint64(low)) : words.searchsorted(np.uint64(high), "right")]

    def mark(self, words: UInt64s, known: UInt8s) -> None:
        """Set known[i] to 1 for each words[i] that is in the file. *words* are sorted."""
        if not len(words):
            return
        first, last = self._blocks.firsts.searchsorted(words[[0, -1]])
        pieces = (int(last) - int(first)) * BLOCK // PIECE + 1
        if len(words) < WORDS_PER_PIECE * pieces:
            pieces = len(words)
        bounds = [len(words) * piece // pieces for piece in range(pieces + 1)]
        for begin, end in pairwise(bounds):
            if begin < end:
                run = self.between(int(words[begin]), int(words[end - 1]))
                kernel.mark(words[begin:end], run, known[begin:end])

    def close(self) -> None:
        """Release the disk space."""
        self._file.close()


class SortedFiles:
    """A set of words that may be larger than memory."""

    @staticmethod
    def compile() -> None:
        """Compile the kernels, or load them, by calling them with little work."""
        words = np.arange(1, 3, dtype=np.uint64)
        blocks = Blocks.of(words, 0)
        kernel.mark(words, blocks.decode(np.append(blocks.encode(words), words[:1])), np.zeros(2, np.uint8))

    def __init__(self, disk: SpillDisk) -> None:
        self._disk = disk
        self._files: list[SortedFile] = []

    def add(self, parts: Iterable[UInt64s], workers: Workers) -> None:
        """Add the words of *parts*. Each part is ascending and comes after the one before."""
        self._files.append(SortedFile.write(self._disk, parts, 0))
        while len(self._files) >= FAN_IN and self._files[-FAN_IN].tier == self._files[-1].tier:
            merged = self._merged(self._files[-FAN_IN:], workers)
            for run in self._files[-FAN_IN:]:
                run.close()
            self._files[-FAN_IN:] = [merged]

    def _merged(self, runs: list[SortedFile], workers: Workers) -> SortedFile:
        """Merge *runs* into one file, with each word once."""
        pieces = sum(run.count for run in runs) // PIECE + 1
        bounds = [(1 << 64) * piece // pieces for piece in range(pieces + 1)]
        together = 4 * workers.count

        def piece(number: int) -> UInt64s:
            parts = [run.between(bounds[number], bounds[number + 1] - 1) for run in runs]
            words = np.sort(np.concatenate(parts))
            is_other: NDArray[np.bool_] = np.diff(words, prepend=~words[:1]) != 0
            return words[is_other]

        def in_order() -> Iterator[UInt64s]:
            for begin in range(0, pieces, together):
                yield from workers.map(piece, range(begin, min(begin + together, pieces)))

        return SortedFile.write(self._disk, in_order(), runs[-1].tier + 1)

    def mark(self, words: UInt64s, known: UInt8s) -> None:
        """Set known[i] to 1 for each words[i] that is in the set. *words* are sorted."""
        for run in self._files:
            run.mark(words, known)

    @property
    def count(self) -> int:
        """Return the number of words. A word in several files counts several times."""
        return sum(run.count for run in self._files)

    def close(self) -> None:
        """Release the disk space."""
        for run in self._files:
            run.close()
