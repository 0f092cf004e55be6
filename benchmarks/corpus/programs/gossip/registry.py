"""A service registry that spreads by gossip. Each member owns its entries, and numbers its changes."""

import asyncio
import json
import random

import storage

PORT = 7000
CHANGES_PER_DATAGRAM = 2


class Registry(asyncio.DatagramProtocol):
    def __init__(self, name, members):
        self.name, self.peers = name, [member for member in members if member != name]
        # An entry maps a service to its version and its port. A tombstone has the port None.
        self.tables = storage.load("registry.json", {member: {"version": 0, "entries": {}} for member in members})
        self.digests = {}

    async def start(self):
        loop = asyncio.get_running_loop()
        self.transport, _ = await loop.create_datagram_endpoint(lambda: self, local_addr=("0.0.0.0", PORT))
        self.task = asyncio.create_task(self.gossip_forever())

    def send(self, peer, message):
        self.transport.sendto(json.dumps({**message, "from": self.name}).encode(), (peer, PORT))

    def services(self, owner):
        return {service: port for service, (_, port) in self.tables[owner]["entries"].items() if port is not None}

    def announce(self, service, port):
        """Register a service of this member, or remove it if the port is None."""
        table = self.tables[self.name]
        table["version"] += 1
        table["entries"][service] = [table["version"], port]
        storage.save("registry.json", self.tables)

    async def gossip_forever(self):
        while True:
            await asyncio.sleep(random.uniform(0.9, 1.1))
            versions = {owner: table["version"] for owner, table in self.tables.items()}
            for peer in self.peers:
                self.send(peer, {"type": "digest", "versions": versions})

    def purge_tombstones(self):
        for owner, table in self.tables.items():
            seen_by_all = min(self.digests.get(peer, {}).get(owner, 0) for peer in self.peers)
            for service, (version, port) in list(table["entries"].items()):
                if port is None and version <= seen_by_all:
                    del table["entries"][service]

    def on_digest(self, peer, versions):
        self.digests[peer] = versions
        for owner, table in self.tables.items():
            if table["version"] > versions[owner]:
                entries = [[version, service, port] for service, (version, port) in table["entries"].items()]
                missing = sorted(entry for entry in entries if entry[0] > versions[owner])
                changes = missing[:CHANGES_PER_DATAGRAM]
                version = changes[-1][0] if changes != missing else table["version"]
                self.send(peer, {"type": "delta", "owner": owner, "version": version, "changes": changes})
        self.purge_tombstones()

    def on_delta(self, message):
        table = self.tables[message["owner"]]
        for version, service, port in message["changes"]:
            if version > table["version"]:
                table["entries"][service] = [version, port]
        table["version"] = max(table["version"], message["version"])
        storage.save("registry.json", self.tables)

    def datagram_received(self, data, address):
        message = json.loads(data)
        if message["type"] == "digest":
            self.on_digest(message["from"], message["versions"])
        else:
            self.on_delta(message)
