"""Raft on asyncio and UDP. Usage: node.py PORT PEER,PEER"""

import asyncio
import json
import os
import random
import sys
import time
import uuid

RPC_TIMEOUT, HEARTBEAT = 0.2, 0.25


class Raft(asyncio.DatagramProtocol):
    def __init__(self, port, peers):
        self.port, self.peers, self.path = port, peers, f"raft-{port}.json"
        self.majority = (len(peers) + 1) // 2 + 1
        self.term, self.voted_for, self.log = 0, None, []
        if os.path.exists(self.path):
            with open(self.path) as file:
                self.term, self.voted_for, self.log = json.load(file)
            self.save()  # the last rename may not be durable yet
        self.role, self.commit_index = "follower", 0
        self.votes, self.next_index, self.match_index = set(), {}, {}
        self.calls, self.tasks = {}, set()
        self.reset_deadline()

    def save(self):
        try:
            with open(self.path + ".tmp", "w") as file:
                json.dump([self.term, self.voted_for, self.log], file)
                file.flush()
                os.fsync(file.fileno())
            os.replace(self.path + ".tmp", self.path)
            folder = os.open(".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError as error:
            print("cannot save:", error, file=sys.stderr)
            os._exit(1)

    def reset_deadline(self):
        self.deadline = time.monotonic() + random.uniform(1, 2)

    def term_at(self, index):
        return self.log[index - 1]["term"] if index else 0

    def spawn(self, coroutine):
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, address):
        m = json.loads(data)
        if m["term"] > self.term:
            self.term, self.voted_for, self.role = m["term"], None, "follower"
            self.save()
        if m["type"].endswith("_reply"):
            future = self.calls.get(m["id"])
            if future and not future.done():
                future.set_result(m)
            return
        reply = getattr(self, "on_" + m["type"])(m)
        reply.update(type=m["type"] + "_reply", id=m["id"], term=self.term)
        self.transport.sendto(json.dumps(reply).encode(), address)

    async def call(self, peer, **m):
        m["id"] = uuid.uuid4().hex
        future = self.calls[m["id"]] = asyncio.get_running_loop().create_future()
        self.transport.sendto(json.dumps(m).encode(), ("127.0.0.1", peer))
        try:
            return await asyncio.wait_for(future, RPC_TIMEOUT)
        except TimeoutError:
            return None
        finally:
            del self.calls[m["id"]]

    def on_request_vote(self, m):
        fresh = (m["last_log_term"], m["last_log_index"]) >= (self.term_at(len(self.log)), len(self.log))
        granted = m["term"] == self.term and fresh and self.voted_for in (None, m["candidate_id"])
        if granted:
            self.voted_for = m["candidate_id"]
            self.save()
            self.reset_deadline()
        return {"vote_granted": granted}

    def on_append_entries(self, m):
        if m["term"] < self.term:
            return {"success": False}
        self.role = "follower"
        self.reset_deadline()
        prev = m["prev_log_index"]
        if prev > len(self.log) or self.term_at(prev) != m["prev_log_term"]:
            return {"success": False}
        for index, entry in enumerate(m["entries"], prev + 1):
            if index > len(self.log) or self.term_at(index) != entry["term"]:
                self.log[index - 1 :] = [entry]
        if m["entries"]:
            self.save()
        self.commit_index = max(self.commit_index, min(m["leader_commit"], prev + len(m["entries"])))
        return {"success": True}

    async def run(self):
        while True:
            await asyncio.sleep(max(0.01, self.deadline - time.monotonic()))
            if time.monotonic() < self.deadline:
                continue
            self.reset_deadline()
            if self.role != "leader":
                self.term, self.voted_for, self.role = self.term + 1, self.port, "candidate"
                self.save()
                self.votes = set()
                self.count_vote(self.port)
                for peer in self.peers:
                    self.spawn(self.ask(peer, self.term))

    async def ask(self, peer, term):
        if self.term != term:
            return
        reply = await self.call(
            peer,
            type="request_vote",
            term=term,
            candidate_id=self.port,
            last_log_index=len(self.log),
            last_log_term=self.term_at(len(self.log)),
        )
        if reply and reply["vote_granted"] and (self.role, self.term) == ("candidate", term):
            self.count_vote(peer)

    def count_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.role = "leader"
            for peer in self.peers:
                self.next_index[peer], self.match_index[peer] = len(self.log) + 1, 0
                self.spawn(self.replicate(peer, self.term))
            self.propose(None)

    async def replicate(self, peer, term):
        while self.term == term:
            prev = self.next_index[peer] - 1
            entries = self.log[prev : prev + 20]
            reply = await self.call(
                peer,
                type="append_entries",
                term=term,
                prev_log_index=prev,
                entries=entries,
                prev_log_term=self.term_at(prev),
                leader_commit=self.commit_index,
            )
            if reply is None or self.term != term:
                continue
            if reply["success"]:
                self.match_index[peer] = prev + len(entries)
                self.next_index[peer] = self.match_index[peer] + 1
                self.advance_commit()
                await asyncio.sleep(HEARTBEAT)
            else:
                self.next_index[peer] = max(1, prev)

    def advance_commit(self):
        index = sorted([len(self.log), *self.match_index.values()])[-self.majority]
        if index > self.commit_index and self.term_at(index) == self.term:
            self.commit_index = index

    def propose(self, command):
        if self.role != "leader":
            return False
        self.log.append({"term": self.term, "command": command})
        self.save()
        self.advance_commit()
        return True


async def main(port, peers=""):
    raft = Raft(int(port), [int(peer) for peer in peers.split(",") if peer])
    await asyncio.get_running_loop().create_datagram_endpoint(lambda: raft, local_addr=("127.0.0.1", raft.port))
    await raft.run()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
