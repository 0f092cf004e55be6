"""A snapshot may wake an object that loads itself on demand. No later step may notice that."""

import asyncio
from xml.etree.ElementTree import Element

from checker import Local, ObjectSystem
from checker.model.forward import FORWARD


class Record(Element):
    """Its base is written in C, so only pickle's methods can read it."""

    is_loaded = False

    def load(self):
        was_loaded, self.is_loaded = self.is_loaded, True
        return was_loaded

    def __reduce_ex__(self, _protocol):
        self.load()
        return Record, ("i",)


class Cache:
    def __init__(self, _name, _node):
        self.record, self.reads = None, 0

    async def read(self):
        assert self.record is None or not self.record.load()
        self.record, self.reads = Record("i"), self.reads + 1
        await asyncio.sleep(1)


def test_a_node_does_not_continue_with_what_a_snapshot_has_loaded():
    system = ObjectSystem(["a"], Cache, events={"read": Cache.read})

    with FORWARD:
        state = system.state_after("a", [Local("read")] * 6)

    assert state.reads == 6
