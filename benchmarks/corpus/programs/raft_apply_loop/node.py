"""A Raft server on threads and UDP, with a polled election deadline and a separate apply loop.

Usage: python node.py PORT ALL_PORTS
"""

import json
import os
import random
import socket
import sys
import threading
import time

POLL_S = 0.05
APPLY_S = 0.04
HEARTBEAT_S = 0.1
ELECTION_S = (0.4, 0.8)
BATCH_SIZE = 16


class Node:
    """One server. A single lock guards all of its state."""

    def __init__(self, port, ports):
        self.port = port
        self.peers = [peer for peer in ports if peer != port]
        self.majority = len(ports) // 2 + 1
        self.path = f"raft-{port}.json"
        self.lock = threading.Lock()
        self.term, self.vote, self.log = 0, None, []
        if os.path.exists(self.path):
            with open(self.path) as file:
                self.term, self.vote, self.log = json.load(file)
            self.save()  # the last process may have died before it synced the folder
        self.role = "follower"
        self.commit = self.applied = 0
        self.journal = []
        self.votes = set()
        self.next_index, self.match_index = {}, {}
        self.reset_deadline()
        self.udp = socket.socket(type=socket.SOCK_DGRAM)
        self.udp.bind(("127.0.0.1", port))

    def save(self):
        """Store the term, vote and log atomically, or stop the process."""
        try:
            with open(self.path + ".new", "w") as file:
                file.write(json.dumps([self.term, self.vote, self.log]))
                file.flush()
                os.fsync(file.fileno())
            os.replace(self.path + ".new", self.path)
            folder = os.open(".", os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError:
            os._exit(1)

    def send(self, peer, kind, **fields):
        self.udp.sendto(json.dumps({"type": kind, "term": self.term, **fields}).encode(), ("127.0.0.1", peer))

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def reset_deadline(self):
        self.deadline = time.monotonic() + random.uniform(*ELECTION_S)

    def propose(self, command):
        """Append a command, and return whether this server leads."""
        with self.lock:
            if self.role != "leader":
                return False
            self.append(command)
            return True

    def append(self, command):
        self.log.append([self.term, command])
        self.save()
        self.advance_commit()
        self.heartbeat()

    def timer_loop(self):
        while True:
            time.sleep(POLL_S)
            with self.lock:
                if time.monotonic() < self.deadline:
                    continue
                action = self.heartbeat if self.role == "leader" else self.campaign
                action()

    def apply_loop(self):
        while True:
            time.sleep(APPLY_S)
            with self.lock:
                batch = self.log[self.applied : self.commit]
            if not batch:
                continue
            commands = [command for _, command in batch if command is not None]
            with self.lock:
                self.journal.extend(commands)
                self.applied += len(batch)

    def campaign(self):
        self.role, self.term, self.vote = "candidate", self.term + 1, self.port
        self.save()
        self.votes = set()
        self.reset_deadline()
        for peer in self.peers:
            self.send(peer, "RequestVote", last_log_index=len(self.log), last_log_term=self.term_at(len(self.log)))
        self.count_vote(self.port)

    def count_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.role = "leader"
            self.next_index = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.append(None)

    def heartbeat(self):
        self.deadline = time.monotonic() + HEARTBEAT_S
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        previous = min(self.next_index[peer] - 1, len(self.log))
        self.send(
            peer,
            "AppendEntries",
            prev_log_index=previous,
            prev_log_term=self.term_at(previous),
            entries=self.log[previous : previous + BATCH_SIZE],
            leader_commit=self.commit,
        )

    def advance_commit(self):
        stored = sorted([len(self.log), *self.match_index.values()])[-self.majority]
        if stored > self.commit and self.term_at(stored) == self.term:
            self.commit = stored

    def on_request_vote(self, peer, message):
        mine = (self.term_at(len(self.log)), len(self.log))
        up_to_date = (message["last_log_term"], message["last_log_index"]) >= mine
        granted = message["term"] == self.term and self.vote in (None, peer) and up_to_date
        if granted:
            self.vote = peer
            self.save()
            self.reset_deadline()
        self.send(peer, "RequestVoteResponse", vote_granted=granted)

    def on_vote(self, peer, message):
        if self.role == "candidate" and message["term"] == self.term and message["vote_granted"]:
            self.count_vote(peer)

    def on_append_entries(self, peer, message):
        previous, entries = message["prev_log_index"], message["entries"]
        current = message["term"] == self.term
        if current:
            self.role = "follower"
            self.reset_deadline()
        if not current or previous > len(self.log) or self.term_at(previous) != message["prev_log_term"]:
            self.send(peer, "AppendEntriesResponse", success=False, match_index=self.commit)
            return
        for position, (term, _) in enumerate(entries, previous):
            if position == len(self.log) or self.log[position][0] != term:
                self.log[position:] = entries[position - previous :]
                self.save()
                break
        matched = previous + len(entries)
        self.commit = max(self.commit, min(message["leader_commit"], matched))
        self.send(peer, "AppendEntriesResponse", success=True, match_index=matched)

    def on_append_response(self, peer, message):
        if self.role != "leader" or message["term"] != self.term:
            return
        matched = max(self.match_index[peer], message["match_index"])
        self.next_index[peer] = matched + 1
        if message["success"]:
            self.match_index[peer] = matched
            self.advance_commit()
        else:
            self.replicate(peer)

    def step_down(self, term):
        if self.role == "leader":
            self.reset_deadline()
        self.role, self.term, self.vote = "follower", term, None
        self.save()

    def run(self):
        handlers = {
            "RequestVote": self.on_request_vote,
            "RequestVoteResponse": self.on_vote,
            "AppendEntries": self.on_append_entries,
            "AppendEntriesResponse": self.on_append_response,
        }
        threading.Thread(target=self.timer_loop, daemon=True).start()
        threading.Thread(target=self.apply_loop, daemon=True).start()
        while True:
            data, (_, peer) = self.udp.recvfrom(65535)
            message = json.loads(data)
            with self.lock:
                if message["term"] > self.term:
                    self.step_down(message["term"])
                handlers[message["type"]](peer, message)


if __name__ == "__main__":
    node = Node(int(sys.argv[1]), [int(port) for port in sys.argv[2].split(",")])
    node.run()
