"""A replicated key-value store: Raft with threads, queues and TCP.

    python raft.py 6001 6002 6003    # the port of this node, and then the ports of its peers

Each message is a line of JSON. A client sends {"type": "Set", "key": "x", "value": 1}, and reads one line back.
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
POLL_INTERVAL = 0.01
HEARTBEAT_INTERVAL = 0.1
ELECTION_TIMEOUT_MS = (500, 1000)
SOCKET_TIMEOUT = 1.0
CLIENT_TIMEOUT = 3.0


def write_file(path, value):
    with open(path + ".new", "w") as f:
        json.dump(value, f)
        f.flush()
        os.fsync(f.fileno())
    os.rename(path + ".new", path)
    fd = os.open(".", os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


def read_file(path, default):
    try:
        with open(path) as f:
            return json.load(f)
    except FileNotFoundError:
        return default


class Sender(threading.Thread):
    """Sends the messages for one peer. Raft retries, so a message can be dropped."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.port = port
        self.outbox = queue.Queue()
        self.sock = None

    def run(self):
        while True:
            if self.outbox.empty():
                time.sleep(POLL_INTERVAL)
                continue
            message = self.outbox.get()
            try:
                if self.sock is None:
                    self.sock = socket.create_connection((HOST, self.port), timeout=SOCKET_TIMEOUT)
                self.sock.sendall(json.dumps(message).encode() + b"\n")
            except OSError:
                self.disconnect()
                while not self.outbox.empty():
                    self.outbox.get()

    def disconnect(self):
        if self.sock is not None:
            self.sock.close()
            self.sock = None


class Node:
    """Only the thread that calls run() changes the Raft state. The other threads use the inbox."""

    def __init__(self, port, peers):
        self.port = port
        self.peers = peers
        self.inbox = queue.Queue()
        self.senders = {peer: Sender(peer) for peer in peers}
        self.state_file = f"state_{port}.json"
        self.term, self.voted_for, self.log = read_file(self.state_file, (0, None, []))
        self.persist()
        self.role = "Follower"
        self.leader = None
        self.commit_index = 0
        self.last_applied = 0
        self.kv = {}
        self.votes = set()
        self.next_index = {}
        self.match_index = {}
        self.clients = {}
        self.last_heartbeat = 0
        self.reset_election_timer()

    def persist(self):
        write_file(self.state_file, (self.term, self.voted_for, self.log))

    def reset_election_timer(self):
        self.last_contact = time.time()
        self.election_timeout = random.randint(*ELECTION_TIMEOUT_MS) / 1000

    def log_term(self, index):
        return self.log[index - 1]["term"] if index > 0 else 0

    def has_majority(self, count):
        return count > (len(self.peers) + 1) // 2

    def send(self, peer, kind, **fields):
        self.senders[peer].outbox.put({"type": kind, "from": self.port, "term": self.term, **fields})

    # ---- network threads ----

    def listen(self, listener):
        while True:
            conn, _ = listener.accept()
            threading.Thread(target=self.read_messages, args=(conn,), daemon=True).start()

    def read_messages(self, conn):
        try:
            with conn, conn.makefile("rb") as lines:
                for line in lines:
                    message = json.loads(line)
                    if message["type"] == "Set":
                        conn.sendall(json.dumps(self.set(message["key"], message["value"])).encode() + b"\n")
                    else:
                        self.inbox.put(message)
        except (OSError, ValueError) as error:
            print(f"connection closed: {error}")

    def set(self, key, value):
        answer = queue.Queue()
        self.inbox.put({"type": "Set", "command": [key, value], "answer": answer})
        try:
            return answer.get(timeout=CLIENT_TIMEOUT)
        except queue.Empty:
            return {"status": "timeout"}

    # ---- main loop ----

    def run(self):
        threading.Thread(target=self.listen, args=(socket.create_server((HOST, self.port)),), daemon=True).start()
        for sender in self.senders.values():
            sender.start()
        while True:
            while not self.inbox.empty():
                self.handle(self.inbox.get())
            if self.role == "Leader":
                self.advance_commit_index()
                if time.time() - self.last_heartbeat >= HEARTBEAT_INTERVAL:
                    self.broadcast()
            elif time.time() - self.last_contact >= self.election_timeout:
                self.start_election()
            self.apply_entries()
            time.sleep(POLL_INTERVAL)

    def handle(self, message):
        kind = message["type"]
        if kind == "Set":
            self.handle_set(message)
            return
        if message["term"] > self.term:
            if self.role == "Leader":
                self.reset_election_timer()
                self.clients.clear()
            self.term, self.voted_for = message["term"], None
            self.role, self.leader = "Follower", None
            self.persist()
        if kind == "RequestVote":
            self.handle_request_vote(message)
        elif kind == "AppendEntries":
            self.handle_append_entries(message)
        elif message["term"] < self.term:
            return
        elif kind == "RequestVoteReply" and self.role == "Candidate" and message["vote_granted"]:
            self.count_vote(message["from"])
        elif kind == "AppendEntriesReply" and self.role == "Leader":
            self.handle_append_reply(message)

    def handle_set(self, message):
        if self.role != "Leader":
            message["answer"].put({"status": "not leader", "leader": self.leader})
            return
        self.append(message["command"])
        self.clients[len(self.log)] = message["answer"]

    def start_election(self):
        self.term += 1
        self.voted_for = self.port
        self.persist()
        self.role, self.leader, self.votes = "Candidate", None, set()
        self.reset_election_timer()
        print(f"term {self.term}: starting an election")
        for peer in self.peers:
            self.send(peer, "RequestVote", last_log_index=len(self.log), last_log_term=self.log_term(len(self.log)))
        self.count_vote(self.port)

    def handle_request_vote(self, message):
        log_ok = (message["last_log_term"], message["last_log_index"]) >= (self.log_term(len(self.log)), len(self.log))
        granted = message["term"] == self.term and log_ok and self.voted_for in (None, message["from"])
        if granted:
            self.voted_for = message["from"]
            self.persist()
            self.reset_election_timer()
        self.send(message["from"], "RequestVoteReply", vote_granted=granted)

    def count_vote(self, voter):
        self.votes.add(voter)
        if self.has_majority(len(self.votes)):
            print(f"term {self.term}: elected")
            self.role, self.leader = "Leader", self.port
            self.next_index = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.append(None)

    def append(self, command):
        self.log.append({"term": self.term, "command": command})
        self.persist()
        self.broadcast()

    def broadcast(self):
        self.last_heartbeat = time.time()
        for peer in self.peers:
            prev = self.next_index[peer] - 1
            self.send(
                peer,
                "AppendEntries",
                prev_log_index=prev,
                prev_log_term=self.log_term(prev),
                entries=self.log[prev:],
                leader_commit=self.commit_index,
            )

    def handle_append_entries(self, message):
        prev, entries = message["prev_log_index"], message["entries"]
        success = False
        if message["term"] == self.term:
            self.role, self.leader = "Follower", message["from"]
            self.reset_election_timer()
            success = prev <= len(self.log) and self.log_term(prev) == message["prev_log_term"]
        if not success:
            self.send(message["from"], "AppendEntriesReply", success=False, retry_from=min(prev, len(self.log) + 1))
            return
        old_log = list(self.log)
        for index, entry in enumerate(entries, prev + 1):
            if index <= len(self.log) and self.log_term(index) != entry["term"]:
                del self.log[index - 1 :]
            if index > len(self.log):
                self.log.append(entry)
        if self.log != old_log:
            self.persist()
        self.commit_index = max(self.commit_index, min(message["leader_commit"], prev + len(entries)))
        self.send(message["from"], "AppendEntriesReply", success=True, match_index=prev + len(entries))

    def handle_append_reply(self, message):
        peer = message["from"]
        if message["success"]:
            self.match_index[peer] = max(self.match_index[peer], message["match_index"])
            self.next_index[peer] = self.match_index[peer] + 1
        else:
            self.next_index[peer] = max(self.match_index[peer] + 1, min(self.next_index[peer], message["retry_from"]))

    def advance_commit_index(self):
        for index in range(self.commit_index + 1, len(self.log) + 1):
            copies = 1 + sum(1 for match in self.match_index.values() if match >= index)
            if self.has_majority(copies) and self.log_term(index) == self.term:
                self.commit_index = index

    def apply_entries(self):
        while self.last_applied < self.commit_index:
            command = self.log[self.last_applied]["command"]
            self.last_applied += 1
            if command is not None:
                self.kv[command[0]] = command[1]
            if self.last_applied in self.clients:
                self.clients.pop(self.last_applied).put({"status": "ok"})


if __name__ == "__main__":
    node = Node(int(sys.argv[1]), [int(port) for port in sys.argv[2:]])
    node.run()
