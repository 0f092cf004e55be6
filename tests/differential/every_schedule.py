"""Runs a program of `classic_faults.py` in every order of its threads, each time from scratch.

It shares no code with the checker. It compares no states, leaves out no switch, and has locks and queues of its own.
"""

from __future__ import annotations

import queue
import sys
from pathlib import Path
from types import SimpleNamespace

from greenlet import GreenletExit, getcurrent, greenlet

from . import classic_faults

DEADLOCK = "DeadlockError"


class Run:
    """One schedule. *plan* has the number of the thread that runs at each switch; behind its end, the first does."""

    now = None

    def __init__(self, plan):
        self.plan, self.counts, self.hub = plan, [], getcurrent()
        self.waits, self.error = {}, None  # by greenlet: its condition, and whether it waits for a lock or a thread

    def start(self, function):
        def body():
            try:
                function()
            except Exception as error:
                self.error = self.error or type(error).__name__

        thread = greenlet(body, self.hub)
        self.waits[thread] = (lambda: True), False
        return thread

    def go(self):
        while not self.error and (ready := [one for one, (is_ready, _) in self.waits.items() if is_ready()]):
            place = len(self.counts)
            self.counts.append(len(ready))
            thread = ready[self.plan[place] if place < len(self.plan) else 0]
            thread.switch()
            if thread.dead:
                del self.waits[thread]
        if self.waits and not self.error and all(is_final for _, is_final in self.waits.values()):
            self.error = DEADLOCK

    def end(self):
        Run.now = None
        for thread in self.waits:
            thread.throw()


def switch(is_ready=lambda: True, *, is_final=False):
    """Let any thread run, and go on once is_ready()."""
    if Run.now is None:
        raise GreenletExit
    if getcurrent() is not Run.now.hub:
        Run.now.waits[getcurrent()] = is_ready, is_final
        Run.now.hub.switch()


class Lock:
    def __init__(self):
        self.owner, self.count = None, 0

    def is_free(self):
        return not self.count

    def acquire(self, blocking=True):
        switch(self.is_free if blocking else lambda: True, is_final=True)
        if not self.is_free():
            return False
        self.owner, self.count = getcurrent(), self.count + 1
        return True

    def release(self, *_error):
        self.count -= 1

    __enter__, __exit__ = acquire, release


class RLock(Lock):
    def __enter__(self):
        if self.count and self.owner is getcurrent():
            self.count += 1
        else:
            self.acquire()


class Condition(RLock):
    def __init__(self):
        super().__init__()
        self.waiters = []

    def wait(self):
        thread, count, self.count = getcurrent(), self.count, 0
        self.waiters.append(thread)
        switch(lambda: thread not in self.waiters and not self.count)
        self.owner, self.count = thread, count

    def notify(self):
        del self.waiters[:1]

    def notify_all(self):
        self.waiters.clear()


def atomic(method):
    """Let other threads run before and after a method."""

    def call(*given):
        switch()
        try:
            return method(*given)
        finally:
            switch()

    return call


class Event:
    def __init__(self):
        self.flag, self.sets = False, 0

    @atomic
    def set(self):
        self.flag, self.sets = True, self.sets + 1

    @atomic
    def clear(self):
        self.flag = False

    @atomic
    def wait(self, timeout=None):
        sets = self.sets
        if not self.flag:
            switch(lambda: self.sets > sets or timeout is not None)
            return self.sets > sets
        return True


class Semaphore:
    def __init__(self, permits):
        self.permits = permits

    def __enter__(self):
        switch(lambda: self.permits)
        self.permits -= 1
        switch()

    @atomic
    def __exit__(self, *_error):
        self.permits += 1


class Queue:
    def __init__(self):
        self.items = []

    put = atomic(lambda self, item: self.items.append(item))
    empty = atomic(lambda self: not self.items)
    qsize = atomic(lambda self: len(self.items))

    def get(self):
        switch(lambda: self.items)
        item = self.items.pop(0)
        switch()
        return item

    @atomic
    def get_nowait(self):
        if not self.items:
            raise queue.Empty
        return self.items.pop(0)


class Thread:
    def __init__(self, target):
        self.target = target

    def start(self):
        self.thread = Run.now.start(self.target)
        switch()

    def join(self):
        switch(lambda: self.thread.dead, is_final=True)


def _programs():
    """Return the classes of the programs, compiled anew with the stand-ins above."""
    space = {"__name__": "stand_ins"}
    exec(compile(Path(classic_faults.__file__).read_text(), "<programs>", "exec"), space)
    kinds = (Lock, RLock, Condition, Event, Semaphore, Thread)
    space["threading"] = SimpleNamespace(**{kind.__name__: kind for kind in kinds})
    space["queue"] = SimpleNamespace(Queue=Queue, SimpleQueue=Queue, Empty=queue.Empty)
    space["time"] = SimpleNamespace(sleep=lambda _seconds: switch())
    return space


def _trace(frame, event, _argument):
    if event == "line" and Run.now is not None:
        sys.call_tracing(switch, ())
    return _trace if frame.f_code.co_filename == "<programs>" else None


def endings(name, *, between_lines):
    """Return how runs can end: the name of an error, or the result and the number of threads that still wait."""
    kind, found, plan, tracer = _programs()[name], set(), [], sys.gettrace()
    while plan is not None:
        run = Run.now = Run(plan)
        program = kind()
        for method in kind.THREADS:
            run.start(getattr(program, method))
        sys.settrace(_trace if between_lines else tracer)
        try:
            run.go()
        finally:
            sys.settrace(tracer)
        found.add(run.error or (program.result, len(run.waits)))
        run.end()
        taken = [*plan, *[0] * (len(run.counts) - len(plan))]
        last = next((at for at in reversed(range(len(taken))) if taken[at] + 1 < run.counts[at]), None)
        plan = None if last is None else [*taken[:last], taken[last] + 1]
    return found
