"""The history of a workload whose results do not depend on the order of calls. Its cost for a call is nearly constant.

`HistoryKeeper`, the slow twin, reads all earlier calls after each result. Maelstrom asks for 30,000 ids in one test.
"""

from __future__ import annotations

import zlib
from typing import Final, NamedTuple, cast

from attrs import evolve, frozen

from checker.model.properties import Monitor, MonitorMove
from checker.workloads.clients import CallOutcome, OperationRequest
from checker.workloads.history import CallHistory, CallRecord, HistoryKeeper

BUCKETS: Final = 256


class IndexedHistory(NamedTuple):
    """The calls without a result, and the others in `buckets` by a digest of their result."""

    pending: CallHistory = CallHistory()
    buckets: tuple[frozenset[CallRecord], ...] = (frozenset(),) * BUCKETS  # a set caches its hash


@frozen
class IndexedKeeper:
    """Shows *keeper* only the open calls, and those that had the same result."""

    keeper: HistoryKeeper

    def as_monitor(self) -> Monitor:
        """Return the property of the keeper."""
        return evolve(self.keeper.as_monitor(), initial=IndexedHistory(), advance=self.advance)

    def advance(self, history: IndexedHistory, seen: OperationRequest | CallOutcome) -> MonitorMove:
        """Add the arrival of a request, or the end of a call."""
        pending, buckets = history
        if isinstance(seen, OperationRequest):
            return MonitorMove(IndexedHistory(cast(CallHistory, self.keeper.advance(pending, seen).state), buckets))
        index = zlib.crc32(repr(seen.value).encode()) % BUCKETS
        alike = [record for record in buckets[index] if record.result == seen.value]
        move = self.keeper.advance(pending._replace(records=(*alike, *pending.records)), seen)
        after = cast(CallHistory, move.state)
        records = after.records[len(alike) :]
        bucket = buckets[index].union(record for record in records if record.returned is not None)
        pending = after._replace(records=tuple(record for record in records if record.returned is None))
        return MonitorMove(IndexedHistory(pending, (*buckets[:index], bucket, *buckets[index + 1 :])), move.broken)
