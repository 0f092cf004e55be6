"""A Raft on asyncio and UDP, with pre-vote and leadership transfer. Usage: peer.py NAME NAME,NAME,..."""

import asyncio
import json
import os
import random
import sys
import time

PORT = 7400
STATE = "state.json"
HEARTBEAT_S = 0.1
LEASE_S = 0.5
ELECTION_S = (0.6, 1.2)
BATCH = 16


def load():
    try:
        with open(STATE) as file:
            return json.load(file)
    except FileNotFoundError:
        return 0, None, []


def store(state):
    with open(STATE + ".tmp", "w") as file:
        json.dump(state, file)
        file.flush()
        os.fsync(file.fileno())
    os.replace(STATE + ".tmp", STATE)
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


class Peer(asyncio.DatagramProtocol):
    def __init__(self, name, names):
        self.name, self.names = name, names
        self.others = [other for other in names if other != name]
        self.term, self.vote, self.log = load()
        self.save()  # what was read may not have reached the disk yet
        self.role, self.commit, self.values = "follower", 0, []
        self.supporters, self.next, self.match, self.clients = set(), {}, {}, {}
        self.lease_end = 0.0
        self.successor, self.successor_told, self.handover_end = None, False, 0.0
        self.transport = self.timer = None

    def save(self):
        try:
            store([self.term, self.vote, self.log])
        except OSError:
            os.abort()

    def connection_made(self, transport):
        self.transport = transport
        self.await_leader()

    def send(self, to, kind, **fields):
        message = {"type": kind, "sender": self.name, "term": self.term, **fields}
        self.transport.sendto(json.dumps(message).encode(), (to, PORT))

    def set_timer(self, delay_s, action):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(delay_s, action)

    def await_leader(self):
        self.set_timer(random.uniform(*ELECTION_S), self.start_prevote)

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def is_majority(self, count):
        return 2 * count > len(self.names)

    def datagram_received(self, data, _address):
        message = json.loads(data)
        kind = message["type"]
        term_is_proposed = kind == "PreVote" or (kind == "PreVoteResponse" and message["grant"])
        if message["term"] > self.term and not term_is_proposed:
            self.step_down(message["term"])
        handlers = {
            "PreVote": self.on_prevote,
            "PreVoteResponse": self.on_prevote_response,
            "RequestVote": self.on_request_vote,
            "RequestVoteResponse": self.on_vote_response,
            "AppendEntries": self.on_append,
            "AppendEntriesResponse": self.on_append_response,
            "TimeoutNow": self.on_timeout_now,
        }
        handlers[kind](message["sender"], message)

    def step_down(self, term):
        if term > self.term:
            self.term, self.vote = term, None
            self.save()
        if self.role == "leader":
            self.await_leader()
        self.role, self.successor, self.lease_end = "follower", None, 0.0
        for client in self.clients.values():
            client.set_result(False)
        self.clients = {}

    # Elections

    def is_up_to_date(self, message):
        return (message["log_term"], message["index"]) >= (self.term_at(len(self.log)), len(self.log))

    def canvass(self, kind, **fields):
        self.supporters = set()
        self.await_leader()
        for other in self.others:
            self.send(other, kind, index=len(self.log), log_term=self.term_at(len(self.log)), **fields)
        self.add_supporter(self.name)

    def add_supporter(self, name):
        self.supporters.add(name)
        if not self.is_majority(len(self.supporters)):
            return
        if self.role == "precandidate":
            self.start_election()
        else:
            self.lead()

    def start_prevote(self):
        self.role = "precandidate"
        self.canvass("PreVote", term=self.term + 1)

    def on_prevote(self, sender, message):
        has_leader = self.role == "leader" or time.monotonic() < self.lease_end
        if message["term"] > self.term and self.is_up_to_date(message) and not has_leader:
            self.send(sender, "PreVoteResponse", term=message["term"], grant=True)
        else:
            self.send(sender, "PreVoteResponse", grant=False)

    def on_prevote_response(self, sender, message):
        if self.role == "precandidate" and message["grant"] and message["term"] == self.term + 1:
            self.add_supporter(sender)

    def start_election(self):
        self.role, self.term, self.vote = "candidate", self.term + 1, self.name
        self.save()
        self.canvass("RequestVote")

    def on_request_vote(self, sender, message):
        grant = message["term"] == self.term and self.vote in (None, sender) and self.is_up_to_date(message)
        if grant:
            self.vote = sender
            self.save()
            self.await_leader()
        self.send(sender, "RequestVoteResponse", grant=grant)

    def on_vote_response(self, sender, message):
        if self.role == "candidate" and message["grant"] and message["term"] == self.term:
            self.add_supporter(sender)

    # Replication

    def lead(self):
        self.role = "leader"
        self.next = dict.fromkeys(self.others, len(self.log) + 1)
        self.match = dict.fromkeys(self.others, 0)
        self.extend_log(None)

    async def put(self, value):
        """Return True once the value is committed, and False if it was refused or its fate is unknown."""
        if self.role != "leader" or self.successor:
            return False
        done = self.clients[len(self.log) + 1] = asyncio.get_running_loop().create_future()
        self.extend_log(value)
        return await asyncio.shield(done)

    def extend_log(self, value):
        self.log.append([self.term, value])
        self.save()
        self.heartbeat()
        self.update_commit()

    def heartbeat(self):
        self.set_timer(HEARTBEAT_S, self.heartbeat)
        if self.successor and time.monotonic() >= self.handover_end:
            self.successor = None
        for other in self.others:
            self.send_entries(other)

    def send_entries(self, to):
        index = self.next[to] - 1
        entries = self.log[index : index + BATCH]
        self.send(to, "AppendEntries", index=index, log_term=self.term_at(index), entries=entries, commit=self.commit)

    def on_append(self, sender, message):
        if message["term"] < self.term:
            self.send(sender, "AppendEntriesResponse", grant=False, index=len(self.log))
            return
        if self.role != "follower":
            self.step_down(message["term"])
        self.lease_end = time.monotonic() + LEASE_S
        self.await_leader()
        index, entries = message["index"], message["entries"]
        if index > len(self.log) or self.term_at(index) != message["log_term"]:
            self.send(sender, "AppendEntriesResponse", grant=False, index=min(index - 1, len(self.log)))
            return
        end = index + len(entries)
        if end > len(self.log) or (entries and self.term_at(end) != entries[-1][0]):
            self.log[index:] = entries
            self.save()
        self.apply(min(message["commit"], end))
        self.send(sender, "AppendEntriesResponse", grant=True, index=end)

    def on_append_response(self, sender, message):
        if self.role != "leader" or message["term"] != self.term:
            return
        index = message["index"]
        if message["grant"] and index > self.match[sender]:
            self.match[sender], self.next[sender] = index, index + 1
            self.update_commit()
            self.prompt_successor()
        elif not message["grant"] and self.match[sender] <= index < self.next[sender] - 1:
            self.next[sender] = index + 1
            self.send_entries(sender)

    def update_commit(self):
        index = sorted([len(self.log), *self.match.values()])[(len(self.names) - 1) // 2]
        if self.term_at(index) == self.term:
            self.apply(index)

    def apply(self, index):
        for _, value in self.log[self.commit : index]:
            self.commit += 1
            if value is not None:
                self.values.append(value)
            if self.commit in self.clients:
                self.clients.pop(self.commit).set_result(True)

    # Leadership transfer

    def hand_over(self, successor):
        if self.role != "leader" or successor not in self.others:
            return
        self.successor, self.successor_told = successor, False
        self.handover_end = time.monotonic() + ELECTION_S[0]
        if self.match[successor] < len(self.log):
            self.send_entries(successor)
        self.prompt_successor()

    def prompt_successor(self):
        if self.successor and not self.successor_told and self.match[self.successor] == len(self.log):
            self.successor_told = True
            self.send(self.successor, "TimeoutNow")

    def on_timeout_now(self, _sender, message):
        if message["term"] == self.term:
            self.start_election()


async def main():
    peer = Peer(sys.argv[1], sys.argv[2].split(","))
    await asyncio.get_running_loop().create_datagram_endpoint(lambda: peer, local_addr=(peer.name, PORT))
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main())
