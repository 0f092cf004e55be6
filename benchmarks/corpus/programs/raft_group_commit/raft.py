"""An asyncio Raft over UDP. The leader queues commands, and writes each group with one fsync."""

import asyncio
import json
import os
import random
from pathlib import Path

PORT = 7000
ELECTION_S = (0.3, 0.6)
HEARTBEAT_S = 0.1
GROUP_COMMIT_S = 0.005
MAX_BATCH = 8


class Journal:
    """An append-only file of JSON records. Each record is a vote, an entry or a truncation."""

    def __init__(self, path):
        self.term, self.vote, self.entries = 0, None, []
        for line in path.read_text().splitlines(keepends=True) if path.exists() else []:
            if line.endswith("\n"):
                self.replay(*json.loads(line))
        # Rewriting the file drops dead records, and makes everything that was just read durable.
        fresh = path.with_suffix(".new")
        self.file = fresh.open("w")
        self.write([["vote", self.term, self.vote]] + [["entry", *entry] for entry in self.entries])
        fresh.replace(path)
        folder = os.open(path.parent, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)
        self.unwritten, self.synced = [], len(self.entries)

    def replay(self, kind, *fields):
        if kind == "vote":
            self.term, self.vote = fields
        elif kind == "entry":
            self.entries.append(fields)
        else:
            del self.entries[fields[0] :]

    def write(self, records):
        try:
            self.file.write("".join(json.dumps(record) + "\n" for record in records))
            self.file.flush()
            os.fsync(self.file.fileno())
        except OSError:
            os._exit(1)

    def set_vote(self, term, vote):
        self.write([["vote", term, vote]])
        self.term, self.vote = term, vote

    def append(self, entries):
        self.entries.extend(entries)
        self.unwritten.extend(["entry", *entry] for entry in entries)

    def truncate(self, length):
        del self.entries[length:]
        self.unwritten.append(["truncate", length])

    def sync(self):
        if self.unwritten:
            self.write(self.unwritten)
        self.unwritten, self.synced = [], len(self.entries)

    def term_at(self, index):
        return self.entries[index - 1][0] if index else 0


class Raft(asyncio.DatagramProtocol):
    def __init__(self, name, names):
        self.name = name
        self.peers = [peer for peer in names if peer != name]
        self.quorum = len(names) // 2 + 1
        self.journal = Journal(Path("journal.log"))
        self.role, self.commit = "follower", 0
        self.votes, self.next_index, self.match_index = set(), {}, {}
        self.timer = self.flusher = self.transport = None

    @classmethod
    async def start(cls, name, names):
        loop = asyncio.get_running_loop()
        _, raft = await loop.create_datagram_endpoint(lambda: cls(name, names), local_addr=(name, PORT))
        return raft

    def connection_made(self, transport):
        self.transport = transport
        self.reset_election_timer()

    def send(self, peer, kind, **fields):
        message = {"type": kind, "sender": self.name, "term": self.journal.term, **fields}
        self.transport.sendto(json.dumps(message).encode(), (peer, PORT))

    def set_timer(self, seconds, callback):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(seconds, callback)

    def reset_election_timer(self):
        self.set_timer(random.uniform(*ELECTION_S), self.campaign)

    def campaign(self):
        self.journal.set_vote(self.journal.term + 1, self.name)
        self.role, self.votes = "candidate", set()
        self.reset_election_timer()
        last = len(self.journal.entries)
        for peer in self.peers:
            self.send(peer, "RequestVote", index=last, log_term=self.journal.term_at(last))
        self.add_vote(self.name)

    def add_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) < self.quorum:
            return
        self.role = "leader"
        self.next_index = dict.fromkeys(self.peers, len(self.journal.entries) + 1)
        self.match_index = dict.fromkeys(self.peers, 0)
        self.journal.append([(self.journal.term, None)])
        self.journal.sync()
        self.advance_commit()
        self.heartbeat()

    def heartbeat(self):
        self.set_timer(HEARTBEAT_S, self.heartbeat)
        for peer in self.peers:
            self.replicate(peer)

    def submit(self, command):
        """Queue a command for the next group. The followers may write it before the leader does."""
        if self.role != "leader":
            return False
        self.journal.append([(self.journal.term, command)])
        if self.flusher is None:
            self.flusher = asyncio.get_running_loop().call_later(GROUP_COMMIT_S, self.flush_group)
        for peer in self.peers:
            if self.next_index[peer] == len(self.journal.entries):
                self.replicate(peer)
        return True

    def flush_group(self):
        self.flusher = None
        self.journal.sync()
        if self.role == "leader":
            self.advance_commit()

    def replicate(self, peer):
        previous = self.next_index[peer] - 1
        self.send(
            peer,
            "AppendEntries",
            index=previous,
            log_term=self.journal.term_at(previous),
            entries=self.journal.entries[previous : previous + MAX_BATCH],
            commit=self.commit,
        )

    def advance_commit(self):
        stored = sorted([self.journal.synced, *self.match_index.values()])
        index = stored[-self.quorum]
        if index > self.commit and self.journal.term_at(index) == self.journal.term:
            self.commit = index

    def datagram_received(self, data, address):
        message = json.loads(data)
        sender = message["sender"]
        if message["term"] > self.journal.term:
            self.journal.sync()
            self.journal.set_vote(message["term"], None)
            if self.role == "leader":
                self.reset_election_timer()
            self.role = "follower"
        current = message["term"] == self.journal.term
        match message["type"]:
            case "RequestVote":
                self.send(sender, "RequestVoteResponse", grant=current and self.consider(sender, message))
            case "RequestVoteResponse" if current and self.role == "candidate" and message["grant"]:
                self.add_vote(sender)
            case "AppendEntries" if current:
                self.on_append(sender, message)
            case "AppendEntries":
                self.send(sender, "AppendEntriesResponse", grant=False, index=len(self.journal.entries))
            case "AppendEntriesResponse" if current and self.role == "leader":
                self.on_append_response(sender, message)

    def consider(self, candidate, message):
        last = len(self.journal.entries)
        if (message["log_term"], message["index"]) < (self.journal.term_at(last), last):
            return False
        if self.journal.vote not in (None, candidate):
            return False
        self.journal.set_vote(self.journal.term, candidate)
        self.reset_election_timer()
        return True

    def on_append(self, leader, message):
        self.role = "follower"
        self.reset_election_timer()
        journal, index = self.journal, message["index"]
        if index > len(journal.entries) or journal.term_at(index) != message["log_term"]:
            self.send(leader, "AppendEntriesResponse", grant=False, index=min(index - 1, len(journal.entries)))
            return
        for term, command in message["entries"]:
            if index < len(journal.entries) and journal.term_at(index + 1) != term:
                journal.truncate(index)
            if index == len(journal.entries):
                journal.append([(term, command)])
            index += 1
        journal.sync()
        self.commit = max(self.commit, min(message["commit"], index))
        self.send(leader, "AppendEntriesResponse", grant=True, index=index)

    def on_append_response(self, peer, message):
        before = self.next_index[peer]
        if message["grant"]:
            self.match_index[peer] = max(self.match_index[peer], message["index"])
            self.next_index[peer] = max(before, message["index"] + 1)
            self.advance_commit()
        else:
            self.next_index[peer] = max(self.match_index[peer], min(before - 1, message["index"])) + 1
        if before != self.next_index[peer] <= len(self.journal.entries):
            self.replicate(peer)
