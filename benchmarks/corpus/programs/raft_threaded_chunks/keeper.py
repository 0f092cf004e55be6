"""A Raft on threads and TCP that sends its snapshots in chunks. One lock guards all of its state."""

import json
import os
import random
import sys
import threading
import time

from links import Links, spawn

HEARTBEAT_S = 0.25
ELECTION_S = (1.0, 2.0)
CHUNK_BYTES = 32
STATE = "keeper.json"


class Keeper:
    def __init__(self, name, names):
        self.name, self.peers = name, [other for other in names if other != name]
        self.majority = len(names) // 2 + 1
        self.changed = threading.Condition()
        self.term, self.vote, self.snapshot, self.log = 0, None, {"index": 0, "term": 0, "values": []}, []
        if STATE in os.listdir():
            with open(STATE) as file:
                self.term, self.vote, self.snapshot, self.log = json.load(file)
        self.persist()  # what was read may not have reached the disk yet
        self.role, self.commit, self.values = "follower", self.base, list(self.snapshot["values"])
        self.votes, self.next, self.match = set(), {}, {}
        self.uploads, self.stalled = {}, set()  # by peer: the snapshot's index and the offset of the chunk in flight
        self.download = None  # the index of the snapshot that is arriving, and its text so far
        self.postpone_election()
        self.links = Links(name, self.peers)
        self.links.start(self.handle)
        spawn(self.keep_time)

    @property
    def base(self):
        return self.snapshot["index"]

    @property
    def last(self):
        return self.base + len(self.log)

    def term_at(self, index):
        return self.log[index - self.base - 1][0] if index > self.base else self.snapshot["term"]

    def holds(self, index, term):
        return index <= self.base or (index <= self.last and self.term_at(index) == term)

    def persist(self):
        try:
            with open(STATE + ".tmp", "w") as file:
                json.dump([self.term, self.vote, self.snapshot, self.log], file)
                file.flush()
                os.fsync(file.fileno())
            os.replace(STATE + ".tmp", STATE)
            folder = os.open(".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError:
            os._exit(1)

    def send(self, peer, kind, **fields):
        self.links.send(peer, {"type": kind, "sender": self.name, "term": self.term, **fields})

    def postpone_election(self):
        self.deadline = time.monotonic() + random.uniform(*ELECTION_S)

    def keep_time(self):
        with self.changed:
            while True:
                remaining_s = self.deadline - time.monotonic()
                if remaining_s > 0:
                    self.changed.wait(remaining_s)
                elif self.role == "leader":
                    self.heartbeat()
                else:
                    self.campaign()

    def handle(self, message):
        with self.changed:
            if message["term"] > self.term:
                if self.role == "leader":
                    self.postpone_election()
                self.role, self.term, self.vote = "follower", message["term"], None
                self.persist()
                self.changed.notify_all()
            if message["term"] == self.term:
                self.dispatch(message["sender"], message)
            elif message["type"] in ("AppendEntries", "Chunk"):
                self.send(message["sender"], "AppendEntriesResponse", grant=False, index=self.last)

    def dispatch(self, sender, message):
        match message["type"], self.role:
            case "RequestVote", _:
                self.on_vote_request(sender, message)
            case "RequestVoteResponse", "candidate" if message["grant"]:
                self.on_vote(sender)
            case "AppendEntries", _:
                self.on_entries(sender, message)
            case "Chunk", _:
                self.on_chunk(sender, message)
            case "AppendEntriesResponse" | "InstallSnapshotResponse", "leader":
                self.on_progress(sender, message)
            case "ChunkResponse", "leader":
                self.on_chunk_response(sender, message)

    # Elections

    def campaign(self):
        self.role, self.term, self.vote, self.votes = "candidate", self.term + 1, self.name, set()
        self.persist()
        self.postpone_election()
        for peer in self.peers:
            self.send(peer, "RequestVote", index=self.last, log_term=self.term_at(self.last))
        self.on_vote(self.name)

    def on_vote_request(self, sender, message):
        up_to_date = (message["log_term"], message["index"]) >= (self.term_at(self.last), self.last)
        grant = up_to_date and self.vote in (None, sender)
        if grant:
            self.vote = sender
            self.persist()
            self.postpone_election()
        self.send(sender, "RequestVoteResponse", grant=grant)

    def on_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.role, self.uploads, self.stalled = "leader", {}, set()
            self.next = dict.fromkeys(self.peers, self.last + 1)
            self.match = dict.fromkeys(self.peers, 0)
            self.deadline = time.monotonic() + HEARTBEAT_S
            self.changed.notify_all()
            self.append(None)

    # The leader

    def put(self, value):
        """Block, and return True if the value is committed, or False if it was refused or its fate is unknown."""
        with self.changed:
            if self.role != "leader":
                return False
            index, term = self.last + 1, self.term
            self.append(value)
            self.changed.wait_for(lambda: self.commit >= index or self.term != term)
            return self.commit >= index and self.term == term

    def append(self, value):
        self.log.append([self.term, value])
        self.persist()
        for peer in self.peers:
            self.replicate(peer)
        self.count_copies()

    def heartbeat(self):
        self.deadline = time.monotonic() + HEARTBEAT_S
        for peer in self.stalled:
            self.uploads.pop(peer, None)  # its chunk has timed out, so the upload starts again
        for peer in self.peers:
            self.replicate(peer)
        self.stalled = set(self.uploads)

    def replicate(self, peer):
        index = self.next[peer] - 1
        if index >= self.base:
            entries, log_term = self.log[index - self.base :], self.term_at(index)
            self.send(peer, "AppendEntries", index=index, log_term=log_term, entries=entries, commit=self.commit)
        elif peer not in self.uploads:
            self.send_chunk(peer, 0)

    def on_progress(self, peer, message):
        index = message["index"]
        if message["grant"] and index > self.match[peer]:
            self.match[peer], self.next[peer] = index, index + 1
            self.uploads.pop(peer, None)
            self.count_copies()
        elif not message["grant"] and self.match[peer] <= index < self.next[peer] - 1:
            self.next[peer] = index + 1
            self.replicate(peer)

    def count_copies(self):
        index = sorted([self.last, *self.match.values()])[-self.majority]
        if index > self.commit and self.term_at(index) == self.term:
            self.apply(index)
            self.changed.notify_all()

    def apply(self, index):
        if index > self.commit:
            entries = self.log[self.commit - self.base : index - self.base]
            self.values += [value for _, value in entries if value is not None]
            self.commit = index

    # The follower

    def on_entries(self, leader, message):
        self.role = "follower"
        self.postpone_election()
        index, entries = message["index"], message["entries"]
        if not self.holds(index, message["log_term"]):
            self.send(leader, "AppendEntriesResponse", grant=False, index=min(index - 1, self.last))
            return
        matched = index + len(entries)
        if index < self.base:
            index, entries = self.base, entries[self.base - index :]
        for position, entry in enumerate(entries, index - self.base):
            if position == len(self.log) or self.log[position][0] != entry[0]:
                self.log[position:] = [entry]
        if entries:
            self.persist()
        self.apply(min(message["commit"], matched))
        self.send(leader, "AppendEntriesResponse", grant=True, index=matched)

    # Snapshots

    def compact(self):
        with self.changed:
            if self.commit > self.base:
                snapshot = {"index": self.commit, "term": self.term_at(self.commit), "values": list(self.values)}
                self.snapshot, self.log = snapshot, self.log[self.commit - self.base :]
                self.persist()

    def send_chunk(self, peer, offset):
        text, end = json.dumps(self.snapshot), offset + CHUNK_BYTES
        self.uploads[peer] = (self.base, offset)
        self.stalled.discard(peer)
        self.send(peer, "Chunk", index=self.base, offset=offset, text=text[offset:end], done=end >= len(text))

    def on_chunk_response(self, peer, message):
        if self.uploads.get(peer) != (message["index"], message["offset"]):
            return
        if message["accepted"] and message["index"] == self.base:
            self.send_chunk(peer, message["offset"] + CHUNK_BYTES)
        else:
            self.stalled.add(peer)

    def on_chunk(self, leader, message):
        self.role = "follower"
        self.postpone_election()
        index, offset = message["index"], message["offset"]
        if index <= self.commit:
            self.send(leader, "InstallSnapshotResponse", grant=True, index=index)
            return
        text = self.download[1] if self.download and self.download[0] == index else ""
        if offset != len(text):
            self.download = None  # the leader will start again
            self.send(leader, "ChunkResponse", index=index, offset=offset, accepted=False)
        elif message["done"]:
            self.install(json.loads(text + message["text"]))
            self.send(leader, "InstallSnapshotResponse", grant=True, index=index)
        else:
            self.download = (index, text + message["text"])
            self.send(leader, "ChunkResponse", index=index, offset=offset, accepted=True)

    def install(self, snapshot):
        index = snapshot["index"]
        self.log = self.log[index - self.base :] if self.holds(index, snapshot["term"]) else []
        self.snapshot, self.download = snapshot, None
        self.commit, self.values = index, list(snapshot["values"])
        self.persist()


if __name__ == "__main__":
    keeper = Keeper(sys.argv[1], sys.argv[2].split(","))
    threading.Event().wait()
