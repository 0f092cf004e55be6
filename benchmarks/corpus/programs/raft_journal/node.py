"""A Raft in which each role is a coroutine that reads one mailbox.

Peers exchange JSON lines over one-way TCP links. The disk holds a checksummed journal.
Usage: node.py NAME NAME,NAME,...
"""

import asyncio
import json
import os
import random
import sys
import zlib

PORT, BEAT, PATIENCE, BATCH = 7400, 0.1, (0.5, 1.0), 4


class Journal:
    def __init__(self, path):
        self.term, self.vote, self.log = 0, None, []
        self.file = open(path, "a+b")
        self.file.seek(0)
        intact = 0
        for line in self.file.readlines():
            if not line.endswith(b"\n") or line[:8] != b"%08x" % zlib.crc32(line[8:-1]):
                break
            self.play(*json.loads(line[8:]))
            intact += len(line)
        self.file.truncate(intact)
        os.fsync(self.file.fileno())
        folder = os.open(".", os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    def play(self, kind, first, second):
        if kind == "ballot":
            self.term, self.vote = first, second
        else:
            self.log[first:] = [tuple(entry) for entry in second]

    def record(self, *change):
        body = json.dumps(change).encode()
        try:
            self.file.write(b"%08x%s\n" % (zlib.crc32(body), body))
            self.file.flush()
            os.fsync(self.file.fileno())
        except OSError:
            os._exit(1)
        self.play(*change)

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def tip(self):
        return self.term_at(len(self.log)), len(self.log)


class Node:
    def __init__(self, name, names):
        self.name, self.quorum = name, len(names) // 2 + 1
        self.disk = Journal(f"{name}.journal")
        self.mailbox = asyncio.Queue()
        self.links = {peer: asyncio.Queue(16) for peer in names if peer != name}
        self.role, self.commit, self.data = "follower", 0, []
        self.wind()

    def wind(self, seconds=None):
        self.alarm = asyncio.get_running_loop().time() + (seconds or random.uniform(*PATIENCE))

    def send(self, peer, kind, **fields):
        if self.links[peer].full():
            self.links[peer].get_nowait()
        self.links[peer].put_nowait(dict(type=kind, sender=self.name, term=self.disk.term, **fields))

    async def courier(self, peer):
        writer = None
        while True:
            message = await self.links[peer].get()
            try:
                async with asyncio.timeout(0.4):
                    if writer is None:
                        _, writer = await asyncio.open_connection(peer, PORT)
                    writer.write(json.dumps(message).encode() + b"\n")
                    await writer.drain()
            except OSError:
                if writer:
                    writer.transport.abort()
                writer = None

    async def listen(self, reader, writer):
        try:
            while (line := await reader.readline()).endswith(b"\n"):
                self.mailbox.put_nowait(json.loads(line))
        except OSError:
            pass
        writer.close()

    def submit(self, command):
        self.mailbox.put_nowait({"type": "Submit", "command": command})

    async def step(self):
        """Handle what all roles share; return what is left for the current one."""
        try:
            async with asyncio.timeout_at(self.alarm):
                m = await self.mailbox.get()
        except TimeoutError:
            return {"type": "Alarm"}
        if m["type"] == "Submit":
            return m
        if m["term"] > self.disk.term:
            self.disk.record("ballot", m["term"], None)
            if self.role == "leader":
                self.wind()
            self.role = "follower"
        elif m["type"].endswith("Response"):
            return m if m["term"] == self.disk.term else {}
        if m["type"] == "RequestVote":
            self.send(m["sender"], "RequestVoteResponse", vote_granted=self.consider(m))
        elif m["type"] == "AppendEntries":
            ok, index = self.accept(m)
            self.send(m["sender"], "AppendEntriesResponse", success=ok, match_index=index)
        return {}

    def consider(self, m):
        if m["term"] < self.disk.term or self.disk.vote not in (None, m["sender"]):
            return False
        if (m["last_log_term"], m["last_log_index"]) < self.disk.tip():
            return False
        self.disk.record("ballot", m["term"], m["sender"])
        self.wind()
        return True

    def accept(self, m):
        if m["term"] < self.disk.term:
            return False, self.commit
        self.role = "follower"
        self.wind()
        before, entries, log = m["prev_log_index"], m["entries"], self.disk.log
        if before > len(log) or self.disk.term_at(before) != m["prev_log_term"]:
            return False, min(len(log), before - 1)
        for at, (term, _) in enumerate(entries, before):
            if at == len(log) or log[at][0] != term:
                self.disk.record("splice", at, entries[at - before :])
                break
        self.learn(min(m["leader_commit"], before + len(entries)))
        return True, before + len(entries)

    def learn(self, index):
        self.data += [command for _, command in self.disk.log[self.commit : index] if command is not None]
        self.commit = max(self.commit, index)

    async def follower(self):
        while (await self.step()).get("type") != "Alarm":
            pass
        self.role = "candidate"

    async def candidate(self):
        self.disk.record("ballot", self.disk.term + 1, self.name)
        self.wind()
        votes, (term, index) = {self.name}, self.disk.tip()
        for peer in self.links:
            self.send(peer, "RequestVote", last_log_term=term, last_log_index=index)
        while len(votes) < self.quorum:
            m = await self.step()
            if self.role != "candidate" or m.get("type") == "Alarm":
                return
            if m.get("vote_granted"):
                votes.add(m["sender"])
        self.role = "leader"

    async def leader(self):
        log = self.disk.log
        cursor, stored = dict.fromkeys(self.links, len(log)), dict.fromkeys(self.links, 0)
        m = {"type": "Submit", "command": None}
        while self.role == "leader":
            targets = []
            match m:
                case {"type": "Submit" | "Alarm"}:
                    if "command" in m:
                        self.disk.record("splice", len(log), [(self.disk.term, m["command"])])
                    targets = list(self.links)
                    self.wind(BEAT)
                case {"success": True, "sender": peer, "match_index": index} if index > stored[peer]:
                    cursor[peer] = stored[peer] = index
                    targets = [peer] if index < len(log) else []
                case {"success": False, "sender": peer, "match_index": index} if stored[peer] <= index < cursor[peer]:
                    cursor[peer], targets = index, [peer]
            safe = sorted([len(log), *stored.values()])[-self.quorum]
            if self.disk.term_at(safe) == self.disk.term:
                self.learn(safe)
            for peer in targets:
                at = cursor[peer]
                self.send(
                    peer,
                    "AppendEntries",
                    prev_log_index=at,
                    prev_log_term=self.disk.term_at(at),
                    entries=log[at : at + BATCH],
                    leader_commit=self.commit,
                )
            m = await self.step()


async def main():
    node = Node(sys.argv[1], sys.argv[2].split(","))
    async with await asyncio.start_server(node.listen, node.name, PORT), asyncio.TaskGroup() as group:
        for peer in node.links:
            group.create_task(node.courier(peer))
        while True:
            await getattr(node, node.role)()


if __name__ == "__main__":
    asyncio.run(main())
