"""Worker threads that run compiled loops in parallel. Compiled code does not hold the interpreter's lock.

Waking a sleeping thread costs as much time as expanding some thousand states, and each round of a search hands out work
several times. So a thread that has finished does not sleep at once. It spins for a moment in compiled code (`serve`)
and looks for the next call in its *mailbox*. The calling thread waits for the end of a call in the same way
(`has_ended`). Only after `PATIENCE` spins does either of them sleep in a queue of Python.

A mailbox is a few words of shared memory. The caller writes the number, the code and the arguments of a call. The
helper writes the number of the call that ended last. Two flags say whether either side sleeps.

A thread could fall asleep just when the other side writes news, and then sleep forever. Two rules prevent that. A
thread that goes to sleep first sets its flag, then looks for news once more. A thread that has news first writes it,
then reads the flag. Whatever the order of events, at least one of the two notices the other. All these accesses are
atomic and sequentially consistent, which the argument needs.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from queue import SimpleQueue
from threading import Thread
from typing import TypeAlias, TypeVar

import numpy as np

from checker.engine.layout import CACHE_LINE, Int64s, Number
from checker.engine.native.compiled import (
    NativeCall,
    atomic_exchange,
    atomic_load,
    call_native,
    compiled_for_threads,
    spin_hint,
)

T = TypeVar("T")
R = TypeVar("R")
Job: TypeAlias = Callable[[], object]

PATIENCE = 4000  # spins before a thread sleeps: about 0.1 ms, as long as it takes to sleep and be woken

# The words of a mailbox. Words that different threads write lie in different cache lines.
NUMBER, CODE, WORDS = 0, 1, 2  # of the latest call: its number, and the addresses of its code and arguments
ENDED = CACHE_LINE  # the number of the call that ended last
ASLEEP = 2 * CACHE_LINE  # 1: the helper sleeps and must be woken
WAITING = 3 * CACHE_LINE  # 1: the caller sleeps and must be notified
MAILBOX = 4 * CACHE_LINE

SLEEP, SERVE, NOTIFY = 0, 1, 2  # what `serve` asks the helper to do next


@compiled_for_threads
def serve(mail: Int64s, number: Number, patience: Number) -> tuple[Number, Number]:
    """Make all calls in *mail* that come after the call *number*, until *patience* spins (1 or more) bring no new one.

    Return the number of the last call made, and what to do next.
    """
    spins = 0
    while spins < patience:
        if atomic_load(mail, NUMBER) == number:
            spin_hint()
            spins += 1
            continue
        spins = 0
        number += 1
        call_native(mail[CODE], mail[WORDS])
        atomic_exchange(mail, ENDED, number)
        if atomic_exchange(mail, WAITING, 0) == 1:
            return number, NOTIFY
    # A call may have come between the last look and the flag. If the caller has seen the flag, it wakes this thread,
    # which must sleep to take that signal out of its queue. Otherwise this thread takes the flag back and serves the
    # call at once.
    atomic_exchange(mail, ASLEEP, 1)
    if atomic_load(mail, NUMBER) != number and atomic_exchange(mail, ASLEEP, 0) == 1:
        return number, SERVE
    return number, SLEEP


@compiled_for_threads
def hand_over(mail: Int64s, code: Number, words: Number) -> bool:
    """Put a call into *mail*. Return True if the helper sleeps and must be woken.

    The number comes last: it tells the helper that code and arguments are complete.
    """
    mail[CODE] = code
    mail[WORDS] = words
    atomic_exchange(mail, NUMBER, mail[NUMBER] + 1)
    return bool(atomic_exchange(mail, ASLEEP, 0) == 1)


@compiled_for_threads
def has_ended(mail: Int64s, patience: Number) -> bool:
    """Spin until the latest call has ended, at most *patience* times. If False is returned, the helper will notify the
    caller by its queue.
    """
    for _ in range(patience):
        if atomic_load(mail, ENDED) == mail[NUMBER]:
            return True
        spin_hint()
    atomic_exchange(mail, WAITING, 1)
    return bool(atomic_load(mail, ENDED) == mail[NUMBER] and atomic_exchange(mail, WAITING, 0) == 1)


class Helper:
    """A thread that makes compiled calls from its mailbox and runs Python jobs from a queue. The end of a Python job is
    reported in *ended*.
    """

    def __init__(self, ended: SimpleQueue[BaseException | None]) -> None:
        self.mail: Int64s = np.zeros(MAILBOX, np.int64)
        self._ended = ended
        self._jobs: SimpleQueue[Job | None] = SimpleQueue()
        self._thread = Thread(target=self._work, name="explorer", daemon=True)
        self._thread.start()

    def start(self, job: Job) -> None:
        """Start *job* on this thread."""
        if not isinstance(job, NativeCall):
            self._jobs.put(job)
        elif hand_over(self.mail, job.code, job.words):
            self._jobs.put(_wake)

    def wait(self, job: Job) -> BaseException | None:
        """Wait until *job* has ended. Return the exception that it raised, or None."""
        if not isinstance(job, NativeCall):
            return self._ended.get()
        return None if has_ended(self.mail, PATIENCE) else self._ended.get()

    def _work(self) -> None:
        number = 0
        job: Job | None = _wake
        while job is not None:
            number, then = serve(self.mail, number, PATIENCE)
            if then == NOTIFY:
                self._ended.put(None)
            elif then == SLEEP:
                job = self._jobs.get()
                if job is not None and job is not _wake:
                    self._ended.put(_attempt(job))

    def stop(self) -> None:
        """End the thread."""
        self._jobs.put(None)
        self._thread.join()


class Workers:
    """*count* threads, one of which is the caller's. With one worker no thread is started."""

    def __init__(self, count: int = 1) -> None:
        self.count = count
        self._ended: SimpleQueue[BaseException | None] = SimpleQueue()
        self._helpers = [Helper(self._ended) for _ in range(count - 1)]
        if self._helpers:
            nobody = np.zeros(MAILBOX, np.int64)  # compile both functions now, not in the first round
            hand_over(nobody, 0, 0)
            has_ended(nobody, 0)

    def run(self, job: Job, parts: int, first: Job | None = None) -> None:
        """Run *job* on every worker at the same time. The workers share *parts* of work, so no more than *parts* of
        them run.

        The caller runs *first* before it joins in. An exception in any worker is raised here. A `NativeCall` runs
        without Python.
        """
        helpers = self._helpers[: max(0, parts - 1)]
        for helper in helpers:
            helper.start(job)
        raised = [None if first is None else _attempt(first), _attempt(job)]
        raised += [helper.wait(job) for helper in helpers]
        for error in raised:
            if error is not None:
                raise error

    def map(self, do: Callable[[T], R], things: Sequence[T]) -> list[R]:
        """Return *do* of each of *things*, in their order. The calls run in parallel and in any order."""
        results: list[R | None] = [None] * len(things)
        left = iter(range(len(things)))  # taking the next of an iterator is atomic

        def take_turns() -> None:
            for index in left:
                results[index] = do(things[index])

        self.run(take_turns, len(things))
        return results  # type: ignore[return-value]  # every place is filled, or `all` raises

    def close(self) -> None:
        """End the threads."""
        for helper in self._helpers:
            helper.stop()


ONE_WORKER = Workers()  # the calling thread only


def _wake() -> None:
    """Do nothing. In the queue of a sleeping helper it means: look into the mailbox."""


def _attempt(job: Job) -> BaseException | None:
    """Run *job* and return the exception that it raised, or None."""
    try:
        job()
    except BaseException as error:  # it is raised again, on the caller's thread
        return error
    return None
