"""A check leaves the other threads of its process alone, and refuses to work with them."""

from __future__ import annotations

import gc
import logging
import queue
import sys
import threading
import time
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest

from checker import Bounds, Local, ObjectSystem, UsageError, check
from checker.objects.ground.redirects import outside
from checker.objects.world.output import OUTPUT

from .thread_systems import plain_step, workers

ticks = 0


class Bystander:
    """Runs a function on a real thread while a step waits for it."""

    IS_ENVIRONMENT = True

    def __init__(self, pool, function):
        self._pool, self._function, self.results = pool, function, []

    def __call__(self, *_given):
        with outside():
            self.results.append(self._pool.submit(self._function).result())


@pytest.fixture
def pool():
    with ThreadPoolExecutor(1) as pool:
        pool.submit(int).result()
        yield pool


def during_a_step(pool, function):
    bystander = Bystander(pool, function)
    with OUTPUT.discarded():
        plain_step(workers(bystander), "it", "go")
    return bystander.results


def speak():
    print("out")
    print("error", file=sys.stderr)
    logging.getLogger(__name__).warning("log")


def test_only_the_output_of_steps_is_discarded(pool, capsys, caplog):
    with OUTPUT.discarded():
        plain_step(workers(lambda _log: speak()), "it", "go")

    during_a_step(pool, speak)

    assert (*capsys.readouterr(), caplog.messages) == ("out\n", "error\n", ["log"])


def test_another_thread_logs_while_the_threads_of_a_node_are_unwound(pool, caplog):
    bystander = Bystander(pool, speak)

    def work(_log):
        try:
            time.sleep(1)
        finally:
            logging.getLogger(__name__).warning("unwound")
            bystander()

    plain_step(workers(work), "it", "go")

    assert caplog.messages == ["log"]


def test_a_global_variable_keeps_what_another_thread_assigns(pool):
    def tick():
        global ticks
        ticks += 1
        return ticks

    bystander = Bystander(pool, tick)

    plain_step(workers(lambda _log: bystander()), "it", "go")

    assert bystander.results == [ticks]


def test_the_objects_of_another_thread_keep_their_finalizers(pool, tmp_path):
    log = []

    class Resource:
        def __del__(self):
            log.append("del")

    def make():
        resource, file = Resource(), (tmp_path / "real").open("w")
        weakref.finalize(resource, log.append, "finalize")
        file.write("buffered")
        return resource, file

    results = during_a_step(pool, make)
    with pytest.warns(ResourceWarning):
        results.clear(), gc.collect(0)

    assert (sorted(log), (tmp_path / "real").read_text()) == (["del", "finalize"], "buffered")


def test_a_step_of_another_thread_waits_for_the_running_one(pool):
    other, futures = ObjectSystem(["b"], lambda _name, _node: [], events={"go": lambda log: log.append(1)}), []
    first = other.initial("b")

    def overlaps():
        futures.append(second.submit(other.step, "b", first, Local("go")))
        time.sleep(0.03)
        return futures[0].done()

    with ThreadPoolExecutor(1) as second:
        assert during_a_step(pool, overlaps) == [False]

    assert other.read(futures[0].result().state, list) == [1]


def test_checks_in_two_threads_give_the_same_report():
    def count_states(_number):
        return check(workers(lambda log: log.append(time.sleep(1))), bounds=Bounds({"go": 2})).states

    with ThreadPoolExecutor(2) as pool:
        assert set(pool.map(count_states, range(2))) == {count_states(0)}


@pytest.mark.parametrize("verb", ["wakes", "watches"])
def test_a_node_that_relies_on_a_real_thread_is_refused(verb):
    jobs = queue.Queue()
    thread = threading.Thread(target=jobs.get, daemon=True)
    thread.start()
    while not jobs.not_empty._waiters:
        time.sleep(0)

    with pytest.raises(UsageError, match=rf"{verb} a real thread.*test_real_threads.py:\d+"):
        plain_step(workers(lambda _log: jobs.put(1) if verb == "wakes" else thread.join()), "it", "go")
    jobs.put(None)
    thread.join()
