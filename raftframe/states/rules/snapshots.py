"""Snapshots: taking them, and installing those that the leader sends (Raft §7, dissertation §5).

    any server   has applied 1 to 6    it takes a snapshot of 6, then removes entries up to 6, or a few fewer
    leader       has 7, 8 ...          a follower needs 4: the leader sends the snapshot part by part
    follower     has 1 to 3            after the last part it has the snapshot's log, application, sessions and
                                       configuration; entries follow from 7 on

A snapshot only covers committed entries. A follower that has committed more ignores it. A follower whose log contains
the snapshot's last entry keeps its log, and learns only that everything up to there is committed. Any other log is
discarded, because it ends before the snapshot or differs from it.

A lost part is sent again with the leader's next heartbeat. A follower that receives an unexpected part answers with the
number of the one that it needs; this also covers followers that have lost earlier parts. Nothing is stored before the
last part arrives; then the whole snapshot is stored in one write.

Storing single parts would make a restart recognise incomplete snapshots.
"""

from __future__ import annotations

from attrs import evolve

from raftframe.configuration import Configuration
from raftframe.effects import log_behind
from raftframe.events import SendSnapshot, TakeSnapshot
from raftframe.ids import Index
from raftframe.log import Log
from raftframe.marks import Mark
from raftframe.messages import AppendEntries, InstallSnapshot, InstallSnapshotResponse
from raftframe.server_state import FollowerData, IncomingSnapshot, ServerState, Snapshot
from raftframe.sessions import Sessions
from raftframe.sizes import KIB, entry_bytes
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.applying import LogApplication
from raftframe.states.rules.configuration import ConfigurationRules
from raftframe.states.rules.leader_stickiness import LeaderStickiness
from raftframe.values import copy_of


class SnapshotRules(LogApplication, ConfigurationRules):
    """Rules by which every server takes snapshots, and restarts from them."""

    # Events

    def on_snapshot_request(self, step: PendingStep, event: TakeSnapshot | SendSnapshot) -> PendingStep:
        """Take a snapshot and remove the covered entries from the log. Only a leader can send one to a follower."""
        if not self.states.options.snapshots or isinstance(event, SendSnapshot):
            return step.mark(Mark.IGNORED_ORDER)
        after = self.take_snapshot(step, event.compact_to)
        return step.mark(Mark.IGNORED_ORDER) if after.state is step.state else after

    def on_install_snapshot_response(self, step: PendingStep, message: InstallSnapshotResponse) -> PendingStep:
        """Ignore the response: only a leader sends snapshots."""
        return step.mark(Mark.IGNORED_RESPONSE)

    def take_snapshot(self, step: PendingStep, compact_to: Index | None = None) -> PendingStep:
        """Take a snapshot of the applied state, unless it exists already, and remove the covered entries up to
        *compact_to* from the log (§7).
        """
        known = step.state.snapshot
        if self.snapshot_index(step.state) > (0 if known is None else known.last_index):
            snapshot, states = self.snapshot_of(step.state), self.states
            if states.guard is not None:
                app: object = states.app
                snapshot = states.guard.storable(snapshot, is_encoded=states.chunker not in (None, app))
            step = step.store(snapshot=snapshot).change(large_kib=0).mark(Mark.TOOK_SNAPSHOT)
        if step.state.snapshot is None:
            return step
        log = self.log_after_compaction(step.state.log, step.state.snapshot, compact_to)
        return step if log is step.state.log else step.store(log=log).mark(Mark.COMPACTED_LOG)

    def take_snapshot_if_due(self, step: PendingStep, every: int) -> PendingStep:
        """Take a snapshot if at least *every* entries were applied since the last one. It becomes due in one step and
        is taken at the start of the next, so that clients of the first step need not wait for it.
        """
        if not self.is_snapshot_due(step.state, every):
            return step
        return self.take_snapshot(step, self.last_compacted_index(step.state))

    def restore_snapshot(self, state: ServerState) -> ServerState:
        """After a restart, begin with the state in the snapshot. Its entries are committed and applied (§7)."""
        snapshot = state.snapshot
        if snapshot is None:
            return state
        return evolve(
            state,
            app_state=self.join_parts(snapshot.parts),
            sessions=self.sessions_from(snapshot),
            commit_index=snapshot.last_index,
            applied_index=snapshot.last_index,
        )

    # Rules

    def is_snapshot_due(self, state: ServerState, every: int) -> bool:
        """Return whether *every* entries were applied since the last snapshot. Each KiB of an entry counts as one more.
        With the option `batch_bytes`, the entries must also be as large as the last snapshot, so that a large state is
        not written constantly.
        """
        known, batch_bytes = state.snapshot, self.states.options.batch_bytes
        come = state.applied_index - (0 if known is None else known.last_index) + state.large_kib
        if come < every or known is None or not batch_bytes:
            return come >= every
        return come * KIB >= (len(known.parts) - 1) * batch_bytes

    def last_compacted_index(self, state: ServerState) -> Index:
        """Return the last index that is removed from the log after a snapshot. As many entries as the option
        `snapshot_keeps` says remain for followers that lag behind, counted as in `is_snapshot_due`.
        """
        room, index = self.states.options.snapshot_keeps, state.applied_index
        if not state.large_kib:
            return max(0, index - room)
        while index > state.log.base_index and room > 0:
            room -= 1 + entry_bytes(state.log.at(index)) // KIB
            index -= 1
        return index

    def snapshot_index(self, state: ServerState) -> Index:
        """Return the index that a snapshot covers: the applied one, which matches the state of the application (§7)."""
        return state.applied_index

    def snapshot_of(self, state: ServerState) -> Snapshot:
        """Return a snapshot of the applied state (§7)."""
        index = self.snapshot_index(state)
        configuration_index, configuration = self.configuration_in_snapshot(state)
        return Snapshot(
            index,
            state.log.term_at(index),
            self.parts_of(state.app_state),
            self.sessions_in_snapshot(state),
            configuration,
            configuration_index,
        )

    def sessions_in_snapshot(self, state: ServerState) -> Sessions:
        """Return the table of sessions, which is applied state like any other (dissertation §6.3)."""
        return state.sessions

    def sessions_from(self, snapshot: Snapshot) -> Sessions:
        """Return the sessions in *snapshot*, which its receiver takes over (dissertation §6.3)."""
        return snapshot.sessions

    def configuration_in_snapshot(self, state: ServerState) -> tuple[Index, Configuration]:
        """Return the configuration in effect at the snapshot's last entry. A later one may still be removed from the
        log (dissertation §5.1).
        """
        if state.configuration_index <= self.snapshot_index(state):
            return state.configuration_index, state.configuration
        return self.configuration_at(state, state.log, self.snapshot_index(state))

    def log_after_compaction(self, log: Log, snapshot: Snapshot, compact_to: Index | None) -> Log:
        """Remove the entries that *snapshot* covers from *log*, at most up to *compact_to* (§7)."""
        return log.behind(snapshot.last_index if compact_to is None else min(compact_to, snapshot.last_index))

    def parts_of(self, app_state: object) -> tuple[object, ...]:
        """Split the application's state into one or more parts."""
        chunker = self.states.chunker
        app: object = self.states.app
        if chunker is None or chunker is app:
            app_state = copy_of(app_state)  # the next command may change it in place
        return (app_state,) if chunker is None else chunker.parts_of(app_state)

    def join_parts(self, parts: tuple[object, ...]) -> object:
        """Restore the application's state from its parts."""
        chunker, parts = self.states.chunker, copy_of(parts)
        return parts[0] if chunker is None else chunker.joined(parts)


class SnapshotInstallation(LeaderStickiness, SnapshotRules):
    """Rules of a follower that receives snapshots."""

    def on_install_snapshot(self, step: PendingStep, message: InstallSnapshot) -> PendingStep:
        """Keep the part. After the last part, install the snapshot (§7)."""
        before = step.state.data
        step = self.hear_from_leader(step, message.source)
        if self.is_covered(step.state, message):
            return self.answer_snapshot(step.mark(Mark.IGNORED_SNAPSHOT), message, installed=True)
        if self.has_last_entry(step.state.log, message):
            step = self.commit_to(step, message.index).mark(Mark.KEPT_LONGER_LOG)
            return self.answer_snapshot(step, message, installed=True)
        parts = self.received_parts(before.incoming_snapshot if isinstance(before, FollowerData) else None, message)
        if not self.is_next_part(parts, message):
            return self.wait_for_part(step.mark(Mark.ASKED_FOR_PART), message, parts)
        parts = (*parts, message.part)
        if not message.done:
            return self.wait_for_part(step.mark(Mark.TOOK_PART), message, parts)
        return self.answer_snapshot(self.install(step, self.snapshot_from(message, parts)), message, installed=True)

    def wait_for_part(self, step: PendingStep, message: InstallSnapshot, parts: tuple[object, ...]) -> PendingStep:
        """Keep *parts*, and ask for the next one."""
        arriving = IncomingSnapshot(message.index, message.last_term, parts) if parts else None
        step = step.change(data=FollowerData(message.source, arriving))
        return self.answer_snapshot(step, message, installed=False, offset=len(parts))

    def install(self, step: PendingStep, snapshot: Snapshot) -> PendingStep:
        """Replace the log, the application's state, the sessions and the configuration by those of *snapshot* (§7)."""
        log = self.log_after_installing(step.state.log, snapshot)
        step = step.store(snapshot=snapshot, log=log).change(
            app_state=self.join_parts(snapshot.parts),
            sessions=self.sessions_from(snapshot),
            commit_index=snapshot.last_index,
            applied_index=snapshot.last_index,
            large_kib=0,
        )
        step = self.use_snapshot_configuration(step, snapshot).mark(Mark.INSTALLED_SNAPSHOT)
        return self.answer_reads(step) if step.state.reads else step

    def use_snapshot_configuration(self, step: PendingStep, snapshot: Snapshot) -> PendingStep:
        """Use the configuration of *snapshot*, because the log that had another one is gone (dissertation §5.1)."""
        index, configuration = snapshot.configuration_index, snapshot.configuration
        if not self.states.options.membership or configuration == step.state.configuration:
            return step.change(configuration_index=index)
        step = step.change(configuration_index=index, configuration=configuration)
        return step.mark(Mark.CHANGED_CONFIGURATION)

    def answer_snapshot(
        self, step: PendingStep, message: InstallSnapshot, *, installed: bool, offset: int = 0
    ) -> PendingStep:
        """Tell the leader whether its snapshot is installed, and otherwise which part is needed next."""
        state = step.state
        return step.send(
            InstallSnapshotResponse(
                state.identity, message.source, state.term, installed, message.index, offset, message.read_round
            )
        )

    # Rules

    def is_covered(self, state: ServerState, message: InstallSnapshot) -> bool:
        """Return whether everything in the snapshot is committed here already, so that the snapshot is late or was not
        needed (§7).
        """
        return message.index <= state.commit_index

    def has_last_entry(self, log: Log, message: InstallSnapshot) -> bool:
        """Return whether the log contains the snapshot's last entry. Then it has all entries before it, and the rest of
        the log stays (§7).
        """
        return log.has(message.index, message.last_term)

    def received_parts(self, arriving: IncomingSnapshot | None, message: InstallSnapshot) -> tuple[object, ...]:
        """Return the parts that have arrived of the snapshot in *message*. Parts of two snapshots must not be mixed."""
        if arriving is None or (arriving.last_index, arriving.last_term) != (message.index, message.last_term):
            return ()
        return arriving.parts

    def is_next_part(self, parts: tuple[object, ...], message: InstallSnapshot) -> bool:
        """Return whether *message* has the next part. Parts are joined in order, without gaps or repetitions (figure
        13).
        """
        return message.offset == len(parts)

    def log_after_installing(self, log: Log, snapshot: Snapshot) -> Log:
        """Return an empty log that continues after *snapshot*. The old log ends before the snapshot or differs from it
        (§7).
        """
        return log_behind(log, snapshot)

    def snapshot_from(self, message: InstallSnapshot, parts: tuple[object, ...]) -> Snapshot:
        """Return the snapshot, whose last part arrived in *message*."""
        return Snapshot(
            message.index,
            message.last_term,
            parts,
            message.sessions,
            message.configuration,
            message.configuration_index,
        )

    def without_covered(self, log: Log, message: AppendEntries) -> AppendEntries:
        """Remove the entries from *message* that the snapshot covers here. They are committed, and therefore equal
        (§7).
        """
        covered = log.base_index - message.previous_index
        if covered <= 0:
            return message
        return evolve(
            message,
            previous_index=log.base_index,
            previous_term=log.base_term,
            entries=message.entries[covered:],
        )
