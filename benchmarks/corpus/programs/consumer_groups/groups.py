"""A consumer group. A consumer commits its results with its offset, so each record counts once."""

import time

import storage

PARTITIONS = 3
SESSION_TIMEOUT = 10
BATCH = 2


class Broker:
    def __init__(self, send):
        self.send = send
        empty = [[[] for _ in range(PARTITIONS)], [[] for _ in range(PARTITIONS)], [0] * PARTITIONS, 0]
        self.records, self.results, self.offsets, self.generation = storage.load("broker.json", empty)
        self.last_seen, self.owners = {}, [None] * PARTITIONS

    def save(self):
        storage.save("broker.json", [self.records, self.results, self.offsets, self.generation])

    def produce(self):
        number = sum(map(len, self.records))
        self.records[number % PARTITIONS].append(number)
        self.save()

    def rebalance(self):
        members = sorted(self.last_seen)
        self.owners = [members[partition % len(members)] if members else None for partition in range(PARTITIONS)]
        self.generation += 1
        self.save()

    def expire_sessions(self):
        now = time.monotonic()
        expired = [member for member, seen in self.last_seen.items() if now - seen > SESSION_TIMEOUT]
        for member in expired:
            del self.last_seen[member]
        if expired:
            self.rebalance()

    def on_heartbeat(self, member, message):
        is_new = member not in self.last_seen
        self.last_seen[member] = time.monotonic()
        if is_new:
            self.rebalance()
        if message["generation"] != self.generation:
            offsets = {p: self.offsets[p] for p in range(PARTITIONS) if self.owners[p] == member}
            self.send(member, {"type": "assignment", "generation": self.generation, "offsets": offsets})

    def on_fetch(self, member, message):
        offset = message["offset"]
        if records := self.records[message["partition"]][offset : offset + BATCH]:
            self.send(member, {**message, "type": "records", "records": records})

    def on_commit(self, member, message):
        partition = message["partition"]
        if self.owners[partition] != member:
            return
        if message["offset"] == self.offsets[partition]:
            self.results[partition] += message["results"]
            self.offsets[partition] += len(message["results"])
            self.save()
        self.send(member, {"type": "committed", "partition": partition, "offset": self.offsets[partition]})

    def on_message(self, sender, message):
        self.expire_sessions()
        getattr(self, "on_" + message["type"])(sender, message)


class Consumer:
    def __init__(self, send, process):
        self.send, self.process = send, process
        self.generation, self.positions = 0, {}

    def poll(self):
        self.send("broker", {"type": "heartbeat", "generation": self.generation})
        for partition, offset in self.positions.items():
            self.send("broker", {"type": "fetch", "partition": partition, "offset": offset})

    def on_assignment(self, message):
        if message["generation"] > self.generation:
            self.generation, self.positions = message["generation"], message["offsets"]

    def on_records(self, message):
        partition = message["partition"]
        if self.positions.get(partition) == message["offset"]:
            results = [self.process(record) for record in message["records"]]
            offset = self.positions[partition]
            self.send("broker", {"type": "commit", "partition": partition, "offset": offset, "results": results})

    def on_committed(self, message):
        partition = message["partition"]
        if partition in self.positions:
            self.positions[partition] = max(self.positions[partition], message["offset"])

    def on_message(self, sender, message):
        getattr(self, "on_" + message["type"])(message)
