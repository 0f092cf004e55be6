"""A replicated register on Raft, with pre-vote and read index. Its host calls `poll` every few milliseconds."""

import enum
import os
import pickle
import random
import time
from pathlib import Path

ELECTION_S = 1.0
HEARTBEAT_S = 0.2


class Role(enum.Enum):
    FOLLOWER = 1
    PRECANDIDATE = 2
    CANDIDATE = 3
    LEADER = 4


class Progress:
    def __init__(self, next_index):
        self.next_index, self.match_index, self.round = next_index, 0, 0


def write_atomically(path, value):
    with path.with_suffix(".tmp").open("wb") as file:
        file.write(pickle.dumps(value))
        file.flush()
        os.fsync(file.fileno())
    path.with_suffix(".tmp").replace(path)
    folder = os.open(path.parent, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


class Register:
    def __init__(self, name, names, send, respond):
        self.name, self.send, self.respond = name, send, respond
        self.others = [other for other in names if other != name]
        self.majority = len(names) // 2 + 1
        self.path = Path(f"{name}.state")
        self.term, self.vote, self.log = pickle.loads(self.path.read_bytes()) if self.path.exists() else (0, None, [])
        self.persist()
        self.role, self.commit, self.value = Role.FOLLOWER, 0, None
        self.supporters, self.progress, self.reads = set(), {}, []
        self.round = 0
        self.leader_seen_at = None
        self.postpone_election()

    def persist(self):
        write_atomically(self.path, (self.term, self.vote, self.log))

    def postpone_election(self):
        self.deadline = time.monotonic() + ELECTION_S * random.uniform(1, 2)

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def poll(self):
        if time.monotonic() < self.deadline:
            return
        if self.role is Role.LEADER:
            self.start_round()
        else:
            self.role = Role.PRECANDIDATE
            self.canvass("PreVote", self.term + 1)

    def canvass(self, kind, term):
        self.supporters = set()
        self.postpone_election()
        last = len(self.log)
        for other in self.others:
            self.send(other, {"type": kind, "term": term, "index": last, "log_term": self.term_at(last)})
        self.add_supporter(self.name)

    def add_supporter(self, name):
        self.supporters.add(name)
        if len(self.supporters) < self.majority:
            return
        if self.role is Role.PRECANDIDATE:
            self.role, self.term, self.vote = Role.CANDIDATE, self.term + 1, self.name
            self.persist()
            self.canvass("RequestVote", self.term)
        else:
            self.role = Role.LEADER
            self.progress = {other: Progress(len(self.log) + 1) for other in self.others}
            self.write(None)

    def step_down(self, term):
        if self.role is Role.LEADER:
            self.postpone_election()
        self.role, self.term, self.vote, self.reads = Role.FOLLOWER, term, None, []
        self.persist()

    def write(self, value):
        if self.role is not Role.LEADER:
            return False
        self.log.append((self.term, value))
        self.persist()
        self.start_round()
        return True

    def read(self, request):
        """Answer once a majority has acknowledged a round that began after this call."""
        if self.role is not Role.LEADER:
            return False
        self.reads.append((self.round + 1, request))
        self.start_round()
        return True

    def start_round(self):
        self.round += 1
        self.deadline = time.monotonic() + HEARTBEAT_S
        for other in self.others:
            self.send_entries(other)
        self.make_progress()

    def send_entries(self, other):
        index = self.progress[other].next_index - 1
        message = {"type": "AppendEntries", "term": self.term, "round": self.round, "commit": self.commit}
        self.send(other, message | {"index": index, "log_term": self.term_at(index), "entries": self.log[index:]})

    def make_progress(self):
        stored = sorted([len(self.log)] + [each.match_index for each in self.progress.values()])[-self.majority]
        if self.term_at(stored) == self.term:
            self.apply_until(stored)
        if self.term_at(self.commit) != self.term:
            return
        confirmed = sorted([self.round] + [each.round for each in self.progress.values()])[-self.majority]
        while self.reads and self.reads[0][0] <= confirmed:
            _, request = self.reads.pop(0)
            self.respond({"read": request, "value": self.value})

    def apply_until(self, index):
        while self.commit < index:
            term, value = self.log[self.commit]
            self.commit += 1
            if value is not None:
                self.value = value
                if self.role is Role.LEADER and term == self.term:
                    self.respond({"command": value})

    def on_message(self, sender, message):
        kind = message["type"]
        # A pre-vote and its grant carry a term that has not begun yet.
        hypothetical = kind == "PreVote" or (kind == "PreVoteResponse" and message["grant"])
        if message["term"] > self.term and not hypothetical:
            self.step_down(message["term"])
        if kind == "PreVote":
            self.on_pre_vote(sender, message)
        elif kind == "RequestVote":
            self.on_request_vote(sender, message)
        elif kind == "AppendEntries":
            self.on_append_entries(sender, message)
        elif kind == "AppendEntriesResponse":
            self.on_acknowledgement(sender, message)
        else:
            self.on_ballot(sender, message)

    def is_up_to_date(self, message):
        return (message["log_term"], message["index"]) >= (self.term_at(len(self.log)), len(self.log))

    def has_live_leader(self):
        if self.role is Role.LEADER:
            return True
        return self.leader_seen_at is not None and time.monotonic() < self.leader_seen_at + ELECTION_S

    def on_pre_vote(self, sender, message):
        grant = message["term"] > self.term and self.is_up_to_date(message) and not self.has_live_leader()
        self.send(sender, {"type": "PreVoteResponse", "term": message["term"] if grant else self.term, "grant": grant})

    def on_request_vote(self, sender, message):
        grant = message["term"] == self.term and self.vote in (None, sender) and self.is_up_to_date(message)
        if grant:
            self.role, self.vote = Role.FOLLOWER, sender
            self.persist()
            self.postpone_election()
        self.send(sender, {"type": "RequestVoteResponse", "term": self.term, "grant": grant})

    def on_ballot(self, sender, message):
        if self.role is Role.PRECANDIDATE:
            counts = message["type"] == "PreVoteResponse" and message["term"] == self.term + 1
        elif self.role is Role.CANDIDATE:
            counts = message["type"] == "RequestVoteResponse" and message["term"] == self.term
        else:
            counts = False
        if counts and message["grant"]:
            self.add_supporter(sender)

    def on_append_entries(self, sender, message):
        response = {"type": "AppendEntriesResponse", "term": self.term, "round": message["round"]}
        if message["term"] < self.term:
            self.send(sender, response | {"grant": False, "index": len(self.log), "round": 0})
            return
        self.role, self.leader_seen_at = Role.FOLLOWER, time.monotonic()
        self.postpone_election()
        index = message["index"]
        if index > len(self.log) or self.term_at(index) != message["log_term"]:
            self.send(sender, response | {"grant": False, "index": min(index - 1, len(self.log))})
            return
        last = index + len(message["entries"])
        if self.log[index:last] != message["entries"]:
            self.log[index:] = message["entries"]
            self.persist()
        self.apply_until(min(message["commit"], last))
        self.send(sender, response | {"grant": True, "index": last})

    def on_acknowledgement(self, sender, message):
        if self.role is not Role.LEADER or message["term"] != self.term:
            return
        progress = self.progress[sender]
        progress.round = max(progress.round, message["round"])
        if message["grant"]:
            progress.match_index = max(progress.match_index, message["index"])
            progress.next_index = progress.match_index + 1
        elif progress.match_index <= message["index"] < progress.next_index - 1:
            progress.next_index = message["index"] + 1
            self.send_entries(sender)
        self.make_progress()
