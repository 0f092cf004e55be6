"""Replacing the contents of a file at once has the same effect as a truncation and a write."""

import mmap
import os
from contextlib import closing, suppress
from pathlib import Path
from random import Random

import pytest

from checker import Local, ObjectSystem
from checker.objects.world import files

OWN = ("replace", "empty", "sync", "map", "look")
FAULTS = ("crash after write 1", "crash after write 2", "power_failure after write 2", "fail write", "repair disk")


class Store:
    def __init__(self, node):
        self.node, self.count, self.mapped = node, 0, None
        self.file = os.open("data", os.O_RDWR | os.O_CREAT)

    def replace(self):
        self.count += 1
        if self.mapped is not None:
            memoryview(self.mapped)[0] = self.count
        with suppress(OSError):
            Path("data").write_text(f"{self.count:8}")
        self.node.reply(self.mapped and self.mapped[:])

    def empty(self):
        if self.mapped is None:
            Path("data").write_bytes(b"")

    def sync(self):
        with suppress(OSError):
            os.fsync(self.file)

    def map(self):
        if self.count > 2 and self.mapped is None and os.fstat(self.file).st_size:
            self.mapped = mmap.mmap(self.file, 8)

    def look(self):
        self.node.reply((Path("data").read_bytes(), self.mapped and self.mapped[:]))


def observe(events):
    own = {name: getattr(Store, name) for name in OWN}
    system = ObjectSystem(["a"], lambda _name, node: Store(node), events=own)
    with closing(system.live()) as live:
        live.begin(0)
        chooser = Random(0)
        steps = [live.take([(0, "a", Local(event), chooser)])[0] for event in events]
    return [repr(step) if isinstance(step, Exception | None) else (step.marks, step.outputs) for step in steps]


def random_events(seed):
    return Random(seed).choices([*OWN, *["replace", "look"] * 3, *FAULTS, "power_failure", "restart"], k=80)


@pytest.mark.parametrize(
    "events",
    [
        ["replace", "fail write", "sync", "replace", "sync", "restart", "look"],
        ["replace", "replace", "replace", "map", "replace", "look"],
        *map(random_events, range(4)),
    ],
)
def test_replacing_at_once_equals_truncating_and_writing(events, monkeypatch):
    at_once = observe(events)

    monkeypatch.setattr(files, "_is_replaced_at_once", lambda _file: False)

    assert at_once == observe(events)
