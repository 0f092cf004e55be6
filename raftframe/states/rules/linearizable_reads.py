"""Linearizable reads without a log entry (option `linearizable_reads`; dissertation §6.4).

    client ──▶ leader     notes its commit index, once it has committed an entry of its own term
               leader     sends a numbered round of heartbeats; a majority answers that round or a later one
               leader     so no other server had committed entries when the round began: the read is confirmed
               leader     answers when the noted index is applied

    client ──▶ follower ──ReadIndex──▶ leader     as above, except for the answer
               follower ◀──ReadIndexResponse──    answers when the index is applied here

A read waits at the server that its client asked (`ServerState.reads`), first for its index, then for the application. A
leader keeps the reads that it has to confirm, its own and those of its followers, in `LeaderData.rounds`. A server that
loses its leader or its leadership redirects the reads without an index. Reads with an index stay confirmed, whichever
server leads.

Without the number of the round, a late answer to an earlier heartbeat would confirm a read.
"""

from __future__ import annotations

from attrs import evolve

from raftframe.effects import Redirected, Refused
from raftframe.entries import Command, problem_with_command
from raftframe.ids import ClientId, Index, ServerId
from raftframe.marks import Mark
from raftframe.messages import (
    Acknowledgement,
    AppendEntries,
    Message,
    ReadIndex,
    ReadIndexResponse,
)
from raftframe.server_state import LeaderData, PendingRead, ReadRound, ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.applying import LogApplication
from raftframe.states.rules.commit import leader_data
from raftframe.states.rules.replication import Replication
from raftframe.states.rules.voting import Voting


class LinearizableReads(LogApplication):
    """Rules of reads that hold in every role."""

    def on_client_read(self, step: PendingStep, command: Command) -> PendingStep:
        """Redirect the client, because no known leader can confirm the read."""
        return self.reply(step, command, Redirected(step.state.leader)).mark(Mark.REDIRECTED_CLIENT)

    def on_read_index(self, step: PendingStep, message: ReadIndex) -> PendingStep:
        """Refuse the request: only a leader confirms reads."""
        return step.send(self.read_refused(step.state, message)).mark(Mark.REDIRECTED_READ)

    def on_read_index_response(self, step: PendingStep, message: ReadIndexResponse) -> PendingStep:
        """Ignore the response: only a follower sends such requests."""
        return step.mark(Mark.IGNORED_RESPONSE)

    # Rules

    def read_refused(self, state: ServerState, message: ReadIndex) -> Message:
        """Return the response of a server that does not lead."""
        return ReadIndexResponse(
            state.identity, message.source, state.term, message.client, message.serial, success=False, index=0
        )

    def redirect_reads(self, step: PendingStep, leader: ServerId | None) -> PendingStep:
        """Redirect the clients of unconfirmed reads to *leader*, because the server that was to confirm them no longer
        leads.
        """
        for read in step.state.reads:
            if read.index is None:
                step = self.reply(step, read.command, Redirected(leader)).mark(Mark.REDIRECTED_READ)
                step = self.remove_read(step, read)
        return step

    def add_read(self, step: PendingStep, command: Command) -> PendingStep:
        """Add *command* to the waiting reads, unless it is there already."""
        if any(read.command == command for read in step.state.reads):
            return step
        return step.change(reads=(*step.state.reads, PendingRead(command)))

    def problem_with_read(self, command: Command) -> str | None:
        """Return why no server could answer *command*, or None."""
        return problem_with_command(command) or self.states.app.problem_with(command.operation)

    def set_read_index(self, step: PendingStep, client: ClientId, serial: int, index: Index) -> PendingStep:
        """Record that the read is confirmed. It is answered when *index* is applied, which may be now."""
        reads = tuple(evolve(r, index=index) if _is(r, client, serial) else r for r in step.state.reads)
        return self.answer_reads(step.change(reads=reads))


class FollowerReads(LinearizableReads):
    """Rules of a follower, which asks its leader to confirm reads."""

    def on_client_read(self, step: PendingStep, command: Command) -> PendingStep:
        """Ask the leader for the index from which on the read may be answered."""
        if step.state.leader is None:
            return super().on_client_read(step, command)
        problem = self.problem_with_read(command)
        if problem is not None:
            return self.reply(step, command, Refused(problem)).mark(Mark.REFUSED_COMMAND)
        return self._ask(self.add_read(step, command), step.state.leader, command)

    def on_read_index_response(self, step: PendingStep, message: ReadIndexResponse) -> PendingStep:
        """Record the index of the read, or redirect its client if the other server does not lead."""
        read = next((r for r in step.state.reads if _is(r, message.client, message.serial)), None)
        if read is None or read.index is not None:
            return step.mark(Mark.IGNORED_RESPONSE)
        if message.success:
            return self.set_read_index(step, message.client, message.serial, message.index)
        step = self.reply(step, read.command, Redirected(None)).mark(Mark.REDIRECTED_READ)
        return self.remove_read(step, read)

    def retry_read_index(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        """Ask again for reads that have no index. If the leader's heartbeat carries no round, the request or its
        response was lost.
        """
        for read in step.state.reads:
            if read.index is None and not message.read_round and not message.entries:
                step = self._ask(step, message.source, read.command)
        return step

    def _ask(self, step: PendingStep, leader: ServerId, command: Command) -> PendingStep:
        state = step.state
        question = ReadIndex(state.identity, leader, state.term, command.client, command.serial)
        return step.send(question).mark(Mark.FORWARDED_READ)


class LeaderReads(Voting, Replication, LinearizableReads):
    """Rules of a leader, which confirms the reads of its own clients and of its followers' clients."""

    def on_client_read(self, step: PendingStep, command: Command) -> PendingStep:
        """Accept the read, and confirm that this server still leads."""
        problem = self.problem_with_read(command)
        if problem is not None:
            return self.reply(step, command, Refused(problem)).mark(Mark.REFUSED_COMMAND)
        step = self.add_read(step, command)
        return self.confirm_read(step, ReadRound(step.state.identity, command.client, command.serial))

    def on_read_index(self, step: PendingStep, message: ReadIndex) -> PendingStep:
        """Confirm a read for the client of a follower."""
        return self.confirm_read(step, ReadRound(message.source, message.client, message.serial))

    def confirm_read(self, step: PendingStep, read: ReadRound) -> PendingStep:
        """Start the round that confirms *read*, unless one is already in progress."""
        data = leader_data(step.state)
        if any((r.asker, r.client, r.serial) == (read.asker, read.client, read.serial) for r in data.rounds):
            return step
        step = step.change(data=evolve(data, rounds=(*data.rounds, read)))
        return self.start_read_rounds(step) if self.knows_commit_index(step.state) else step.mark(Mark.HELD_READ)

    def advance_commit(self, step: PendingStep) -> PendingStep:
        """Start the rounds of reads that waited for the first committed entry of this term. A committed configuration
        may also confirm reads that waited for a removed server.
        """
        step = self.finish_confirmed_reads(super().advance_commit(step))
        held = any(read.number == 0 for read in leader_data(step.state).rounds)
        return self.start_read_rounds(step) if held and self.knows_commit_index(step.state) else step

    def start_read_rounds(self, step: PendingStep) -> PendingStep:
        """Send one round of heartbeats for all reads that have none yet."""
        data = leader_data(step.state)
        rounds = tuple(
            read
            if read.number
            else evolve(read, number=self.round_number(data, read), index=self.read_index(step.state))
            for read in data.rounds
        )
        data = evolve(data, rounds=rounds, last_round=data.last_round + 1)
        step = step.change(data=data).mark(Mark.STARTED_READ_ROUND)
        return self.finish_confirmed_reads(self.replicate(step))

    def acknowledge_rounds(self, step: PendingStep, message: Acknowledgement) -> PendingStep:
        """Count the response for its round and all earlier ones: the follower still followed this leader when it
        answered.
        """
        data = leader_data(step.state)
        rounds = tuple(
            evolve(read, acks=tuple(sorted({*read.acks, message.source}))) if self.counts_for(message, read) else read
            for read in data.rounds
        )
        return (
            self.finish_confirmed_reads(step.change(data=evolve(data, rounds=rounds)))
            if rounds != data.rounds
            else step
        )

    def finish_confirmed_reads(self, step: PendingStep) -> PendingStep:
        """Finish the reads whose round a majority has answered."""
        data = leader_data(step.state)
        done = tuple(read for read in data.rounds if self.is_confirmed(step.state, read))
        if not done:
            return step
        left = tuple(read for read in data.rounds if read not in done)
        step = step.change(data=evolve(data, rounds=left)).mark(Mark.CONFIRMED_READ)
        for read in done:
            step = self.finish_read(step, read)
        return step

    def finish_read(self, step: PendingStep, read: ReadRound) -> PendingStep:
        """Answer the confirmed read when its index is applied, or send the index to the follower that asked."""
        state = step.state
        if read.asker == state.identity:
            return self.set_read_index(step, read.client, read.serial, read.index)
        return step.send(
            ReadIndexResponse(state.identity, read.asker, state.term, read.client, read.serial, True, read.index)
        )

    # Rules

    def knows_commit_index(self, state: ServerState) -> bool:
        """Return whether an entry of this term is committed. Before that, a new leader may not know how far earlier
        leaders have committed (dissertation §6.4, step 1).
        """
        return state.log.term_at(state.commit_index) == state.term

    def read_index(self, state: ServerState) -> Index:
        """Return an index that covers every result that any client has seen (dissertation §6.4, step 2)."""
        return state.commit_index

    def round_number(self, data: LeaderData, read: ReadRound) -> int:
        """Return a new number for each read, so that no response that is already in flight counts for it (dissertation
        §6.4, step 3).
        """
        return data.last_round + 1

    def counts_for(self, message: Acknowledgement, read: ReadRound) -> bool:
        """Return whether the sender of *message* still followed this leader after the round began (dissertation §6.4,
        step 3).
        """
        return 0 < read.number <= message.read_round

    def is_confirmed(self, state: ServerState, read: ReadRound) -> bool:
        """Return whether a majority has answered the round. Then no other server can have led when the round began
        (dissertation §6.4, step 3).
        """
        return read.number > 0 and self.is_quorum((state.identity, *read.acks), state.configuration)


def _is(read: PendingRead, client: ClientId, serial: int) -> bool:
    return (read.command.client, read.command.serial) == (client, serial)
