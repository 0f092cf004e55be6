"""The next level of one owner, while its states arrive."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from checker.engine.distributed.exchange import OWNER_BITS, RepairedRows, States, shards_of, with_slots
from checker.engine.layout import Int32s, Int64s, UInt64s


class ArrivedLevel(NamedTuple):
    """A level in order of shards. Within a shard, states are in the order in which they were claimed."""

    rows: Int32s
    fingerprints: UInt64s
    parents: Int64s  # numbers of states: ordinal << OWNER_BITS | owner
    codes: Int32s


class Arrivals:
    """Collects the next level. Fingerprints come when they are claimed. The states follow in the same order, with rows
    as narrow as they were sent.
    """

    def __init__(self, owners: int) -> None:
        self._fingerprints: list[UInt64s] = []
        self._parts: list[list[States]] = [[] for _ in range(owners)]

    def claim(self, fingerprints: UInt64s) -> None:
        """Expect states with these *fingerprints*."""
        self._fingerprints.append(fingerprints)

    def put(self, owner: int, states: States) -> None:
        """Add states from *owner*. They are copied, so that Ray can free the memory in which they came."""
        copied = (states.rows.copy(), states.source.copy(), states.code.copy())
        self._parts[owner].append(States(*copied, states.first))

    def repair(self, owner: int, mended: RepairedRows) -> None:
        """Fill in rows from *owner* that missed entries when their states were sent."""
        for batch in np.unique(mended.batch).tolist():
            part = self._parts[owner][batch]
            now = mended.batch == batch
            rows = part.rows.astype(mended.rows.dtype, copy=False)
            rows[mended.place[now]] = mended.rows[now]
            self._parts[owner][batch] = part._replace(rows=rows)

    def widen(self, empty: Sequence[int]) -> None:
        """Give all states slots for new channels, which hold *empty*."""
        for parts in self._parts:
            for batch, part in enumerate(parts):
                parts[batch] = part._replace(rows=with_slots(part.rows, empty))

    @property
    def bytes(self) -> int:
        """Return the memory of everything that has arrived."""
        parts = (part for owner in self._parts for part in owner)
        states = sum(part.rows.nbytes + part.source.nbytes + part.code.nbytes for part in parts)
        return states + sum(part.nbytes for part in self._fingerprints)

    def level(self, width: int) -> ArrivedLevel:
        """Return the arrived states as a level of *width* slots."""
        fingerprints = np.concatenate([np.empty(0, np.uint64), *self._fingerprints])
        order = np.argsort(shards_of(fingerprints), kind="stable")
        place = np.empty(len(order), np.int64)
        place[order] = np.arange(len(order))
        rows = np.empty((len(order), width), np.int32)
        parents, codes = np.empty(len(order), np.int64), np.empty(len(order), np.int32)
        begin = 0
        in_order = (pair for batch in zip(*self._parts, strict=True) for pair in enumerate(batch))
        for owner, part in in_order:  # that of the claims
            here = place[begin : begin + len(part.code)]
            begin += len(part.code)
            rows[here] = part.rows
            parents[here] = (part.source.astype(np.int64) + part.first) << OWNER_BITS | owner
            codes[here] = part.code
        assert begin == len(order), "every claimed state came"
        return ArrivedLevel(rows, fingerprints[order], parents, codes)
