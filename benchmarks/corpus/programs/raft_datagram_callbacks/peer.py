"""Raft on one UDP socket, driven by the callbacks of asyncio. All durable state is in one write-ahead log.

Usage: python peer.py PORT PORT,PORT,PORT
"""

import asyncio
import json
import os
import random
import sys
import zlib

HOST = "127.0.0.1"
HEARTBEAT = 0.05
ELECTION = (0.25, 0.5)
ENTRIES_PER_DATAGRAM = 2


class Wal:
    """One record on each line, after its checksum."""

    def __init__(self, path):
        self.fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o644)
        folder = os.open(os.path.dirname(path) or ".", os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    def replay(self):
        data = os.read(self.fd, os.fstat(self.fd).st_size)
        records, good = [], 0
        for line in data.splitlines(keepends=True):
            checksum, _, body = line.partition(b" ")
            if checksum != b"%08x" % zlib.crc32(body) or not body:
                break
            records.append(json.loads(body))
            good += len(line)
        if good < len(data):
            print("the last record is incomplete", file=sys.stderr)
            os.ftruncate(self.fd, good)
        os.fsync(self.fd)
        return records

    def write(self, *records):
        bodies = [json.dumps(record).encode() + b"\n" for record in records]
        data = b"".join(b"%08x %s" % (zlib.crc32(body), body) for body in bodies)
        try:
            while data:
                data = data[os.write(self.fd, data) :]
            os.fsync(self.fd)
        except OSError:
            os._exit(74)


class Peer(asyncio.DatagramProtocol):
    def __init__(self, port, ports):
        self.id = port
        self.others = [other for other in ports if other != port]
        self.state = "follower"
        self.current_term, self.voted_for, self.entries = 0, None, []
        self.commit_index = self.last_applied = 0
        self.store = {}
        self.votes, self.next_index, self.match_index = set(), {}, {}
        self.timer = self.transport = None
        self.wal = Wal(f"peer-{port}.wal")
        for record in self.wal.replay():
            self.absorb(record)

    def absorb(self, record):
        if "at" in record:
            del self.entries[record["at"] - 1 :]
            self.entries.append(record["entry"])
        else:
            self.current_term, self.voted_for = record["term"], record["vote"]

    def record(self, *records):
        self.wal.write(*records)
        for record in records:
            self.absorb(record)

    def connection_made(self, transport):
        self.transport = transport
        self.await_leader()

    def schedule(self, delay, callback):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(delay, callback)

    def await_leader(self):
        self.schedule(random.uniform(*ELECTION), self.stand)

    def post(self, port, kind, **fields):
        self.transport.sendto(json.dumps({"type": kind, "term": self.current_term, **fields}).encode(), (HOST, port))

    def term_of(self, index):
        return self.entries[index - 1]["term"] if index > 0 else 0

    def is_majority(self, count):
        return 2 * count > len(self.others) + 1

    def datagram_received(self, data, address):
        message = json.loads(data)
        if message["term"] > self.current_term:
            self.record({"term": message["term"], "vote": None})
            if self.state == "leader":
                self.await_leader()
            self.state = "follower"
        getattr(self, "on_" + message["type"])(address[1], message)

    # Elections

    def stand(self):
        self.record({"term": self.current_term + 1, "vote": self.id})
        self.state, self.votes = "candidate", {self.id}
        self.await_leader()
        last = len(self.entries)
        for port in self.others:
            self.post(port, "request_vote", last_log_index=last, last_log_term=self.term_of(last))
        self.count_votes()

    def on_request_vote(self, port, message):
        last = len(self.entries)
        granted = (
            message["term"] == self.current_term
            and self.voted_for in (None, port)
            and (message["last_log_term"], message["last_log_index"]) >= (self.term_of(last), last)
        )
        if granted:
            self.record({"term": self.current_term, "vote": port})
            self.await_leader()
        self.post(port, "request_vote_response", vote_granted=granted)

    def on_request_vote_response(self, port, message):
        if self.state == "candidate" and message["term"] == self.current_term and message["vote_granted"]:
            self.votes.add(port)
            self.count_votes()

    def count_votes(self):
        if self.is_majority(len(self.votes)):
            self.state = "leader"
            self.next_index = dict.fromkeys(self.others, len(self.entries) + 1)
            self.match_index = dict.fromkeys(self.others, 0)
            self.submit(None)

    # Replication

    def submit(self, command):
        if self.state != "leader":
            return False
        self.record({"at": len(self.entries) + 1, "entry": {"term": self.current_term, "command": command}})
        self.update_commit()
        self.beat()
        return True

    def beat(self):
        for port in self.others:
            self.ship(port)
        self.schedule(HEARTBEAT, self.beat)

    def ship(self, port):
        prev = self.next_index[port] - 1
        self.post(
            port,
            "append_entries",
            prev_log_index=prev,
            prev_log_term=self.term_of(prev),
            entries=self.entries[prev : prev + ENTRIES_PER_DATAGRAM],
            leader_commit=self.commit_index,
        )

    def on_append_entries(self, port, message):
        prev = message["prev_log_index"]
        if message["term"] < self.current_term:
            return self.post(port, "append_entries_response", success=False, match_index=prev)
        self.state = "follower"
        self.await_leader()
        if prev > len(self.entries) or self.term_of(prev) != message["prev_log_term"]:
            # The leader goes back to our commit index, where the logs are sure to agree.
            return self.post(port, "append_entries_response", success=False, match_index=self.commit_index)
        new = [{"at": at, "entry": entry} for at, entry in enumerate(message["entries"], prev + 1)]
        while new and new[0]["at"] <= len(self.entries) and self.term_of(new[0]["at"]) == new[0]["entry"]["term"]:
            new.pop(0)
        if new:
            self.record(*new)
        matched = prev + len(message["entries"])
        self.commit(min(message["leader_commit"], matched))
        self.post(port, "append_entries_response", success=True, match_index=matched)
        return None

    def on_append_entries_response(self, port, message):
        if self.state != "leader" or message["term"] != self.current_term:
            return
        before = self.next_index[port]
        if message["success"]:
            self.match_index[port] = max(self.match_index[port], message["match_index"])
            self.next_index[port] = self.match_index[port] + 1
            self.update_commit()
        else:
            self.next_index[port] = max(self.match_index[port] + 1, min(before, message["match_index"] + 1))
        if before != self.next_index[port] <= len(self.entries):
            self.ship(port)

    def update_commit(self):
        for index in range(len(self.entries), self.commit_index, -1):
            copies = 1 + sum(match >= index for match in self.match_index.values())
            if self.term_of(index) == self.current_term and self.is_majority(copies):
                return self.commit(index)
        return None

    def commit(self, index):
        self.commit_index = max(self.commit_index, index)
        for entry in self.entries[self.last_applied : self.commit_index]:
            self.store.update(entry["command"] or {})
            self.last_applied += 1


async def main():
    port = int(sys.argv[1])
    peer = Peer(port, [int(other) for other in sys.argv[2].split(",")])
    await asyncio.get_running_loop().create_datagram_endpoint(lambda: peer, local_addr=(HOST, port))
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main())
