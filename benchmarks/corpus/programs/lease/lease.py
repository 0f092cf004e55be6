"""A lease-based lock with fencing tokens. A worker takes the lease, reads the store, and writes it back."""

import time

from disk import load, save

LEASE = 2.0
PATIENCE = 5.0


class LockServer:
    def __init__(self, send):
        self.send = send
        self.token = load("token", 0)
        self.expires = time.monotonic() + LEASE  # a lease from before the restart may still run

    def on_message(self, sender, message):
        now = time.monotonic()
        if message["type"] == "acquire" and now >= self.expires:
            save("token", self.token + 1)
            self.token += 1
            self.expires = now + LEASE
            self.send(sender, {"type": "granted", "id": message["id"], "token": self.token})
        elif message["type"] == "release" and message["token"] == self.token:
            self.expires = now


class Store:
    def __init__(self, send):
        self.send, self.data, self.fence = send, {}, 0

    def on_message(self, sender, message):
        if message["token"] < self.fence:
            return
        self.fence = message["token"]
        if message["type"] == "read":
            self.send(sender, {"type": "value", "id": message["id"], "data": self.data})
        else:
            self.data = message["data"]
            self.send(sender, {"type": "written", "id": message["id"]})


class Worker:
    def __init__(self, send):
        self.send, self.job = send, None

    def submit(self, number, operation, done):
        if self.job:
            return False
        self.job = {"id": number, "op": operation, "done": done, "awaits": "granted", "since": time.monotonic()}
        self.send("lock", {"type": "acquire", "id": number})
        return True

    def tick(self):
        if self.job and time.monotonic() - self.job["since"] > PATIENCE:
            self.job = None
        elif self.job and self.job["awaits"] == "granted":
            self.send("lock", {"type": "acquire", "id": self.job["id"]})

    def on_message(self, sender, message):
        job = self.job
        if not job or message["id"] != job["id"] or message["type"] != job["awaits"]:
            return
        if message["type"] == "granted":
            job["token"], job["awaits"] = message["token"], "value"
            self.send("store", {"type": "read", "id": job["id"], "token": job["token"]})
        elif message["type"] == "value":
            data, (name, key, *values) = message["data"], job["op"]
            job["result"] = data.get(key) if name == "get" else name == "put" or data.get(key) == values[0]
            if name != "get" and job["result"]:
                data[key] = values[-1]
            job["awaits"] = "written"
            self.send("store", {"type": "write", "id": job["id"], "token": job["token"], "data": data})
        else:
            self.send("lock", {"type": "release", "token": job["token"]})
            job["done"](job["result"])
            self.job = None
