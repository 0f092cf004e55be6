"""Leases of ten seconds, which the node a grants. A holder counts its time from the arrival of the grant.

With delays of two seconds, a holder that keeps the lease for `SAFE_S` is correct, and one with `LONG_S` is not.
"""

import asyncio
import sys
import threading
import time
from pathlib import Path

from checker import ObjectSystem, PipeSystem
from checker.workloads import Service

NAMES, SAFE_S, LONG_S = ["a", "b", "c"], 3, 10
NO_CRASHES = ["restarts", "power_failures"]


class Polled:
    def __init__(self, name, node, hold_s):
        self.name, self.send, self.hold_s, self.expiry = name, node.send, hold_s, 0

    def ask(self):
        if self.name == "a":
            return False
        return self.send("a", "ask")

    def receive(self, sender, _message):
        if self.name != "a":
            self.expiry = time.time() + self.hold_s
        elif time.time() > self.expiry:
            self.expiry = time.time() + 10
            self.send(sender, "grant")

    @property
    def holds(self):
        return time.time() < self.expiry


class Stamped(Polled):
    """It stores when a lease has begun, so no variable has its end."""

    began = 0

    def receive(self, sender, _message):
        if self.name != "a" or time.time() - self.began > 10:
            self.began = time.time()
            if self.name == "a":
                self.send(sender, "grant")

    @property
    def holds(self):
        return time.time() - self.began < self.hold_s


class OnAsyncio:
    def __init__(self, name, node, hold_s):
        self.name, self.send, self.hold_s, self.holds = name, node.send, hold_s, False

    def ask(self):
        if self.name == "a":
            return False
        return self.send("a", "ask")

    async def receive(self, sender, _message):
        if not self.holds:
            self.holds = True
            if self.name == "a":
                self.send(sender, "grant")
            await asyncio.sleep(10 if self.name == "a" else self.hold_s)
            self.holds = False


class OnThreads(OnAsyncio):
    def receive(self, sender, _message):
        if not self.holds:
            self.holds = True
            if self.name == "a":
                self.send(sender, "grant")
            threading.Thread(target=self.release).start()

    def release(self):
        time.sleep(10 if self.name == "a" else self.hold_s)
        self.holds = False


def in_python(kind, hold_s, **arguments):
    def make(name, node):
        return kind(name, node, hold_s)

    return ObjectSystem(NAMES, make, kind.receive, events={"ask": kind.ask}, without=NO_CRASHES, **arguments)


def program(hold_s=SAFE_S):
    return PipeSystem([sys.executable, Path(__file__).with_name("piped_lease.py"), str(hold_s)])


def piped(hold_s, **arguments):
    return Service(program(hold_s), timers=["tick"], tick_period_s=0.5, **arguments)


unbounded = in_python(OnAsyncio, SAFE_S)
served = Service(unbounded, timers=[])
bounded = in_python(OnAsyncio, SAFE_S, max_delay_s=2)
too_long = in_python(OnAsyncio, LONG_S, max_delay_s=2)


def one_holder(nodes):
    return "both hold the lease" if nodes["b"].holds and nodes["c"].holds else None


def one_counts(nodes):
    return "both hold the lease" if nodes["b"]["left"] and nodes["c"]["left"] else None
