"""A distributed cron. Each run of the job has a number, and a daemon needs a majority's grants to start it.

Usage: crond.py NAME MEMBER,MEMBER,...

A run may be skipped, but it never starts twice.
"""

import json
import os
import random
import select
import socket
import sys
import time
from pathlib import Path

PORT = 4400
PERIOD_S = 60
JITTER_S = 5
CLAIM_TIMEOUT_S = 2
STATE = Path("granted.json")


def load():
    try:
        return json.loads(STATE.read_text())
    except (FileNotFoundError, ValueError):
        return {"run": 0, "owner": None}


def store(granted):
    temporary = STATE.with_suffix(".tmp")
    with temporary.open("w") as file:
        json.dump(granted, file)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(STATE)
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


class Daemon:
    def __init__(self, name, members):
        self.name, self.members = name, members
        self.granted = load()
        self.claimed, self.grants = None, set()
        self.started = []
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("", PORT))
        self.sleep_until_next_run()

    def sleep_until_next_run(self):
        self.claimed = None
        self.wake_at = time.monotonic() + PERIOD_S + random.uniform(0, JITTER_S)

    def send(self, member, kind, run):
        self.socket.sendto(json.dumps({"type": kind, "sender": self.name, "run": run}).encode(), (member, PORT))

    def grant(self, run, owner):
        self.granted = {"run": run, "owner": owner}
        store(self.granted)

    def claim(self):
        run = self.granted["run"] + 1
        self.grant(run, self.name)
        self.claimed, self.grants = run, {self.name}
        self.wake_at = time.monotonic() + CLAIM_TIMEOUT_S
        for member in self.members:
            if member != self.name:
                self.send(member, "claim", run)

    def on_claim(self, sender, run):
        if run > self.granted["run"] or self.granted == {"run": run, "owner": sender}:
            self.grant(run, sender)
            self.sleep_until_next_run()
            self.send(sender, "grant", run)

    def on_grant(self, sender, run):
        if run != self.claimed:
            return
        self.grants.add(sender)
        if 2 * len(self.grants) > len(self.members):
            self.start_job(self.claimed)
            self.sleep_until_next_run()

    def start_job(self, run):
        self.started.append(run)
        print(f"run {run} starts", flush=True)

    def serve(self):
        while True:
            readable, _, _ = select.select([self.socket], [], [], max(0, self.wake_at - time.monotonic()))
            if readable:
                message = json.loads(self.socket.recv(1024))
                handler = self.on_claim if message["type"] == "claim" else self.on_grant
                handler(message["sender"], message["run"])
            elif self.claimed is None:
                self.claim()
            else:
                self.sleep_until_next_run()


if __name__ == "__main__":
    daemon = Daemon(sys.argv[1], sys.argv[2].split(","))
    daemon.serve()
