"""Bugs of flow control: what a leader concludes from messages in flight."""

from __future__ import annotations

from attrs import evolve

from checker.raft.builtin.properties import match_index_is_true
from checker.raft.mutants.base import Mutant
from raftframe import Options
from raftframe.messages import AppendEntries, AppendEntriesResponse
from raftframe.server_state import Progress
from raftframe.states import LeaderState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data


@Mutant(breaks="commit_on_majority", steps=3, bounds={"timeouts": 1, "commands": 1}, options=Options(pipelining=True))
class CountsWhatWasSent(LeaderState):
    """A leader commits entries that are still in flight to a follower."""

    def progress_after_sending(self, progress: Progress, message: AppendEntries) -> Progress:
        after = super().progress_after_sending(progress, message)
        return evolve(after, match_index=max(progress.match_index, message.last_index))


@Mutant(
    breaks="match_index_is_true",
    steps=5,
    bounds={"timeouts": 1},
    options=Options(noop=False, announce_commit=False, reject_hint=True),
    properties=(match_index_is_true,),
    initial_logs={"s1": (1, 3, 3), "s2": (2, 2), "s3": (1, 3, 3)},
    initial_term=3,
)
class TakesTheHintForStored(LeaderState):
    """A leader raises matchIndex to the conflict hint of a rejection."""

    def back_up(self, step: PendingStep, progress: Progress, message: AppendEntriesResponse) -> PendingStep:
        step = super().back_up(step, progress, message)
        after = leader_data(step.state).of(message.source)
        return self.with_progress(step, evolve(after, match_index=after.next_index - 1))
