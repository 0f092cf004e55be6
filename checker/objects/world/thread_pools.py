"""Lets the `ThreadPool` of `multiprocessing` run in a node. It shares its code with the pool of processes."""

from __future__ import annotations

import itertools
import queue
import threading
from typing import Any

from checker.objects.ground.redirects import RUNNING, redirect
from checker.objects.memory.holders import BASIC, holder_of


class _Notifier(queue.SimpleQueue[None]):
    """Wakes the thread that manages the workers. It takes the place of a pipe with a real semaphore."""

    _reader = None


class _Worker(threading.Thread):
    """Takes the place of `DummyProcess`, which the real main thread would keep among its children."""

    pid = None

    @property
    def exitcode(self) -> int | None:
        """Return None until the thread has ended."""
        return None if self.is_alive() else 0


class _ThreadContext:
    """The part of a context of `multiprocessing` that a pool of threads uses."""

    SimpleQueue = _Notifier


def install(module: Any) -> None:
    """Redirect the parts of `multiprocessing.pool` that need another process."""

    def make_pool(pool: Any, processes: int | None = None, initializer: Any = None, initargs: Any = ()) -> None:
        RUNNING.node.request_threads("starts a ThreadPool")
        for counter in (module.job_counter, module.util._finalizer_counter):
            RUNNING.watch(counter, "a counter of multiprocessing", holder_of(itertools.count))
        RUNNING.watch(module.util._finalizer_registry, "the finalizers of multiprocessing", BASIC[dict])
        module.Pool.__init__(pool, processes, initializer, initargs, context=_ThreadContext)

    redirect(module.ThreadPool.Process, lambda _context, **named: _Worker(**named))
    redirect(module.ThreadPool.__init__, make_pool)
    redirect(module.Pool._wait_for_updates, lambda _sentinels, notifier: notifier.get())
