"""A correct Raft whose threads poll: `python polling_raft.py STYLE PORT PEER...`. It keeps nothing on disk.

Handlers only put their messages into queues. A sender thread for each peer finds them when its sleep ends. With the
style `streams` it keeps its connection. With `inbox` or `deque`, the received messages wait for a poll too.
"""

import json
import queue
import random
import socket
import sys
import threading
import time
from collections import deque
from contextlib import suppress

POLL_S, HEARTBEAT_S, TIMEOUT_S = 0.1, 0.3, (0.7, 0.9)


class Server:
    def __init__(self, style, port, peers):
        self.style, self.port, self.peers, self.lock = style, port, peers, threading.Lock()
        self.role, self.term, self.vote, self.log, self.commit = "follower", 0, None, [], 0
        self.votes, self.match, self.next = set(), {}, {}
        self.inbox, self.outboxes = queue.Queue(), {peer: queue.Queue() for peer in peers}
        self.received = deque()
        self.wait_for_leader()

    def run(self):
        listener = socket.create_server(("127.0.0.1", self.port))
        for peer in self.peers:
            threading.Thread(target=self.send_to, args=(peer,), daemon=True).start()
        threading.Thread(target=self.keep_time, daemon=True).start()
        while True:
            threading.Thread(target=self.read, args=(listener.accept()[0],), daemon=True).start()

    def send_to(self, peer):
        link = None
        while True:
            try:
                message = self.outboxes[peer].get_nowait()
            except queue.Empty:
                time.sleep(POLL_S)
                continue
            try:
                link = link or socket.create_connection(("127.0.0.1", peer))
                link.sendall(json.dumps(message).encode() + b"\n")
                if self.style == "streams":
                    continue
            except OSError:
                pass
            link = link and link.close()
            time.sleep(POLL_S if self.style == "inbox" else 0)  # it then sleeps without a look at its queue

    def read(self, link):
        take = {"inbox": self.inbox.put, "deque": self.received.append}.get(self.style, self.handle)
        with suppress(OSError), link, link.makefile() as lines:
            for line in lines:
                take(json.loads(line))

    def keep_time(self):
        while True:
            time.sleep(POLL_S)
            while not self.inbox.empty():
                self.handle(self.inbox.get())
            while self.received:
                self.handle(self.received.popleft())
            with self.lock:
                if time.monotonic() >= self.deadline:
                    self.replicate() if self.role == "leader" else self.campaign()

    def tell(self, peer, kind, **fields):
        self.outboxes[peer].put({"type": kind, "term": self.term, "sender": self.port, **fields})

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def is_majority(self, count):
        return 2 * count > len(self.peers) + 1

    def wait_for_leader(self):
        self.deadline = time.monotonic() + random.uniform(*TIMEOUT_S)

    def campaign(self):
        self.role, self.term, self.vote, self.votes = "candidate", self.term + 1, self.port, {self.port}
        self.wait_for_leader()
        for peer in self.peers:
            self.tell(peer, "RequestVote", last_log_index=len(self.log), last_log_term=self.term_at(len(self.log)))

    def replicate(self):
        self.deadline = time.monotonic() + HEARTBEAT_S
        for peer, index in self.next.items():
            before = {"prev_log_index": index, "prev_log_term": self.term_at(index)}
            self.tell(peer, "AppendEntries", entries=self.log[index:], leader_commit=self.commit, **before)

    def propose(self, command):
        with self.lock:
            if self.role == "leader":
                self.log.append([self.term, command])

    def handle(self, message):
        with self.lock:
            if message["term"] > self.term:
                if self.role == "leader":
                    self.wait_for_leader()
                self.role, self.term, self.vote = "follower", message["term"], None
            getattr(self, message["type"])(message["sender"], message, message["term"] == self.term)

    def RequestVote(self, sender, message, is_current):
        is_fresh = (message["last_log_term"], message["last_log_index"]) >= (self.term_at(len(self.log)), len(self.log))
        grants = is_current and is_fresh and self.vote in (None, sender)
        if grants:
            self.vote = sender
            self.wait_for_leader()
        self.tell(sender, "RequestVoteResponse", vote_granted=grants)

    def RequestVoteResponse(self, sender, message, is_current):
        if is_current and self.role == "candidate" and message["vote_granted"]:
            self.votes.add(sender)
            if self.is_majority(len(self.votes)):
                self.role = "leader"
                self.match, self.next = dict.fromkeys(self.peers, 0), dict.fromkeys(self.peers, len(self.log))
                self.replicate()

    def AppendEntries(self, sender, message, is_current):
        index, entries = message["prev_log_index"], message["entries"]
        fits = is_current and index <= len(self.log) and self.term_at(index) == message["prev_log_term"]
        if is_current:
            self.role = "follower"
            self.wait_for_leader()
        if fits:
            if self.log[index : index + len(entries)] != entries:
                self.log[index:] = entries
            self.commit = max(self.commit, min(message["leader_commit"], index + len(entries)))
        self.tell(sender, "AppendEntriesResponse", success=fits, match_index=index + len(entries) if fits else 0)

    def AppendEntriesResponse(self, sender, message, is_current):
        if not is_current or self.role != "leader":
            return
        if not message["success"]:
            self.next[sender] = self.match[sender]
            return
        index = self.next[sender] = self.match[sender] = max(self.match[sender], message["match_index"])
        if self.term_at(index) == self.term and self.is_majority(1 + sum(one >= index for one in self.match.values())):
            self.commit = max(self.commit, index)


if __name__ == "__main__":
    server = Server(sys.argv[1], int(sys.argv[2]), [*map(int, sys.argv[3:])])
    server.run()
