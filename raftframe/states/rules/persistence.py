"""Persistent state: what a server stores, and what it restores after a restart (Raft figure 2)."""

from __future__ import annotations

from collections.abc import Collection

from raftframe.api.storage import StorageError
from raftframe.effects import (
    AppendToLog,
    CompactLog,
    StoreSnapshot,
    TruncateLog,
    Write,
    WriteOwnFields,
    WriteTermAndVote,
    log_behind,
)
from raftframe.events import WriteFailed
from raftframe.ids import Index
from raftframe.log import Log
from raftframe.server_state import DurableState, ServerState, Snapshot
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.base import Rules


class Persistence(Rules):
    """Rules of storage. The writes of a step are derived from its change of the durable state."""

    def writes(self, before: ServerState, after: ServerState) -> tuple[Write, ...]:
        """Return the writes that store the durable state of *after* (figure 2: a server stores its state before it
        answers).
        """
        writes: list[Write] = []
        old, new = before.durable, after.durable
        if old.term != new.term or old.voted_for != new.voted_for:
            writes.append(self.write_of_term_and_vote(after))
        if old.own_fields is not new.own_fields:
            writes.append(WriteOwnFields(new.own_fields))
        stored, log = old.log, new.log
        if log is stored and new.snapshot is None:
            return tuple(writes)
        if new.snapshot is not None:
            writes += self.writes_of_snapshot(before, new.snapshot, log)
            stored = log_behind(stored, new.snapshot).behind(log.base_index)
        kept = self.common_prefix(stored, log)
        if kept < stored.last_index:
            writes.append(TruncateLog(kept))
        if kept < log.last_index:
            writes.append(AppendToLog(kept + 1, log.between(kept + 1, log.last_index)))
        return tuple(writes)

    def writes_of_snapshot(self, before: ServerState, snapshot: Snapshot, log: Log) -> list[Write]:
        """Return the writes that store *snapshot* and remove the entries before *log*. The snapshot comes first, so
        that after a crash each entry is in the snapshot or in the log (§7).
        """
        writes: list[Write] = [] if before.snapshot is snapshot else [StoreSnapshot(snapshot)]
        if log_behind(before.log, snapshot).base_index < log.base_index:
            writes.append(CompactLog(log.base_index))
        return writes

    def write_of_term_and_vote(self, state: ServerState) -> WriteTermAndVote:
        """Return one write for both. A crash between two writes could forget the vote."""
        return WriteTermAndVote(state.term, state.voted_for)

    def must_sync(self, writes: Collection[Write]) -> bool:
        """Return whether a sync must follow *writes*. No message may leave before the writes that it depends on are on
        disk.
        """
        return len(writes) > 0

    def on_write_failed(self, step: PendingStep, event: WriteFailed) -> PendingStep:
        """Raise StorageError, which ends the server: nobody knows what a failed write has left on the disk. An
        override that returns a step lets the server go on.
        """
        raise StorageError(event.reason)

    def restore_durable_state(self, stored: DurableState) -> DurableState:
        """Return the part of *stored* that a restarted server uses: all of it."""
        return stored

    @staticmethod
    def common_prefix(log: Log, other: Log) -> Index:
        """Return the last index up to which the two logs are equal."""
        return log.common_prefix(other)
