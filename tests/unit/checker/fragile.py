"""Services that each fail only through some faults or demands."""

import threading
import time
from pathlib import Path

from checker import ObjectSystem
from checker.workloads import KeyValue, Service, UniqueIds


class InMemory:
    """Counts ids from 0 after each restart."""

    count = 0

    def start(self, request):
        self.count += 1
        self.save()
        request.ok(self.count)

    def save(self):
        pass


class Truncating(InMemory):
    """Rewrites its file in place, and syncs nothing."""

    def __init__(self):
        self.count = int(Path("count").read_text() or 0) if Path("count").exists() else 0

    def save(self):
        Path("count").write_text(str(self.count))


class Unsynced(Truncating):
    def save(self):
        Path("next").write_text(str(self.count))
        Path("next").replace("count")


class Expiring(InMemory):
    """Begins again after a second."""

    def __init__(self):
        self.begin_s = time.monotonic()

    def save(self):
        self.count = 1 if time.monotonic() > self.begin_s + 1 else self.count


class Racing(InMemory):
    def start(self, request):
        threading.Thread(target=super().start, args=[request]).start()


class Repeating(InMemory):
    def save(self):
        self.count %= 2


def ids(kind, inner=(), **options):
    system = ObjectSystem(["a"], lambda *_: kind(), without=inner)
    return Service(system, UniqueIds(), start=kind.start, recovery_rounds=5, **options)


def store(matches, **options):
    def start(values, request):
        key, *rest = request.args
        writes = request.name == "put" or (request.name == "cas" and matches(values.get(key), rest[0]))
        if writes:
            values[key] = rest[-1]
        request.ok(values.get(key) if request.name == "get" else writes)

    return Service(ObjectSystem(["a"], lambda *_: {}), KeyValue(keys=["x"]), start=start, faults_at=[], **options)
