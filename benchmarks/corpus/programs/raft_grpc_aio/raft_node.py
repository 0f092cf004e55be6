"""A replicated log: Raft on grpc.aio.

    python raft_node.py --name a --listen localhost:7001 --peers b=localhost:7002,c=localhost:7003

The messages are JSON. A client calls /Raft/Submit with {"command": "..."}.
"""

import argparse
import asyncio
import json
import logging
import os
import random
from dataclasses import asdict, dataclass

import grpc

ELECTION_TIMEOUT = 0.5  # each wait is between one and two of these
HEARTBEAT_INTERVAL = 0.1
RPC_TIMEOUT = 0.25
BATCH_SIZE = 64

logger = logging.getLogger(__name__)


@dataclass
class LogEntry:
    term: int
    command: str | None


def serialize(message):
    return json.dumps(message).encode()


class Journal:
    """The term, the vote and the log, as an append-only file of JSON records."""

    def __init__(self, path):
        self.term = 0
        self.voted_for = None
        self.entries = []
        self.file = open(path, "a+b")
        self.file.seek(0)
        size = 0
        for line in self.file.readlines():
            if not line.endswith(b"\n"):
                break  # a torn write
            self._replay(json.loads(line))
            size += len(line)
        self.file.truncate(size)
        os.fsync(self.file.fileno())
        directory = os.open(".", os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    def _replay(self, record):
        if "entries" in record:
            self.entries[record["after"] :] = [LogEntry(**entry) for entry in record["entries"]]
        else:
            self.term, self.voted_for = record["term"], record["voted_for"]

    def _write(self, record):
        try:
            self.file.write(serialize(record) + b"\n")
            self.file.flush()
            os.fsync(self.file.fileno())
        except OSError:
            logger.exception("cannot write the journal")
            os._exit(1)
        self._replay(record)

    def set_term(self, term, voted_for):
        if (term, voted_for) != (self.term, self.voted_for):
            self._write({"term": term, "voted_for": voted_for})

    def put_entries(self, after, entries):
        self._write({"after": after, "entries": entries})

    @property
    def last_index(self):
        return len(self.entries)

    def term_at(self, index):
        return self.entries[index - 1].term if index else 0


class Peer:
    def __init__(self, name, address):
        self.name = name
        self.channel = grpc.aio.insecure_channel(address)
        self.next_index = 1
        self.match_index = 0
        self.wakeup = asyncio.Event()

    async def call(self, method, request):
        rpc = self.channel.unary_unary(
            f"/Raft/{method}", request_serializer=serialize, response_deserializer=json.loads
        )
        try:
            return await rpc(request, timeout=RPC_TIMEOUT)
        except grpc.aio.AioRpcError as error:
            logger.debug("%s to %s: %s", method, self.name, error.code())
            return None


class RaftNode:
    def __init__(self, name, peers):
        self.name = name
        self.peers = [Peer(*peer) for peer in peers]
        self.quorum = (len(peers) + 1) // 2 + 1
        self.journal = Journal(f"{name}.journal")
        self.role = "follower"
        self.leader = None
        self.commit_index = 0
        self.votes = set()
        self.waiters = {}
        self.tasks = set()
        self.heard = asyncio.Event()

    def spawn(self, coroutine):
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    def become_follower(self, term):
        voted_for = self.journal.voted_for if term == self.journal.term else None
        self.journal.set_term(term, voted_for)
        self.role, self.leader = "follower", None
        for waiter in self.waiters.values():
            if not waiter.done():
                waiter.set_result(False)
        self.waiters.clear()

    async def run(self):
        while True:
            self.heard.clear()
            try:
                await asyncio.wait_for(self.heard.wait(), ELECTION_TIMEOUT * (1 + random.random()))
            except TimeoutError:
                if self.role != "leader":
                    self.become_candidate()

    def become_candidate(self):
        self.journal.set_term(self.journal.term + 1, self.name)
        self.role, self.leader, self.votes = "candidate", None, set()
        request = {
            "term": self.journal.term,
            "candidateId": self.name,
            "lastLogIndex": self.journal.last_index,
            "lastLogTerm": self.journal.term_at(self.journal.last_index),
        }
        for peer in self.peers:
            self.spawn(self.solicit_vote(peer, request))
        self.record_vote(self.name)

    async def solicit_vote(self, peer, request):
        response = await peer.call("RequestVote", request)
        if response is None:
            return
        if response["term"] > self.journal.term:
            self.become_follower(response["term"])
        elif response["voteGranted"] and self.role == "candidate" and self.journal.term == request["term"]:
            self.record_vote(peer.name)

    def record_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.quorum:
            self.become_leader()

    def become_leader(self):
        logger.info("%s leads term %d", self.name, self.journal.term)
        self.role, self.leader = "leader", self.name
        for peer in self.peers:
            peer.next_index = self.journal.last_index + 1
            peer.match_index = 0
            self.spawn(self.replicate(peer, self.journal.term))
        self.append(None)

    def append(self, command):
        self.journal.put_entries(self.journal.last_index, [{"term": self.journal.term, "command": command}])
        for peer in self.peers:
            peer.wakeup.set()
        self.advance_commit_index()

    async def replicate(self, peer, term):
        while self.journal.term == term:
            peer.wakeup.clear()
            prev = peer.next_index - 1
            batch = self.journal.entries[prev : prev + BATCH_SIZE]
            request = {
                "term": term,
                "leaderId": self.name,
                "prevLogIndex": prev,
                "prevLogTerm": self.journal.term_at(prev),
                "entries": [asdict(entry) for entry in batch],
                "leaderCommit": self.commit_index,
            }
            response = await peer.call("AppendEntries", request)
            if response and response["term"] > self.journal.term:
                self.become_follower(response["term"])
            if self.journal.term != term:
                return
            if response and response["success"]:
                peer.match_index = prev + len(batch)
                peer.next_index = peer.match_index + 1
                self.advance_commit_index()
            elif response:
                peer.next_index = max(1, peer.next_index - 1)
            if response is None or peer.next_index > self.journal.last_index:
                await self.rest(peer)

    async def rest(self, peer):
        try:
            await asyncio.wait_for(peer.wakeup.wait(), HEARTBEAT_INTERVAL)
        except TimeoutError:
            return

    def advance_commit_index(self):
        matches = sorted([self.journal.last_index] + [peer.match_index for peer in self.peers], reverse=True)
        index = matches[self.quorum - 1]
        if self.journal.term_at(index) == self.journal.term:
            self.commit(index)

    def commit(self, index):
        while self.commit_index < index:
            self.commit_index += 1
            logger.info("committed %d: %s", self.commit_index, self.journal.entries[self.commit_index - 1].command)
            waiter = self.waiters.pop(self.commit_index, None)
            if waiter and not waiter.done():
                waiter.set_result(True)

    async def RequestVote(self, request, context):
        journal = self.journal
        if request["term"] > journal.term:
            self.become_follower(request["term"])
        own_log = (journal.term_at(journal.last_index), journal.last_index)
        if (
            request["term"] < journal.term
            or journal.voted_for not in (None, request["candidateId"])
            or (request["lastLogTerm"], request["lastLogIndex"]) < own_log
        ):
            return {"term": journal.term, "voteGranted": False}
        journal.set_term(journal.term, request["candidateId"])
        self.heard.set()
        return {"term": journal.term, "voteGranted": True}

    async def AppendEntries(self, request, context):
        journal = self.journal
        if request["term"] < journal.term:
            return {"term": journal.term, "success": False}
        self.become_follower(request["term"])
        self.leader = request["leaderId"]
        self.heard.set()

        prev, entries = request["prevLogIndex"], request["entries"]
        if prev > journal.last_index or journal.term_at(prev) != request["prevLogTerm"]:
            return {"term": journal.term, "success": False}
        for i, entry in enumerate(entries):
            if prev + i >= journal.last_index or journal.term_at(prev + i + 1) != entry["term"]:
                journal.put_entries(prev + i, entries[i:])
                break
        self.commit(min(request["leaderCommit"], prev + len(entries)))
        return {"term": journal.term, "success": True}

    async def Submit(self, request, context):
        if self.role != "leader":
            return {"status": "redirect", "leader": self.leader}
        index = self.journal.last_index + 1
        waiter = self.waiters[index] = asyncio.get_running_loop().create_future()
        self.append(request["command"])
        return {"status": "committed", "index": index} if await waiter else {"status": "unknown"}


async def serve(args):
    node = RaftNode(args.name, [item.split("=") for item in args.peers.split(",") if item])
    handlers = {
        method.__name__: grpc.unary_unary_rpc_method_handler(
            method, request_deserializer=json.loads, response_serializer=serialize
        )
        for method in (node.RequestVote, node.AppendEntries, node.Submit)
    }
    server = grpc.aio.server()
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("Raft", handlers),))
    server.add_insecure_port(args.listen)
    await server.start()
    try:
        await node.run()
    finally:
        await server.stop(None)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Run one Raft node.")
    parser.add_argument("--name", required=True)
    parser.add_argument("--listen", required=True)
    parser.add_argument("--peers", default="")
    logging.basicConfig(level=logging.INFO)
    asyncio.run(serve(parser.parse_args()))
