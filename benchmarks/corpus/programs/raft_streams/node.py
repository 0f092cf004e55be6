"""A Raft on asyncio streams and SQLite, with one connection for each RPC: python node.py PORT PORT,PORT,PORT"""

import asyncio
import json
import os
import random
import sqlite3
import sys
import time

HEARTBEAT_S = 0.2
RPC_TIMEOUT_S = 0.5


async def call(port, request):
    """Return the response, or None."""
    try:
        async with asyncio.timeout(RPC_TIMEOUT_S):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            try:
                writer.write(json.dumps(request).encode() + b"\n")
                line = await reader.readline()
            finally:
                writer.close()
    except OSError:
        return None
    return json.loads(line) if line else None


class Node:
    def __init__(self, port, ports):
        self.port, self.peers = port, [other for other in ports if other != port]
        self.db = sqlite3.connect(f"raft-{port}.db")
        self.db.execute("PRAGMA synchronous = EXTRA")
        self.db.execute("CREATE TABLE IF NOT EXISTS state (id INTEGER PRIMARY KEY, body TEXT)")
        row = self.db.execute("SELECT body FROM state").fetchone()
        self.term, self.voted_for, self.log = json.loads(row[0]) if row else (0, None, [])
        self.role, self.commit = "follower", 0
        self.next_index, self.match_index, self.tasks = {}, {}, set()
        self.reset_timer()

    def save(self):
        try:
            with self.db:
                body = json.dumps([self.term, self.voted_for, self.log])
                self.db.execute("INSERT OR REPLACE INTO state VALUES (1, ?)", (body,))
        except sqlite3.Error:
            os._exit(1)

    def spawn(self, coroutine):
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    def reset_timer(self):
        self.deadline = time.monotonic() + random.uniform(1.0, 2.0)

    def term_at(self, index):
        return self.log[index - 1]["term"] if index else 0

    def is_majority(self, count):
        return 2 * count > len(self.peers) + 1

    def see_term(self, term):
        if term > self.term:
            if self.role == "leader":
                self.reset_timer()
            self.term, self.voted_for, self.role = term, None, "follower"
            self.save()

    async def watch_leader(self):
        while True:
            await asyncio.sleep(max(0.01, self.deadline - time.monotonic()))
            if time.monotonic() >= self.deadline:
                self.reset_timer()
                if self.role != "leader":
                    self.campaign()

    def campaign(self):
        self.term, self.voted_for, self.role = self.term + 1, self.port, "candidate"
        self.save()
        self.votes = {self.port}
        request = {
            "type": "RequestVote",
            "term": self.term,
            "candidate_id": self.port,
            "last_log_index": len(self.log),
            "last_log_term": self.term_at(len(self.log)),
        }
        for peer in self.peers:
            self.spawn(self.ask_for_vote(peer, request))
        self.count_votes()

    async def ask_for_vote(self, peer, request):
        if response := await call(peer, request):
            self.see_term(response["term"])
            if self.role == "candidate" and self.term == request["term"] and response["vote_granted"]:
                self.votes.add(peer)
                self.count_votes()

    def count_votes(self):
        if self.is_majority(len(self.votes)):
            self.role = "leader"
            self.next_index = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.propose(None)
            for peer in self.peers:
                self.spawn(self.replicate(peer, self.term))

    def propose(self, command):
        if self.role != "leader":
            return False
        self.log.append({"term": self.term, "command": command})
        self.save()
        self.advance_commit()
        return None

    async def replicate(self, peer, term):
        while self.role == "leader" and self.term == term:
            before = self.next_index[peer] - 1
            request = {
                "type": "AppendEntries",
                "term": term,
                "prev_log_index": before,
                "prev_log_term": self.term_at(before),
                "entries": self.log[before:],
                "leader_commit": self.commit,
            }
            if response := await call(peer, request):
                self.see_term(response["term"])
                if self.term != term:
                    return
                if not response["success"]:
                    self.next_index[peer] = max(1, before)
                    continue
                self.match_index[peer] = before + len(request["entries"])
                self.next_index[peer] = self.match_index[peer] + 1
                self.advance_commit()
            await asyncio.sleep(HEARTBEAT_S)

    def advance_commit(self):
        matches = sorted([len(self.log), *self.match_index.values()], reverse=True)
        index = matches[len(matches) // 2]
        if index > self.commit and self.term_at(index) == self.term:
            self.commit = index

    def on_request_vote(self, request):
        theirs = (request["last_log_term"], request["last_log_index"])
        granted = (
            request["term"] == self.term
            and self.voted_for in (None, request["candidate_id"])
            and theirs >= (self.term_at(len(self.log)), len(self.log))
        )
        if granted:
            self.voted_for = request["candidate_id"]
            self.save()
            self.reset_timer()
        return {"type": "RequestVoteResponse", "term": self.term, "vote_granted": granted}

    def on_append_entries(self, request):
        before, success = request["prev_log_index"], False
        if request["term"] == self.term:
            self.role = "follower"
            self.reset_timer()
            success = before <= len(self.log) and self.term_at(before) == request["prev_log_term"]
        if success:
            for index, entry in enumerate(request["entries"], before + 1):
                if index > len(self.log) or self.term_at(index) != entry["term"]:
                    self.log[index - 1 :] = [entry]
            if request["entries"]:
                self.save()
            self.commit = max(self.commit, min(request["leader_commit"], before + len(request["entries"])))
        return {"type": "AppendEntriesResponse", "term": self.term, "success": success}

    async def serve(self, reader, writer):
        try:
            if line := await reader.readline():
                request = json.loads(line)
                self.see_term(request["term"])
                handle = self.on_request_vote if request["type"] == "RequestVote" else self.on_append_entries
                writer.write(json.dumps(handle(request)).encode() + b"\n")
                await writer.drain()
        except ConnectionError:
            pass
        finally:
            writer.close()


async def main():
    node = Node(int(sys.argv[1]), [int(port) for port in sys.argv[2].split(",")])
    async with await asyncio.start_server(node.serve, "127.0.0.1", node.port):
        await node.watch_leader()


if __name__ == "__main__":
    asyncio.run(main())
