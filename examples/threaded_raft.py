"""A Raft on threads, and its adapter: a timer for elections, a loop that sleeps, a condition and a queue.

The rules for logs, the storage and the equal election timeouts are those of `small_raft.py`. `careless` counts a vote
without a second look at its term. That goes wrong only if a thread is held before the lock.
"""

from __future__ import annotations

import os
import queue
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

from checker import ObjectSystem, RaftAdapter
from examples import small_raft

ELECTION_S, HEARTBEAT_S = 1.0, 0.2


class Server(small_raft.Server):
    """One lock guards the state. A thread reads the inbox, and the answer to each vote gets a thread of its own."""

    def __init__(self, name: str, names: Iterable[str], send: Callable[[str, Any], None]) -> None:
        super().__init__(name, names, send)
        self.applied, self.lock = 0, threading.RLock()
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
            super().propose(command)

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
        if self.vote in (None, sender) and self.is_up_to_date(index, log_term):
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
        super().on_vote_reply(voter, grant=True)
        if self.role == "leader":
            self.timer.cancel()

    def on_append(self, sender: str, index: int, log_term: int, entries: list[Any], commit: int) -> None:
        self.reset_timer()
        super().on_append(sender, index, log_term, entries, commit)
        if entries:
            self.save()
        self.wake_applier()

    def advance_commit(self) -> None:
        super().advance_commit()
        self.wake_applier()

    def wake_applier(self) -> None:
        if self.commit > self.applied:
            self.has_committed.notify()

    def store(self, text: str) -> None:
        try:
            super().store(text)
        except OSError:
            os._exit(1)  # An exception would end only this thread, and leave a server that never answers.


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
        without=["split_votes"],
    )


def server(s: Server) -> dict[str, Any]:
    return small_raft.server(s) | {"applied": s.applied}


raft = RaftAdapter(cluster, server=server)
careless = RaftAdapter(lambda names: cluster(names, CarelessServer), server=server)
