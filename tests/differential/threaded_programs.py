"""Programs with threads. Each returns a value that is the same in every real run."""

import asyncio
import contextvars
import queue
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed, wait
from contextlib import suppress
from functools import partial

MOMENT_S = 0.01
GLOBAL_LOCK, GLOBAL_CONDITION = threading.Lock(), threading.Condition()
NAME = contextvars.ContextVar("name", default="nobody")


def _started(function, *given):
    thread = threading.Thread(target=function, args=given, daemon=True)
    thread.start()
    return thread


def _together(*functions):
    for thread in [_started(function) for function in functions]:
        thread.join()


def _count_under(lock):
    box = [0]

    def add():
        with lock:
            old = box[0]
            time.sleep(MOMENT_S)
            box[0] = old + 1

    _together(add, add, add)
    return box[0]


def lock():
    return _count_under(threading.Lock())


def reentrant_lock():
    return _count_under(threading.RLock())


def global_lock():
    return _count_under(GLOBAL_LOCK)


def semaphore():
    return _count_under(threading.BoundedSemaphore())


def lock_of_another_thread():
    lock, found = threading.RLock(), []

    def try_it():
        found.extend((lock.acquire(blocking=False), lock.acquire(timeout=MOMENT_S)))
        with suppress(RuntimeError):
            lock.release()
            found.append("released")

    with lock, lock:
        _together(try_it)
    return found


def _handed_over(condition):
    items = []

    def give():
        condition.acquire()
        items.append("item")
        condition.notify_all()
        time.sleep(MOMENT_S)
        items.append("before the release")
        condition.release()

    with condition:
        _started(give)
        return condition.wait_for(items.copy), condition.wait(MOMENT_S)


def condition():
    return _handed_over(threading.Condition(threading.Lock()))


def global_condition():
    return _handed_over(GLOBAL_CONDITION)


def event_and_timer():
    fired, cancelled = threading.Event(), threading.Event()
    never_s = 10**9  # a search lets any shorter timer fire before it is cancelled
    timers = threading.Timer(MOMENT_S, fired.set), threading.Timer(never_s, cancelled.set)
    for timer in timers:
        timer.start()
    timers[1].cancel()
    timers[1].join()
    return fired.wait(), cancelled.wait(MOMENT_S), timers[1].is_alive()


def barrier():
    gate, places = threading.Barrier(3), []
    _together(*[lambda: places.append(gate.wait())] * 3)
    return sorted(places)


def _passed_through(items):
    _started(lambda: [items.put(number) for number in range(4)])
    found = [items.get() for _ in range(4)]
    with suppress(queue.Empty):
        found.append(items.get(timeout=MOMENT_S))
    return found


def bounded_queue():
    return _passed_through(queue.Queue(1))


def simple_queue():
    return _passed_through(queue.SimpleQueue())


def _slow(number):
    time.sleep(MOMENT_S)
    return 6 // number


def pool():
    with ThreadPoolExecutor(2) as workers:
        futures = [workers.submit(_slow, number) for number in (1, 2, 0)]
        completed = sum(future in futures for future in as_completed(futures))
        return completed, len(wait(futures).done), repr(futures[2].exception())[:17], list(workers.map(_slow, (3, 6)))


def pool_with_an_exception():
    with ThreadPoolExecutor(1) as workers:
        futures = [workers.submit(_slow, number) for number in (1, 0)]
        return len(wait(futures).done), repr(futures[1].exception())[:17]


def pool_as_completed():
    with ThreadPoolExecutor(1) as workers:
        return {future.result() for future in as_completed([workers.submit(_slow, number) for number in (1, 2)])}


def pool_map():
    with ThreadPoolExecutor(1) as workers:
        return [result + 1 for result in workers.map(_slow, (3, 6))]


class Worker(threading.Thread):
    def run(self):
        self.stop.wait()
        self.seen = threading.current_thread() is self, threading.get_ident() == self.ident, self.name
        sys.exit()


def subclass_with_a_life():
    worker = Worker(name="worker")
    worker.stop = threading.Event()
    lives = [worker.is_alive()]
    worker.start()
    worker.join(MOMENT_S)
    lives += worker.is_alive(), worker in threading.enumerate()
    worker.stop.set()
    worker.join()
    return lives, worker.is_alive(), worker.seen


def context_of_its_own():
    NAME.set("first")
    _together(partial(NAME.set, "second"))
    return NAME.get()


def _polled(look):
    flag = threading.Event()
    threading.Timer(MOMENT_S, flag.set).start()
    while not flag._flag:
        look(flag)
    return True


def polling_an_event():
    return _polled(threading.Event.is_set)


def polling_with_sleep():
    return _polled(lambda _flag: time.sleep(0))


def polling_a_queue():
    return _polled(lambda _flag, items=queue.Queue(): items.empty())  # noqa: B008


def polling_the_clock():
    _together(int)
    end = time.monotonic() + 3 * MOMENT_S
    while time.monotonic() < end:
        pass
    return True


async def _work(number):
    await asyncio.sleep(MOMENT_S)
    return await asyncio.to_thread(abs, number)


def loop_that_runs_for_ever():
    loop = asyncio.new_event_loop()
    thread = _started(loop.run_forever)
    results = [asyncio.run_coroutine_threadsafe(_work(number), loop) for number in (-1, -2)]
    found = [result.result() for result in results], loop.is_running()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()
    return found, loop.is_running(), loop.is_closed()


def two_loops_at_once():
    found = []
    _together(*(lambda number=number: found.append(asyncio.run(_work(number))) for number in (-1, -2)))
    return sorted(found)
