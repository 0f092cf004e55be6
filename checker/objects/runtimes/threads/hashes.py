"""Gives a node's threads, events and queues hashes that are no addresses, so a set of them has one order in all runs.

An object gets its number when a thread first hashes it. It keeps that outside of steps, where snapshots rebuild sets.
"""

from __future__ import annotations

import queue
import threading
from typing import Any, Final

from checker.objects.ground.redirects import RUNNING
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads.scheduler import running_scheduler

HASH: Final = "_hash_in_node"
_SLOTS: Final = 8  # of the smallest set; a counter without an end would make every state a new one


def install() -> None:
    """Replace the hash of these classes. The objects of the real process keep their values."""
    kind: Any
    for kind in (threading.Thread, threading.Event, threading.Semaphore, threading.Barrier, queue.Queue):
        kind.__hash__ = _hash


def _hash(thing: Any) -> int:
    attributes = vars(thing)
    if HASH not in attributes:
        is_real_thread = attributes.get("_invoke_excepthook") is not None
        scheduler = running_scheduler() if RUNNING.is_here and not is_real_thread else None
        if scheduler is None or scheduler.current is None or identity(thing) in scheduler.step.statics:
            return object.__hash__(thing)
        attributes[HASH], scheduler.next_hash = scheduler.next_hash, (scheduler.next_hash + 1) % _SLOTS
    return int(attributes[HASH])
