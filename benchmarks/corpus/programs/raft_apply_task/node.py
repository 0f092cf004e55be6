"""A Raft on asyncio and UDP, with pre-vote, a quorum check and a task that applies entries periodically.

Usage: python node.py PORT ALL_PORTS
"""

import asyncio
import json
import os
import random
import sys
import time

ELECTION_S = 0.3
HEARTBEAT_S = 0.05
APPLY_S = 0.2
BATCH = 8


class Node(asyncio.DatagramProtocol):
    def __init__(self, port, ports):
        self.port = port
        self.peers = [peer for peer in ports if peer != port]
        self.quorum = len(ports) // 2 + 1
        self.path = f"state-{port}.json"
        self.term, self.vote, self.log = 0, None, []
        if os.path.exists(self.path):
            with open(self.path) as file:
                self.term, self.vote, self.log = json.load(file)
            self.save()  # The last process may have died before it synced the folder.
        self.role = "follower"
        self.commit = self.applied = 0
        self.journal = []
        self.votes, self.heard = set(), set()
        self.next, self.match = {}, {}
        self.lease_end = 0
        self.timer = self.transport = None

    def save(self):
        """Make the term, the vote and the log durable, or stop the process."""
        try:
            with open(self.path + ".new", "w") as file:
                json.dump([self.term, self.vote, self.log], file)
                file.flush()
                os.fsync(file.fileno())
            os.replace(self.path + ".new", self.path)
            folder = os.open(".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError:
            os._exit(1)

    def connection_made(self, transport):
        self.transport = transport
        self.reset_timer()

    def send(self, peer, kind, **fields):
        message = {"type": kind, "term": self.term, **fields}
        self.transport.sendto(json.dumps(message).encode(), ("127.0.0.1", peer))

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def reset_timer(self):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(random.uniform(1, 2) * ELECTION_S, self.on_timeout)

    def on_timeout(self):
        self.reset_timer()
        if self.role != "leader":
            self.campaign("precandidate", "PreVote", self.term + 1)
        elif len(self.heard) + 1 < self.quorum:
            self.role = "follower"
        self.heard = set()

    def campaign(self, role, kind, term):
        self.role, self.votes = role, set()
        for peer in self.peers:
            self.send(peer, kind, term=term, last_log_index=len(self.log), last_log_term=self.term_at(len(self.log)))
        self.count_vote(self.port)

    def count_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) < self.quorum:
            return
        self.reset_timer()
        if self.role == "precandidate":
            self.term, self.vote = self.term + 1, self.port
            self.save()
            self.campaign("candidate", "RequestVote", self.term)
        else:
            self.role, self.heard = "leader", set()
            self.next = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match = dict.fromkeys(self.peers, 0)
            self.propose(None)

    def propose(self, command):
        if self.role != "leader":
            return False
        self.log.append([self.term, command])
        self.save()
        self.advance_commit()
        for peer in self.peers:
            self.replicate(peer)
        return True

    def replicate(self, peer):
        before = self.next[peer] - 1
        position = {"prev_log_index": before, "prev_log_term": self.term_at(before)}
        self.send(peer, "AppendEntries", **position, entries=self.log[before:][:BATCH], leader_commit=self.commit)

    def advance_commit(self):
        stored = sorted([len(self.log), *self.match.values()])[-self.quorum]
        if stored > self.commit and self.term_at(stored) == self.term:
            self.commit = stored

    def datagram_received(self, data, address):
        message, peer = json.loads(data), address[1]
        kind, term, granted = message["type"], message["term"], message.get("vote_granted")
        only_proposed = kind == "PreVote" or (kind == "PreVoteResponse" and granted)
        if term > self.term and not only_proposed:
            self.role, self.term, self.vote = "follower", term, None
            self.save()
        if kind == "PreVote":
            has_leader = self.role == "leader" or time.monotonic() < self.lease_end
            grant = term > self.term and not has_leader and self.up_to_date(message)
            self.send(peer, "PreVoteResponse", term=term if grant else self.term, vote_granted=grant)
        elif kind == "RequestVote":
            grant = term == self.term and self.vote in (None, peer) and self.up_to_date(message)
            if grant:
                self.role, self.vote = "follower", peer
                self.save()
                self.reset_timer()
            self.send(peer, "RequestVoteResponse", vote_granted=grant)
        elif kind == "AppendEntries":
            self.on_append(peer, message)
        elif kind == "PreVoteResponse" and self.role == "precandidate":
            if granted and term == self.term + 1:
                self.count_vote(peer)
        elif kind == "RequestVoteResponse" and granted and (self.role, term) == ("candidate", self.term):
            self.count_vote(peer)
        elif kind == "AppendEntriesResponse" and (self.role, term) == ("leader", self.term):
            self.on_append_response(peer, message)

    def up_to_date(self, message):
        return (message["last_log_term"], message["last_log_index"]) >= (self.term_at(len(self.log)), len(self.log))

    def on_append(self, peer, message):
        index = message["prev_log_index"]
        current = message["term"] == self.term
        if current:
            self.role, self.lease_end = "follower", time.monotonic() + ELECTION_S
            self.reset_timer()
        if not current or index > len(self.log) or self.term_at(index) != message["prev_log_term"]:
            self.send(peer, "AppendEntriesResponse", success=False, match_index=self.commit)
            return
        for entry in message["entries"]:
            index += 1
            if index > len(self.log) or self.term_at(index) != entry[0]:
                self.log[index - 1 :] = [entry]
        if message["entries"]:
            self.save()
        self.commit = max(self.commit, min(message["leader_commit"], index))
        self.send(peer, "AppendEntriesResponse", success=True, match_index=index)

    def on_append_response(self, peer, message):
        self.heard.add(peer)
        if message["success"]:
            self.match[peer] = max(self.match[peer], message["match_index"])
            self.advance_commit()
        self.next[peer] = max(self.match[peer], message["match_index"]) + 1

    async def heartbeat_task(self):
        while True:
            await asyncio.sleep(HEARTBEAT_S)
            if self.role == "leader":
                for peer in self.peers:
                    self.replicate(peer)

    async def apply_task(self):
        while True:
            await asyncio.sleep(APPLY_S)
            for _, command in self.log[self.applied : self.commit]:
                if command is not None:
                    self.journal.append(command)
                self.applied += 1


async def main():
    node = Node(int(sys.argv[1]), [int(port) for port in sys.argv[2].split(",")])
    await asyncio.get_running_loop().create_datagram_endpoint(lambda: node, local_addr=("127.0.0.1", node.port))
    await asyncio.gather(node.heartbeat_task(), node.apply_task())


if __name__ == "__main__":
    asyncio.run(main())
