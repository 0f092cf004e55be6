"""A singleton `FileLock` has one instance, and one holder at a time."""

import threading
import time

from filelock import FileLock

from checker import ObjectSystem


class App:
    def __init__(self):
        self.locks, self.holders = [], 0

    def request(self):
        threading.Thread(target=self.work).start()

    def work(self):
        lock = FileLock("app.lock", is_singleton=True)
        self.locks.append(lock)
        with lock:
            self.holders += 1
            time.sleep(0.1)
            self.holders -= 1


def one_holder(nodes):
    assert nodes["app"].holders <= 1, "two threads hold the lock"


def one_instance(nodes):
    locks = nodes["app"].locks
    assert all(lock is locks[0] for lock in locks), "two instances of a singleton"


system = ObjectSystem(
    ["app"],
    lambda name, node: App(),
    events={"request": App.request},
    control=["filelock"],
    interleave="lines",
)
