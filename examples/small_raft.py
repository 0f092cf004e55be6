"""A small Raft that knows nothing of raftframe, and its adapter.

All servers have the same election timeout, so that their runs are easy to follow. The tests therefore leave out the
demand `split_votes`. A real Raft randomizes its timeouts.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from checker import ObjectSystem, RaftAdapter

ELECTION_TICKS, HEARTBEAT_TICKS = 5, 2


class Server:
    """A server of Raft. Its owner calls `tick` at regular intervals, and `receive` for each message."""

    def __init__(self, name: str, names: Iterable[str], send: Callable[[str, Any], None]) -> None:
        self.name, self.peers, self.send = name, [peer for peer in names if peer != name], send
        self.file = Path(f"{name}.json")
        self.term, self.vote, self.log = json.loads(self.file.read_text()) if self.file.exists() else (0, None, [])
        self.saved = ""
        self.role, self.commit, self.ticks = "follower", 0, 0
        self.votes: set[str] = set()
        self.next: dict[str, int] = {}
        self.match: dict[str, int] = {}

    def tick(self) -> None:
        self.ticks += 1
        if self.role == "leader" and self.ticks >= HEARTBEAT_TICKS:
            self.replicate()
        elif self.ticks >= ELECTION_TICKS:
            self.role, self.term, self.vote, self.ticks = "candidate", self.term + 1, self.name, 0
            for peer in self.peers:
                self.tell(peer, "request_vote", index=len(self.log), log_term=self.term_at(len(self.log)))
            self.votes = set()
            self.on_vote_reply(self.name, grant=True)
        self.save()

    def propose(self, command: object) -> None:
        if self.role == "leader":
            self.log.append([self.term, command])
            self.save()
            self.replicate()

    def receive(self, sender: str, message: dict[str, Any]) -> None:
        kind, term = message.pop("type"), message.pop("term")
        if term > self.term:
            self.role, self.term, self.vote = "follower", term, None
        if term == self.term:
            getattr(self, f"on_{kind}")(sender, **message)
        elif kind == "append":
            self.tell(sender, "append_reply", index=0, grant=False)
        self.save()

    def on_request_vote(self, sender: str, index: int, log_term: int) -> None:
        if self.vote in (None, sender) and self.is_up_to_date(index, log_term):
            self.vote, self.ticks = sender, 0
            self.tell(sender, "vote_reply", grant=True)

    def is_up_to_date(self, index: int, log_term: int) -> bool:
        return (log_term, index) >= (self.term_at(len(self.log)), len(self.log))

    def on_vote_reply(self, sender: str, grant: bool) -> None:
        if self.role == "candidate" and grant:
            self.votes.add(sender)
            if self.is_majority(len(self.votes)):
                self.role, self.next = "leader", dict.fromkeys(self.peers, len(self.log) + 1)
                self.match = dict.fromkeys(self.peers, 0)
                self.replicate()

    def on_append(self, sender: str, index: int, log_term: int, entries: list[Any], commit: int) -> None:
        self.role, self.ticks = "follower", 0
        if index > len(self.log) or self.term_at(index) != log_term:
            self.tell(sender, "append_reply", index=min(index - 1, len(self.log)), grant=False)
            return
        for place, entry in enumerate(entries, index):
            if self.log[place : place + 1] != [entry]:
                self.log[place:] = [entry]
        self.commit = max(self.commit, min(commit, index + len(entries)))
        self.tell(sender, "append_reply", index=index + len(entries), grant=True)

    def on_append_reply(self, sender: str, index: int, grant: bool) -> None:
        if self.role == "leader":
            self.match[sender] = max(self.match[sender], index if grant else 0)
            self.next[sender] = max(self.match[sender], index) + 1
            self.advance_commit()

    def replicate(self) -> None:
        self.ticks = 0
        for peer in self.peers:
            index = self.next[peer] - 1
            fields = {"index": index, "log_term": self.term_at(index), "commit": self.commit}
            self.tell(peer, "append", entries=self.entries_behind(index), **fields)
        self.advance_commit()

    def entries_behind(self, index: int) -> list[Any]:
        return list(self.log[index:])

    def advance_commit(self) -> None:
        for index in range(self.commit + 1, len(self.log) + 1):
            holders = 1 + sum(match >= index for match in self.match.values())
            if self.is_majority(holders) and self.term_at(index) == self.term:
                self.commit = index

    def is_majority(self, count: int) -> bool:
        return 2 * count > len(self.peers) + 1

    def term_at(self, index: int) -> int:
        return int(self.log[index - 1][0]) if index else 0

    def tell(self, peer: str, kind: str, **fields: Any) -> None:
        self.save()
        self.send(peer, {"type": kind, "term": self.term, **fields})

    def save(self) -> None:
        text = json.dumps([self.term, self.vote, self.log])
        if text != self.saved:
            self.store(text)
            self.saved = text

    def store(self, text: str) -> None:
        """Replace the file, so that a crash or a power failure leaves either the old text or the new one."""
        with self.file.with_suffix(".new").open("w") as draft:
            draft.write(text)
            draft.flush()
            os.fsync(draft)
        self.file.with_suffix(".new").replace(self.file)
        folder = os.open(self.file.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


class CarelessServer(Server):
    """A server with a bug: it votes for the longer log, whatever its last term."""

    def is_up_to_date(self, index: int, log_term: int) -> bool:
        return index >= len(self.log)


def cluster(names: Iterable[str], program: type[Server] = Server) -> ObjectSystem:
    return ObjectSystem(
        names,
        make=lambda name, node: program(name, names, node.send),
        on_message=program.receive,
        events={"tick": program.tick, "command": program.propose},
        without=["split_votes"],
    )


def server(s: Server) -> dict[str, Any]:
    return {"role": s.role, "term": s.term, "vote": s.vote, "commit": s.commit, "log": s.log}


def ticks_left(s: Server) -> int:
    return max(1, ELECTION_TICKS - s.ticks)


raft = RaftAdapter(cluster, server=server, ticks_left=ticks_left)
careless = RaftAdapter(lambda names: cluster(names, CarelessServer), server=server)
