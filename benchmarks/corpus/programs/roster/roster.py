"""A registry of workers in SQLite. Workers renew a lease, and hand out ids from blocks that the registry records."""

import sqlite3
import time

LEASE_S, RENEW_S, BLOCK = 20, 5, 3


class Registry:
    def __init__(self, send):
        self.send, self.db = send, sqlite3.connect("roster.db", isolation_level=None)
        self.db.execute("PRAGMA synchronous = EXTRA")
        self.db.execute("CREATE TABLE IF NOT EXISTS members (name TEXT PRIMARY KEY, until REAL)")
        self.db.execute("CREATE TABLE IF NOT EXISTS blocks (number INTEGER PRIMARY KEY, owner TEXT)")

    def members(self):
        return [name for (name,) in self.db.execute("SELECT name FROM members ORDER BY name")]

    def tick(self):
        self.db.execute("DELETE FROM members WHERE until < ?", (time.time(),))

    def on_message(self, sender, message):
        until = time.time() + LEASE_S
        if message["type"] == "join":
            self.db.execute("INSERT OR REPLACE INTO members VALUES (?, ?)", (sender, until))
            self.send(sender, {"type": "welcome"})
        elif sender not in self.members():
            self.send(sender, {"type": "stranger"})
        elif message["type"] == "renew":
            self.db.execute("UPDATE members SET until = ? WHERE name = ?", (until, sender))
        else:
            number = self.db.execute("INSERT INTO blocks (owner) VALUES (?)", (sender,)).lastrowid
            self.send(sender, {"type": "block", "number": number, "token": message["token"]})


class Worker:
    def __init__(self, send, new_token):
        self.send, self.new_token, self.token = send, new_token, new_token()
        self.joined, self.ids, self.renew_at = False, [], time.monotonic()

    def generate(self):
        return self.ids.pop(0) if self.ids else None

    def tick(self):
        if not self.joined:
            self.send("registry", {"type": "join"})
        elif time.monotonic() >= self.renew_at:
            self.renew_at = time.monotonic() + RENEW_S
            self.send("registry", {"type": "renew"})
        elif not self.ids:
            self.send("registry", {"type": "refill", "token": self.token})

    def on_message(self, sender, message):
        if message["type"] == "welcome":
            self.joined = True
        elif message["type"] == "stranger":
            self.joined = False
        elif message["token"] == self.token:  # each request is filled once
            self.token = self.new_token()
            self.ids += range(message["number"] * BLOCK, (message["number"] + 1) * BLOCK)
