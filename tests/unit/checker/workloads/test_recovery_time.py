"""Time in a service: conditions stay true, ticks have a period, and polled clocks advance in every strategy."""

import asyncio
import importlib
import sys
import time

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.errors import UsageError
from checker.simulation import portfolio
from checker.workloads import Service, UniqueIds
from checker.workloads.service import recovering
from scenarios.runner.files import run_file
from tests.unit.checker.workloads.stuck_services import CountedLease, Flickers, recovers, service_of


class TimerLease:
    def __init__(self, renews):
        self.renews, self.is_well, self.expiry = renews, True, None
        self.renew()

    def renew(self):
        loop = asyncio.get_running_loop()
        if self.expiry:
            self.expiry.cancel()
        self.expiry = loop.call_later(3600, setattr, self, "is_well", False)
        if self.renews:
            loop.call_later(0.05, self.renew)


class PolledLease:
    def __init__(self, renews):
        self.renews, self.is_well, self.expiry = renews, True, time.monotonic() + 30

    def tick(self):
        self.is_well &= time.monotonic() < self.expiry
        if self.renews:
            self.expiry = time.monotonic() + 30


@pytest.mark.parametrize("renews", [True, False])
@pytest.mark.parametrize("period_s", [None, 0.01])
@pytest.mark.parametrize("kind", [TimerLease, PolledLease, CountedLease])
def test_a_condition_must_outlast_the_timeouts_that_are_running(kind, period_s, renews):
    assert recovers(service_of(kind, renews, tick_period_s=period_s)) == renews


def test_without_strict_recovery_a_condition_need_not_last():
    assert recovers(service_of(CountedLease, False, without=["strict_recovery"]))


class FlapsByTicks(CountedLease):
    def tick(self):
        self.age += 1
        self.is_well = self.age % 30 > 0


class FlapsByTimer:
    """Is unwell for a second after each *gap_s*, so many *times*."""

    def __init__(self, gap_s, times):
        self.gap_s, self.times = gap_s, times
        self.rise()

    def rise(self):
        self.is_well, self.times = True, self.times - 1
        if self.times >= 0:
            asyncio.get_running_loop().call_later(self.gap_s, self.fall)

    def fall(self):
        self.is_well = False
        asyncio.get_running_loop().call_later(1, self.rise)


@pytest.mark.parametrize(
    "flapping", [(Flickers,), (FlapsByTicks, False), (FlapsByTimer, 0.5, 10**9), (FlapsByTimer, 45, 10**9)]
)
@pytest.mark.parametrize(("without", "passes"), [([], False), (["stable_recovery"], True)])
def test_stable_recovery_fails_a_flapping_condition(flapping, without, passes):
    assert recovers(service_of(*flapping, without=without)) == passes


@pytest.mark.parametrize(("gap_s", "times"), [(30, 1), (50, 3), (0.5, 20)])
def test_a_condition_may_relapse_before_it_stays_true(gap_s, times):
    assert recovers(service_of(FlapsByTimer, gap_s, times))


class ShortLease:
    """Renews a lease of 300 ms, which a pause of a second would end."""

    def __init__(self, has_timer):
        self.last, self.has_timer = time.monotonic(), has_timer
        self.renew()

    def renew(self):
        self.is_well, self.last = time.monotonic() < self.last + 0.3, time.monotonic()
        if self.has_timer:
            asyncio.get_running_loop().call_later(0.1, self.renew)


class TickedShortLease(ShortLease):
    tick = ShortLease.renew


@pytest.mark.parametrize(("kind", "period_s"), [(ShortLease, None), (TickedShortLease, 0.1), (TickedShortLease, None)])
def test_the_jumps_of_the_check_are_not_taken_for_flapping(kind, period_s):
    assert recovers(service_of(kind, kind is ShortLease, tick_period_s=period_s))


def test_a_search_reports_a_flapping_condition():
    report = check(service_of(FlapsByTimer, 5, 10**9), strategy=Unbounded(runs=30, workers=1))

    assert [violation.reason for violation in report.violations] == [
        "recovered does not stay true: it keeps becoming false"
    ]


class ReadyByTimer:
    """Becomes well after *delay_s*. Until then it drops each request."""

    def __init__(self, delay_s):
        self.is_well = False
        asyncio.get_running_loop().call_later(delay_s, setattr, self, "is_well", True)

    def start(self, request):
        if self.is_well:
            request.ok(request.id)


class ReadyAmongHeartbeats(ReadyByTimer):
    def __init__(self, delay_s):
        super().__init__(delay_s)
        self.beat()

    def beat(self):
        asyncio.get_running_loop().call_later(0.01, self.beat)


class ReadyByTicks(ReadyByTimer):
    def __init__(self, delay_s):
        self.is_well, self.ticks = False, round(delay_s / 0.01)

    def tick(self):
        self.ticks -= 1
        self.is_well = self.ticks <= 0


class ReadyByPolling(ReadyByTimer):
    def __init__(self, delay_s):
        self.is_well, self.deadline = False, time.monotonic() + delay_s

    def tick(self):
        self.is_well = time.monotonic() >= self.deadline


class ReadyOnRequest:
    def __init__(self, delay_s):
        self.deadline = time.monotonic() + delay_s

    def start(self, request):
        if time.monotonic() >= self.deadline:
            request.ok(request.id)


def probed(kind, delay_s, **options):
    events = {"tick": kind.tick} if hasattr(kind, "tick") else {}
    system = ObjectSystem(["a"], lambda *_: kind(delay_s), events=events)
    return Service(system, UniqueIds(), start=kind.start, faults_at=[], **options)


READY = [ReadyByTimer, ReadyAmongHeartbeats, ReadyByTicks, ReadyByPolling]


@pytest.mark.parametrize("delay_s", [4.95, 5.05])
@pytest.mark.parametrize(
    ("make", "kind"), [*((service_of, kind) for kind in READY), *((probed, kind) for kind in (*READY, ReadyOnRequest))]
)
def test_a_stated_time_is_exact(make, kind, delay_s):
    assert recovers(make(kind, delay_s, recovery_time_s=5, tick_period_s=0.01)) == (delay_s < 5)


class SlowAnswers:
    def __init__(self, delay_s):
        self.delay_s = delay_s

    async def start(self, request):
        await asyncio.sleep(self.delay_s)
        request.ok(request.id)


@pytest.mark.parametrize(
    ("delay_s", "reasons"), [(4, []), (7, ["`generate` succeeds at no node (a: no reply), even after 5 s"])]
)
def test_a_search_grants_the_stated_time_only_once(delay_s, reasons):
    service = probed(SlowAnswers, delay_s, recovery_time_s=5)

    report = check(service, strategy=Unbounded(runs=30, workers=1))

    assert [violation.reason for violation in report.violations] == reasons


@pytest.mark.parametrize("kind", [CountedLease, FlapsByTicks])
def test_a_search_of_a_few_runs_has_a_whole_recovery_check(kind):
    report = check(service_of(kind, False), strategy=Unbounded(runs=3, workers=1))

    assert [violation.property for violation in report.violations] == ["recovers"]


def test_a_stated_time_needs_the_period_of_ticks():
    with pytest.raises(UsageError, match="tick counts as one: add tick_period_s"):
        check(service_of(Flickers, recovery_time_s=5))


def test_a_wrong_recovery_time_is_refused():
    with pytest.raises(UsageError, match="recovery_time_s is 0; write the seconds"):
        service_of(Flickers, recovery_time_s=0)


class RestartedTimer:
    def __init__(self, delay_s):
        self.delay_s, self.is_well, self.timer = delay_s, False, None

    def tick(self):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(self.delay_s, setattr, self, "is_well", True)


@pytest.mark.parametrize(
    ("delay_s", "period_s", "fires"), [(30, None, False), (0.5, None, True), (0.5, 0.1, False), (30, 60, True)]
)
def test_a_timer_that_each_tick_restarts_fires_only_if_it_is_shorter_than_the_period(delay_s, period_s, fires):
    service = service_of(RestartedTimer, delay_s, tick_period_s=period_s)

    assert recovers(service) == fires
    assert ("tick_period_s" in (service.not_explored() or "")) == (period_s is None)


class TickedReadyByTimer(ReadyByTimer):
    def tick(self):
        pass


@pytest.mark.parametrize("timers", [[], ["tick"], {"tick": 3}])
@pytest.mark.parametrize("delay_s", [4, 6])
def test_real_timers_fire_whichever_ticks_are_listed(timers, delay_s):
    service = service_of(TickedReadyByTimer, delay_s, timers=timers, recovery_time_s=5, tick_period_s=1)

    assert recovers(service) == (delay_s < 5)


@pytest.mark.parametrize("event", ["tick", "timer"])
def test_the_fairness_none_stops_real_timers_too(event):
    system = service_of(TickedReadyByTimer, 1).system

    assert recovers(recovering(system, lambda nodes: nodes["a"].is_well, {event: "none"})) == (event == "tick")


def counted():
    return service_of(CountedLease, False, tick_period_s=2)


def test_a_scenario_keeps_the_period(tmp_path):
    lines = "elapse for 7s\nexpect a.age == 3\nelapse for 2 ticks\nexpect a.age == 5\n"
    (file := tmp_path / "period.scenario").write_text(f"scenario: period\nsystem: {__name__}:counted\n\n{lines}")

    assert run_file(file).ok


@pytest.mark.parametrize("period_s", [0, -1, True, "1s", float("nan"), 1e9])
def test_a_wrong_period_is_refused(period_s):
    with pytest.raises(UsageError, match="write the seconds between two ticks"):
        service_of(Flickers, tick_period_s=period_s)


class ReusesIdsLater:
    """Repeats an id once five seconds have passed."""

    def __init__(self, name, node):
        self.name, self.send, self.begin, self.requests = name, node.send, time.monotonic(), {}

    def start(self, request):
        self.requests[request.id] = request
        self.send("b", request.id)

    def receive(self, sender, number):
        if self.name == "b":
            self.send(sender, number)
        elif request := self.requests.pop(number, None):
            request.ok(0 if time.monotonic() > self.begin + 5 else number)


@pytest.mark.parametrize("strategy", [portfolio.RANDOM, portfolio.QUORUMS, portfolio.TIMED, "dueling writes"])
@pytest.mark.parametrize(("without", "verdict"), [([], "fail"), (["clock"], "pass")])
def test_each_strategy_advances_a_polled_clock_unless_it_is_left_out(without, verdict, strategy, monkeypatch):
    def only(self, number, **_):
        return portfolio.Recipe(strategy, portfolio.Variation(), self._strategies[strategy])

    monkeypatch.setattr(portfolio.RunPortfolio, "next", only)
    system = ObjectSystem(["a", "b"], ReusesIdsLater, ReusesIdsLater.receive)
    service = Service(system, UniqueIds(), start=ReusesIdsLater.start, nodes=["a"], faults_at=[], without=without)

    assert check(service, strategy=Unbounded(runs=20, workers=1, recovery=False)).verdict == verdict


LEASES = """
import threading, time

class Lease:
    def __init__(self, polls):
        self.end_s = time.time() + 20
        if polls:
            threading.Thread(target=self.poll).start()

    def poll(self):
        while not self.is_over():
            time.sleep(0.001)

    def is_over(self):
        return time.time() > self.end_s
"""


@pytest.mark.parametrize("polls", [False, True])
def test_a_wait_outlasts_a_deadline_that_only_a_library_reads(polls, tmp_path, monkeypatch):
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages" / "leases.py").write_text(LEASES)
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    monkeypatch.setitem(sys.modules, "leases", leases := importlib.import_module("leases"))
    system = ObjectSystem(["a"], lambda *_: leases.Lease(polls), interleave="none")

    assert recovers(Service(system, recovered=lambda nodes: nodes["a"].is_over()))
