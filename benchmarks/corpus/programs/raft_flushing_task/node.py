"""A Raft server on asyncio protocols, with group commit.

Usage: python node.py --id 1 --cluster 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003 --data data1

Handlers change the state in memory, and queue journal records and messages. One background task writes the queued
records with a single fsync, and only then releases the messages. A server sends its own vote and its own
acknowledgements through that queue too, so that nothing counts before it is on disk.
"""

import argparse
import asyncio
import json
import os
import random
import struct
import zlib

ELECTION_S = (0.5, 1.0)
HEARTBEAT_S = 0.15
CONNECT_S = 1.0
MAX_ENTRIES = 32
MAX_BUFFERED = 1 << 20
HEADER = struct.Struct("!II")  # the length and the checksum of a frame


def frame(value):
    body = json.dumps(value).encode()
    return HEADER.pack(len(body), zlib.crc32(body)) + body


def unframe(data):
    """Return the values of the leading intact frames, and the bytes after them."""
    values = []
    while len(data) >= HEADER.size:
        size, checksum = HEADER.unpack_from(data)
        body = data[HEADER.size : HEADER.size + size]
        if size == 0 or len(body) < size or zlib.crc32(body) != checksum:
            break
        values.append(json.loads(body))
        data = data[HEADER.size + size :]
    return values, data


def sync_folder(path):
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


class Journal:
    """An append-only file with one frame for each batch of records."""

    def __init__(self, folder):
        os.makedirs(folder, exist_ok=True)
        sync_folder(os.path.dirname(os.path.abspath(folder)))
        path = os.path.join(folder, "journal")
        self.recovered = []
        if os.path.exists(path):
            with open(path, "rb") as file:
                self.recovered = [record for batch in unframe(file.read())[0] for record in batch]
        # A new copy drops a torn tail, and makes durable what was only in the page cache.
        self.file = open(path + ".new", "wb")
        self.write(self.recovered)
        os.replace(path + ".new", path)
        sync_folder(folder)

    def write(self, records):
        self.file.write(frame(records))
        self.file.flush()
        os.fsync(self.file.fileno())


class Inbound(asyncio.Protocol):
    def __init__(self, raft):
        self.raft, self.buffer = raft, b""

    def data_received(self, data):
        messages, self.buffer = unframe(self.buffer + data)
        for message in messages:
            self.raft.receive(message)


class Link(asyncio.Protocol):
    """The connection to one peer. It may lose messages, which Raft repeats."""

    def __init__(self, address):
        self.address, self.transport, self.dialing, self.latest = address, None, None, None

    def send(self, message):
        if self.transport is None:
            self.latest = message
            self.dialing = self.dialing or asyncio.create_task(self.dial())
        elif self.transport.get_write_buffer_size() < MAX_BUFFERED:
            self.transport.write(frame(message))

    async def dial(self):
        try:
            connecting = asyncio.get_running_loop().create_connection(lambda: self, *self.address)
            await asyncio.wait_for(connecting, CONNECT_S)
        except OSError:
            pass  # the next message dials again
        finally:
            self.dialing = None

    def connection_made(self, transport):
        self.transport = transport
        transport.write(frame(self.latest))

    def connection_lost(self, error):
        self.transport = None


class Raft:
    def __init__(self, me, addresses, journal):
        self.me, self.members, self.journal = me, sorted(addresses), journal
        self.links = {peer: Link(address) for peer, address in addresses.items() if peer != me}
        self.role, self.term, self.vote, self.log = "follower", 0, None, []
        self.commit, self.applied, self.store = 0, 0, {}
        self.votes, self.next, self.match = set(), {}, {}
        self.records, self.outbox, self.queued, self.timer = [], [], asyncio.Event(), None
        for record in journal.recovered:
            self.play(record)
        self.await_leader()

    def play(self, record):
        if record[0] == "term":
            _, self.term, self.vote = record
        else:
            _, keep, entries = record
            self.log[keep:] = [tuple(entry) for entry in entries]

    def change(self, *record):
        self.play(record)
        self.records.append(record)
        self.queued.set()

    def send(self, to, kind, **fields):
        self.outbox.append((to, dict(type=kind, sender=self.me, term=self.term, **fields)))
        self.queued.set()

    async def flush_forever(self):
        while True:
            await self.queued.wait()
            self.queued.clear()
            records, outbox, self.records, self.outbox = self.records, self.outbox, [], []
            if records:
                await asyncio.to_thread(self.journal.write, records)
            for to, message in outbox:
                if to == self.me:
                    self.receive(message)
                else:
                    self.links[to].send(message)

    def set_timer(self, delay, callback):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(delay, callback)

    def await_leader(self):
        self.set_timer(random.uniform(*ELECTION_S), self.campaign)

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def campaign(self):
        self.role, self.votes = "candidate", set()
        self.change("term", self.term + 1, self.me)
        self.await_leader()
        self.send(self.me, "RequestVoteResponse", vote_granted=True)
        for peer in self.links:
            self.send(peer, "RequestVote", last_log_index=len(self.log), last_log_term=self.term_at(len(self.log)))

    def heartbeat(self):
        self.set_timer(HEARTBEAT_S, self.heartbeat)
        for peer in self.links:
            self.replicate(peer)

    def replicate(self, peer):
        previous = self.next[peer] - 1
        # Until the point of agreement is known, requests are probes without entries.
        entries = self.log[previous : previous + MAX_ENTRIES] if previous == self.match[peer] else []
        self.send(
            peer,
            "AppendEntries",
            prev_log_index=previous,
            prev_log_term=self.term_at(previous),
            entries=entries,
            leader_commit=self.commit,
        )

    def propose(self, command):
        """Append a command [key, value], and return its index. A server that does not lead returns None."""
        if self.role != "leader":
            return None
        self.change("entries", len(self.log), [(self.term, command)])
        self.send(self.me, "AppendEntriesResponse", success=True, match_index=len(self.log))
        self.heartbeat()
        return len(self.log)

    def receive(self, message):
        if message["type"] == "Put":
            self.propose([message["key"], message["value"]])
            return
        if message["term"] > self.term:
            self.change("term", message["term"], None)
            if self.role == "leader":
                self.await_leader()
            self.role = "follower"
        handlers = {
            "RequestVote": self.on_request_vote,
            "RequestVoteResponse": self.on_vote,
            "AppendEntries": self.on_append,
            "AppendEntriesResponse": self.on_appended,
        }
        handlers[message["type"]](message["sender"], message)

    def on_request_vote(self, sender, message):
        up_to_date = (message["last_log_term"], message["last_log_index"]) >= (
            self.term_at(len(self.log)),
            len(self.log),
        )
        granted = message["term"] == self.term and self.vote in (None, sender) and up_to_date
        if granted:
            self.change("term", self.term, sender)
            self.await_leader()
        self.send(sender, "RequestVoteResponse", vote_granted=granted)

    def on_vote(self, sender, message):
        if self.role != "candidate" or message["term"] != self.term or not message["vote_granted"]:
            return
        self.votes.add(sender)
        if 2 * len(self.votes) > len(self.members):
            self.role = "leader"
            self.next = dict.fromkeys(self.members, len(self.log) + 1)
            self.match = dict.fromkeys(self.members, 0)
            self.propose(None)

    def on_append(self, sender, message):
        previous, entries = message["prev_log_index"], message["entries"]
        if message["term"] < self.term:
            self.send(sender, "AppendEntriesResponse", success=False, retry_from=previous + 1)
            return
        if self.role == "candidate":
            self.role = "follower"
        self.await_leader()
        if previous > len(self.log) or self.term_at(previous) != message["prev_log_term"]:
            self.send(sender, "AppendEntriesResponse", success=False, retry_from=min(previous, len(self.log) + 1))
            return
        for index, (term, _) in enumerate(entries, previous + 1):
            if index > len(self.log) or self.term_at(index) != term:
                self.change("entries", index - 1, entries[index - previous - 1 :])
                break
        matched = previous + len(entries)
        self.commit_to(min(message["leader_commit"], matched))
        self.send(sender, "AppendEntriesResponse", success=True, match_index=matched)

    def on_appended(self, sender, message):
        if self.role != "leader" or message["term"] != self.term:
            return
        before = self.match[sender], self.next[sender]
        if message["success"]:
            self.match[sender] = max(self.match[sender], message["match_index"])
            self.next[sender] = self.match[sender] + 1
            agreed = sorted(self.match.values())[(len(self.members) - 1) // 2]
            if self.term_at(agreed) == self.term:
                self.commit_to(agreed)
        else:
            self.next[sender] = max(self.match[sender] + 1, min(self.next[sender], message["retry_from"]))
        moved = before != (self.match[sender], self.next[sender])
        if sender != self.me and moved and self.match[sender] < len(self.log):
            self.replicate(sender)

    def commit_to(self, index):
        self.commit = max(self.commit, index)
        while self.applied < self.commit:
            command = self.log[self.applied][1]
            if command is not None:
                self.store[command[0]] = command[1]
            self.applied += 1


async def main():
    parser = argparse.ArgumentParser(description="Run one Raft server.")
    parser.add_argument("--id", type=int, required=True)
    parser.add_argument("--cluster", required=True, help="ID=HOST:PORT of every server, separated by commas")
    parser.add_argument("--data", required=True, help="the folder of the journal")
    arguments = parser.parse_args()
    addresses = {}
    for member in arguments.cluster.split(","):
        number, address = member.split("=")
        host, port = address.split(":")
        addresses[int(number)] = host, int(port)
    raft = Raft(arguments.id, addresses, Journal(arguments.data))
    listener = await asyncio.get_running_loop().create_server(lambda: Inbound(raft), *addresses[arguments.id])
    flusher = asyncio.create_task(raft.flush_forever())
    try:
        await flusher  # an I/O error ends the process
    finally:
        flusher.cancel()
        listener.close()


if __name__ == "__main__":
    asyncio.run(main())
