"""A counter whose requests run on threads. It has its own module, whose imports select the runtime."""

from __future__ import annotations

import threading

from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service


class SharedCounter:
    """With the bug, it lets go of the lock between reading and writing."""

    def __init__(self, has_bug):
        self.has_bug, self.total, self.lock = has_bug, 0, threading.Lock()

    def add(self, amount):
        total = self.read()
        with self.lock:
            self.total = (total if self.has_bug else self.total) + amount

    def read(self):
        with self.lock:
            return self.total


def start(counter, request):
    threading.Thread(target=lambda: request.ok(getattr(counter, request.name)(*request.args))).start()


def on_threads(has_bug):
    system = ObjectSystem(["a"], lambda name, node: SharedCounter(has_bug), interleave="locks")
    return Service(system, AtomicCounter(), start=start, faults_at=[])
