"""Repetition: a leader sends an entry to a follower at most twice, unless there is a sign of loss.

Without pipelining, each message carries all entries that the follower has not acknowledged (figure 2), and each
response makes the leader send what is still open. Under steady load every copy then causes another one, and the traffic
grows with the square of the commands. So the leader leaves out the entries that it has sent twice:

    leader   sends 5 (a command), and 5 again (to announce that 5 is committed)
    leader   sends 6 behind 5, where the paper would send 5 and 6 behind 4
    follower rejects that message only if both copies of 5 are lost or late; the count then begins again

Without flow control, a heartbeat repairs losses as in the paper, without waiting for a rejection. It carries all open
entries if their acknowledgement is late: later than that of a majority, or later than a whole heartbeat interval.

A message that has only no-ops is not counted. It is as small as a heartbeat.
"""

from __future__ import annotations

from raftframe.entries import NOOP
from raftframe.fast_evolve import fast_evolve
from raftframe.ids import Index
from raftframe.messages import AppendEntries, AppendEntriesResponse
from raftframe.server_state import FollowerProgress, Progress, ServerState
from raftframe.states.rules.base import Rules


class Repetition(Rules):
    """Rules by which a leader counts the copies of entries that it sends."""

    def without_repeated(self, progress: Progress, message: AppendEntries) -> AppendEntries:
        """Return *message* without the entries that were sent twice. A probe keeps its previous entry, because that
        entry is its question.
        """
        count = min(progress.repeated - message.previous_index, len(message.entries))
        if count <= 0:
            return message
        if progress.state is FollowerProgress.PROBE:
            return fast_evolve(message, entries=())
        return fast_evolve(
            message,
            previous_index=message.previous_index + count,
            previous_term=message.entries[count - 1].term,
            entries=message.entries[count:],
        )

    def progress_after_copy(self, progress: Progress, message: AppendEntries) -> Progress:
        """Return *progress* with the entries of *message* counted."""
        if all(entry.command is NOOP for entry in message.entries):
            return progress
        repeated = max(progress.repeated, min(progress.sent, message.last_index))
        return fast_evolve(progress, sent=max(progress.sent, message.last_index), repeated=repeated)

    def is_acknowledgement_late(self, state: ServerState, progress: Progress) -> bool:
        """Return whether a heartbeat takes the repeated entries for lost, because the follower is behind a majority or
        has not acknowledged what was sent before the last heartbeat.
        """
        return progress.due > 0 or progress.match_index < state.commit_index

    def reports_lost_copies(self, progress: Progress, message: AppendEntriesResponse) -> bool:
        """Return whether *message* rejects a message that relied on repeated entries, which therefore did not
        arrive.
        """
        return progress.next_index <= message.index <= progress.repeated


def without_copies(progress: Progress, up_to: Index | None = None) -> Progress:
    """Return *progress* without the counts of entries up to the index *up_to*, or without any."""
    if not progress.sent:
        return progress
    if up_to is None or up_to >= progress.sent:
        return fast_evolve(progress, sent=0, repeated=0, due=0)
    repeated, due = (index if index > up_to else 0 for index in (progress.repeated, progress.due))
    return fast_evolve(progress, repeated=repeated, due=due)
