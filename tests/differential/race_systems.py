"""Wraps a program with a race as a system."""

from __future__ import annotations

import threading

from checker import ObjectSystem

from . import classic_faults


class Process:
    def __init__(self, kind):
        self.program = kind()

    def go(self):
        for method in self.program.THREADS:
            threading.Thread(target=getattr(self.program, method)).start()


def system_of(name, interleave):
    kind = getattr(classic_faults, name)
    return ObjectSystem(
        ["it"], lambda _name, _node: Process(kind), events={"go": Process.go}, interleave=interleave, timer_budget="t"
    )
