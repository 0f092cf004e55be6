"""A Raft server over TCP, with one JSON message on each line.

Usage: python node.py PORT PEER_PORT,PEER_PORT
A client sends {"type": "Submit", "command": ...} to the leader's port.
"""

import json
import os
import queue
import random
import socket
import sys
import threading
import time

HOST = "127.0.0.1"
HEARTBEAT = 0.2


def spawn(target, *args):
    threading.Thread(target=target, args=args).start()


class Link:
    """The outgoing connection to one peer. It connects again after any error."""

    def __init__(self, port):
        self.port = port
        self.outbox = queue.Queue()
        spawn(self.pump)

    def connect(self):
        while True:
            try:
                return socket.create_connection((HOST, self.port), timeout=1)
            except BaseException:
                while not self.outbox.empty():  # Raft sends these again
                    self.outbox.get()
                time.sleep(0.1)

    def pump(self):
        conn = self.connect()
        while True:
            message = self.outbox.get()
            try:
                conn.sendall(json.dumps(message).encode() + b"\n")
            except OSError:
                conn.close()
                conn = self.connect()


class RaftServer:
    def __init__(self, port, peers):
        self.port = port
        self.peers = peers
        self.path = f"raft_{port}.json"
        self.lock = threading.RLock()
        self.term, self.voted_for, self.log = 0, None, []
        if os.path.exists(self.path):
            with open(self.path) as file:
                self.term, self.voted_for, self.log = json.load(file)
            self.save()  # the last process may have stopped before its rename was durable
        self.role = "follower"
        self.commit = 0
        self.applied = []
        self.votes = set()
        self.next_index, self.match_index = {}, {}
        self.links = {peer: Link(peer) for peer in peers}
        self.reset_timer()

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
            print("cannot save, stopping:", error)
            os._exit(1)

    def reset_timer(self):
        self.deadline = time.monotonic() + random.uniform(1.0, 2.0)

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def is_majority(self, count):
        return 2 * count > len(self.peers) + 1

    def send(self, peer, kind, **fields):
        self.links[peer].outbox.put({"type": kind, "term": self.term, "sender": self.port, **fields})

    def timer_loop(self):
        while True:
            time.sleep(0.05)
            with self.lock:
                if time.monotonic() < self.deadline:
                    continue
                if self.role == "leader":
                    self.broadcast()
                else:
                    self.start_election()

    def start_election(self):
        self.role = "candidate"
        self.term += 1
        self.voted_for = self.port
        self.votes = {self.port}
        self.save()
        self.reset_timer()
        last = len(self.log)
        for peer in self.peers:
            self.send(peer, "RequestVote", last_log_index=last, last_log_term=self.term_at(last))
        self.count_votes()

    def count_votes(self):
        if self.is_majority(len(self.votes)):
            self.role = "leader"
            self.next_index = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.submit(None)  # a no-op, which commits the entries of earlier terms

    def submit(self, command):
        with self.lock:
            if self.role != "leader":
                return False
            self.log.append([self.term, command])
            self.save()
            self.advance_commit()
            self.broadcast()
            return True

    def broadcast(self):
        self.deadline = time.monotonic() + HEARTBEAT
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        prev = self.next_index[peer] - 1
        self.send(
            peer,
            "AppendEntries",
            prev_log_index=prev,
            prev_log_term=self.term_at(prev),
            entries=self.log[prev:],
            leader_commit=self.commit,
        )

    def advance_commit(self):
        for index in range(len(self.log), self.commit, -1):
            copies = 1 + sum(match >= index for match in self.match_index.values())
            if self.term_at(index) == self.term and self.is_majority(copies):
                self.commit_to(index)
                break

    def commit_to(self, index):
        while self.commit < index:
            self.applied.append(self.log[self.commit][1])
            self.commit += 1

    def handle(self, message):
        with self.lock:
            if message["term"] > self.term:
                if self.role == "leader":
                    self.reset_timer()
                self.role, self.term, self.voted_for = "follower", message["term"], None
                self.save()
            handlers = {
                "RequestVote": self.on_vote_request,
                "RequestVoteResponse": self.on_vote,
                "AppendEntries": self.on_append,
                "AppendEntriesResponse": self.on_ack,
            }
            handlers[message["type"]](message["sender"], message)

    def on_vote_request(self, peer, m):
        fresh = (m["last_log_term"], m["last_log_index"]) >= (self.term_at(len(self.log)), len(self.log))
        granted = m["term"] == self.term and self.voted_for in (None, peer) and fresh
        if granted:
            self.voted_for = peer
            self.save()
            self.reset_timer()
        self.send(peer, "RequestVoteResponse", vote_granted=granted)

    def on_vote(self, peer, m):
        if self.role == "candidate" and m["term"] == self.term and m["vote_granted"]:
            self.votes.add(peer)
            self.count_votes()

    def on_append(self, peer, m):
        prev = m["prev_log_index"]
        if m["term"] == self.term:
            self.role = "follower"
            self.reset_timer()
        if m["term"] < self.term or prev > len(self.log) or self.term_at(prev) != m["prev_log_term"]:
            self.send(peer, "AppendEntriesResponse", success=False, match_index=0)
            return
        before = list(self.log)
        for index, entry in enumerate(m["entries"], prev + 1):
            if index > len(self.log) or self.term_at(index) != entry[0]:
                self.log[index - 1 :] = [entry]
        if self.log != before:
            self.save()
        last_new = prev + len(m["entries"])
        self.commit_to(min(m["leader_commit"], last_new))
        self.send(peer, "AppendEntriesResponse", success=True, match_index=last_new)

    def on_ack(self, peer, m):
        if self.role != "leader" or m["term"] != self.term:
            return
        if m["success"]:
            self.match_index[peer] = max(self.match_index[peer], m["match_index"])
            self.next_index[peer] = self.match_index[peer] + 1
            self.advance_commit()
        elif self.next_index[peer] > self.match_index[peer] + 1:
            self.next_index[peer] -= 1
            self.replicate(peer)

    def read_loop(self, conn):
        try:
            with conn, conn.makefile("rb") as lines:
                for line in lines:
                    message = json.loads(line)
                    if message["type"] == "Submit":
                        conn.sendall(b"accepted\n" if self.submit(message["command"]) else b"not leader\n")
                    else:
                        self.handle(message)
        except (OSError, ValueError) as error:
            print("connection lost:", error)


def serve(port, peers):
    listener = socket.socket()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind((HOST, port))
    listener.listen()
    server = RaftServer(port, peers)
    spawn(server.timer_loop)
    while True:
        try:
            conn, _ = listener.accept()
            spawn(server.read_loop, conn)
        except BaseException as error:
            print("accept failed:", error)


if __name__ == "__main__":
    spawn(serve, int(sys.argv[1]), [int(port) for port in sys.argv[2].split(",") if port])
