"""A profile store: a file for each key, and a read-through cache that loads outside of the lock.

Promise: a read returns the latest acknowledged write, also after a power failure.
"""

import os
import threading
from collections import OrderedDict


class Files:
    def __init__(self):
        self.sync_folder()  # an earlier process may have died between its rename and its sync

    def sync_folder(self):
        folder = os.open(".", os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    def load(self, key):
        try:
            with open(f"{key}.profile") as file:
                return int(file.read())
        except FileNotFoundError:
            return None

    def store(self, key, value):
        with open(f"{key}.tmp", "w") as file:
            file.write(str(value))
            file.flush()
            os.fsync(file.fileno())
        os.replace(f"{key}.tmp", f"{key}.profile")
        self.sync_folder()  # makes the rename durable


class Profiles:
    """After an OSError the process must exit."""

    def __init__(self, capacity=1):
        self.files, self.capacity = Files(), capacity
        self.changed = threading.Condition()
        self.cache, self.versions, self.writing = OrderedDict(), {}, set()

    def get(self, key):
        while True:
            with self.changed:
                self.changed.wait_for(lambda: key not in self.writing)
                if key in self.cache:
                    self.cache.move_to_end(key)
                    return self.cache[key]
                version = self.versions.get(key, 0)
            value = self.files.load(key)
            with self.changed:
                if self.versions.get(key, 0) == version:
                    self.remember(key, value)
                    return value

    def remember(self, key, value):
        self.cache[key] = value
        while len(self.cache) > self.capacity:
            self.cache.popitem(last=False)

    def put(self, key, value):
        with self.changed:
            self.changed.wait_for(lambda: key not in self.writing)
            self.writing.add(key)
            self.versions[key] = self.versions.get(key, 0) + 1
            self.cache.pop(key, None)
        self.files.store(key, value)
        with self.changed:
            self.writing.discard(key)
            self.changed.notify_all()

    def submit(self, name, args, done):
        """Serve one request on its own thread."""
        threading.Thread(target=self.serve, args=(name, args, done)).start()

    def serve(self, name, args, done):
        try:
            result = self.get(*args) if name == "get" else self.put(*args)
        except OSError:
            os._exit(1)
        done(result)
