"""Pairs of adapters for `benchmarks/killers`. Each bug shows only under the fault that its scenario injects."""

import json
import os
from contextlib import suppress
from pathlib import Path

from examples import small_raft
from tests.unit.checker.raft.adapter.deployed_rafts import adapt


class TearsItsVote(small_raft.Server):
    """Stores the term of a vote before the candidate, and repeats a vote without comparing logs."""

    last_candidate = None

    def on_request_vote(self, sender, index, log_term):
        if self.vote is None and self.is_up_to_date(index, log_term):
            self.store(json.dumps([self.term, self.last_candidate, self.log]))
            self.vote = self.last_candidate = sender
        if self.vote == sender:
            self.ticks = 0
            self.tell(sender, "vote_reply", grant=True)


class SendsBeforeItStores(small_raft.Server):
    def tell(self, peer, kind, **fields):
        self.send(peer, {"type": kind, "term": self.term, **fields})


class RewritesInPlace(small_raft.Server):
    def store(self, text):
        self.file.write_text(text)


class IgnoresWriteErrors(small_raft.Server):
    def store(self, text):
        with suppress(OSError):
            super().store(text)


class LosesItsTimer(small_raft.Server):
    """An error in a tick ends the loop that ticks, and not the process."""

    is_ticking = True

    def tick(self):
        try:
            if self.is_ticking:
                super().tick()
        except OSError:
            self.is_ticking, self.saved = False, ""


class TruncatesByClearing(small_raft.Server):
    def on_append(self, sender, index, log_term, entries, commit):
        if entries and self.log[index : index + 1] not in ([], entries[:1]):
            self.store(json.dumps([self.term, self.vote, []]))
        super().on_append(sender, index, log_term, entries, commit)


class TruncatesBeforeTheConflict(small_raft.Server):
    def on_append(self, sender, index, log_term, entries, commit):
        fits = index <= len(self.log) and self.term_at(index) == log_term
        if fits and any(own != new for own, new in zip(self.log[index:], entries, strict=False)):
            self.store(json.dumps([self.term, self.vote, self.log[:index]]))
        super().on_append(sender, index, log_term, entries, commit)

    def on_append_reply(self, sender, index, grant):
        """Go back by one entry for each rejection, as in the paper."""
        super().on_append_reply(sender, index if grant else max(0, self.next.get(sender, 1) - 2), grant)


class Journals(small_raft.Server):
    """Appends each state as a line. Its start reads up to the first torn line, and removes the rest."""

    removes_torn_record = True

    def __init__(self, name, *given):
        super().__init__(name, *given)
        self.journal, intact = os.open(f"{name}.log", os.O_RDWR | os.O_CREAT | os.O_APPEND), 0
        with Path(f"{name}.log").open("rb") as lines, suppress(ValueError):
            for line in lines:
                self.term, self.vote, self.log = json.loads(line[: line.index(b"\n")])
                intact += len(line)
        if self.removes_torn_record:
            os.ftruncate(self.journal, intact)
        os.fsync(self.journal)

    def store(self, text):
        left = f"{text}\n".encode()
        while left:
            left = left[os.write(self.journal, left) :]
        os.fsync(self.journal)


class KeepsATornRecord(Journals):
    removes_torn_record = False


class KeepsItsTimerOnAVote(small_raft.Server):
    def on_request_vote(self, sender, index, log_term):
        ticks = self.ticks
        super().on_request_vote(sender, index, log_term)
        self.ticks = ticks


class AppendsAsACandidate(small_raft.Server):
    def propose(self, command):
        if self.role == "candidate":
            self.log.append([self.term, command])
        super().propose(command)


class CommitsAfterALongWait(small_raft.Server):
    waited = 0

    def tick(self):
        self.waited = self.waited + 1 if self.role == "leader" and self.commit < len(self.log) else 0
        if self.waited == 10:
            self.commit = len(self.log)
        super().tick()


durable = adapt(small_raft.Server)
tears_its_vote = durable, adapt(TearsItsVote)
sends_before_it_stores = durable, adapt(SendsBeforeItStores)
rewrites_in_place = durable, adapt(RewritesInPlace)
ignores_write_errors = durable, adapt(IgnoresWriteErrors)
loses_its_timer = durable, adapt(LosesItsTimer)
truncates_by_clearing = durable, adapt(TruncatesByClearing)
truncates_before_the_conflict = durable, adapt(TruncatesBeforeTheConflict)
keeps_a_torn_record = adapt(Journals), adapt(KeepsATornRecord)
keeps_its_timer_on_a_vote = durable, adapt(KeepsItsTimerOnAVote)
appends_as_a_candidate = durable, adapt(AppendsAsACandidate)
commits_after_a_long_wait = durable, adapt(CommitsAfterALongWait)
