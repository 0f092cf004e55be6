"""Chooses the lines before which a thread of a node is preempted.

A script names no single step, so this is no choice of the search. It follows from the seed, the line and the rough
time. A shrunk script therefore keeps the preemption that its failure needs, and so does an edit of another function.
After other edits, a saved scenario finds its race again with `nearby_seeds`.
"""

from __future__ import annotations

import types
from collections.abc import Callable, Iterator
from functools import partial
from hashlib import blake2b
from itertools import count
from typing import Final

from checker.model.preemption import PREEMPTIONS
from checker.objects.runtimes.threads.scheduler import Scheduler
from checker.objects.world.node import Node

PREEMPTED_MS: Final = 5  # the switch interval of CPython
WARM_UP_MS: Final = 100  # Maelstrom needs about as long between the setup and the first call
LINES_APART: Final = (0, 4, 0, 10, 30)  # on average, by seed; 0 preempts nothing, and saves the tracing of lines
PERIOD_MS: Final = 64  # after which other lines are chosen
SEEDS: Final = 100_000
"""A search draws seeds below this. Adding it N times keeps the latencies, and preempts the Nth line of each step."""
SWEPT_LINES, OTHER_SEEDS = 60, 30


def nearby_seeds(seed: int, *, has_threads: bool) -> Iterator[int]:
    """Yield the seeds with which a script may still fail, if it has failed with *seed* before an edit."""
    if has_threads and LINES_APART[seed % len(LINES_APART)]:
        yield from (seed % SEEDS + line * SEEDS for line in range(1, SWEPT_LINES + 1))
    yield from ((seed + offset) % SEEDS for offset in range(1, OTHER_SEEDS + 1))


def line_chooser(node: Node) -> Callable[[types.FrameType], bool] | None:
    """Return the test for the lines of the next step of *node*, or None if that step preempts nothing."""
    seed, now_ms = (node.memory.stream or (0, 0))[0], round(1000 * node.memory.jumped_s)
    apart = LINES_APART[seed % len(LINES_APART)]
    if not apart or PREEMPTIONS in node.without or now_ms < WARM_UP_MS or not node.memory.runtime.has_started_thread:
        return None
    if seed >= SEEDS:
        return partial(_is_due, node.memory.runtime, count(1), seed // SEEDS)
    return partial(_is_chosen, node.memory.runtime, f"{seed} {node.name} {now_ms // PERIOD_MS}", apart)


def _is_chosen(scheduler: Scheduler, salt: str, apart: int, frame: types.FrameType) -> bool:
    line = f"{salt} {frame.f_code.co_qualname} {frame.f_lineno - frame.f_code.co_firstlineno}"
    return int.from_bytes(blake2b(line.encode(), digest_size=4).digest()) % apart == 0 and _has_rival(scheduler)


def _is_due(scheduler: Scheduler, lines: Iterator[int], number: int, _frame: types.FrameType) -> bool:
    return _has_rival(scheduler) and next(lines) >= number


def _has_rival(scheduler: Scheduler) -> bool:
    """Check whether another thread may run during a preemption. A useless one would displace those after it."""
    stdin, end_s = scheduler.node.memory.process.pipes[0], scheduler.node.monotonic_now() + PREEMPTED_MS / 1000
    return any(
        thread.is_main
        or thread.can_run()
        or stdin.is_awaited_by(thread)
        or (thread.deadline is not None and thread.deadline <= end_s)
        for thread in scheduler.threads
        if thread is not scheduler.current
    )
