"""A Raft on ticks, with snapshots, and with reads that a round of messages confirms. An entry is [term, value]."""

import random

import journal

HEARTBEAT_TICKS = 2
ELECTION_TICKS = (10, 19)
BATCH = 8


class Replica:
    def __init__(self, name, names, send, answer):
        self.name, self.send, self.answer = name, send, answer
        self.peers = [other for other in names if other != name]
        self.quorum = len(names) // 2 + 1
        self.term, self.vote, self.snapshot, self.log = journal.recover()
        self.commit = self.snapshot["index"]
        self.values = list(self.snapshot["values"])
        self.become_follower()
        self.reset_timer()

    @property
    def base(self):
        return self.snapshot["index"]

    @property
    def last(self):
        return self.base + len(self.log)

    def term_at(self, index):
        return self.snapshot["term"] if index == self.base else self.log[index - self.base - 1][0]

    def tell(self, peer, kind, **fields):
        self.send(peer, {"type": kind, "term": self.term, **fields})

    def reset_timer(self):
        self.ticks_left = random.randint(*ELECTION_TICKS)

    def store_vote(self, term, vote):
        journal.append(["vote", term, vote])
        self.term, self.vote = term, vote

    def become_follower(self):
        self.role = "follower"
        self.votes, self.next, self.match = set(), {}, {}
        self.writes, self.reads, self.round, self.confirmed = set(), [], 0, {}

    def tick(self):
        self.ticks_left -= 1
        if self.ticks_left > 0:
            return
        if self.role == "leader":
            self.ticks_left = HEARTBEAT_TICKS
            self.broadcast()
            if self.reads:
                self.ask_for_confirmation()
        else:
            self.campaign()

    def receive(self, sender, message):
        if message["term"] > self.term:
            self.store_vote(message["term"], None)
            if self.role == "leader":
                self.reset_timer()
            self.become_follower()
        if message["term"] < self.term:
            if message["type"] in ("AppendEntries", "InstallSnapshot"):
                self.tell(sender, "AppendEntriesResponse", grant=False, index=self.last)
            return
        handler = {
            "RequestVote": self.on_vote_request,
            "RequestVoteResponse": self.on_vote,
            "AppendEntries": self.on_entries,
            "AppendEntriesResponse": self.on_progress,
            "InstallSnapshot": self.on_snapshot,
            "InstallSnapshotResponse": self.on_progress,
            "ReadQuorum": self.on_read_quorum,
            "ReadQuorumResponse": self.on_confirmation,
        }[message["type"]]
        handler(sender, message)

    # Elections

    def campaign(self):
        self.store_vote(self.term + 1, self.name)
        self.role, self.votes = "candidate", {self.name}
        self.reset_timer()
        for peer in self.peers:
            self.tell(peer, "RequestVote", index=self.last, log_term=self.term_at(self.last))
        self.count_votes()

    def on_vote_request(self, sender, message):
        up_to_date = (message["log_term"], message["index"]) >= (self.term_at(self.last), self.last)
        grant = up_to_date and self.vote in (None, sender)
        if grant:
            self.store_vote(self.term, sender)
            self.reset_timer()
        self.tell(sender, "RequestVoteResponse", grant=grant)

    def on_vote(self, sender, message):
        if self.role == "candidate" and message["grant"]:
            self.votes.add(sender)
            self.count_votes()

    def count_votes(self):
        if len(self.votes) >= self.quorum:
            self.role, self.ticks_left = "leader", HEARTBEAT_TICKS
            self.next = dict.fromkeys(self.peers, self.last + 1)
            self.match = dict.fromkeys(self.peers, 0)
            self.confirmed = dict.fromkeys(self.peers, 0)
            self.add_entry(None)

    # The leader

    def write(self, value):
        if self.role != "leader":
            self.answer({"refused": value})
            return
        self.writes.add(self.last + 1)
        self.add_entry(value)

    def add_entry(self, value):
        self.store_entries(self.last + 1, [[self.term, value]])
        self.broadcast()
        self.advance_commit()

    def broadcast(self):
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        previous = self.next[peer] - 1
        if previous < self.base:
            self.tell(peer, "InstallSnapshot", index=self.base, snapshot=self.snapshot)
            return
        entries = self.log[previous - self.base :][:BATCH]
        log_term = self.term_at(previous)
        self.tell(peer, "AppendEntries", index=previous, log_term=log_term, entries=entries, commit=self.commit)

    def on_progress(self, sender, message):
        if self.role != "leader":
            return
        before = self.next[sender]
        if message["grant"]:
            self.match[sender] = max(self.match[sender], message["index"])
            self.next[sender] = max(before, self.match[sender] + 1)
            self.advance_commit()
        else:
            self.next[sender] = max(self.match[sender] + 1, min(before, message["index"] + 1))
        if before != self.next[sender] <= self.last:
            self.replicate(sender)

    def advance_commit(self):
        stored = sorted([self.last, *self.match.values()])[-self.quorum]
        if stored > self.commit and self.term_at(stored) == self.term:
            self.commit_through(stored)
            self.answer_reads()

    def commit_through(self, index):
        while self.commit < index:
            self.commit += 1
            value = self.log[self.commit - self.base - 1][1]
            if value is not None:
                self.values.append(value)
            if self.commit in self.writes:
                self.writes.remove(self.commit)
                self.answer({"written": value})

    # Reads

    def read(self, request):
        if self.role != "leader":
            self.answer({"refused": request})
            return
        self.round += 1
        self.reads.append((self.round, request))
        self.ask_for_confirmation()
        self.answer_reads()

    def ask_for_confirmation(self):
        for peer in self.peers:
            self.tell(peer, "ReadQuorum", round=self.round, committed=min(self.commit, self.match[peer]))

    def on_read_quorum(self, sender, message):
        self.follow()
        self.commit_through(min(message["committed"], self.last))
        self.tell(sender, "ReadQuorumResponse", round=message["round"])

    def on_confirmation(self, sender, message):
        if self.role == "leader":
            self.confirmed[sender] = max(self.confirmed[sender], message["round"])
            self.answer_reads()

    def answer_reads(self):
        if self.term_at(self.commit) != self.term:
            return
        confirmed_round = sorted([self.round, *self.confirmed.values()])[-self.quorum]
        while self.reads and self.reads[0][0] <= confirmed_round:
            _, request = self.reads.pop(0)
            self.answer({"read": request, "value": self.values[-1] if self.values else None})

    # The follower

    def follow(self):
        self.become_follower()
        self.reset_timer()

    def store_entries(self, first_index, entries):
        journal.append(*journal.entry_records(first_index, entries))
        self.log[first_index - self.base - 1 :] = entries

    def has(self, index, term):
        return index <= self.base or (index <= self.last and self.term_at(index) == term)

    def on_entries(self, sender, message):
        self.follow()
        previous, entries = message["index"], message["entries"]
        if not self.has(previous, message["log_term"]):
            self.tell(sender, "AppendEntriesResponse", grant=False, index=min(self.last, previous - 1))
            return
        for offset, (term, _) in enumerate(entries):
            if not self.has(previous + 1 + offset, term):
                self.store_entries(previous + 1 + offset, entries[offset:])
                break
        matched = previous + len(entries)
        self.commit_through(min(message["commit"], matched))
        self.tell(sender, "AppendEntriesResponse", grant=True, index=matched)

    # Snapshots

    def compact(self):
        if self.commit > self.base:
            snapshot = {"index": self.commit, "term": self.term_at(self.commit), "values": list(self.values)}
            journal.append(["compacted", snapshot])
            self.snapshot, self.log = snapshot, self.log[self.commit - self.base :]

    def on_snapshot(self, sender, message):
        self.follow()
        snapshot = message["snapshot"]
        if self.has(snapshot["index"], snapshot["term"]):
            self.commit_through(snapshot["index"])
        else:
            journal.append(["installed", snapshot])
            self.snapshot, self.log = snapshot, []
            self.commit, self.values = snapshot["index"], list(snapshot["values"])
        self.tell(sender, "InstallSnapshotResponse", grant=True, index=snapshot["index"])
