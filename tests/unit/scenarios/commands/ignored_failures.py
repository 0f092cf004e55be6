"""A service with a failure that `--ignore` hides."""

SERVICE = """
import asyncio, threading
from checker import ObjectSystem

class Counter:
    count = 0

    async def log(self):
        raise KeyError("statistics")

    async def add(self):
        asyncio.create_task(self.log())
        self.count += 1

    def divide(self):
        self.count = 1 // self.count

async def make(name, node):
    return Counter()

def below_two(nodes):
    return nodes["a"].count < 2

system = ObjectSystem(["a"], make, events={"add": Counter.add, "divide": Counter.divide})
"""
IGNORE = "--ignore=no_handler_error"
