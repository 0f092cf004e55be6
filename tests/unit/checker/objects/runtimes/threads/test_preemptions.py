"""Searches preempt threads at lines, and give threads to the jobs of pools and timers."""

import asyncio
import pickle
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial

import pytest

from checker import Bounds, Full, Invariant, Limits, ObjectSystem, StepRule, Unbounded, check
from checker.model.system import Local
from checker.simulation.strategy import PREEMPTION_COUNTS
from checker.workloads import Service, UniqueIds

NO_CRASHES = {"restarts": 0, "power_failures": 0, "tears": 0, "failed_writes": 0}


class Shop:
    def __init__(self, has_lock):
        self.stock, self.sold, self.lock = 1, 0, threading.Lock() if has_lock else nullcontext()

    def sell(self):
        with self.lock:
            if self.stock > 0:
                self.sold += 1
                self.stock -= 1


class OnThreads(Shop):
    def order(self):
        threading.Thread(target=self.sell).start()


class OnPool(Shop):
    pool = None

    def order(self):
        self.pool = self.pool or ThreadPoolExecutor(2)
        self.pool.submit(self.sell)


class OnTimers(Shop):
    def order(self):
        for _ in range(2):
            threading.Timer(1, self.sell).start()


class BesideLoop(Shop):
    async def order(self):
        await asyncio.to_thread(self.sell)


class AfterLongLoop(OnThreads):
    def sell(self):
        for _ in range(70):
            pass
        super().sell()


class InHandler(Shop):
    def __init__(self, has_lock):
        super().__init__(has_lock)
        threading.Thread(target=threading.Event().wait, daemon=True).start()

    def order(self):
        self.sell()


class AwaitingPool(Shop):
    def order(self):
        if self.stock > 0:
            self.sold += 1
            self.pool = ThreadPoolExecutor(1)
            self.stock -= self.pool.submit(int, 1).result()


class Declining(InHandler):
    async def open(self):
        return self

    def order(self):
        return False


class WithTask(Shop):
    def order(self):
        self.task = asyncio.create_task(asyncio.to_thread(self.sell))


class Ids:
    last = 0

    def generate(self):
        number = self.last + 1
        self.last = number
        return number

    async def start(self, request):
        request.ok(await asyncio.to_thread(self.generate))


def shop(kind, *, has_lock=False, **options):
    return ObjectSystem(["a"], lambda *_: kind(has_lock), events={"order": kind.order}, **options)


def adds_up(nodes):
    return (nodes["a"].stock, nodes["a"].sold) in ((1, 0), (0, 1))


def sample(system, runs, **bounds):
    strategy = Unbounded(runs=runs, workers=1, shrink_time_s=1)
    return check(system, properties=[adds_up], bounds=Bounds(NO_CRASHES | bounds), strategy=strategy)


def search(system, invariant=adds_up):
    return check(system, properties=[invariant], bounds=Bounds({"order": 2, "preemptions": 1}))


pooled = shop(OnPool)


@pytest.mark.parametrize("kind", [OnThreads, OnPool, OnTimers, BesideLoop])
def test_random_runs_find_a_missing_lock_and_shrink_to_one_preemption(kind):
    schedule = sample(shop(kind), 2_000, restarts=99).violations[0].trace.schedule

    assert schedule.count("preempt a") == 1
    assert sum("is held before the line" in line for line in schedule) == 1


@pytest.mark.parametrize("kind", [OnThreads, OnPool, OnTimers, BesideLoop])
def test_with_the_lock_few_preemptions_happen_and_no_warning_asks_for_them(kind):
    report = sample(shop(kind, has_lock=True), 24)

    assert report.verdict == "pass"
    assert 0 < report.events["preempt"] < 24 * max(PREEMPTION_COUNTS)
    assert not [words for words in ("each line", "atomically") if words in (report.not_explored or "")]


@pytest.mark.parametrize(("kind", "warning"), [(OnThreads, "each line"), (OnPool, "atomically")])
def test_without_the_budget_the_warning_stays(kind, warning):
    report = sample(shop(kind), 10, preemptions=0)

    assert (report.verdict, warning in report.not_explored) == ("pass", True)


def test_the_calls_of_a_service_race_in_their_jobs():
    service = Service(ObjectSystem(["a"], lambda *_: Ids()), UniqueIds(), start=Ids.start, faults_at=[])

    report = check(service, strategy=Unbounded(runs=500, workers=1, shrink_time_s=1))

    assert [violation.property for violation in report.violations] == ["unique_ids"]


def test_a_loop_does_not_use_up_the_points_of_its_step():
    assert search(shop(AfterLongLoop)).verdict == "fail"


def test_the_view_of_an_invariant_sees_no_half_finished_update():
    total = Invariant("total", lambda views, _: None if views["a"] == 1 else "wrong", lambda _, a: a.stock + a.sold)

    assert search(shop(OnThreads, has_lock=True), total).verdict == "pass"


def test_a_step_rule_sees_no_half_finished_update():
    def keeps_total(_actor, before, _event, step):
        return None if before.stock + before.sold == step.state.stock + step.state.sold else "changed"

    assert search(shop(OnThreads, has_lock=True), StepRule("total", keeps_total)).verdict == "pass"


def test_no_handler_overtakes_one_that_is_preempted_at_a_line():
    assert search(shop(InHandler)).verdict == "pass"


def test_a_preempted_handler_in_a_loop_may_return_false_after_another_event():
    system = ObjectSystem(["a"], lambda *_: Declining(False).open(), events={"order": Declining.order})

    assert search(system).verdict == "pass"


class Accounts:
    def __init__(self):
        self.locks, self.pool, self.is_paid = (threading.Lock(), threading.Lock()), ThreadPoolExecutor(2), False

    def transfer(self, source, target):
        with self.locks[source], self.locks[target]:
            self.is_paid = True

    def cross(self):
        self.pool.submit(self.transfer, 0, 1)
        self.pool.submit(self.transfer, 1, 0)

    def repeat(self):
        self.pool.submit(self.transfer, 0, 1)
        self.pool.submit(self.transfer, 0, 1)


accounts = ObjectSystem(["a"], lambda *_: Accounts(), events={"cross": Accounts.cross, "again": Accounts.repeat})


def test_an_exhaustive_search_finds_the_deadlock_of_two_jobs_and_saves_it(tmp_path):
    (failure,) = check(accounts, bounds=Bounds({"cross": 1})).violations
    failure.write(tmp_path / "test_saved.py")

    assert "DeadlockError" in failure.reason
    assert "with_settings({'job_threads': True})" in (tmp_path / "test_saved.py").read_text()


@pytest.mark.parametrize(("bounds", "is_atomic"), [({"again": 1}, False), ({"cross": 1, "preemptions": 0}, True)])
def test_an_exhaustive_pass_warns_only_if_its_jobs_were_atomic(bounds, is_atomic):
    report = check(accounts, bounds=Bounds(bounds))

    assert (report.verdict, "atomically" in report.not_explored) == ("pass", is_atomic)


def test_a_plain_handler_keeps_its_event_loop_when_jobs_have_threads():
    report = check(shop(WithTask), properties=[adds_up], bounds=Bounds({"order": 1}))

    assert (report.verdict, "atomically" in report.not_explored) == ("pass", False)


def test_handlers_stay_serial_when_only_jobs_have_threads():
    system = shop(AwaitingPool).with_settings({"job_threads": True})

    assert check(system, properties=[adds_up], bounds=Bounds({"order": 2})).verdict == "pass"


@pytest.mark.parametrize("job_threads", [False, True])
def test_an_event_that_ends_a_lease_takes_one_step_whether_or_not_jobs_have_threads(job_threads):
    class Lease:
        def __init__(self, node):
            self.node, self.end_s = node, node.now + 5

        async def save(self):
            await asyncio.to_thread(len, "")

    async def make(_name, node):
        return Lease(node)

    def expire(lease):
        lease.node.sleep(5)
        lease.end_s = None

    system = ObjectSystem(["a"], make, events={"expire": expire, "save": Lease.save})
    system = system.with_settings({"job_threads": job_threads})

    step = system.step("a", system.initial("a"), Local("expire"))

    assert step.state.end_s is None


@pytest.mark.parametrize("options", [{"without": ["preemptions"]}, {"interleave": "none"}])
def test_without_preemptions_there_is_no_event_and_no_setting(options):
    system = shop(OnPool, **options)

    assert "preempt" not in [kind.name for kind in system.local_kinds]
    assert not hasattr(system, "settings")


def test_random_runs_without_preemptions_miss_the_race():
    reports = [sample(shop(OnThreads, without=names), 40) for names in ([], ["preemptions"])]

    assert [report.verdict for report in reports] == ["fail", "pass"]


def test_the_system_with_job_threads_travels_to_other_processes():
    variant = pooled.with_settings({"job_threads": True})

    assert pickle.loads(pickle.dumps(variant)) is variant


def on_signal(_number, _frame):
    return "a sampling profiler runs here"


class Interrupted(OnThreads):
    def sell(self):
        on_signal(0, sys._getframe())  # Python calls a handler with the frame that it interrupts


def test_the_handler_of_a_real_signal_is_not_preempted():
    system = shop(Interrupted)
    armed = system.step("a", system.initial("a"), Local("preempt")).state

    choices = [step.choice for step in system.step("a", armed, Local("order"))]

    assert sum("before the line" in choice for choice in choices) == 1, choices


def test_the_search_with_job_threads_queues_no_event_behind_a_handler():
    class Adder:
        def __init__(self, *_given):
            self.pool = ThreadPoolExecutor(1)

        def add(self):
            self.pool.submit(int).result()

    system = ObjectSystem(["a"], Adder, events={"add": Adder.add})

    report = check(system, bounds=Bounds({"add": 3}), strategy=Full(), limits=Limits(states=250))

    assert report.verdict == "pass"


def test_an_exhaustive_search_preempts_once_unless_its_bounds_forbid_that():
    class Counter:
        count = done = 0

        def add(self):
            threading.Thread(target=self.work).start()

        def work(self):
            count = self.count
            self.count = count + 1
            self.done += 1

    system = ObjectSystem(["a"], lambda *_: Counter(), events={"add": Counter.add})
    search = partial(check, system, properties=[lambda nodes: nodes["a"].count == nodes["a"].done], strategy=Full())

    assert search(bounds=Bounds({"add": 2})).verdict == "fail"
    assert search(bounds=Bounds({"add": 2, "preemptions": 0})).verdict == "pass"
