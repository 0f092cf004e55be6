"""Checks classes as they are: mutable, with a clock, random numbers and files.

    from checker import Bounds, check
    from checker.objects import ObjectSystem

    mutexes = ObjectSystem(
        ("ann", "bob"),
        make=lambda name, node: Mutex(name, node.send),
        on_message=Mutex.on_message,
        events={"want": Mutex.want},
    )
    report = check(mutexes, properties=[one_holder], bounds=Bounds({"want": 2}))

`system.py` and `runner.py` run the steps, and `node.py` is what an object gets in place of sockets. `snapshots.py`
saves its contents and puts them back, and `variables.py` does so for all state outside of the object. `world.py`
leads clocks, files and random numbers to the node, and `refusals.py` stops every other call to the machine. `judge.py`
replays steps in a fresh process. `choices.py` lets a node choose, and the search try each option. `event_loop.py` runs
asyncio services, and `sockets.py` connects them.
"""

from __future__ import annotations

from checker.objects.node import Node
from checker.objects.system import ObjectSystem

__all__ = ["Node", "ObjectSystem"]
