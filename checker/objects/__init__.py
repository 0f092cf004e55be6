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

`system.py` is the entrance. Each layer imports only those below it:

    state_table keeps one state for all histories in which a node is alike
    audit       replays steps in a fresh process, and explains differences
    steps       lets a node handle an event: from any saved state, or live
    servers     runs a real PostgreSQL or Redis as a node
    runtimes    runs a node's code: plain calls, an event loop, or threads
    world       is a node's machine: clock, disk, randomness, network; the rest is refused
    views       shows objects to properties
    memory      saves, compares and restores objects and global variables; copies messages
    ground      redirects functions of Python; frozen values, virtual time, choices
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from raftframe.exports import lazy_getattr

if TYPE_CHECKING:
    from checker.objects.system import ObjectSystem
    from checker.objects.world.node import Node
else:
    __getattr__ = lazy_getattr(__name__)

__all__ = ["Node", "ObjectSystem"]
