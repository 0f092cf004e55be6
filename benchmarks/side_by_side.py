"""Compares the processor times of two functions, on a machine whose speed changes from second to second.

Each function repeats in a process of its own, and both processes share one core. They alternate every few milliseconds,
so a change of speed affects both alike.
"""

from __future__ import annotations

import gc
import multiprocessing
import os
import statistics
import time
from collections.abc import Callable
from multiprocessing.connection import Connection
from multiprocessing.synchronize import Barrier, Event

RUNS = 3  # of each function, at least
ENOUGH_S = 8.0  # on the clock: short runs are repeated for so long


def processor_ms(one: Callable[[], object], other: Callable[[], object]) -> tuple[float, float]:
    """Return the mean milliseconds of a call of *one*, and of *other*. Raise EOFError if a call raises."""
    context = multiprocessing.get_context("fork")  # the functions need not be pickled
    start, done = context.Barrier(2), (context.Event(), context.Event())
    processes, results = [], []
    for function, events in ((one, done), (other, done[::-1])):
        receiver, sender = context.Pipe(duplex=False)
        processes.append(context.Process(target=_repeat, args=(function, start, *events, sender)))
        processes[-1].start()
        sender.close()
        results.append(receiver)
    try:
        return results[0].recv(), results[1].recv()
    finally:
        for process in processes:
            process.kill()
            process.join()


def _repeat(function: Callable[[], object], start: Barrier, done: Event, other_done: Event, result: Connection) -> None:
    """Call *function* until both processes have enough runs, and send the mean time."""
    times: list[float] = []
    try:
        function()  # a helper process that it starts now is not bound to the shared core
        if hasattr(os, "sched_setaffinity"):  # macOS has none
            os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
        start.wait()
        end_s = time.monotonic() + ENOUGH_S
        while not (done.is_set() and other_done.is_set()):
            gc.collect()  # else a run pays for the garbage of the one before
            begin_s = time.process_time()
            function()
            if done.is_set() and other_done.is_set():
                break  # this run had the core and its caches to itself, which would favour the faster function
            times.append(time.process_time() - begin_s)
            if len(times) >= RUNS and time.monotonic() >= end_s:
                done.set()
    except BaseException:  # the other process must not wait for this one
        start.abort()
        done.set()
        raise
    result.send(1_000 * statistics.mean(times))
