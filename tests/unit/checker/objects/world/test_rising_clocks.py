"""The clock of a node keeps rising although the node stores no time."""

import asyncio
import threading
import time
from datetime import UTC, datetime
from time import time as seconds

import pytest

from checker import Bounds, ObjectSystem, check
from checker.model.forward import EXACT_TIMES
from checker.model.system import Local
from checker.objects.ground.clock import START, monotonic_start
from checker.objects.steps.clock_keys import MERGED_TIMES_GAP
from scenarios import ScenarioSession

UPTIME = round(monotonic_start("a")) % 100
CLOCKS = {  # Each returns the seconds since the start.
    "time": lambda: time.time() % 100,
    "alias": lambda: seconds() % 100,
    "monotonic": lambda: (time.monotonic() - UPTIME) % 100,
    "nanoseconds": lambda: time.time_ns() // 10**9 % 100,
    "gmtime": lambda: time.gmtime().tm_sec - 40,
    "datetime": lambda: datetime.now(UTC).second - 40,
    "loop": lambda: (asyncio.get_running_loop().time() - UPTIME) % 100,
}


class Watch:
    def __init__(self, clock):
        self.clock, self.is_late = clock, False

    def look(self):
        self.is_late = self.clock() >= 7


def in_task(clock, *, polls=True, **options):
    async def poll(watch):
        while True:
            await asyncio.sleep(1)
            if polls:
                watch.look()

    async def make(_name, _node):
        watch = Watch(clock)
        watch.task = asyncio.create_task(poll(watch))
        return watch

    return ObjectSystem(["a"], make, events={} if polls else {"look": Watch.look}, **options)


def in_thread(clock, **options):
    def poll(watch):
        while True:
            time.sleep(1)
            watch.look()

    def make(_name, _node):
        threading.Thread(target=poll, args=[watch := Watch(clock)], daemon=True).start()
        return watch

    return ObjectSystem(["a"], make, interleave="locks", **options)


def is_early(nodes):
    return not nodes["a"].is_late


def search(system, **bounds):
    return check(system, properties=[is_early], bounds=Bounds(bounds))


@pytest.mark.parametrize(("make", "clock"), [*((in_task, name) for name in CLOCKS), (in_thread, "time")])
def test_a_search_reaches_each_time_that_its_budget_allows(make, clock):
    system = make(CLOCKS[clock], timer_budget="timeouts")

    short, long = search(system, timeouts=6), search(system, timeouts=7)

    assert (short.verdict, long.verdict) == ("pass", "fail")
    assert MERGED_TIMES_GAP not in short.not_explored


def test_the_sleeps_before_the_first_reading_count():
    system = in_task(CLOCKS["time"], polls=False, timer_budget="timeouts")

    assert [search(system, timeouts=count, look=1).verdict for count in (6, 7)] == ["pass", "fail"]


def test_a_timer_that_ends_the_work_of_an_event_needs_no_budget():
    async def work(watch):
        await asyncio.sleep(3)
        watch.look()

    system = ObjectSystem(["a"], lambda *_: Watch(CLOCKS["time"]), events={"work": work})

    assert [search(system, work=count).verdict for count in (2, 3)] == ["pass", "fail"]


def test_code_that_only_sleeps_gets_no_further_states():
    system = ObjectSystem(["a"], lambda *_: [], events={"nap": lambda _: time.sleep(1)})

    check(system, bounds=Bounds({"nap": 5}))

    assert len(system.states("a")) == 1


task, thread, idle = in_task(CLOCKS["gmtime"]), in_thread(CLOCKS["monotonic"]), in_task(CLOCKS["time"], polls=False)


def failures(system, lines):
    session = ScenarioSession.of_system(f"{__name__}:{system}", format=3)
    session.execute(lines)
    return session.failures


@pytest.mark.parametrize("name", ["task", "thread"])
def test_a_scenario_has_exact_times_between_two_searches_that_end(name):
    before = search(globals()[name])

    assert not failures(name, "repeat 6\n  timer a\nexpect a.is_late == false\ntimer a\nexpect a.is_late == true")
    assert search(globals()[name]).states == before.states


def test_a_scenario_can_wait_for_a_time():
    assert not failures("task", "eventually a.is_late == true")


def test_a_polling_loop_can_repeat_forever():
    assert not failures("idle", "timer a\ntimer a\nrepeat forever\n  timer a\neventually a.is_late == false")


def test_the_state_of_a_scenario_keeps_its_time_in_a_search_and_in_another_process():
    system, other = (in_task(CLOCKS["time"], polls=False) for _ in range(2))
    state = system.initial("a")
    with EXACT_TIMES:
        for _ in range(5):
            state = system.step("a", state, Local("timer")).state
    restore, (_, *arguments) = state.__reduce__()

    assert system._clock_s(system.step("a", state, Local("look")).state) == START + 5
    assert other._clock_s(restore(other, *arguments)) == START + 5
