"""Raft with snapshots. The owner supplies `send`, and calls `on_timer` every 50 ms."""

import json
import os
import random
import time
from pathlib import Path

HEARTBEAT = 0.1
PATIENCE = 0.4


def write_atomically(path, value):
    draft = path.with_suffix(".draft")
    with draft.open("w") as out:
        out.write(json.dumps(value))
        out.flush()
        os.fsync(out.fileno())
    draft.replace(path)
    sync_folder(path.parent)


def sync_folder(path):
    folder = os.open(path, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def read_or(path, default):
    return json.loads(path.read_text()) if path.exists() else default


class Log:
    """A snapshot and the entries after it. They share a file, so they always change together."""

    def __init__(self, path):
        self.path = path
        self.base, self.base_term, self.image, self.tail = read_or(path, [0, 0, [], []])

    def save(self):
        write_atomically(self.path, [self.base, self.base_term, self.image, self.tail])

    @property
    def last_index(self):
        return self.base + len(self.tail)

    @property
    def last_term(self):
        return self.tail[-1][0] if self.tail else self.base_term

    def term(self, index):
        if index == self.base:
            return self.base_term
        return self.tail[index - self.base - 1][0] if self.base < index <= self.last_index else None

    def after(self, index):
        return self.tail[index - self.base :]

    def merge(self, prev, entries):
        changed = False
        for index, entry in enumerate(entries, prev + 1):
            if index > self.base and self.term(index) != entry[0]:
                self.tail[index - self.base - 1 :] = [entry]
                changed = True
        if changed:
            self.save()

    def rebase(self, index, term, image):
        self.tail = self.after(index) if self.term(index) == term else []
        self.base, self.base_term, self.image = index, term, list(image)
        self.save()


class Member:
    def __init__(self, name, names, send, folder="."):
        self.name, self.send = name, send
        self.others = sorted(set(names) - {name})
        self.needed = len(names) // 2 + 1
        sync_folder(folder)
        self.ballot_path = Path(folder, "ballot.json")
        self.term, self.voted_for = read_or(self.ballot_path, [0, None])
        self.log = Log(Path(folder, "log.json"))
        self.history = list(self.log.image)
        self.commit = self.log.base
        self.role = "follower"
        self.supporters, self.next, self.match = set(), {}, {}
        self.postpone_election()

    def postpone_election(self):
        self.due = time.monotonic() + PATIENCE * random.uniform(1, 2)

    def set_ballot(self, term, voted_for):
        write_atomically(self.ballot_path, [term, voted_for])
        self.term, self.voted_for = term, voted_for

    def tell(self, other, kind, **fields):
        self.send(other, dict(type=kind, term=self.term, **fields))

    def on_timer(self):
        if time.monotonic() < self.due:
            return
        if self.role == "leader":
            self.update_all()
            return
        self.set_ballot(self.term + 1, self.name)
        self.role, self.supporters = "candidate", set()
        self.postpone_election()
        for other in self.others:
            self.tell(other, "RequestVote", index=self.log.last_index, log_term=self.log.term(self.log.last_index))
        self.gain_support(self.name)

    def on_message(self, sender, message):
        kind = message["type"]
        if message["term"] > self.term:
            self.set_ballot(message["term"], None)
            if self.role == "leader":
                self.postpone_election()
            self.role = "follower"
        if message["term"] < self.term:
            if not kind.endswith("Response"):
                self.tell(sender, kind + "Response", grant=False, index=self.log.last_index)
            return
        match kind:
            case "RequestVote":
                self.consider(sender, message)
            case "RequestVoteResponse" if self.role == "candidate" and message["grant"]:
                self.gain_support(sender)
            case "AppendEntries" | "InstallSnapshot":
                self.role = "follower"
                self.postpone_election()
                grant, index = self.take_entries(message) if kind == "AppendEntries" else self.take_snapshot(message)
                self.tell(sender, kind + "Response", grant=grant, index=index)
            case "AppendEntriesResponse" | "InstallSnapshotResponse" if self.role == "leader":
                self.note_progress(sender, message)

    def consider(self, candidate, message):
        recent = (message["log_term"], message["index"]) >= (self.log.last_term, self.log.last_index)
        grant = recent and self.voted_for in (None, candidate)
        if grant:
            self.set_ballot(self.term, candidate)
            self.postpone_election()
        self.tell(candidate, "RequestVoteResponse", grant=grant)

    def gain_support(self, voter):
        self.supporters.add(voter)
        if len(self.supporters) >= self.needed:
            self.role = "leader"
            self.next = dict.fromkeys(self.others, self.log.last_index + 1)
            self.match = dict.fromkeys(self.others, 0)
            self.propose(None)

    def propose(self, command):
        if self.role != "leader":
            return False
        self.log.merge(self.log.last_index, [[self.term, command]])
        self.try_commit()
        self.update_all()
        return True

    def update_all(self):
        self.due = time.monotonic() + HEARTBEAT
        for other in self.others:
            self.update(other)

    def update(self, other):
        log, prev = self.log, self.next[other] - 1
        if prev < log.base:
            self.tell(other, "InstallSnapshot", index=log.base, log_term=log.base_term, image=log.image)
        else:
            entries = log.after(prev)
            self.tell(other, "AppendEntries", index=prev, log_term=log.term(prev), entries=entries, commit=self.commit)

    def take_entries(self, message):
        prev = message["index"]
        # Whatever the snapshot covers is committed, and so agrees with every leader.
        if prev >= self.log.base and self.log.term(prev) != message["log_term"]:
            return False, min(prev - 1, self.log.last_index)
        self.log.merge(prev, message["entries"])
        end = prev + len(message["entries"])
        self.apply_through(min(end, message["commit"]))
        return True, end

    def take_snapshot(self, message):
        index = message["index"]
        if index > self.commit:
            self.log.rebase(index, message["log_term"], message["image"])
            self.history, self.commit = list(message["image"]), index
        return True, index

    def note_progress(self, other, message):
        before = self.next[other]
        if message["grant"]:
            self.match[other] = max(self.match[other], message["index"])
            self.next[other] = max(before, self.match[other] + 1)
            self.try_commit()
        else:
            self.next[other] = max(self.match[other] + 1, min(before, message["index"] + 1))
        if self.next[other] != before and self.next[other] <= self.log.last_index:
            self.update(other)

    def try_commit(self):
        index = sorted([self.log.last_index, *self.match.values()])[-self.needed]
        if self.log.term(index) == self.term:
            self.apply_through(index)

    def apply_through(self, index):
        while self.commit < index:
            _, command = self.log.after(self.commit)[0]
            self.commit += 1
            if command is not None:
                self.history.append(command)

    def compact(self):
        if self.commit == self.log.base:
            return False
        self.log.rebase(self.commit, self.log.term(self.commit), self.history)
        return True
