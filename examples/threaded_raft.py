"""A Raft on threads, and its adapter: a timer for elections, a loop that sleeps, a condition and a queue.

`careless` counts a vote without a second look at its term. That goes wrong only if a thread is held before the lock.
"""

from __future__ import annotations

import json
import queue
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from checker import ObjectSystem, RaftAdapter

ELECTION_S, HEARTBEAT_S = 1.0, 0.2


class Server:
    """One lock guards the state. A thread reads the inbox, and the answer to each vote gets a thread of its own."""

    def __init__(self, name: str, names: Iterable[str], send: Callable[[str, Any], None]) -> None:
        self.name, self.peers, self.send = name, [peer for peer in names if peer != name], send
        self.file = Path(f"{name}.json")
        self.term, self.vote, self.log = json.loads(self.file.read_text()) if self.file.exists() else (0, None, [])
        self.role, self.commit, self.applied = "follower", 0, 0
        self.votes: set[str] = set()
        self.next: dict[str, int] = {}
        self.match: dict[str, int] = {}
        self.lock = threading.RLock()
        self.has_committed = threading.Condition(self.lock)
        self.inbox: queue.Queue[tuple[str, dict[str, Any]]] = queue.Queue()
        self.timer = self.start_timer()
        for loop in (self.serve, self.beat, self.apply):
            threading.Thread(target=loop, daemon=True).start()

    def start_timer(self) -> threading.Timer:
        timer = threading.Timer(ELECTION_S, self.stand)
        timer.start()
        return timer

    def reset_timer(self) -> None:
        self.timer.cancel()
        self.timer = self.start_timer()

    def stand(self) -> None:
        with self.lock:
            if self.role != "leader" and threading.current_thread() is self.timer:
                self.term += 1
                self.reset_timer()
                self.role, self.vote, self.votes = "candidate", self.name, set()
                self.save()
                for peer in self.peers:
                    self.tell(peer, "request_vote", index=len(self.log), log_term=self.term_at(len(self.log)))
                self.count(self.name)

    def beat(self) -> None:
        while True:
            time.sleep(HEARTBEAT_S)
            with self.lock:
                if self.role == "leader":
                    self.replicate()

    def apply(self) -> None:
        with self.has_committed:
            while True:
                self.has_committed.wait_for(lambda: self.commit > self.applied)
                self.applied = self.commit

    def propose(self, command: object) -> None:
        with self.lock:
            if self.role == "leader":
                self.log.append([self.term, command])
                self.save()
                self.replicate()

    def receive(self, sender: str, message: dict[str, Any]) -> None:
        self.inbox.put((sender, message))

    def serve(self) -> None:
        while True:
            self.handle(*self.inbox.get())

    def handle(self, sender: str, message: dict[str, Any]) -> None:
        kind, term = message.pop("type"), message.pop("term")
        with self.lock:
            if term > self.term:
                self.term = term
                if self.role == "leader":
                    self.reset_timer()
                self.role, self.vote = "follower", None
                self.save()
            if term == self.term:
                getattr(self, f"on_{kind}")(sender, **message)
            elif kind == "append":
                self.tell(sender, "append_reply", index=0, grant=False)

    def on_request_vote(self, sender: str, index: int, log_term: int) -> None:
        if self.vote in (None, sender) and (log_term, index) >= (self.term_at(len(self.log)), len(self.log)):
            self.vote = sender
            self.save()
            self.reset_timer()
            self.tell(sender, "vote_reply", grant=True)

    def on_vote_reply(self, sender: str, grant: bool) -> None:
        if grant:
            threading.Thread(target=self.count_vote, args=(sender, self.term)).start()

    def count_vote(self, sender: str, term: int) -> None:
        with self.lock:
            if self.term == term:
                self.count(sender)

    def count(self, voter: str) -> None:
        if self.role == "candidate":
            self.votes.add(voter)
            if self.is_majority(len(self.votes)):
                self.timer.cancel()
                self.role, self.next = "leader", dict.fromkeys(self.peers, len(self.log) + 1)
                self.match = dict.fromkeys(self.peers, 0)
                self.replicate()

    def on_append(self, sender: str, index: int, log_term: int, entries: list[Any], commit: int) -> None:
        self.role = "follower"
        self.reset_timer()
        if index > len(self.log) or self.term_at(index) != log_term:
            self.tell(sender, "append_reply", index=min(index - 1, len(self.log)), grant=False)
            return
        for place, entry in enumerate(entries, index):
            if self.log[place : place + 1] != [entry]:
                self.log[place:] = [entry]
                self.save()
        self.set_commit(min(commit, index + len(entries)))
        self.tell(sender, "append_reply", index=index + len(entries), grant=True)

    def on_append_reply(self, sender: str, index: int, grant: bool) -> None:
        if self.role == "leader":
            self.match[sender] = max(self.match[sender], index if grant else 0)
            self.next[sender] = max(self.match[sender], index) + 1
            self.advance_commit()

    def replicate(self) -> None:
        for peer in self.peers:
            index = self.next[peer] - 1
            fields = {"index": index, "log_term": self.term_at(index), "commit": self.commit}
            self.tell(peer, "append", entries=self.log[index:], **fields)
        self.advance_commit()

    def advance_commit(self) -> None:
        for index in range(self.commit + 1, len(self.log) + 1):
            holders = 1 + sum(match >= index for match in self.match.values())
            if self.is_majority(holders) and self.term_at(index) == self.term:
                self.set_commit(index)

    def set_commit(self, index: int) -> None:
        if index > self.commit:
            self.commit = index
            self.has_committed.notify()

    def is_majority(self, count: int) -> bool:
        return 2 * count > len(self.peers) + 1

    def term_at(self, index: int) -> int:
        return int(self.log[index - 1][0]) if index else 0

    def tell(self, peer: str, kind: str, **fields: Any) -> None:
        self.send(peer, {"type": kind, "term": self.term, **fields})

    def save(self) -> None:
        self.file.write_text(json.dumps([self.term, self.vote, self.log]))


class CarelessServer(Server):
    """A server with a race: the term may have changed before the thread gets the lock."""

    def count_vote(self, sender: str, term: int) -> None:
        with self.lock:
            self.count(sender)


def cluster(names: Iterable[str], program: type[Server] = Server) -> ObjectSystem:
    return ObjectSystem(
        names,
        make=lambda name, node: program(name, names, node.send),
        on_message=program.receive,
        events={"command": program.propose},
    )


def server(s: Server) -> dict[str, Any]:
    return {"role": s.role, "term": s.term, "vote": s.vote, "commit": s.commit, "applied": s.applied, "log": s.log}


raft = RaftAdapter(cluster, server=server)
careless = RaftAdapter(lambda names: cluster(names, CarelessServer), server=server)
