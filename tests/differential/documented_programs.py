"""The documented thread behaviour of each modelled module. Each program returns the same value in every real run."""

import asyncio
import concurrent.futures
import datetime
import fcntl
import logging
import logging.handlers
import os
import queue
import select
import selectors
import socket
import sqlite3
import tempfile
import threading
import time
from concurrent.futures import FIRST_COMPLETED, FIRST_EXCEPTION, Future, ThreadPoolExecutor, as_completed, wait
from contextlib import closing
from functools import partial
from pathlib import Path

from .threaded_programs import MOMENT_S, _started, _together

GLOBAL_POOL = ThreadPoolExecutor(1)


def _outcome(function, *given, **named):
    try:
        return function(*given, **named)
    except Exception as error:
        return type(error).__name__


def _in_thread(function, *given):
    found = []
    _together(lambda: found.append(_outcome(function, *given)))
    return found[0]


# --- threading --------------------------------------------------------------------------------------------------------


def misused_locks():
    lock, condition = threading.Lock(), threading.Condition()
    calls = lock.release, threading.RLock().release, threading.BoundedSemaphore().release, condition.notify
    waits = (False, 1), (True, -2), (True, float("inf")), (True, float("nan")), (True, None)
    endless = _outcome(threading.Event().wait, float("inf"))
    return [*map(_outcome, calls)], [_outcome(lock.acquire, *given) for given in waits], endless


def lock_that_is_handed_over():
    gate = threading.Lock()

    def put(is_open=True):
        gate.acquire()
        if not is_open:
            gate.release()
            return
        threading.Timer(MOMENT_S, gate.release).start()

    _together(put, put)
    with gate:
        return True


def misused_threads():
    thread = threading.Thread(target=int)
    early = _outcome(thread.join), thread.ident, thread.is_alive()
    thread.start()
    thread.join()
    late = _outcome(thread.start), _outcome(setattr, thread, "daemon", True), _outcome(thread.join, -1)
    return early, late, _in_thread(lambda: threading.current_thread().join())


def inherited_daemon_flag():
    return _in_thread(lambda: (threading.Thread().daemon, threading.main_thread().is_alive()))


def sets_of_threads_and_queues():
    inboxes = {queue.Queue() for _ in range(2)}
    threads = {_started(inbox.get) for inbox in inboxes}
    for inbox in inboxes:
        inbox.put(None)
    return [thread.join() or thread in threads for thread in threads]


def wait_releases_each_level_of_its_lock():
    condition = threading.Condition()

    def wake():
        with condition:
            condition.notify()

    with condition, condition:
        _started(wake)
        return condition.wait(), _in_thread(condition.acquire, False)


def semaphore_released_twice():
    semaphore = threading.Semaphore(0)
    threads = [_started(semaphore.acquire) for _ in range(2)]
    semaphore.release(2)
    return [thread.join() for thread in threads], semaphore.acquire(timeout=MOMENT_S)


def broken_barrier():
    actions = []
    gate = threading.Barrier(2, partial(actions.append, "action"))
    broken = _outcome(gate.wait, MOMENT_S), gate.broken
    gate.reset()
    _together(gate.wait, gate.wait)
    return broken, actions


class _Resource:
    def __init__(self, log):
        self.log = log

    def __del__(self):
        self.log.append("freed")


def local_values_die_with_their_thread():
    local, log = threading.local(), []
    _together(lambda: setattr(local, "resource", _Resource(log)))
    return log[:], vars(local)


# --- queue and concurrent.futures -------------------------------------------------------------------------------------


def queue_with_tasks():
    items, done = queue.PriorityQueue(2), []
    items.put(2), items.put(1)
    full = _outcome(items.put, 3, timeout=MOMENT_S), _outcome(items.get, timeout=-1)
    _started(lambda: [done.append(items.get()) or items.task_done() for _ in range(2)])
    items.join()
    return full, done, _outcome(items.task_done), _outcome(queue.SimpleQueue().get_nowait)


def cancelled_futures():
    pool, running, gate = ThreadPoolExecutor(1), threading.Event(), threading.Event()
    first, second = pool.submit(lambda: running.set() or gate.wait()), pool.submit(int)
    running.wait()
    late = _outcome(first.result, MOMENT_S), _outcome(next, as_completed([first], MOMENT_S)), first.cancel()
    pool.shutdown(wait=False, cancel_futures=True)
    gate.set()
    return late, first.result(), _outcome(second.result), _outcome(pool.submit, int)


def first_of_several_futures():
    with ThreadPoolExecutor(1) as pool:
        futures = [Future(), pool.submit(divmod, 1, 0)]
        return [wait(futures, return_when=when).done == {futures[1]} for when in (FIRST_EXCEPTION, FIRST_COMPLETED)]


def callback_runs_in_the_worker():
    gate, names = threading.Event(), []
    with ThreadPoolExecutor(1, "worker") as pool:
        pool.submit(gate.wait).add_done_callback(lambda _: names.append(threading.current_thread().name))
        gate.set()
    return names


def failing_initializer():
    with ThreadPoolExecutor(1, initializer=divmod, initargs=(1, 0)) as pool:
        return isinstance(pool.submit(int).exception(), concurrent.futures.BrokenExecutor), _outcome(pool.submit, int)


def dropped_pool_ends_its_worker():
    worker = ThreadPoolExecutor(1).submit(threading.current_thread).result()
    worker.join()
    return worker.is_alive()


def global_pool_with_a_real_worker():
    return GLOBAL_POOL.submit(abs, -1).result()


# --- time -------------------------------------------------------------------------------------------------------------


def waits_last_longer_than_their_timeout():
    found = set()
    for pause in (time.sleep, threading.Event().wait, partial(select.select, [], [], [])):
        for delay in (0.001, 0.002, 0.003, 1 / 512, 0.00123456):
            wall, monotonic = time.time(), time.monotonic()
            pause(delay)
            found |= {time.time() - wall > delay, time.monotonic() > monotonic + delay, wall < time.time() - delay}
    return found


def other_clocks_show_the_whole_sleep():
    found = set()
    for milliseconds in (1, 2, 3, 3, 3, 3, 3, 3):
        nanoseconds, date = time.monotonic_ns(), datetime.datetime.now(datetime.UTC)
        time.sleep(milliseconds / 1000)
        found.add(time.monotonic_ns() - nanoseconds >= milliseconds * 10**6)
        found.add(datetime.datetime.now(datetime.UTC) - date >= datetime.timedelta(milliseconds=milliseconds))
    return found


# --- sockets ----------------------------------------------------------------------------------------------------------


def text_files_of_sockets():
    one, other = socket.socketpair()
    with one, other, one.makefile("w") as writer, other.makefile() as reader, other.makefile("rw") as both:
        _together(lambda: print("é\nb", file=writer, flush=True))
        both.write("back\n"), both.flush()
        one.shutdown(socket.SHUT_WR)
        return [*reader], reader.mode, reader.seekable(), _outcome(reader.tell), one.recv(9)


def file_of_a_socket_after_a_timeout():
    one, other = socket.socketpair()
    with one, other, other.makefile() as reader:
        other.settimeout(MOMENT_S)
        return _outcome(reader.readline), _outcome(reader.readline)


def shutdown_wakes_a_reader():
    one, other = socket.socketpair()
    with one, other:
        thread = _started(one.shutdown, socket.SHUT_RDWR)
        return one.recv(1), thread.join()


def shutdown_wakes_a_listener():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = _started(listener.shutdown, socket.SHUT_RDWR)
        return _outcome(listener.accept), thread.join()


def selectors_are_woken_through_a_pair():
    one, other = socket.socketpair()
    with one, other, selectors.DefaultSelector() as selector:
        selector.register(one, selectors.EVENT_READ, "wake")
        idle = selector.select(MOMENT_S)
        thread = _started(other.send, b"x")
        return idle, [key.data for key, _ in selector.select()], thread.join()


def poll_object_in_two_threads():
    (one, other), poller, found = socket.socketpair(), select.poll(), []
    with one, other:
        poller.register(one, select.POLLIN)
        _together(*[lambda: found.append(_outcome(lambda: str(len(poller.poll())))) or other.send(b"x")] * 2)
    return sorted(found)


# --- files ------------------------------------------------------------------------------------------------------------


def flock_waits_for_another_thread():
    Path("count").write_text("0")

    def add():
        with Path("count").open("r+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            count = int(file.read())
            time.sleep(MOMENT_S)
            file.seek(0)
            file.write(str(count + 1))

    _together(add, add)
    return Path("count").read_text()


def shared_file_loses_no_write():
    for mode in ("ab", "ab+"):
        with Path("log").open(mode) as file:
            _together(*[lambda: file.write(b"ab") and file.flush()] * 2)
    return Path("log").read_bytes()


def temporary_files_of_their_own():
    def save():
        with tempfile.NamedTemporaryFile("w", dir=".", delete=False) as file:
            file.write("state")
        Path(file.name).replace("state")

    _together(save, save)
    return Path("state").read_text()


def polling_for_a_file():
    threading.Timer(MOMENT_S, os.mkdir, ["ready"]).start()
    while not Path("ready").exists():
        pass
    return True


# --- sqlite3 ----------------------------------------------------------------------------------------------------------


def _connect(**named):
    return closing(sqlite3.connect("data.db", **{"timeout": 60} | named))


def _write_beside(first, write, mode="delete"):
    def second():
        with _connect() as database, database:
            write(database)

    with _connect() as database:
        database.executescript(f"pragma journal_mode = {mode}; create table log (entry)")
        database.executescript(first)
        thread = _started(second)
        time.sleep(MOMENT_S)
        database.commit()
        thread.join()
        return database.execute("select * from log").fetchall()


def writer_waits_for_a_writer():
    return _write_beside("begin; insert into log values (1)", lambda db: db.execute("insert into log values (2)"))


def commit_waits_for_a_reader():
    return _write_beside("begin; select * from log", lambda db: db.execute("insert into log values (2)"))


def many_rows_wait_in_wal_mode():
    return _write_beside("begin immediate", lambda db: db.executemany("insert into log values (?)", iter("ab")), "wal")


def many_rows_are_counted_together():
    with _connect() as db:
        cursor = db.execute("create table log (entry unique)")
        counts = [_in_thread(int)]
        for rows in "abc", "", "dae", "fg":
            counts += [_outcome(lambda rows=rows: cursor.executemany("insert into log values (?)", rows).rowcount)]
            counts += [cursor.rowcount, db.in_transaction]
        return counts, cursor.execute("delete from log").rowcount, _outcome(db.executemany, "select ?", "a")


def script_waits_in_its_middle():
    script = "begin; insert into log values (';'); commit; insert into log values (2) -- ;"
    return _write_beside("begin; select * from log", lambda db: db.executescript(script))


def busy_timeout_passes():
    with _connect() as first, _connect(timeout=MOMENT_S, check_same_thread=False) as second:
        first.execute("begin exclusive")
        start = time.monotonic()
        return _in_thread(second.execute, "begin exclusive"), time.monotonic() - start >= MOMENT_S


def reader_that_writes_does_not_wait():
    with _connect() as first, _connect() as second:
        first.executescript("create table log (entry); begin immediate")
        second.executescript("begin; select * from log")
        start = time.monotonic()
        return _outcome(second.execute, "insert into log values (1)"), time.monotonic() - start < 60


def connection_belongs_to_its_thread():
    with _connect() as database:
        rows = database.execute("select 1")
        calls = partial(database.execute, "select 1"), database.commit, rows.fetchall, database.close
        return [_in_thread(call) for call in calls], rows.fetchall()


# --- asyncio and logging ----------------------------------------------------------------------------------------------


def misused_loop():
    loop = asyncio.new_event_loop()
    thread = _started(loop.run_forever)
    asyncio.run_coroutine_threadsafe(asyncio.sleep(0), loop).result()
    running = _outcome(loop.close), _outcome(loop.run_forever), _in_thread(asyncio.get_event_loop)
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()
    return running, _outcome(loop.call_soon_threadsafe, int)


def run_waits_for_its_default_pool():
    log = []

    async def main():
        asyncio.get_running_loop().run_in_executor(None, lambda: time.sleep(MOMENT_S) or log.append("done"))

    asyncio.run(main())
    return log[:]


def queue_listener_gets_the_records_of_threads():
    records, logger, sink = queue.Queue(), logging.Logger("own"), logging.handlers.BufferingHandler(9)
    logger.addHandler(logging.handlers.QueueHandler(records))
    listener = logging.handlers.QueueListener(records, sink)
    listener.start()
    thread = threading.Thread(target=logger.warning, args=["hello"], name="writer")
    thread.start(), thread.join(), listener.stop()
    return [(record.threadName, record.thread == thread.ident, record.message) for record in sink.buffer]
