"""A Raft server with blocking RPCs over TCP, and a thread for each peer.

Usage: node.py NAME MEMBER,MEMBER,...
"""

import json
import os
import random
import socket
import sys
import threading
import time
from pathlib import Path

PORT = 8400
ELECTION_S = 1.5
HEARTBEAT_S = 0.3
RPC_TIMEOUT_S = 0.6
STATE = Path("raft.json")


class Link:
    """A connection to one peer. It is reopened after any error, so a late response is never read."""

    def __init__(self, host):
        self.host, self.connection, self.reader = host, None, None

    def call(self, request):
        try:
            if self.connection is None:
                self.connection = socket.create_connection((self.host, PORT), RPC_TIMEOUT_S)
                self.reader = self.connection.makefile("rb")
            self.connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(self.reader.readline())
        except (OSError, ValueError):
            if self.connection is not None:
                self.reader.close()
                self.connection.close()
            self.connection = self.reader = None
            return None


class Node:
    def __init__(self, name, members):
        self.name, self.size = name, len(members)
        self.peers = [member for member in members if member != name]
        self.lock = threading.Condition()
        self.term, self.vote, self.log = json.loads(STATE.read_text()) if STATE.exists() else (0, None, [])
        self.persist()
        self.role, self.commit = "follower", 0
        self.votes, self.next_index, self.match_index = set(), {}, {}
        self.due = set()  # These peers need an RPC.
        self.reset_deadline()

    def persist(self):
        try:
            with STATE.with_suffix(".tmp").open("w") as file:
                file.write(json.dumps([self.term, self.vote, self.log]))
                file.flush()
                os.fsync(file.fileno())
            STATE.with_suffix(".tmp").replace(STATE)
            folder = os.open(".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError:
            os._exit(1)

    def reset_deadline(self):
        self.deadline = time.monotonic() + random.uniform(ELECTION_S, 2 * ELECTION_S)

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def wake_peers(self):
        self.due.update(self.peers)
        self.lock.notify_all()

    def run_timer(self):
        with self.lock:
            while True:
                remaining = self.deadline - time.monotonic()
                if remaining > 0:
                    self.lock.wait(remaining)
                elif self.role == "leader":
                    self.deadline = time.monotonic() + HEARTBEAT_S
                    self.wake_peers()
                else:
                    self.campaign()

    def campaign(self):
        self.role, self.term, self.vote, self.votes = "candidate", self.term + 1, self.name, set()
        self.persist()
        self.reset_deadline()
        self.wake_peers()
        self.add_vote(self.name)

    def add_vote(self, voter):
        self.votes.add(voter)
        if 2 * len(self.votes) > self.size:
            self.role = "leader"
            self.next_index = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.deadline = time.monotonic() + HEARTBEAT_S
            self.append(None)

    def observe_term(self, term):
        if term > self.term:
            if self.role == "leader":
                self.reset_deadline()
            self.role, self.term, self.vote = "follower", term, None
            self.persist()

    def submit(self, command):
        with self.lock:
            if self.role != "leader":
                return False
            self.append(command)
            return True

    def append(self, command):
        self.log.append([self.term, command])
        self.persist()
        self.advance_commit()
        self.wake_peers()

    def advance_commit(self):
        index = sorted([len(self.log), *self.match_index.values()])[(self.size - 1) // 2]
        if index > self.commit and self.term_at(index) == self.term:
            self.commit = index

    def run_peer(self, peer):
        link = Link(peer)
        while True:
            with self.lock:
                while peer not in self.due or self.role == "follower":
                    self.lock.wait()
                self.due.remove(peer)
                request = self.next_request(peer)
            response = link.call(request)
            if response is None:
                continue
            with self.lock:
                self.observe_term(response["term"])
                if request["type"] == "RequestVote":
                    self.on_vote(peer, request, response)
                else:
                    self.on_appended(peer, request, response)

    def next_request(self, peer):
        index = len(self.log) if self.role == "candidate" else self.next_index[peer] - 1
        request = {"term": self.term, "sender": self.name, "index": index, "log_term": self.term_at(index)}
        if self.role == "candidate":
            return {"type": "RequestVote", **request}
        return {"type": "AppendEntries", **request, "entries": self.log[index:], "commit": self.commit}

    def on_vote(self, peer, request, response):
        if self.role == "candidate" and request["term"] == self.term and response["grant"]:
            self.add_vote(peer)

    def on_appended(self, peer, request, response):
        if self.role != "leader" or request["term"] != self.term:
            return
        if response["grant"]:
            self.match_index[peer] = request["index"] + len(request["entries"])
            self.next_index[peer] = self.match_index[peer] + 1
            self.advance_commit()
        else:
            self.next_index[peer] = response["index"] + 1
            self.due.add(peer)

    def handle_request_vote(self, request):
        up_to_date = (request["log_term"], request["index"]) >= (self.term_at(len(self.log)), len(self.log))
        grant = request["term"] == self.term and self.vote in (None, request["sender"]) and up_to_date
        if grant:
            self.vote = request["sender"]
            self.persist()
            self.reset_deadline()
        return {"grant": grant}

    def handle_append_entries(self, request):
        index, entries = request["index"], request["entries"]
        if request["term"] < self.term:
            return {"grant": False, "index": 0}
        self.role = "follower"
        self.reset_deadline()
        if index > len(self.log) or self.term_at(index) != request["log_term"]:
            return {"grant": False, "index": min(index - 1, len(self.log))}
        last = index + len(entries)
        if self.log[index:last] != entries:
            self.log[index:] = entries
            self.persist()
        self.commit = max(self.commit, min(request["commit"], last))
        return {"grant": True, "index": last}

    def serve(self, connection):
        handlers = {"RequestVote": self.handle_request_vote, "AppendEntries": self.handle_append_entries}
        with connection, connection.makefile("rb") as reader:
            try:
                for line in reader:
                    request = json.loads(line)
                    with self.lock:
                        self.observe_term(request["term"])
                        fields = handlers[request["type"]](request)
                        response = {"type": request["type"] + "Response", "term": self.term, **fields}
                    connection.sendall(json.dumps(response).encode() + b"\n")
            except OSError:
                return

    def run(self):
        with socket.create_server(("", PORT)) as listener:
            threading.Thread(target=self.run_timer, daemon=True).start()
            for peer in self.peers:
                threading.Thread(target=self.run_peer, args=(peer,), daemon=True).start()
            while True:
                connection, _ = listener.accept()
                threading.Thread(target=self.serve, args=(connection,), daemon=True).start()


if __name__ == "__main__":
    node = Node(sys.argv[1], sys.argv[2].split(","))
    node.run()
