"""A job queue on SQLite. A leased job becomes visible again unless its worker acknowledges it in time."""

import sqlite3
import time
import uuid

VISIBILITY_TIMEOUT = 30


class Broker:
    def __init__(self, send):
        self.send = send
        self.db = sqlite3.connect("queue.db")
        self.db.execute("PRAGMA journal_mode = WAL")
        self.db.execute("PRAGMA synchronous = FULL")
        self.db.execute(
            "CREATE TABLE IF NOT EXISTS jobs (id INTEGER PRIMARY KEY AUTOINCREMENT, body TEXT, visible_at REAL)"
        )

    def lease(self, worker):
        now = time.time()
        with self.db:
            rows = self.db.execute("SELECT id, body FROM jobs WHERE visible_at <= ? ORDER BY id", (now,)).fetchall()
            if not rows:
                return
            job, body = rows[0]
            self.db.execute("UPDATE jobs SET visible_at = ? WHERE id = ?", (now + VISIBILITY_TIMEOUT, job))
        self.send(worker, {"type": "job", "id": job, "body": body})

    def on_message(self, sender, message):
        if message["type"] == "enqueue":
            with self.db:
                self.db.execute("INSERT INTO jobs (body, visible_at) VALUES (?, 0)", (message["body"],))
            self.send(sender, {"type": "accepted", "body": message["body"]})
        elif message["type"] == "poll":
            self.lease(sender)
        elif message["type"] == "ack":
            with self.db:
                self.db.execute("DELETE FROM jobs WHERE id = ?", (message["id"],))


class Producer:
    def __init__(self, send):
        self.send, self.pending, self.accepted = send, None, []

    def submit(self):
        if self.pending:
            return False
        self.pending = uuid.uuid4().hex
        self.tick()
        return True

    def tick(self):
        if self.pending:
            self.send("broker", {"type": "enqueue", "body": self.pending})

    def on_message(self, sender, message):
        if message["body"] == self.pending:
            self.accepted.append(self.pending)
            self.pending = None


class Worker:
    """Run one job at a time. A job can run more than once, so the handler must be idempotent."""

    def __init__(self, send, handler):
        self.send, self.handler, self.job = send, handler, None

    def tick(self):
        if self.job is None:
            self.send("broker", {"type": "poll"})
        else:
            self.handler(self.job["body"])
            self.send("broker", {"type": "ack", "id": self.job["id"]})
            self.job = None

    def on_message(self, sender, message):
        if self.job is None:
            self.job = message
