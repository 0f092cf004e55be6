"""A replicated key-value store: Raft over UDP, with asyncio.

    python node.py --id 1 --cluster 1=127.0.0.1:9001,2=127.0.0.1:9002,3=127.0.0.1:9003

A client sends the datagram {"type": "put", "key": "x", "value": 1} to the leader.
"""

import argparse
import asyncio
import json
import logging
import os
import random

ELECTION_TIMEOUT = (0.15, 0.3)
HEARTBEAT_INTERVAL = 0.05
MAX_ENTRIES = 16  # keeps a datagram small

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"

logger = logging.getLogger("raft")


class NotLeaderError(Exception):
    pass


class PersistentState:
    def __init__(self, path):
        self.path = path
        self.current_term = 0
        self.voted_for = None
        self.log = []
        if os.path.exists(path):
            with open(path) as f:
                saved = json.load(f)
            self.current_term, self.voted_for, self.log = saved["term"], saved["voted_for"], saved["log"]
        self.save()  # the last run may have died before its rename was synced

    def save(self):
        try:
            with open(self.path + ".tmp", "w") as f:
                json.dump({"term": self.current_term, "voted_for": self.voted_for, "log": self.log}, f)
                f.flush()
                os.fsync(f.fileno())
            os.replace(self.path + ".tmp", self.path)
            fd = os.open(os.path.dirname(self.path) or ".", os.O_RDONLY)
            os.fsync(fd)
            os.close(fd)
        except OSError:
            logger.exception("cannot save %s", self.path)
            os._exit(1)

    def term_at(self, index):
        return self.log[index - 1]["term"] if index > 0 else 0


class RaftNode(asyncio.DatagramProtocol):
    def __init__(self, node_id, cluster):
        self.id = node_id
        self.peers = {peer: address for peer, address in cluster.items() if peer != node_id}
        self.quorum = len(cluster) // 2 + 1
        self.state = PersistentState(f"node{node_id}.json")
        self.role = FOLLOWER
        self.leader_id = None
        self.commit_index = 0
        self.last_applied = 0
        self.store = {}
        self.votes = set()
        self.next_index = {}
        self.match_index = {}
        self.pending = {}  # log index -> future of the client
        self.timer = None
        self.transport = None

    # Transport

    def connection_made(self, transport):
        self.transport = transport
        self.reset_election_timer()

    def datagram_received(self, data, address):
        try:
            message = json.loads(data)
            handler = getattr(self, "on_" + message["type"])
        except (ValueError, KeyError, TypeError, AttributeError):
            logger.warning("bad datagram from %s", address)
            return
        if message.get("term", 0) > self.state.current_term:
            self.step_down(message["term"])
        handler(message, address)

    def send(self, address, kind, **fields):
        message = {"type": kind, "sender": self.id, "term": self.state.current_term, **fields}
        self.transport.sendto(json.dumps(message).encode(), address)

    def set_timer(self, delay, callback):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(delay, callback)

    def reset_election_timer(self):
        self.set_timer(random.uniform(*ELECTION_TIMEOUT), self.start_election)

    # Elections

    def step_down(self, term):
        if self.role == LEADER:
            self.reset_election_timer()
            for future in self.pending.values():
                future.cancel()
            self.pending.clear()
        self.role = FOLLOWER
        self.leader_id = None
        self.state.current_term = term
        self.state.voted_for = None
        self.state.save()

    def start_election(self):
        self.role = CANDIDATE
        self.leader_id = None
        self.state.current_term += 1
        self.state.voted_for = self.id
        self.state.save()
        self.votes = {self.id}
        self.reset_election_timer()
        logger.info("starting an election for term %d", self.state.current_term)
        last = len(self.state.log)
        for address in self.peers.values():
            self.send(address, "request_vote", last_log_index=last, last_log_term=self.state.term_at(last))
        self.check_votes()

    def on_request_vote(self, message, address):
        last = len(self.state.log)
        up_to_date = (message["last_log_term"], message["last_log_index"]) >= (self.state.term_at(last), last)
        can_vote = message["term"] == self.state.current_term and self.state.voted_for in (None, message["sender"])
        if can_vote and up_to_date:
            self.state.voted_for = message["sender"]
            self.state.save()
            self.reset_election_timer()
        self.send(address, "request_vote_response", vote_granted=can_vote and up_to_date)

    def on_request_vote_response(self, message, address):
        if self.role == CANDIDATE and message["term"] == self.state.current_term and message["vote_granted"]:
            self.votes.add(message["sender"])
            self.check_votes()

    def check_votes(self):
        if len(self.votes) < self.quorum:
            return
        logger.info("leader of term %d", self.state.current_term)
        self.role = LEADER
        self.leader_id = self.id
        self.next_index = dict.fromkeys(self.peers, len(self.state.log) + 1)
        self.match_index = dict.fromkeys(self.peers, 0)
        self.append(None)

    # Replication

    def append(self, command):
        self.state.log.append({"term": self.state.current_term, "command": command})
        self.state.save()
        self.heartbeat()
        self.update_commit_index()

    def heartbeat(self):
        for peer in self.peers:
            self.send_entries(peer)
        self.set_timer(HEARTBEAT_INTERVAL, self.heartbeat)

    def send_entries(self, peer):
        prev = self.next_index[peer] - 1
        self.send(
            self.peers[peer],
            "append_entries",
            prev_log_index=prev,
            prev_log_term=self.state.term_at(prev),
            entries=self.state.log[prev : prev + MAX_ENTRIES],
            leader_commit=self.commit_index,
        )

    def on_append_entries(self, message, address):
        if message["term"] < self.state.current_term:
            self.send(address, "append_entries_response", success=False, match_index=0)
            return
        self.role = FOLLOWER
        self.leader_id = message["sender"]
        self.reset_election_timer()

        log, prev, entries = self.state.log, message["prev_log_index"], message["entries"]
        if prev > len(log) or self.state.term_at(prev) != message["prev_log_term"]:
            self.send(address, "append_entries_response", success=False, match_index=0)
            return
        for offset, entry in enumerate(entries):
            index = prev + offset + 1
            if index > len(log) or self.state.term_at(index) != entry["term"]:
                log[index - 1 :] = entries[offset:]
                self.state.save()
                break
        match = prev + len(entries)
        self.commit_up_to(min(message["leader_commit"], match))
        self.send(address, "append_entries_response", success=True, match_index=match)

    def on_append_entries_response(self, message, address):
        if self.role != LEADER or message["term"] != self.state.current_term:
            return
        peer = message["sender"]
        if message["success"]:
            self.match_index[peer] = max(self.match_index[peer], message["match_index"])
            self.next_index[peer] = self.match_index[peer] + 1
            self.update_commit_index()
        elif self.next_index[peer] > self.match_index[peer] + 1:
            self.next_index[peer] -= 1
            self.send_entries(peer)

    def update_commit_index(self):
        index = sorted([len(self.state.log), *self.match_index.values()])[-self.quorum]
        if self.state.term_at(index) == self.state.current_term:
            self.commit_up_to(index)

    def commit_up_to(self, index):
        self.commit_index = max(self.commit_index, index)
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            command = self.state.log[self.last_applied - 1]["command"]
            if command is not None:
                self.store[command["key"]] = command["value"]
            future = self.pending.pop(self.last_applied, None)
            if future and not future.done():
                future.set_result(None)

    # Clients

    def put(self, key, value):
        """Return a future that ends with the commit. It is cancelled if this node loses its leadership."""
        if self.role != LEADER:
            raise NotLeaderError(f"not leader, try {self.leader_id}")
        future = self.pending[len(self.state.log) + 1] = asyncio.get_running_loop().create_future()
        self.append({"key": key, "value": value})
        return future

    def on_put(self, message, address):
        try:
            future = self.put(message["key"], message["value"])
        except NotLeaderError:
            self.send(address, "redirect", leader=self.leader_id)
        else:
            future.add_done_callback(lambda done: self.send(address, "unknown" if done.cancelled() else "ok"))


def parse_cluster(text):
    cluster = {}
    for item in text.split(","):
        node_id, address = item.split("=")
        host, port = address.split(":")
        cluster[int(node_id)] = (host, int(port))
    return cluster


async def main():
    parser = argparse.ArgumentParser(description="Run one node of the store.")
    parser.add_argument("--id", type=int, required=True)
    parser.add_argument("--cluster", type=parse_cluster, required=True)
    args = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format=f"%(asctime)s node {args.id}: %(message)s")

    node = RaftNode(args.id, args.cluster)
    await asyncio.get_running_loop().create_datagram_endpoint(lambda: node, local_addr=args.cluster[args.id])
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main())
