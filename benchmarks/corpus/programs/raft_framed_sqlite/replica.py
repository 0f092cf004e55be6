"""A replicated register: Raft as remote calls over asyncio streams, with its state in SQLite."""

import asyncio
import contextlib
import json
import os
import random
import sqlite3
import struct

PORT = 4100
HEARTBEAT_S = 0.1
CALL_TIMEOUT_S = 0.3
ELECTION_S = 1.0


class NotLeader(Exception):
    """The write was refused, or its outcome is unknown."""


async def read_frame(reader):
    (size,) = struct.unpack("!I", await reader.readexactly(4))
    return json.loads(await reader.readexactly(size))


async def write_frame(writer, message):
    body = json.dumps(message).encode()
    writer.write(struct.pack("!I", len(body)) + body)
    await writer.drain()


class Storage:
    def __init__(self, path):
        self.db = sqlite3.connect(path)
        self.db.execute("PRAGMA synchronous = EXTRA")
        self.db.execute("CREATE TABLE IF NOT EXISTS ballot (id INTEGER PRIMARY KEY, term INTEGER, vote TEXT)")
        self.db.execute("CREATE TABLE IF NOT EXISTS log (idx INTEGER PRIMARY KEY, term INTEGER, command TEXT)")
        self.term, self.vote = self.db.execute("SELECT term, vote FROM ballot").fetchone() or (0, None)
        rows = self.db.execute("SELECT term, command FROM log ORDER BY idx")
        self.log = [(term, json.loads(command)) for term, command in rows]
        self.set_ballot(self.term, self.vote)  # Syncs whatever the last process left half done.

    @contextlib.contextmanager
    def transaction(self):
        try:
            with self.db:
                yield
        except (sqlite3.Error, OSError):
            os._exit(1)

    def set_ballot(self, term, vote):
        with self.transaction():
            self.db.execute("REPLACE INTO ballot VALUES (0, ?, ?)", (term, vote))
        self.term, self.vote = term, vote

    def replace_from(self, index, entries):
        rows = [(i, term, json.dumps(command)) for i, (term, command) in enumerate(entries, index)]
        with self.transaction():
            self.db.execute("DELETE FROM log WHERE idx >= ?", (index,))
            self.db.executemany("INSERT INTO log VALUES (?, ?, ?)", rows)
        self.log[index - 1 :] = [tuple(entry) for entry in entries]

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0


class Link:
    """A connection to one peer, which carries one call at a time."""

    def __init__(self, host):
        self.host, self.streams, self.turn = host, None, asyncio.Lock()

    async def call(self, request):
        async with self.turn:
            try:
                async with asyncio.timeout(CALL_TIMEOUT_S):
                    self.streams = self.streams or await asyncio.open_connection(self.host, PORT)
                    await write_frame(self.streams[1], request)
                    return await read_frame(self.streams[0])
            except (OSError, asyncio.IncompleteReadError):
                if self.streams:
                    self.streams[1].close()
                self.streams = None
                return None


class Replica:
    def __init__(self, name, names):
        self.name, self.majority = name, len(names) // 2 + 1
        self.links = {other: Link(other) for other in names if other != name}
        self.disk = Storage("replica.db")
        self.role, self.commit_index, self.last_applied, self.value = "follower", 0, 0, None
        self.votes, self.matched, self.wakeups, self.waiters = set(), {}, [], {}
        self.tasks, self.alarm = set(), None

    async def start(self):
        self.listener = await asyncio.start_server(self.serve, self.name, PORT)
        self.set_alarm()
        return self

    def spawn(self, coroutine):
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    def set_alarm(self):
        if self.alarm:
            self.alarm.cancel()
        self.alarm = asyncio.get_running_loop().call_later(ELECTION_S * (1 + random.random()), self.campaign)

    def observe(self, term):
        if term > self.disk.term:
            self.disk.set_ballot(term, None)
            if self.role == "leader":
                self.set_alarm()
            self.role = "follower"

    async def serve(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while True:
                request = await read_frame(reader)
                self.observe(request["term"])
                handler = self.request_vote if request["type"] == "RequestVote" else self.append_entries
                reply = {"type": request["type"] + "Response", "term": self.disk.term, **handler(request)}
                await write_frame(writer, reply)

    def request_vote(self, request):
        disk = self.disk
        behind = (request["lastLogTerm"], request["lastLogIndex"]) < (disk.term_at(len(disk.log)), len(disk.log))
        if request["term"] < disk.term or behind or disk.vote not in (None, request["candidateId"]):
            return {"voteGranted": False}
        disk.set_ballot(disk.term, request["candidateId"])
        self.set_alarm()
        return {"voteGranted": True}

    def append_entries(self, request):
        disk, prev, entries = self.disk, request["prevLogIndex"], request["entries"]
        if request["term"] < disk.term:
            return {"success": False}
        self.role = "follower"
        self.set_alarm()
        if prev > len(disk.log) or disk.term_at(prev) != request["prevLogTerm"]:
            return {"success": False}
        for offset, (term, _) in enumerate(entries):
            if prev + offset >= len(disk.log) or disk.term_at(prev + offset + 1) != term:
                disk.replace_from(prev + offset + 1, entries[offset:])
                break
        self.commit_to(min(request["leaderCommit"], prev + len(entries)))
        return {"success": True}

    def campaign(self):
        disk = self.disk
        disk.set_ballot(disk.term + 1, self.name)
        self.role, self.votes = "candidate", set()
        self.set_alarm()
        request = {"type": "RequestVote", "term": disk.term, "candidateId": self.name}
        request |= {"lastLogIndex": len(disk.log), "lastLogTerm": disk.term_at(len(disk.log))}
        for peer in self.links:
            self.spawn(self.solicit(peer, request))
        self.add_vote(self.name)

    async def solicit(self, peer, request):
        if reply := await self.links[peer].call(request):
            self.observe(reply["term"])
            if reply["voteGranted"] and (self.role, self.disk.term) == ("candidate", request["term"]):
                self.add_vote(peer)

    def add_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.role, self.matched = "leader", dict.fromkeys(self.links, 0)
            self.alarm.cancel()
            self.wakeups = [asyncio.Event() for _ in self.links]
            for peer, wakeup in zip(self.links, self.wakeups, strict=True):
                self.spawn(self.replicate(peer, self.disk.term, len(self.disk.log), wakeup))
            self.extend(None)

    def extend(self, command):
        self.disk.replace_from(len(self.disk.log) + 1, [(self.disk.term, command)])
        for wakeup in self.wakeups:
            wakeup.set()
        self.count_copies()

    async def write(self, value):
        """Return once the value is committed."""
        if self.role != "leader":
            raise NotLeader("not leader")
        index, done = len(self.disk.log) + 1, asyncio.get_running_loop().create_future()
        self.waiters.setdefault(index, []).append((self.disk.term, done))
        self.extend({"set": value})
        if not await done:
            raise NotLeader("not leader any more")

    async def replicate(self, peer, term, prev, wakeup):
        disk = self.disk
        while disk.term == term:
            wakeup.clear()
            entries = disk.log[prev:]
            request = {"type": "AppendEntries", "term": term, "entries": entries, "leaderCommit": self.commit_index}
            reply = await self.links[peer].call(request | {"prevLogIndex": prev, "prevLogTerm": disk.term_at(prev)})
            if reply:
                self.observe(reply["term"])
                if disk.term != term:
                    return
                if not reply["success"]:
                    prev = max(0, prev - 1)
                    continue
                prev += len(entries)
                self.matched[peer] = prev
                self.count_copies()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(HEARTBEAT_S):
                    await wakeup.wait()

    def count_copies(self):
        index = sorted([len(self.disk.log), *self.matched.values()], reverse=True)[self.majority - 1]
        if self.disk.term_at(index) == self.disk.term:
            self.commit_to(index)

    def commit_to(self, index):
        self.commit_index = max(self.commit_index, index)
        while self.last_applied < self.commit_index:
            term, command = self.disk.log[self.last_applied]
            self.last_applied += 1
            if command:
                self.value = command["set"]
            for proposed_in, done in self.waiters.pop(self.last_applied, []):
                if not done.done():
                    done.set_result(proposed_in == term)
