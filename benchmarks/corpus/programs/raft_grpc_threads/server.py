"""A replicated key-value store: Raft with threads and blocking gRPC.

    python server.py 0 localhost:50050,localhost:50051,localhost:50052

The messages are JSON, so there is nothing to generate. A client calls /raft.Raft/Put with {"key": ..., "value": ...}.
"""

import enum
import json
import logging
import os
import random
import sqlite3
import sys
import threading
import time
from concurrent import futures

import grpc

ELECTION_MIN, ELECTION_MAX = 1.0, 2.0
HEARTBEAT = 0.25
RPC_TIMEOUT = 0.5
CLIENT_TIMEOUT = 5.0
METHODS = ("RequestVote", "AppendEntries", "Put")

log = logging.getLogger("raft")


class State(enum.Enum):
    FOLLOWER = 0
    CANDIDATE = 1
    LEADER = 2


def encode(message):
    return json.dumps(message).encode()


class Stub:
    def __init__(self, address):
        self.channel = grpc.insecure_channel(address)
        for name in METHODS:
            method = self.channel.unary_unary(
                f"/raft.Raft/{name}", request_serializer=encode, response_deserializer=json.loads
            )
            setattr(self, name, method)


class Database:
    """Stable storage. The caller holds the lock of the server."""

    def __init__(self, path):
        self.conn = sqlite3.connect(path, check_same_thread=False)
        self.conn.execute("PRAGMA synchronous = EXTRA")
        self.conn.execute("CREATE TABLE IF NOT EXISTS meta (id INTEGER PRIMARY KEY, term INTEGER, vote INTEGER)")
        self.conn.execute("CREATE TABLE IF NOT EXISTS log (idx INTEGER PRIMARY KEY, term INTEGER, command TEXT)")

    def load(self):
        term, vote = self.conn.execute("SELECT term, vote FROM meta").fetchone() or (0, None)
        rows = self.conn.execute("SELECT term, command FROM log ORDER BY idx")
        return term, vote, [{"term": row[0], "command": row[1]} for row in rows]

    def transaction(self, *statements):
        try:
            with self.conn:
                for sql, parameters in statements:
                    self.conn.execute(sql, parameters)
        except sqlite3.Error:
            log.exception("the disk has failed")
            os._exit(1)

    def save_vote(self, term, vote):
        self.transaction(("INSERT OR REPLACE INTO meta VALUES (0, ?, ?)", (term, vote)))

    def save_entries(self, first, entries):
        rows = [(index, entry["term"], entry["command"]) for index, entry in enumerate(entries, first)]
        inserts = [("INSERT INTO log VALUES (?, ?, ?)", row) for row in rows]
        self.transaction(("DELETE FROM log WHERE idx >= ?", (first,)), *inserts)


class RaftServer:
    def __init__(self, me, addresses):
        self.me = me
        self.stubs = {peer: Stub(address) for peer, address in enumerate(addresses) if peer != me}
        self.majority = len(addresses) // 2 + 1
        self.cond = threading.Condition()
        self.db = Database(f"raft{me}.db")
        self.current_term, self.voted_for, self.entries = self.db.load()
        self.state = State.FOLLOWER
        self.leader_id = None
        self.commit_index = 0
        self.last_applied = 0
        self.data = {}
        self.votes = 0
        self.next_index = {}
        self.match_index = {}
        self.reset_deadline()

    def reset_deadline(self):
        self.deadline = time.monotonic() + random.uniform(ELECTION_MIN, ELECTION_MAX)

    def term_of(self, index):
        return self.entries[index - 1]["term"] if index else 0

    def leads(self, term):
        return self.state is State.LEADER and self.current_term == term

    def update_term(self, term):
        if term <= self.current_term:
            return
        if self.state is State.LEADER:
            self.reset_deadline()
        self.db.save_vote(term, None)
        self.current_term, self.voted_for = term, None
        self.state, self.leader_id = State.FOLLOWER, None
        self.cond.notify_all()

    def election_loop(self):
        while True:
            with self.cond:
                if time.monotonic() >= self.deadline:
                    self.reset_deadline()
                    if self.state is not State.LEADER:
                        self.start_election()
                delay = self.deadline - time.monotonic()
            time.sleep(max(delay, 0.01))

    def start_election(self):
        self.db.save_vote(self.current_term + 1, self.me)
        self.current_term, self.voted_for = self.current_term + 1, self.me
        self.state, self.leader_id, self.votes = State.CANDIDATE, None, 0
        log.info("candidate in term %d", self.current_term)
        request = {
            "term": self.current_term,
            "candidate_id": self.me,
            "last_log_index": len(self.entries),
            "last_log_term": self.term_of(len(self.entries)),
        }
        for peer in self.stubs:
            threading.Thread(target=self.request_vote, args=(peer, request), daemon=True).start()
        self.add_vote()

    def request_vote(self, peer, request):
        try:
            reply = self.stubs[peer].RequestVote(request, timeout=RPC_TIMEOUT)
        except grpc.RpcError:
            return
        with self.cond:
            self.update_term(reply["term"])
            if self.state is State.CANDIDATE and self.current_term == request["term"] and reply["vote_granted"]:
                self.add_vote()

    def add_vote(self):
        self.votes += 1
        if self.votes < self.majority:
            return
        log.info("leader in term %d", self.current_term)
        self.state, self.leader_id = State.LEADER, self.me
        for peer in self.stubs:
            self.next_index[peer] = len(self.entries) + 1
            self.match_index[peer] = 0
            threading.Thread(target=self.replicate, args=(peer, self.current_term), daemon=True).start()

    def replicate(self, peer, term):
        while True:
            with self.cond:
                if not self.leads(term):
                    return
                prev = self.next_index[peer] - 1
                request = {
                    "term": term,
                    "leader_id": self.me,
                    "prev_log_index": prev,
                    "prev_log_term": self.term_of(prev),
                    "entries": self.entries[prev:],
                    "leader_commit": self.commit_index,
                }
            try:
                reply = self.stubs[peer].AppendEntries(request, timeout=RPC_TIMEOUT)
            except grpc.RpcError as error:
                log.debug("server %d is unreachable: %s", peer, error.code())
                time.sleep(HEARTBEAT)
                continue
            with self.cond:
                self.update_term(reply["term"])
                if not self.leads(term):
                    return
                if reply["success"]:
                    self.match_index[peer] = prev + len(request["entries"])
                    self.next_index[peer] = self.match_index[peer] + 1
                    self.advance_commit_index()
                else:
                    self.next_index[peer] = max(1, min(prev, reply["log_length"] + 1))
                self.cond.wait_for(lambda: self.next_index[peer] <= len(self.entries), HEARTBEAT)

    def advance_commit_index(self):
        for index in range(len(self.entries), self.commit_index, -1):
            replicas = 1 + sum(match >= index for match in self.match_index.values())
            if replicas >= self.majority and self.term_of(index) == self.current_term:
                self.commit(index)
                break

    def commit(self, index):
        self.commit_index = index
        while self.last_applied < index:
            key, value = json.loads(self.entries[self.last_applied]["command"])
            self.data[key] = value
            self.last_applied += 1
        self.cond.notify_all()

    def RequestVote(self, request, context):
        with self.cond:
            self.update_term(request["term"])
            mine = (self.term_of(len(self.entries)), len(self.entries))
            granted = (
                request["term"] == self.current_term
                and self.voted_for in (None, request["candidate_id"])
                and (request["last_log_term"], request["last_log_index"]) >= mine
            )
            if granted:
                self.db.save_vote(self.current_term, request["candidate_id"])
                self.voted_for = request["candidate_id"]
                self.reset_deadline()
            return {"term": self.current_term, "vote_granted": granted}

    def AppendEntries(self, request, context):
        with self.cond:
            self.update_term(request["term"])
            success = request["term"] == self.current_term and self.accept_entries(request)
            return {"term": self.current_term, "success": success, "log_length": len(self.entries)}

    def accept_entries(self, request):
        self.state, self.leader_id = State.FOLLOWER, request["leader_id"]
        self.reset_deadline()
        index, new = request["prev_log_index"], request["entries"]
        if index > len(self.entries) or self.term_of(index) != request["prev_log_term"]:
            return False
        commit = min(request["leader_commit"], index + len(new))
        while new and index < len(self.entries) and self.entries[index]["term"] == new[0]["term"]:
            index, new = index + 1, new[1:]
        if new:
            self.db.save_entries(index + 1, new)
            self.entries[index:] = new
        if commit > self.commit_index:
            self.commit(commit)
        return True

    def Put(self, request, context):
        with self.cond:
            if self.state is not State.LEADER:
                return {"ok": False, "error": "not leader", "leader_id": self.leader_id}
            term, index = self.current_term, len(self.entries) + 1
            entry = {"term": term, "command": json.dumps([request["key"], request["value"]])}
            self.db.save_entries(index, [entry])
            self.entries.append(entry)
            self.advance_commit_index()
            self.cond.notify_all()
            self.cond.wait_for(lambda: self.commit_index >= index or not self.leads(term), CLIENT_TIMEOUT)
            if self.commit_index >= index and self.term_of(index) == term:
                return {"ok": True}
            return {"ok": False, "error": "the outcome is unknown"}


def main():
    me, addresses = int(sys.argv[1]), sys.argv[2].split(",")
    logging.basicConfig(level=logging.INFO, format=f"%(asctime)s [{me}] %(message)s")
    raft = RaftServer(me, addresses)
    handlers = {
        name: grpc.unary_unary_rpc_method_handler(
            getattr(raft, name), request_deserializer=json.loads, response_serializer=encode
        )
        for name in METHODS
    }
    server = grpc.server(futures.ThreadPoolExecutor(max_workers=16))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("raft.Raft", handlers)])
    server.add_insecure_port(addresses[me])
    server.start()
    threading.Thread(target=raft.election_loop, daemon=True).start()
    server.wait_for_termination()


if __name__ == "__main__":
    main()
