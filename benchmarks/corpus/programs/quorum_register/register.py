"""A key-value store on majority quorums with read repair (the ABD algorithm), over UDP."""

import asyncio
import json
import uuid

import storage

PORT = 7000
ATTEMPTS = 3
NEVER_WRITTEN = {"version": [0, ""], "value": None}


class NoQuorumError(Exception):
    pass


class Replica(asyncio.DatagramProtocol):
    def __init__(self, name, members):
        self.name, self.peers = name, [member for member in members if member != name]
        self.majority = len(members) // 2 + 1
        self.records = storage.load("records.json", {})
        self.calls, self.session, self.last_call = {}, uuid.uuid4().hex, 0

    async def start(self):
        loop = asyncio.get_running_loop()
        self.transport, _ = await loop.create_datagram_endpoint(lambda: self, local_addr=("0.0.0.0", PORT))

    def handle(self, request):
        key = request["key"]
        record = self.records.get(key, NEVER_WRITTEN)
        if request["type"] == "store" and request["record"]["version"] > record["version"]:
            record = request["record"]
            storage.save("records.json", {**self.records, key: record})
            self.records[key] = record
        return record

    def datagram_received(self, data, address):
        message = json.loads(data)
        if message["type"] != "reply":
            reply = {"type": "reply", "call": message["call"], "from": self.name, "record": self.handle(message)}
            self.transport.sendto(json.dumps(reply).encode(), address)
        elif message["call"] in self.calls:
            replies, complete = self.calls[message["call"]]
            replies[message["from"]] = message["record"]
            if len(replies) >= self.majority:
                complete.set()

    async def ask_majority(self, request):
        self.last_call += 1
        call = f"{self.session}-{self.last_call}"
        replies, complete = self.calls[call] = {self.name: self.handle(request)}, asyncio.Event()
        try:
            for _ in range(ATTEMPTS):
                for peer in self.peers:
                    self.transport.sendto(json.dumps({**request, "call": call}).encode(), (peer, PORT))
                try:
                    async with asyncio.timeout(0.5):
                        await complete.wait()
                except TimeoutError:
                    continue
                return list(replies.values())
            raise NoQuorumError
        finally:
            del self.calls[call]

    async def get(self, key):
        records = await self.ask_majority({"type": "fetch", "key": key})
        newest = max(records, key=lambda record: record["version"])
        if any(record != newest for record in records):
            await self.ask_majority({"type": "store", "key": key, "record": newest})
        return newest["value"]

    async def put(self, key, value):
        records = await self.ask_majority({"type": "fetch", "key": key})
        counter = max(record["version"][0] for record in records) + 1
        record = {"version": [counter, uuid.uuid4().hex], "value": value}
        await self.ask_majority({"type": "store", "key": key, "record": record})
