"""Raft with threads and one lock. Each call is a line of JSON on a connection of its own.

Usage: python raftd.py NAME NAME,NAME,NAME
"""

import json
import os
import random
import socket
import socketserver
import sys
import threading
import time

PORT = 5254
HEARTBEAT_INTERVAL = 0.2
RPC_TIMEOUT = 0.5
ELECTION_TIMEOUT = 1.0
STATE_FILE = "raftd.state"

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"


def rpc(host, request):
    try:
        with socket.create_connection((host, PORT), timeout=RPC_TIMEOUT) as connection:
            connection.sendall(json.dumps(request).encode() + b"\n")
            with connection.makefile("rb") as stream:
                return json.loads(stream.readline())
    except (OSError, ValueError):
        return None


def background(target, *args):
    threading.Thread(target=target, args=args, daemon=True).start()


class RaftNode:
    def __init__(self, node_id, cluster):
        self.node_id = node_id
        self.peers = [peer for peer in cluster if peer != node_id]
        self.lock = threading.Lock()
        self.changed = threading.Condition(self.lock)
        self.state = FOLLOWER
        self.current_term = 0
        self.voted_for = None
        self.log = []
        self.commit_index = 0
        self.applied = []
        self.votes = set()
        self.next_index = {}
        self.match_index = {}
        if os.path.exists(STATE_FILE):
            with open(STATE_FILE) as f:
                self.current_term, self.voted_for, self.log = json.load(f)
            self._persist()  # The previous run may have died before it synced the directory.
        self._reset_deadline()

    # The caller of a method with an underscore holds the lock.

    def _persist(self):
        try:
            with open(STATE_FILE + ".tmp", "w") as f:
                json.dump([self.current_term, self.voted_for, self.log], f)
                f.flush()
                os.fsync(f.fileno())
            os.rename(STATE_FILE + ".tmp", STATE_FILE)
            directory = os.open(".", os.O_RDONLY)
            os.fsync(directory)
            os.close(directory)
        except OSError:
            os.abort()

    def _reset_deadline(self):
        self.deadline = time.monotonic() + random.uniform(ELECTION_TIMEOUT, 2 * ELECTION_TIMEOUT)

    def _term_at(self, index):
        return self.log[index - 1]["term"] if index > 0 else 0

    def _check_term(self, term):
        if term > self.current_term:
            if self.state == LEADER:
                self._reset_deadline()
            self.state, self.current_term, self.voted_for = FOLLOWER, term, None
            self._persist()
            self.changed.notify_all()

    def _start_election(self):
        self.state = CANDIDATE
        self.current_term += 1
        self.voted_for = self.node_id
        self._persist()
        self._reset_deadline()
        self.votes = set()
        request = {
            "type": "RequestVote",
            "term": self.current_term,
            "candidate_id": self.node_id,
            "last_log_index": len(self.log),
            "last_log_term": self._term_at(len(self.log)),
        }
        for peer in self.peers:
            background(self.ask_for_vote, peer, request)
        self._record_vote(self.node_id)

    def _record_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) * 2 > len(self.peers) + 1:
            self.state = LEADER
            self.next_index = {peer: len(self.log) + 1 for peer in self.peers}
            self.match_index = dict.fromkeys(self.peers, 0)
            self._append(None)
            for peer in self.peers:
                background(self.replicate, peer, self.current_term)

    def _append(self, command):
        self.log.append({"term": self.current_term, "command": command})
        self._persist()
        self._advance_commit()
        self.changed.notify_all()

    def _advance_commit(self):
        for n in range(self.commit_index + 1, len(self.log) + 1):
            if self._term_at(n) != self.current_term:
                continue
            replicas = 1 + sum(1 for peer in self.peers if self.match_index[peer] >= n)
            if replicas * 2 > len(self.peers) + 1:
                self._commit(n)

    def _commit(self, index):
        if index > self.commit_index:
            self.applied += [entry["command"] for entry in self.log[self.commit_index : index]]
            self.commit_index = index

    def _request_vote(self, request):
        mine = (self._term_at(len(self.log)), len(self.log))
        granted = (
            request["term"] == self.current_term
            and self.voted_for in (None, request["candidate_id"])
            and (request["last_log_term"], request["last_log_index"]) >= mine
        )
        if granted:
            self.voted_for = request["candidate_id"]
            self._persist()
            self._reset_deadline()
        return {"type": "RequestVoteResponse", "term": self.current_term, "vote_granted": granted}

    def _append_entries(self, request):
        reply = {"type": "AppendEntriesResponse", "term": self.current_term, "success": False}
        if request["term"] < self.current_term:
            return reply
        self.state = FOLLOWER
        self._reset_deadline()
        index = request["prev_log_index"]
        if index > len(self.log) or self._term_at(index) != request["prev_log_term"]:
            return reply
        for entry in request["entries"]:
            index += 1
            if index <= len(self.log) and self._term_at(index) != entry["term"]:
                del self.log[index - 1 :]
            if index > len(self.log):
                self.log.append(entry)
        if request["entries"]:
            self._persist()
        self._commit(min(request["leader_commit"], index))
        return {**reply, "success": True, "match_index": index}

    def handle(self, request):
        with self.lock:
            self._check_term(request["term"])
            if request["type"] == "RequestVote":
                return self._request_vote(request)
            return self._append_entries(request)

    def submit(self, command):
        with self.lock:
            if self.state != LEADER:
                return False
            self._append(command)
            return True

    def watch_leader(self):
        with self.lock:
            while True:
                if self.state == LEADER:
                    self.changed.wait()
                elif time.monotonic() >= self.deadline:
                    self._start_election()
                else:
                    self.changed.wait(self.deadline - time.monotonic())

    def ask_for_vote(self, peer, request):
        reply = rpc(peer, request)
        if reply is None:
            return
        with self.lock:
            self._check_term(reply["term"])
            if self.state == CANDIDATE and self.current_term == request["term"] and reply["vote_granted"]:
                self._record_vote(peer)

    def replicate(self, peer, term):
        while True:
            with self.lock:
                if self.current_term != term:
                    return
                prev, size = self.next_index[peer] - 1, len(self.log)
                request = {
                    "type": "AppendEntries",
                    "term": term,
                    "prev_log_index": prev,
                    "prev_log_term": self._term_at(prev),
                    "entries": self.log[prev:],
                    "leader_commit": self.commit_index,
                }
            reply = rpc(peer, request)
            with self.lock:
                if reply is not None:
                    self._check_term(reply["term"])
                if self.current_term != term:
                    return
                if reply is not None and not reply["success"]:
                    self.next_index[peer] = max(1, prev)
                    continue
                if reply is not None:
                    self.match_index[peer] = reply["match_index"]
                    self.next_index[peer] = reply["match_index"] + 1
                    self._advance_commit()
                if len(self.log) == size:
                    self.changed.wait(HEARTBEAT_INTERVAL)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        try:
            request = json.loads(self.rfile.readline())
            self.wfile.write(json.dumps(self.server.node.handle(request)).encode() + b"\n")
        except (OSError, ValueError):
            pass  # The caller has given up.


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


if __name__ == "__main__":
    node = RaftNode(sys.argv[1], sys.argv[2].split(","))
    with Server((node.node_id, PORT), Handler) as listener:
        listener.node = node
        background(node.watch_leader)
        listener.serve_forever(poll_interval=None)
