"""A key-value store with a thread for each request, and one writer that commits in groups."""

import json
import os
import select
import threading
from collections import defaultdict


class Journal:
    def __init__(self, path):
        self.file = open(path, "a")
        self.lock = threading.Lock()
        self.queue = []
        self.waiters = {}  # id(record) -> Event; records are dicts, so not hashable
        self.wake_r, self.wake_w = os.pipe()
        threading.Thread(target=self.run, daemon=True).start()

    def append(self, record):
        done = threading.Event()
        with self.lock:
            self.queue.append(record)
            self.waiters[id(record)] = done
        os.write(self.wake_w, b"x")
        done.wait()

    def run(self):
        while True:
            select.select([self.wake_r], [], [])
            os.read(self.wake_r, 4096)
            with self.lock:
                batch, self.queue = self.queue, []
            if not batch:
                continue
            try:
                self.file.write("".join(json.dumps(record) + "\n" for record in batch))
                self.file.flush()
                os.fsync(self.file.fileno())
            except OSError:
                os._exit(1)
            with self.lock:
                for record in batch:
                    self.waiters.pop(id(record)).set()


class Store:
    def __init__(self, path="journal"):
        self.data = {}
        self.guard = threading.Lock()
        self.locks = defaultdict(threading.Lock)
        if os.path.exists(path):
            with open(path) as old:
                for line in old:
                    if line.endswith("\n"):
                        self.apply(json.loads(line))
        self.compact(path)
        self.journal = Journal(path)

    def compact(self, path):
        with open(path + ".new", "w") as new:
            for key, value in self.data.items():
                print(json.dumps({"key": key, "value": value}), file=new)
            new.flush()
            os.fsync(new.fileno())
        os.replace(path + ".new", path)
        folder = os.open(".", os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    def apply(self, record):
        if record["value"] is None:
            self.data.pop(record["key"], None)
        else:
            self.data[record["key"]] = record["value"]

    def submit(self, name, args, reply):
        threading.Thread(target=self.serve, args=(reply, name, *args), daemon=True).start()

    def serve(self, reply, name, key, *args):
        with self.guard:
            lock = self.locks[key]
        with lock:
            result = getattr(self, name)(key, *args)
        reply(result)

    def get(self, key):
        return self.data.get(key)

    def put(self, key, value):
        record = {"key": key, "value": value}
        self.journal.append(record)
        self.apply(record)

    def delete(self, key):
        self.put(key, None)

    def cas(self, key, old, new):
        if self.data.get(key) != old:
            return False
        self.put(key, new)
        return True
