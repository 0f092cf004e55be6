"""A Raft core without sockets or clocks, with pre-vote and read index.

The host calls `tick`, `step`, `propose` or `read`, and then `drain`, which stores the state and returns the output.
"""

import enum
import json
import os
import random
from dataclasses import dataclass, field

ELECTION_TICKS = 6
HEARTBEAT_TICKS = 2


class Role(enum.Enum):
    FOLLOWER = "follower"
    PRECANDIDATE = "precandidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


class NotLeaderError(Exception):
    pass


@dataclass
class Message:
    type: str
    term: int
    index: int = 0
    log_term: int = 0
    entries: list = field(default_factory=list)
    commit: int = 0
    grant: bool = False
    round: int = 0


@dataclass
class Progress:
    next: int
    match: int = 0
    round: int = 0


class Core:
    def __init__(self, me, cluster, path="hardstate.json"):
        self.me, self.path = me, path
        self.peers = [name for name in cluster if name != me]
        self.quorum = len(cluster) // 2 + 1
        self.term, self.vote, self.log = 0, None, []
        if os.path.exists(path):
            with open(path) as file:
                self.term, self.vote, self.log = json.load(file)
        self.dirty = True  # The last process may have died before its sync.
        self.commit = self.applied = self.round = 0
        self.value = None
        self.outbox, self.answers = [], []
        self.reset(Role.FOLLOWER)

    def reset(self, role):
        self.role, self.leader = role, None
        self.elapsed, self.timeout = 0, random.randrange(ELECTION_TICKS, 2 * ELECTION_TICKS)
        self.ballots = {self.me}
        self.progress, self.writes, self.reads = {}, {}, []

    def drain(self):
        """Make the state durable, and return the messages and the answers that may now leave."""
        if self.dirty:
            with open(self.path + ".new", "w") as file:
                json.dump([self.term, self.vote, self.log], file)
                file.flush()
                os.fsync(file.fileno())
            os.replace(self.path + ".new", self.path)
            folder = os.open(os.path.dirname(self.path) or ".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
            self.dirty = False
        output = self.outbox, self.answers
        self.outbox, self.answers = [], []
        return output

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def send(self, peer, kind, term=None, **fields):
        self.outbox.append((peer, Message(kind, self.term if term is None else term, **fields)))

    def tick(self):
        self.elapsed += 1
        if self.role is Role.LEADER:
            if self.elapsed >= HEARTBEAT_TICKS:
                self.elapsed = 0
                self.broadcast()
        elif self.elapsed >= self.timeout:
            self.reset(Role.PRECANDIDATE)
            self.canvass("PreVote", self.term + 1)

    def canvass(self, kind, term):
        for peer in self.peers:
            self.send(peer, kind, term, index=len(self.log), log_term=self.term_at(len(self.log)))
        self.tally()

    def tally(self):
        if len(self.ballots) < self.quorum:
            return
        if self.role is Role.PRECANDIDATE:
            self.reset(Role.CANDIDATE)
            self.term, self.vote, self.dirty = self.term + 1, self.me, True
            self.canvass("RequestVote", self.term)
        else:
            self.reset(Role.LEADER)
            self.leader = self.me
            self.progress = {peer: Progress(len(self.log) + 1) for peer in self.peers}
            self.append(None)

    def propose(self, command):
        if self.role is not Role.LEADER:
            raise NotLeaderError("not leader")
        self.writes[len(self.log) + 1] = command
        self.append(command)

    def read(self, request):
        if self.role is not Role.LEADER:
            raise NotLeaderError("not leader")
        self.round += 1
        self.reads.append((self.round, request))
        self.broadcast()
        self.serve_reads()

    def append(self, command):
        self.log.append([self.term, command])
        self.dirty = True
        self.advance()
        self.broadcast()

    def broadcast(self):
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        before = self.progress[peer].next - 1
        fields = {"index": before, "log_term": self.term_at(before), "entries": self.log[before:]}
        self.send(peer, "AppendEntries", commit=self.commit, round=self.round, **fields)

    def step(self, sender, m):
        # These two carry a term that nobody has started yet.
        hypothetical = m.type == "PreVote" or (m.type == "PreVoteResponse" and m.grant)
        if m.term > self.term and not hypothetical:
            self.term, self.vote, self.dirty = m.term, None, True
            if self.role is not Role.FOLLOWER:
                self.reset(Role.FOLLOWER)
            self.leader = None
        elif m.term < self.term:
            if m.type in ("AppendEntries", "RequestVote", "PreVote"):
                self.send(sender, m.type + "Response")
            return
        if m.type in ("PreVote", "RequestVote"):
            self.on_canvass(sender, m)
        elif m.type == "AppendEntries":
            self.on_entries(sender, m)
        elif m.type == "AppendEntriesResponse":
            if self.role is Role.LEADER:
                self.on_acknowledgement(sender, m)
        elif m.grant and (m.type, self.role, m.term) in (
            ("PreVoteResponse", Role.PRECANDIDATE, self.term + 1),
            ("RequestVoteResponse", Role.CANDIDATE, self.term),
        ):
            self.ballots.add(sender)
            self.tally()

    def on_canvass(self, sender, m):
        fresh = (m.log_term, m.index) >= (self.term_at(len(self.log)), len(self.log))
        if m.type == "PreVote":
            has_leader = self.leader is not None and self.elapsed < ELECTION_TICKS - 1
            grant = fresh and m.term > self.term and not has_leader
            self.send(sender, "PreVoteResponse", m.term if grant else self.term, grant=grant)
            return
        grant = fresh and self.vote in (None, sender)
        if grant:
            self.vote, self.dirty, self.elapsed = sender, True, 0
        self.send(sender, "RequestVoteResponse", grant=grant)

    def on_entries(self, sender, m):
        self.reset(Role.FOLLOWER)
        self.leader = sender
        if m.index > len(self.log) or self.term_at(m.index) != m.log_term:
            self.send(sender, "AppendEntriesResponse", index=min(m.index - 1, len(self.log)), round=m.round)
            return
        for index, entry in enumerate(m.entries, m.index + 1):
            if index > len(self.log) or self.term_at(index) != entry[0]:
                self.log[index - 1 :] = [entry]
                self.dirty = True
        last = m.index + len(m.entries)
        self.apply_up_to(min(m.commit, last))
        self.send(sender, "AppendEntriesResponse", index=last, grant=True, round=m.round)

    def on_acknowledgement(self, sender, m):
        progress = self.progress[sender]
        progress.round = max(progress.round, m.round)
        if m.grant:
            progress.match = max(progress.match, m.index)
            progress.next = progress.match + 1
            self.advance()
        elif progress.match <= m.index < progress.next - 1:
            progress.next = m.index + 1
            self.replicate(sender)
        self.serve_reads()

    def advance(self):
        stored = sorted([len(self.log), *(p.match for p in self.progress.values())])[-self.quorum]
        if self.term_at(stored) == self.term:
            self.apply_up_to(stored)

    def apply_up_to(self, index):
        self.commit = max(self.commit, index)
        while self.applied < self.commit:
            self.applied += 1
            command = self.log[self.applied - 1][1]
            if command is not None:
                self.value = command
            if self.applied in self.writes:
                self.answers.append({"command": self.writes.pop(self.applied)})

    def serve_reads(self):
        if self.term_at(self.commit) != self.term:
            return
        confirmed = sorted([self.round, *(p.round for p in self.progress.values())])[-self.quorum]
        while self.reads and self.reads[0][0] <= confirmed:
            self.answers.append({"read": self.reads.pop(0)[1], "value": self.value})
