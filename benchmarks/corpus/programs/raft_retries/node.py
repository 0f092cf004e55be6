"""A Raft server on threads and blocking TCP calls. Usage: python node.py PORT PEER_PORT,PEER_PORT"""

import json
import os
import random
import socket
import socketserver
import sys
import threading
import time

HOST = "127.0.0.1"
HEARTBEAT_S = 0.2
RPC_TIMEOUT_S = 0.3
RPC_ATTEMPTS = 3
STARTUP_WAIT_S = 5
BATCH = 4


def call(port, request, attempts=RPC_ATTEMPTS):
    """Return the peer's response, or None if every attempt fails."""
    for attempt in range(attempts):
        try:
            with socket.create_connection((HOST, port), RPC_TIMEOUT_S) as conn, conn.makefile("rb") as reader:
                conn.sendall(json.dumps(request).encode() + b"\n")
                return json.loads(reader.readline())
        except (OSError, ValueError):
            time.sleep(0.05 * (attempt + 1))
    return None


def spawn(target, *args):
    threading.Thread(target=target, args=args, daemon=True).start()


class Node:
    def __init__(self, port, peers):
        self.port, self.peers = port, peers
        self.majority = (len(peers) + 1) // 2 + 1
        self.lock = threading.Lock()
        self.path = f"state-{port}.json"
        self.term, self.vote, self.log = 0, None, []
        if os.path.exists(self.path):
            with open(self.path) as file:
                self.term, self.vote, self.log = json.load(file)
        self.role, self.commit, self.applied, self.data = "follower", 0, 0, {}
        self.votes, self.next_index, self.match_index = set(), {}, {}
        self.reset_timer()

    def save(self):
        try:
            with open(self.path + ".tmp", "w") as file:
                json.dump([self.term, self.vote, self.log], file)
                file.flush()
                os.fsync(file.fileno())
            os.replace(self.path + ".tmp", self.path)
            folder = os.open(".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError:
            os._exit(1)

    def reset_timer(self):
        self.deadline = time.monotonic() + random.uniform(1.5, 3)

    def term_at(self, index):
        return self.log[index - 1]["term"] if index else 0

    def observe(self, term):
        if term > self.term:
            if self.role == "leader":
                self.reset_timer()
            self.role, self.term, self.vote = "follower", term, None
            self.save()

    def wait_for_peers(self):
        missing, give_up = self.peers, time.monotonic() + STARTUP_WAIT_S
        while missing and time.monotonic() < give_up:
            missing = [peer for peer in missing if call(peer, {"type": "Ping"}, attempts=1) is None]
            time.sleep(0.25)

    def election_loop(self):
        with self.lock:
            self.reset_timer()
        while True:
            time.sleep(0.1)
            with self.lock:
                if self.role != "leader" and time.monotonic() >= self.deadline:
                    self.campaign()

    def campaign(self):
        self.role, self.term, self.vote, self.votes = "candidate", self.term + 1, self.port, set()
        self.save()
        self.reset_timer()
        request = {"type": "RequestVote", "term": self.term, "candidate_id": self.port}
        request.update(last_log_index=len(self.log), last_log_term=self.term_at(len(self.log)))
        for peer in self.peers:
            spawn(self.ask_for_vote, peer, request)
        self.count_vote(self.port)

    def ask_for_vote(self, peer, request):
        if response := call(peer, request):
            with self.lock:
                self.observe(response["term"])
                if self.role == "candidate" and self.term == request["term"] and response["vote_granted"]:
                    self.count_vote(peer)

    def count_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.role = "leader"
            self.next_index = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.append(None)
            for peer in self.peers:
                spawn(self.replicate, peer, self.term)

    def append(self, command):
        self.log.append({"term": self.term, "command": command})
        self.save()
        self.advance_commit()

    def advance_commit(self):
        index = sorted([len(self.log), *self.match_index.values()])[-self.majority]
        if index > self.commit and self.term_at(index) == self.term:
            self.commit = index

    def replicate(self, peer, term):
        while True:
            with self.lock:
                if self.term != term:
                    return
                prev = self.next_index[peer] - 1
                entries = self.log[prev : prev + BATCH]
                request = {"type": "AppendEntries", "term": term, "leader_commit": self.commit, "entries": entries}
                request.update(leader_id=self.port, prev_log_index=prev, prev_log_term=self.term_at(prev))
            if response := call(peer, request):
                with self.lock:
                    self.observe(response["term"])
                    if self.term != term:
                        return
                    if not response["success"]:
                        self.next_index[peer] = max(1, prev)
                        continue
                    self.match_index[peer] = prev + len(entries)
                    self.next_index[peer] = self.match_index[peer] + 1
                    self.advance_commit()
            time.sleep(HEARTBEAT_S)

    def apply_loop(self):
        while True:
            time.sleep(0.05)
            with self.lock:
                while self.applied < self.commit:
                    self.data.update(self.log[self.applied]["command"] or {})
                    self.applied += 1

    def on_request_vote(self, request):
        self.observe(request["term"])
        current = (request["last_log_term"], request["last_log_index"]) >= (self.term_at(len(self.log)), len(self.log))
        granted = request["term"] == self.term and current and self.vote in (None, request["candidate_id"])
        if granted:
            self.vote = request["candidate_id"]
            self.save()
            self.reset_timer()
        return {"type": "RequestVoteResponse", "term": self.term, "vote_granted": granted}

    def on_append_entries(self, request):
        self.observe(request["term"])
        response = {"type": "AppendEntriesResponse", "term": self.term, "success": False}
        if request["term"] < self.term:
            return response
        self.role = "follower"
        self.reset_timer()
        prev, entries = request["prev_log_index"], request["entries"]
        if prev > len(self.log) or self.term_at(prev) != request["prev_log_term"]:
            return response
        for index, entry in enumerate(entries, prev + 1):
            if index > len(self.log) or self.term_at(index) != entry["term"]:
                self.log[index - 1 :] = [entry]
        if entries:
            self.save()
        self.commit = max(self.commit, min(request["leader_commit"], prev + len(entries)))
        return {**response, "success": True}

    def handle(self, request):
        with self.lock:
            if request["type"] == "RequestVote":
                return self.on_request_vote(request)
            if request["type"] == "AppendEntries":
                return self.on_append_entries(request)
            if request["type"] == "Put":
                if self.role == "leader":
                    self.append({request["key"]: request["value"]})
                return {"proposed": self.role == "leader"}
            return {"type": "Pong"}


class Handler(socketserver.StreamRequestHandler):
    timeout = 5

    def handle(self):
        try:
            response = self.server.node.handle(json.loads(self.rfile.readline()))
            self.wfile.write(json.dumps(response).encode() + b"\n")
        except (OSError, ValueError):
            pass  # The caller retries.


class Listener(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


if __name__ == "__main__":
    node = Node(int(sys.argv[1]), [int(port) for port in sys.argv[2].split(",") if port])
    listener = Listener((HOST, node.port), Handler)
    listener.node = node
    spawn(listener.serve_forever)
    spawn(node.apply_loop)
    node.wait_for_peers()
    node.election_loop()
