"""A Raft on asyncio streams, with one task and one connection per peer. Usage: node.py PORT PEER_PORT..."""

import asyncio
import json
import os
import random
import sys
import time
from pathlib import Path
from typing import Any

Message = dict[str, Any]
HOST, HEARTBEAT_S, CALL_S, ELECTION_S, BATCH = "127.0.0.1", 0.2, 0.5, (1.0, 2.0), 8


async def send(writer: asyncio.StreamWriter, message: Message) -> None:
    writer.write(json.dumps(message).encode() + b"\n")
    await writer.drain()


class Node:
    def __init__(self, port: int, peers: list[int]) -> None:
        self.port, self.peers, self.path = port, peers, Path(f"state-{port}.json")
        self.quorum = (len(peers) + 1) // 2 + 1
        saved = json.loads(self.path.read_text()) if self.path.exists() else [0, None, []]
        self.term: int = saved[0]
        self.vote: int | None = saved[1]
        self.log: list[Message] = saved[2]
        self.role, self.commit = "follower", 0
        self.ballots: dict[int, bool] = {}
        self.next: dict[int, int] = {}
        self.match: dict[int, int] = {}
        self.work = {peer: asyncio.Event() for peer in peers}
        self.save()  # The last process may have died before its rename was durable.
        self.postpone()

    def save(self) -> None:
        draft = self.path.with_suffix(".tmp")
        try:
            with draft.open("w") as file:
                json.dump([self.term, self.vote, self.log], file)
                file.flush()
                os.fsync(file.fileno())
            draft.replace(self.path)
            folder = os.open(".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError:
            os._exit(1)

    def postpone(self) -> None:
        self.deadline = time.monotonic() + random.uniform(*ELECTION_S)

    def wake(self) -> None:
        for event in self.work.values():
            event.set()

    def term_at(self, index: int) -> int:
        return int(self.log[index - 1]["term"]) if index else 0

    def observe(self, term: int) -> None:
        if term > self.term:
            if self.role == "leader":
                self.postpone()
            self.term, self.vote, self.role = term, None, "follower"
            self.save()

    def campaign(self) -> None:
        self.term, self.vote, self.role = self.term + 1, self.port, "candidate"
        self.save()
        self.ballots = {self.port: True}
        self.count()
        self.wake()

    def count(self) -> None:
        if sum(self.ballots.values()) >= self.quorum:
            self.role = "leader"
            self.next = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match = dict.fromkeys(self.peers, 0)
            self.propose(None)

    def propose(self, command: int | None) -> bool:
        if self.role != "leader":
            return False
        self.log.append({"term": self.term, "command": command})
        self.save()
        self.advance()
        self.wake()
        return True

    def advance(self) -> None:
        index = sorted([len(self.log), *self.match.values()])[-self.quorum]
        if index > self.commit and self.term_at(index) == self.term:
            self.commit = index

    def grant(self, m: Message) -> bool:
        behind = (m["last_log_term"], m["last_log_index"]) < (self.term_at(len(self.log)), len(self.log))
        if m["term"] < self.term or behind or self.vote not in (None, m["candidate_id"]):
            return False
        self.vote = m["candidate_id"]
        self.save()
        self.postpone()
        return True

    def append(self, m: Message) -> bool:
        if m["term"] < self.term:
            return False
        self.role = "follower"
        self.postpone()
        previous = m["prev_log_index"]
        if previous > len(self.log) or self.term_at(previous) != m["prev_log_term"]:
            return False
        for index, entry in enumerate(m["entries"], previous + 1):
            if index > len(self.log) or self.term_at(index) != entry["term"]:
                self.log[index - 1 :] = [entry]
        if m["entries"]:
            self.save()
        self.commit = max(self.commit, min(m["leader_commit"], previous + len(m["entries"])))
        return True

    def answer(self, m: Message) -> Message:
        if m["type"] == "Propose":
            return {"appended": self.propose(m["command"])}
        self.observe(m["term"])
        if m["type"] == "RequestVote":
            return {"type": "RequestVoteResponse", "term": self.term, "vote_granted": self.grant(m)}
        return {"type": "AppendEntriesResponse", "term": self.term, "success": self.append(m)}

    def request(self, peer: int) -> Message | None:
        if self.role == "candidate" and peer not in self.ballots:
            last = {"last_log_index": len(self.log), "last_log_term": self.term_at(len(self.log))}
            return {"type": "RequestVote", "term": self.term, "candidate_id": self.port, **last}
        if self.role != "leader":
            return None
        previous = self.next[peer] - 1
        return {
            "type": "AppendEntries",
            "term": self.term,
            "prev_log_index": previous,
            "prev_log_term": self.term_at(previous),
            "entries": self.log[previous : previous + BATCH],
            "leader_commit": self.commit,
        }

    def settle(self, peer: int, request: Message, reply: Message) -> None:
        self.observe(reply["term"])
        if request["term"] != self.term:
            return
        if request["type"] == "RequestVote" and self.role == "candidate":
            self.ballots[peer] = reply["vote_granted"]
            self.count()
        elif request["type"] == "AppendEntries" and self.role == "leader":
            if reply["success"]:
                self.match[peer] = request["prev_log_index"] + len(request["entries"])
                self.next[peer] = self.match[peer] + 1
                self.advance()
            else:
                self.next[peer] = max(1, self.next[peer] - BATCH)
            if self.next[peer] <= len(self.log):
                self.work[peer].set()

    async def talk(self, peer: int) -> None:
        writer = None
        while True:
            await self.work[peer].wait()
            self.work[peer].clear()
            if (request := self.request(peer)) is None:
                continue
            try:
                async with asyncio.timeout(CALL_S):
                    if writer is None:
                        reader, writer = await asyncio.open_connection(HOST, peer)
                    await send(writer, request)
                    reply = json.loads(await reader.readuntil())
            except (OSError, EOFError):
                if writer is not None:
                    writer.close()
                writer = None
            else:
                self.settle(peer, request, reply)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                await send(writer, self.answer(json.loads(await reader.readuntil())))
        except (OSError, EOFError):
            writer.close()

    async def watch(self) -> None:
        while True:
            if time.monotonic() >= self.deadline:
                self.postpone()
                if self.role != "leader":
                    self.campaign()
            if self.role != "follower":
                self.wake()
            await asyncio.sleep(min(HEARTBEAT_S, max(0.001, self.deadline - time.monotonic())))


async def main() -> None:
    port, *peers = map(int, sys.argv[1:])
    node = Node(port, peers)
    async with await asyncio.start_server(node.serve, HOST, port):
        await asyncio.gather(node.watch(), *map(node.talk, peers))


if __name__ == "__main__":
    asyncio.run(main())
