"""Asynchronous storage: a server stores and applies in the background (option `async_storage`; dissertation §10.2.1).

    step        puts its writes into one `DeferredWrite`, with the messages that must not leave before them
    driver      carries these out in order: the writes, a sync, the messages, then the event `StorageCompleted`
    completion  updates `Stable`, which records what is stored: term, vote, and the log up to an index

A server grants a vote or acknowledges entries only after storing them, and a leader counts itself only for what it has
stored. A leader whose term is stored may send entries that it has not stored itself: a majority may store them without
it.

Why a completion only counts in the term in which its writes were started: `StorageCompleted` names the last entry of
the log at that time by index and term. The entry may have been overwritten since, and an equal one may be back in the
log whose write is still pending:

    term 2   s1 gets entry 5 of term 2                          write A
    term 3   another leader overwrites it                       write B
    term 4   a third leader sends entry 5 of term 2 again       write C    now A completes, but 5 is not safely stored

Within one term this cannot happen, because the leader of a term never removes an entry (leader append-only, §5.3).
Ignoring completions of earlier terms loses nothing: a new term is itself a write, and its completion covers all writes
before it.

The application gets committed entries later, and only those that are stored here. A follower may learn that an entry is
committed before it has stored it, and neither the application nor a snapshot may be ahead of the log that a restart
finds.

The term is enough to identify a finished write. A number for each write would distinguish no further cases, and would
give a search more states.
"""

from __future__ import annotations

from attrs import evolve

from raftframe.completions import ApplyCompleted, StorageCompleted
from raftframe.effects import DeferredApply, DeferredWrite, Effect, SendMessage, Write
from raftframe.ids import Index
from raftframe.marks import Mark
from raftframe.messages import (
    AppendEntries,
    InstallSnapshot,
    Message,
    PreVote,
    ReadIndex,
    ReadIndexResponse,
    TimeoutNow,
)
from raftframe.server_state import ServerState, Stable
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.applying import LogApplication
from raftframe.states.rules.persistence import Persistence

MAY_PRECEDE_SYNC = (AppendEntries, InstallSnapshot, TimeoutNow, PreVote, ReadIndex, ReadIndexResponse)
"""Messages whose receiver takes nothing in them for stored at the sender, but its term."""


class AsyncStorage(Persistence, LogApplication):
    """Rules by which a server tracks what it has stored, and waits for the rest."""

    # Events

    def on_completion(self, step: PendingStep, completion: StorageCompleted | ApplyCompleted) -> PendingStep:
        """Handle the completion of a deferred write or apply."""
        return (
            self.on_stored(step, completion)
            if isinstance(completion, StorageCompleted)
            else self.on_applied(step, completion)
        )

    def on_stored(self, step: PendingStep, completion: StorageCompleted) -> PendingStep:
        """Record what is stored."""
        stable = evolve(stable_part(step.state), term=completion.term, voted_for=completion.voted_for)
        if not self.covers_log(step.state, completion):
            return step.change(stable=stable).mark(Mark.IGNORED_COMPLETION)
        stable = evolve(stable, index=max(stable.index, completion.last_index))
        return step.change(stable=stable).mark(Mark.STORED)

    def on_applied(self, step: PendingStep, completion: ApplyCompleted) -> PendingStep:
        """Apply committed entries, in order. A snapshot may have covered them already."""
        index = min(completion.index, step.state.commit_index)
        if index > step.state.applied_index:
            step = self.apply_committed(step, index)
        return self.answer_reads(step) if step.state.reads else step

    # What is left for later

    def mark_all_stable(self, state: ServerState) -> ServerState:
        """Record that the whole state is stored, since a restarted server has read it from storage."""
        stable = Stable(state.term, state.voted_for, state.log.last_index, applying=state.applied_index)
        return evolve(state, stable=stable)

    def update_stable(self, before: ServerState, step: PendingStep) -> PendingStep:
        """At the end of a step, drop overwritten entries from what is stored, and choose the entries that may be
        applied next.
        """
        state, known = step.state, stable_part(step.state)
        index = known.index if state.log is before.log else min(known.index, self.index_still_stored(before, state))
        stable = evolve(known, index=index)
        stable = evolve(
            stable, applying=max(stable.applying, state.applied_index, self.index_ready_to_apply(state, stable))
        )
        return step if stable == known else step.change(stable=stable)

    def deferred_effects(self, before: ServerState, step: PendingStep) -> tuple[Effect, ...]:
        """Return all effects of *step*: immediate ones, and a `DeferredWrite` and a `DeferredApply` where needed."""
        state = step.state
        writes = () if before.durable is state.durable else self.writes(before, state)
        waits = bool(writes) or not self.is_all_stored(state)
        late = tuple(message for message in step.sends if waits and not self.may_precede_sync(state, message))
        early = tuple(SendMessage(message) for message in step.sends if message not in late)
        store = (self.deferred_write(state, writes, late),) if writes or late else ()
        apply_index = stable_part(state).applying
        asks = apply_index > max(stable_part(before).applying, state.applied_index)
        apply = (DeferredApply(ApplyCompleted(apply_index)),) if asks else ()
        return (*early, *store, *step.applied, *apply, *step.replies, *step.timers)

    def deferred_write(
        self, state: ServerState, writes: tuple[Write, ...], messages: tuple[Message, ...]
    ) -> DeferredWrite:
        """Return the effect that stores *writes*, then sends *messages*, then reports its completion."""
        completion = StorageCompleted(state.term, state.voted_for, state.log.last_index, state.log.last_term)
        return DeferredWrite(writes, messages, completion)

    # Rules

    def covers_log(self, state: ServerState, completion: StorageCompleted) -> bool:
        """Return whether the current log is stored up to the entry in *completion*. The writes must have been started
        in the current term; otherwise an entry may have been overwritten and come back.
        """
        return completion.term == state.term and state.log.has(completion.last_index, completion.last_term)

    def index_still_stored(self, before: ServerState, after: ServerState) -> Index:
        """Return the index up to which the log has not changed, and so is stored as before."""
        return self.common_prefix(before.log, after.log)

    def is_all_stored(self, state: ServerState) -> bool:
        """Return whether the term, the vote and the whole log are stored, so that any message may leave."""
        stable = stable_part(state)
        return self.has_stored_leadership(state) and stable.index >= state.log.last_index

    def has_stored_leadership(self, state: ServerState) -> bool:
        """Return whether term and vote are stored. Without them, a restart could go through the same term again."""
        stable = stable_part(state)
        return (stable.term, stable.voted_for) == (state.term, state.voted_for)

    def may_precede_sync(self, state: ServerState, message: Message) -> bool:
        """Return whether *message* may leave before everything is stored. A leader may send entries that it has not
        stored itself (dissertation §10.2.1). No message may promise what a crash could undo.
        """
        return isinstance(message, MAY_PRECEDE_SYNC) and self.has_stored_leadership(state)

    def index_ready_to_apply(self, state: ServerState, stable: Stable) -> Index:
        """Return the index up to which entries are both committed and stored here."""
        return min(state.commit_index, stable.index)


def stable_part(state: ServerState) -> Stable:
    """Return what *state* knows to be stored."""
    assert state.stable is not None, f"{state.identity} writes synchronously: it runs without async_storage"
    return state.stable
