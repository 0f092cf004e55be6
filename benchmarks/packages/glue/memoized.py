"""Memoized calls on threads end with the right result in a bounded cache, and a condition makes them share work."""

import threading
import time
from contextlib import suppress

from cachetools import LRUCache, TTLCache, cached, func

from checker import ObjectSystem
from checker.workloads import Service

KINDS = {
    "lock": lambda: cached(LRUCache(2), lock=threading.Lock(), info=True),
    "cond": lambda: cached(LRUCache(2), condition=threading.Condition()),
    "cond_ttl": lambda: cached(TTLCache(2, 2), condition=threading.Condition(), info=True),
    "func": lambda: func.lru_cache(2),
}


class App:
    def __init__(self, name, node):
        self.name, self.choose, self.running, self.pending = name, node.choose, [], 0
        self.tenfold = KINDS[name]()(self.compute)

    def compute(self, key):
        assert "cond" not in self.name or key not in self.running, f"{key} is computed twice at once"
        self.running.append(key)
        try:
            time.sleep(1)
            if self.choose([False, True]):
                raise ConnectionError
            return self.tenfold(1) + 10 if key == 2 else key * 10  # recursion needs the lock to be free
        finally:
            self.running.remove(key)

    def work(self, key):
        with suppress(ConnectionError):
            if key == "clear":
                self.tenfold.cache_clear()
            else:
                assert self.tenfold(key) == key * 10, "wrong result"
        assert self.name == "cond" or self.tenfold.cache_info().currsize <= 2, "overfull"
        self.pending -= 1

    def call(self):
        self.pending += 1
        threading.Thread(target=self.work, args=(self.choose([0, 1, 2, "clear"]),)).start()


def all_ended(nodes):
    return not any(app.pending for app in nodes.values())


system = ObjectSystem(list(KINDS), App, events={"call": App.call})
service = Service(system, recovered=all_ended, timers=[], weights={"call": 4}, faults_at=[])
