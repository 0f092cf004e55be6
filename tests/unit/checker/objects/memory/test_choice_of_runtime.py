"""The functions of timers and pools run in one go, unless the code has other threads or the system asks for them."""

from __future__ import annotations

import queue
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from checker import Bounds, Full, Local, ObjectSystem, check
from checker.objects.world.guard import GUARD, BlockingCallError
from tests.unit.scenarios.runner.support import passes


class Hall:
    def __init__(self):
        self.free, self.lock = 1, threading.Lock()

    def sell(self):
        if self.free > 0:
            with self.lock:
                self.free -= 1


class PoolHall(Hall):
    def request(self):
        ThreadPoolExecutor(1).submit(self.sell)


class TimerHall(Hall):
    def request(self):
        threading.Timer(1, self.sell).start()


class Served:
    """Has a thread for production, which no event leads to."""

    def serve(self):
        threading.Thread(target=self.sell).start()

    def on_message(self, _sender, message):
        getattr(self, f"on_{message}")(getattr(self, "free", 0))


class ServedPoolHall(PoolHall, Served):
    pass


class ServedTimerHall(TimerHall, Served):
    pass


class MixedHall(TimerHall):
    def request(self):
        self.sell_soon()

    def sell_soon(self):
        threading.Thread(target=self.sell).start()


class DispatchingHall(TimerHall):
    def request(self, kind="sale"):
        getattr(self, f"start_{kind}")()

    def start_sale(self):
        threading.Thread(target=self.sell).start()


def halls(kind, **named):
    on_message = getattr(kind, "on_message", None)
    return ObjectSystem(["hall"], lambda _name, _node: kind(), on_message, events={"request": kind.request}, **named)


def search(system):
    return check(system, properties=[lambda n: n["hall"].free >= 0], bounds=Bounds({"request": 2}), strategy=Full())


timer_halls = halls(TimerHall)


@pytest.mark.parametrize("kind", [PoolHall, TimerHall, ServedPoolHall, ServedTimerHall])
def test_a_pass_of_timers_and_pools_that_ran_in_one_go_names_the_way_to_threads(kind):
    system = halls(kind, without=["preemptions"])

    report = search(system)

    assert (report.verdict, system.has_threads) == ("pass", False)
    assert 'interleave="locks"' in report.not_explored


@pytest.mark.parametrize("kind", [PoolHall, TimerHall])
def test_with_threads_their_race_is_found(kind):
    assert search(halls(kind)).verdict == search(halls(kind, interleave="locks")).verdict == "fail"


@pytest.mark.parametrize("kind", [MixedHall, DispatchingHall])
def test_a_thread_that_an_event_leads_to_needs_no_argument_beside_a_timer(kind):
    assert halls(kind).has_threads


def test_a_scenario_names_a_timer_with_a_lock_by_its_function():
    passes(
        'request hall\nevent timer hall ("Hall.sell")\nexpect hall.free == 0',
        header=f"system: {__name__}:timer_halls\n",
    )


def ticks():
    while True:
        time.sleep(1)


def reads():
    queue.Queue().get()


@pytest.mark.parametrize("loop", [ticks, reads])
def test_a_loop_that_make_gives_to_a_pool_gets_a_thread(loop):
    assert ObjectSystem(["it"], lambda _name, _node: [ThreadPoolExecutor(1).submit(loop)]).has_threads


def test_a_loop_that_an_event_gives_to_a_pool_is_told_the_way_out(monkeypatch):
    monkeypatch.setattr(GUARD, "limit_s", 0.1)
    system = ObjectSystem(["it"], lambda _name, _node: [], events={"go": lambda _: ThreadPoolExecutor(1).submit(ticks)})

    with pytest.raises(BlockingCallError, match='interleave="locks"'):
        system.step("it", system.initial("it"), Local("go"))
