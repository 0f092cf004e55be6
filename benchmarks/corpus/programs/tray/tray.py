"""A durable bounded buffer for threads. A put waits while it is full, and a take while it is empty."""

import json
import os
import threading

CAPACITY = 2


def save(items):
    with open("items.tmp", "w") as file:
        json.dump(items, file)
        file.flush()
        os.fsync(file.fileno())
    os.replace("items.tmp", "items")
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def load():
    if not os.path.exists("items"):
        return []
    with open("items") as file:
        return json.load(file)


class Tray:
    def __init__(self):
        lock = threading.Lock()
        self.not_full, self.not_empty = threading.Condition(lock), threading.Condition(lock)
        self.items = load()

    def put(self, item):
        with self.not_full:
            while len(self.items) >= CAPACITY:
                self.not_full.wait()
            self.items.append(item)
            save(self.items)
            self.not_empty.notify()
            return True

    def take(self):
        with self.not_empty:
            while not self.items:
                self.not_empty.wait()
            item = self.items.pop(0)
            save(self.items)
            self.not_full.notify()
            return item
