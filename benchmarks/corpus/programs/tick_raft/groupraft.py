"""A correct Raft with a register as its state machine.

It has typed messages, a write-ahead log, group commit, a no-op entry, fast backtracking, pre-vote, a quorum check,
snapshots, ReadIndex and leadership transfer. It knows nothing of raftframe.
"""

import enum
import json
import os
import random
from dataclasses import dataclass

ELECTION, HEARTBEAT = 10, 2  # in ticks


class Role(enum.Enum):
    FOLLOWER = 1
    PRECANDIDATE = 2
    CANDIDATE = 3
    LEADER = 4


class NotLeader(Exception):
    pass


@dataclass(frozen=True)
class Entry:
    term: int
    command: int | None


@dataclass(frozen=True)
class PreVote:
    term: int
    last_log_index: int
    last_log_term: int


@dataclass(frozen=True)
class PreVoteReply:
    term: int
    vote_granted: bool


@dataclass(frozen=True)
class RequestVote:
    term: int
    last_log_index: int
    last_log_term: int
    forced: bool


@dataclass(frozen=True)
class VoteReply:
    term: int
    vote_granted: bool


@dataclass(frozen=True)
class AppendEntries:
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: tuple
    leader_commit: int
    round: int


@dataclass(frozen=True)
class AppendReply:
    term: int
    success: bool
    match_index: int = 0
    conflict_term: int | None = None
    conflict_index: int = 0
    round: int = 0


@dataclass(frozen=True)
class InstallSnapshot:
    term: int
    last_included_index: int
    last_included_term: int
    value: int | None
    round: int


@dataclass(frozen=True)
class TimeoutNow:
    term: int


def replace_file(path, lines):
    with open(path + ".tmp", "w") as file:
        file.write("".join(json.dumps(line) + "\n" for line in lines))
        file.flush()
        os.fsync(file.fileno())
    os.replace(path + ".tmp", path)
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def read_lines(path):
    if not os.path.exists(path):
        return []
    with open(path) as file:
        return [json.loads(line) for line in file if line.endswith("\n")]  # a crash can tear the last record


class Storage:
    """The term and the vote, the snapshot, and the log after it."""

    def __init__(self):
        self.term, self.vote = (read_lines("meta") or [(0, None)])[0]
        header, *records = read_lines("wal") or [None]
        self.base, self.base_term = header or (0, 0)
        self.entries = []
        for index, term, command in records:
            self.entries[index - self.base - 1 :] = [Entry(term, command)]
        index, term, self.value = (read_lines("snapshot") or [(0, 0, None)])[0]
        self.rebase(*max((index, term), (self.base, self.base_term)))  # this syncs what an earlier life has not

    @property
    def last(self):
        return self.base + len(self.entries)

    def term_at(self, index):
        if not self.base <= index <= self.last:
            return None
        return self.base_term if index == self.base else self.entries[index - self.base - 1].term

    def after(self, index):
        return self.entries[index - self.base :]

    def set_vote(self, term, vote):
        if (term, vote) != (self.term, self.vote):
            replace_file("meta", [(term, vote)])
            self.term, self.vote = term, vote

    def write(self, first, entries):
        """Replace the log from the index *first* on."""
        with open("wal", "a") as file:
            file.write("".join(json.dumps((i, e.term, e.command)) + "\n" for i, e in enumerate(entries, first)))
            file.flush()
            os.fsync(file.fileno())  # the log
        self.entries[first - self.base - 1 :] = entries

    def save_snapshot(self, index, term, value):
        replace_file("snapshot", [(index, term, value)])
        self.rebase(index, term)
        self.value = value

    def rebase(self, index, term):
        kept = self.after(index) if self.term_at(index) == term else []
        replace_file("wal", [(index, term), *((i, e.term, e.command) for i, e in enumerate(kept, index + 1))])
        self.base, self.base_term, self.entries = index, term, kept


class Raft:
    def __init__(self, me, cluster, send, answer, max_batch=8):
        self.me, self.peers = me, [name for name in cluster if name != me]
        self.send, self.answer, self.max_batch = send, answer, max_batch
        self.disk = Storage()
        self.commit_index = self.last_applied = self.disk.base
        self.value = self.disk.value
        self.next_index, self.match_index = {}, {}
        self.role = Role.FOLLOWER
        self.forget_duties()
        self.leader = None
        self.reset_timer()

    def forget_duties(self):
        self.votes, self.active = [], []
        self.queue, self.waiting, self.reads = [], {}, []
        self.round, self.acked_round, self.since_beat, self.heir = 0, {}, 0, None

    def reset_timer(self):
        self.elapsed, self.patience = 0, random.randint(ELECTION + 1, 2 * ELECTION - 1)

    def is_quorum(self, others):
        return 2 * (len(others) + 1) > len(self.peers) + 1

    # Inputs

    def tick(self):
        self.elapsed += 1
        if self.role is not Role.LEADER:
            if self.elapsed >= self.patience:
                self.start_prevote()
            return
        if self.elapsed >= ELECTION:
            if not self.is_quorum(self.active):
                self.step_down(self.disk.term)
                return
            self.elapsed, self.active, self.heir = 0, [], None
        self.since_beat += 1
        if self.since_beat >= HEARTBEAT:
            self.flush_queue()

    def submit(self, command):
        if self.role is not Role.LEADER or self.heir is not None:
            raise NotLeader(f"{self.me} is not leader")
        self.queue.append(command)
        if self.commit_index == self.disk.last:  # otherwise it joins the next group
            self.flush_queue()

    def read(self, number):
        if self.role is not Role.LEADER:
            raise NotLeader(f"{self.me} is not leader")
        self.round += 1
        self.reads.append((number, self.round))
        self.broadcast()
        self.serve_reads()

    def compact(self):
        if self.last_applied > self.disk.base:
            self.disk.save_snapshot(self.last_applied, self.disk.term_at(self.last_applied), self.value)

    def transfer(self, heir):
        if self.role is not Role.LEADER:
            raise NotLeader(f"{self.me} is not leader")
        if heir in self.peers and self.heir is None:
            self.flush_queue()
            self.heir, self.elapsed = heir, 0
            self.hand_over(heir)

    def receive(self, sender, message):
        term = self.disk.term
        if isinstance(message, PreVote):
            self.on_prevote(sender, message)
        elif isinstance(message, PreVoteReply) and message.vote_granted:
            self.on_prevote_granted(sender, message)
        elif isinstance(message, RequestVote) and self.trusts_leader() and not message.forced:
            pass
        elif message.term < term:
            if isinstance(message, AppendEntries | InstallSnapshot):
                self.send(sender, AppendReply(term, False))
            elif isinstance(message, RequestVote):
                self.send(sender, VoteReply(term, False))
        else:
            if message.term > term:
                self.step_down(message.term)
            self.dispatch(sender, message)

    def dispatch(self, sender, message):
        match message:
            case RequestVote():
                self.on_request_vote(sender, message)
            case VoteReply(vote_granted=True) if self.role is Role.CANDIDATE:
                self.count_vote(sender)
            case AppendEntries():
                self.follow(sender)
                self.on_append(sender, message)
            case InstallSnapshot():
                self.follow(sender)
                self.on_snapshot(sender, message)
            case AppendReply() if self.role is Role.LEADER:
                self.on_append_reply(sender, message)
            case TimeoutNow() if self.role is not Role.LEADER:
                self.start_election(forced=True)

    # Elections

    def step_down(self, term):
        if term > self.disk.term:
            self.disk.set_vote(term, None)
        if self.role is Role.LEADER:
            self.reset_timer()
        self.role, self.leader = Role.FOLLOWER, None
        self.forget_duties()

    def follow(self, leader):
        self.step_down(self.disk.term)
        self.leader = leader
        self.reset_timer()

    def trusts_leader(self):
        return self.leader is not None and self.elapsed < ELECTION

    def is_fresh(self, request):
        own = self.disk.term_at(self.disk.last), self.disk.last
        return (request.last_log_term, request.last_log_index) >= own

    def start_prevote(self):
        self.role, self.leader, self.votes = Role.PRECANDIDATE, None, []
        self.reset_timer()
        for peer in self.peers:
            self.send(peer, PreVote(self.disk.term + 1, self.disk.last, self.disk.term_at(self.disk.last)))
        if self.is_quorum(self.votes):
            self.start_election(forced=False)

    def on_prevote(self, sender, request):
        granted = request.term > self.disk.term and self.is_fresh(request) and not self.trusts_leader()
        self.send(sender, PreVoteReply(request.term if granted else self.disk.term, granted))

    def on_prevote_granted(self, sender, reply):
        if self.role is Role.PRECANDIDATE and reply.term == self.disk.term + 1 and sender not in self.votes:
            self.votes.append(sender)
            if self.is_quorum(self.votes):
                self.start_election(forced=False)

    def start_election(self, forced):
        self.disk.set_vote(self.disk.term + 1, self.me)
        self.role, self.leader, self.votes = Role.CANDIDATE, None, []
        self.reset_timer()
        for peer in self.peers:
            self.send(peer, RequestVote(self.disk.term, self.disk.last, self.disk.term_at(self.disk.last), forced))
        if self.is_quorum(self.votes):
            self.become_leader()

    def on_request_vote(self, sender, request):
        granted = self.disk.vote in (None, sender) and self.is_fresh(request)
        if granted:
            self.disk.set_vote(self.disk.term, sender)
            self.reset_timer()
        self.send(sender, VoteReply(self.disk.term, granted))

    def count_vote(self, sender):
        if sender not in self.votes:
            self.votes.append(sender)
        if self.is_quorum(self.votes):
            self.become_leader()

    def become_leader(self):
        self.role, self.leader, self.elapsed = Role.LEADER, self.me, 0
        self.next_index = dict.fromkeys(self.peers, self.disk.last + 1)
        self.match_index = dict.fromkeys(self.peers, 0)
        self.queue = [None]
        self.flush_queue()

    def hand_over(self, peer):
        if peer == self.heir and self.match_index[peer] == self.disk.last:
            self.send(peer, TimeoutNow(self.disk.term))

    # The leader

    def flush_queue(self):
        group, self.queue, first = self.queue, [], self.disk.last + 1
        if group:
            self.disk.write(first, [Entry(self.disk.term, command) for command in group])
            self.waiting.update(enumerate(group, first))
        self.broadcast()
        self.advance_commit()

    def broadcast(self):
        self.since_beat = 0
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        disk, previous = self.disk, self.next_index[peer] - 1
        if previous < disk.base:
            self.send(peer, InstallSnapshot(disk.term, disk.base, disk.base_term, disk.value, self.round))
            return
        batch = tuple(disk.after(previous)[: self.max_batch])
        self.send(
            peer, AppendEntries(disk.term, previous, disk.term_at(previous), batch, self.commit_index, self.round)
        )

    def on_append_reply(self, peer, reply):
        if peer not in self.active:
            self.active.append(peer)
        self.acked_round[peer] = max(self.acked_round.get(peer, 0), reply.round)
        before = self.next_index[peer]
        if reply.success:
            self.match_index[peer] = max(self.match_index[peer], reply.match_index)
            self.next_index[peer] = max(before, self.match_index[peer] + 1)
            self.hand_over(peer)
        elif reply.conflict_index:
            self.next_index[peer] = max(self.match_index[peer] + 1, min(before, self.resume_point(reply)))
        if before != self.next_index[peer] <= self.disk.last:
            self.replicate(peer)
        self.advance_commit()

    def resume_point(self, reply):
        for index in range(self.disk.last, self.disk.base, -1):
            if self.disk.term_at(index) == reply.conflict_term:
                return index + 1
        return reply.conflict_index

    def advance_commit(self):
        held = sorted([self.disk.last, *self.match_index.values()], reverse=True)[(len(self.peers) + 1) // 2]
        if held > self.commit_index and self.disk.term_at(held) == self.disk.term:
            self.commit(held)
            if self.queue and held == self.disk.last:
                self.flush_queue()
        self.serve_reads()

    def serve_reads(self):
        if self.disk.term_at(self.commit_index) != self.disk.term:
            return
        while self.reads and self.is_quorum([p for p, seen in self.acked_round.items() if seen >= self.reads[0][1]]):
            self.answer({"read": self.reads.pop(0)[0], "value": self.value})

    # The follower

    def on_append(self, leader, request):
        disk, previous, entries = self.disk, request.prev_log_index, list(request.entries)
        if previous < disk.base:
            self.send(leader, AppendReply(disk.term, True, self.commit_index, round=request.round))
            return
        found = disk.term_at(previous)
        if found != request.prev_log_term:
            first = min(previous, disk.last + 1)
            while found is not None and first - 1 > disk.base and disk.term_at(first - 1) == found:
                first -= 1
            self.send(leader, AppendReply(disk.term, False, 0, found, first, request.round))
            return
        matched = previous + len(entries)
        while entries and disk.term_at(previous + 1) == entries[0].term:
            previous, entries = previous + 1, entries[1:]
        if entries:
            disk.write(previous + 1, entries)
        self.commit(min(request.leader_commit, matched))
        self.send(leader, AppendReply(disk.term, True, matched, round=request.round))

    def on_snapshot(self, leader, request):
        index = request.last_included_index
        if index > self.commit_index:
            self.disk.save_snapshot(index, request.last_included_term, request.value)
            self.commit_index = self.last_applied = index
            self.value = request.value
        self.send(leader, AppendReply(self.disk.term, True, index, round=request.round))

    def commit(self, index):
        self.commit_index = max(self.commit_index, index)
        while self.last_applied < self.commit_index:
            command = self.disk.after(self.last_applied)[0].command
            self.last_applied += 1
            if command is not None:
                self.value = command
            if self.waiting.pop(self.last_applied, None) is not None:
                self.answer({"command": command})
