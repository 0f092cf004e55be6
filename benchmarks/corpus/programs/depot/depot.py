"""A parcel depot with two shelves. A put is refused while it is full, and a take waits a while if it is empty.

Customers talk to desks, which repeat each request until the depot has answered it.
"""

import time
import uuid

SHELVES = 2
PATIENCE_S = 5
RETRY_S = 2


class Depot:
    def __init__(self, send):
        self.send = send
        self.parcels = []
        self.free = SHELVES
        self.waiting = {}  # request id -> (desk, deadline), oldest first
        self.answers = {}

    def on_message(self, desk, message):
        key = message["id"]
        if key in self.answers:
            self.send(desk, self.answers[key])
        elif message["type"] == "put":
            self.put(desk, key, message["parcel"])
        elif key not in self.waiting:
            self.take(desk, key)

    def answer(self, desk, key, kind, result):
        self.answers[key] = {"type": kind, "id": key, "result": result}
        self.send(desk, self.answers[key])

    def put(self, desk, key, parcel):
        if not self.free:
            self.answer(desk, key, "refused", "full")
            return
        self.answer(desk, key, "done", True)
        if self.waiting:
            oldest = next(iter(self.waiting))
            taker, _ = self.waiting.pop(oldest)
            self.answer(taker, oldest, "done", parcel)
        else:
            self.parcels.append(parcel)
            self.free -= 1

    def take(self, desk, key):
        if self.parcels:
            self.free += 1
            self.answer(desk, key, "done", self.parcels.pop(0))
        else:
            self.waiting[key] = (desk, time.monotonic() + PATIENCE_S)

    def tick(self):
        for key, (desk, deadline) in list(self.waiting.items()):
            if time.monotonic() >= deadline:
                del self.waiting[key]
                self.answer(desk, key, "refused", "empty")


class Desk:
    def __init__(self, send):
        self.send = send
        self.pending = {}  # request id -> (message, on_done, on_refused)
        self.retry_at = {}

    def submit(self, kind, parcel, on_done, on_refused):
        key = uuid.uuid4().hex
        self.pending[key] = ({"type": kind, "id": key, "parcel": parcel}, on_done, on_refused)
        self.transmit(key)

    def transmit(self, key):
        self.retry_at[key] = time.monotonic() + RETRY_S
        self.send("depot", self.pending[key][0])

    def on_message(self, sender, message):
        if message["id"] in self.pending:
            _, on_done, on_refused = self.pending.pop(message["id"])
            del self.retry_at[message["id"]]
            (on_done if message["type"] == "done" else on_refused)(message["result"])

    def tick(self):
        for key in self.pending:
            if time.monotonic() >= self.retry_at[key]:
                self.transmit(key)
