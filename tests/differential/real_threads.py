"""Runs a program on real threads, and as a system."""

from __future__ import annotations

import contextvars
import threading

from checker import ObjectSystem


class Process:
    """Runs a program on a thread, once."""

    def __init__(self, program):
        self.program, self.result = program, None
        self.go = threading.Event()
        threading.Thread(target=self.run).start()

    def run(self):
        self.go.wait()
        self.result = repr(self.program())


def system_of(program, **named):
    return ObjectSystem(["it"], lambda _name, _node: Process(program), events={"go": lambda it: it.go.set()}, **named)


def real_result(program):
    return repr(contextvars.copy_context().run(program))
