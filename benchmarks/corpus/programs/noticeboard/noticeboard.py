"""A replicated notice board. Peers pull each other's notes over UDP, and a background task stores them in batches.

Usage: python noticeboard.py NAME PEER...
"""

import asyncio
import copy
import json
import logging
import os
import sys

PORT = 7500
PATH = "notes.json"
PULL_PERIOD_S = 2
log = logging.getLogger(__name__)


def load():
    if not os.path.exists(PATH):
        return {}
    with open(PATH) as file:
        return json.load(file)


def save(notes):
    with open(PATH + ".tmp", "w") as file:
        json.dump(notes, file)
        file.flush()
        os.fsync(file.fileno())
    os.replace(PATH + ".tmp", PATH)
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


class Board(asyncio.DatagramProtocol):
    def __init__(self, name, peers):
        self.name, self.peers = name, peers
        self.stored = load()  # the notes of each author; only these are shown to readers and peers
        save(self.stored)  # the last process may have died before it synced the folder
        self.notes = copy.deepcopy(self.stored)
        self.waiters = []
        self.dirty = asyncio.Event()
        self.transport = None

    def connection_made(self, transport):
        self.transport = transport

    def send(self, address, **message):
        self.transport.sendto(json.dumps(message).encode(), address)

    def datagram_received(self, data, address):
        message = json.loads(data)
        start = message["start"]
        if message["type"] == "pull":
            if news := self.stored.get(self.name, [])[start:]:
                self.send(address, type="notes", author=self.name, start=start, notes=news)
        else:
            known = self.notes.setdefault(message["author"], [])
            if start == len(known):
                known.extend(message["notes"])
                self.dirty.set()

    async def post(self, note):
        self.notes.setdefault(self.name, []).append(note)
        waiter = asyncio.get_running_loop().create_future()
        self.waiters.append(waiter)
        self.dirty.set()
        await asyncio.shield(waiter)

    def read(self):
        return sorted({note for notes in self.stored.values() for note in notes})

    async def store_forever(self):
        while True:
            await self.dirty.wait()
            self.dirty.clear()
            snapshot, covered = copy.deepcopy(self.notes), len(self.waiters)
            try:
                await asyncio.to_thread(save, snapshot)
            except OSError:
                log.exception("cannot store %d posts", covered)
                self.dirty.set()
                await asyncio.sleep(1)
                continue
            self.stored = snapshot
            done, self.waiters = self.waiters[:covered], self.waiters[covered:]
            for waiter in done:
                waiter.set_result(None)

    async def pull_forever(self):
        while True:
            for peer in self.peers:
                self.send((peer, PORT), type="pull", start=len(self.notes.get(peer, [])))
            await asyncio.sleep(PULL_PERIOD_S)


async def serve(board):
    await asyncio.get_running_loop().create_datagram_endpoint(lambda: board, local_addr=("0.0.0.0", PORT))
    await asyncio.gather(board.store_forever(), board.pull_forever())


if __name__ == "__main__":
    board = Board(sys.argv[1], sys.argv[2:])
    asyncio.run(serve(board))
