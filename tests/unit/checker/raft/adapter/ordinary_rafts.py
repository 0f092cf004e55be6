"""Correct Rafts, written as people write them. Each failure of a conformance scenario on them is a false alarm."""

import asyncio
import json
import time
from collections import namedtuple
from dataclasses import asdict, dataclass

from checker import ObjectSystem, RaftAdapter
from examples.small_raft import Server, cluster, server
from tests.unit.checker.raft.adapter import calling_rafts


class HasDeadlines(Server):
    """Its `tick` compares the clock with a deadline, and returns False if nothing is due."""

    timeout_s = 0.3

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.since = time.monotonic()

    def tick(self):
        if time.monotonic() - self.since < (self.timeout_s / 5 if self.role == "leader" else self.timeout_s):
            return False
        self.since, self.ticks = time.monotonic(), 99
        return super().tick()

    def receive(self, sender, message):
        self.ticks = 1
        super().receive(sender, message)
        if self.ticks == 0:
            self.since = time.monotonic()


class HasLongDeadlines(HasDeadlines):
    timeout_s = 20


class PacesHeartbeatsByTheClock(Server):
    due = 0.0

    def tick(self):
        if self.role != "leader" or time.time() >= self.due:
            self.due = time.time() + 0.05
            super().tick()


class NotLeaderError(Exception):
    pass


class RaisesOnReads(Server):
    """A read is an entry of the log. A server that does not lead raises."""

    error = NotLeaderError

    def read(self, number):
        if self.role != "leader":
            raise self.error
        self.propose(["read", number])

    def propose(self, command):
        if self.role != "leader":
            raise self.error
        self.open = {**self.open, len(self.log) + 1: [self.term, command]}
        super().propose(command)

    def advance_commit(self):
        super().advance_commit()
        for index in [index for index in self.open if index <= self.commit]:
            entry = self.open.pop(index)
            writes = [None, *(command for _, command in self.log[:index] if isinstance(command, int))]
            if self.log[index - 1] == entry:
                self.reply(
                    {"command": entry[1]} if isinstance(entry[1], int) else {"read": entry[1][1], "value": writes[-1]}
                )


class RaisesInACoroutine(RaisesOnReads):
    async def read(self, number):
        await asyncio.sleep(0)
        super().read(number)


class CrashesOnReads(RaisesOnReads):
    error = KeyError("leader")


def with_reads(program):
    def make(names, name, node):
        one = program(name, names, node.send)
        one.reply, one.open = node.reply, {}
        return one

    def system(names):
        events = {"tick": program.tick, "command": program.propose, "read": program.read}
        return ObjectSystem(names, lambda name, node: make(names, name, node), program.receive, events=events)

    return RaftAdapter(system, server=server, features=["reads"], without=["split_votes"])


class AsksAgain(Server):
    """With each tick, a candidate repeats its request to those that have not granted it."""

    def tick(self):
        term = self.term
        super().tick()
        if self.role == "candidate" and self.term == term:
            for peer in [peer for peer in self.peers if peer not in self.votes]:
                self.tell(peer, "request_vote", index=len(self.log), log_term=self.term_at(len(self.log)))


class RetriesCalls(calling_rafts.WaitsForAllCalls):
    """It repeats a failed call twice."""

    def go_on(self):
        self.last = {**getattr(self, "last", {}), **dict(self.queue)}
        super().go_on()

    def fail_call(self):
        peer = next(iter(self.open), None)
        if peer is not None and self.last[peer].get("attempt", 0) < 2:
            self.queue.append((peer, self.last[peer] | {"attempt": self.last[peer].get("attempt", 0) + 1}))
        return super().fail_call()

    def receive(self, sender, message):
        message.pop("attempt", None)
        super().receive(sender, message)


class GreetsUntilAnswered(Server):
    """It greets with each tick, and takes part when a majority has answered or greeted."""

    known = frozenset()

    def tick(self):
        if self.is_majority(len(self.known) + 1):
            super().tick()
        else:
            for peer in self.peers:
                self.send(peer, {"type": "hello"})

    def receive(self, sender, message):
        self.known |= {sender}
        if message["type"] == "hello":
            self.send(sender, {"type": "welcome"})
        elif message["type"] != "welcome":
            super().receive(sender, message)


class GreetsFromItsStart(GreetsUntilAnswered):
    """Its first greeting needs no timer, so runs begin before it, and can lose it."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.tick()


class RejectsInTheCandidatesTerm(Server):
    """It rejects its first request unread, as the lab shows a reply without a term."""

    is_new = True

    def receive(self, sender, message):
        if self.is_new and message["type"] == "request_vote":
            self.is_new = False
            self.send(sender, {"type": "vote_reply", "term": message["term"], "grant": False})
        else:
            super().receive(sender, message)


class WaitsAfterItsStart(HasDeadlines):
    """It refuses its vote for most of an election timeout after its start."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.began = time.monotonic()

    def on_request_vote(self, sender, index, log_term):
        if time.monotonic() - self.began < 0.8 * self.timeout_s:
            self.tell(sender, "vote_reply", grant=False)
        else:
            super().on_request_vote(sender, index, log_term)


Put = namedtuple("Put", "key value")


class NamedTupleCommands(Server):
    def propose(self, command):
        super().propose(Put("k", command))


@dataclass
class RequestVoteArgs:
    term: int
    last_log_index: int
    last_log_term: int


@dataclass
class RequestVoteReply:
    term: int
    vote_granted: bool


@dataclass
class AppendEntriesArgs:
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: list
    leader_commit: int


@dataclass
class AppendEntriesReply:
    term: int
    match_index: int
    success: bool


CLASSES = {
    "request_vote": (RequestVoteArgs, ("term", "index", "log_term")),
    "vote_reply": (RequestVoteReply, ("term", "grant")),
    "append": (AppendEntriesArgs, ("term", "index", "log_term", "entries", "commit")),
    "append_reply": (AppendEntriesReply, ("term", "index", "grant")),
}


class SendsDataclasses(Server):
    """Its messages have the names of the paper."""

    def tell(self, peer, kind, **fields):
        made, names = CLASSES[kind]
        self.save()
        self.send(peer, self.encode(made(*({"term": self.term, **fields}[name] for name in names))))

    def encode(self, message):
        return message

    def decode(self, message):
        return type(message).__name__, asdict(message)

    def receive(self, sender, message):
        name, fields = self.decode(message)
        kind = next(kind for kind, (made, _) in CLASSES.items() if made.__name__ == name)
        super().receive(sender, dict(zip(CLASSES[kind][1], fields.values(), strict=True), type=kind))


class SendsJson(SendsDataclasses):
    def encode(self, message):
        return json.dumps({"rpc": type(message).__name__, "payload": asdict(message)}).encode()

    def decode(self, message):
        return json.loads(message).values()


def adapt(program):
    return RaftAdapter(lambda names: cluster(names, program), server=server)
