"""Systems whose nodes have threads."""

from __future__ import annotations

import threading

from checker import Local, ObjectSystem
from checker.model.preemption import PREEMPTION


def plain_step(system, name, *kinds):
    """Return the last step of *kinds*, in which no thread is held."""
    state = system.initial(name)
    with PREEMPTION.only_if(False):
        for kind in kinds:
            step = system.step(name, state, Local(kind))
            state = step and step.state
    return step


class Worker:
    """Starts its first thread in an event."""

    def __init__(self, work):
        self.work, self.log = work, []

    def go(self):
        threading.Thread(target=self.work, args=(self.log,)).start()


def workers(work):
    return ObjectSystem(["it"], lambda _name, _node: Worker(work), events={"go": Worker.go})
