"""Time in a service: conditions stay true, ticks have a period, and polled clocks advance in every strategy."""

import asyncio
import time

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.errors import UsageError
from checker.runs.run import Run
from checker.simulation import portfolio
from checker.simulation.recovery import FaultEnding
from checker.workloads import Service, UniqueIds
from checker.workloads.recovery import ServiceRecovery
from scenarios.runner.files import run_file

pytestmark = pytest.mark.extended


def service_of(kind, *arguments, **options):
    events = {"tick": kind.tick} if hasattr(kind, "tick") else {}
    system = ObjectSystem(["a"], lambda *_: kind(*arguments), events=events)
    return Service(system, recovered=lambda nodes: nodes["a"].is_well, faults_at=[], **{"edition": "0.6", **options})


def recovers(service):
    run = Run.of(service)
    try:
        return ServiceRecovery(service, run, FaultEnding(False, None, 0)).problem() is None
    finally:
        run.nodes.close()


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


class CountedLease:
    def __init__(self, renews):
        self.renews, self.is_well, self.age = renews, True, 0

    def tick(self):
        self.age = 0 if self.renews else self.age + 1
        self.is_well = self.age < 30


@pytest.mark.parametrize("renews", [True, False])
@pytest.mark.parametrize("period_s", [None, 0.01])
@pytest.mark.parametrize("kind", [TimerLease, PolledLease, CountedLease])
def test_a_condition_must_outlast_the_timeouts_that_are_running(kind, period_s, renews):
    assert recovers(service_of(kind, renews, tick_period_s=period_s)) == renews


def test_without_an_edition_a_condition_need_not_last():
    assert recovers(service_of(CountedLease, False, edition=None))


class Flickers:
    is_well = True

    def tick(self):
        self.is_well = not self.is_well


def test_a_condition_may_come_and_go():
    assert recovers(service_of(Flickers))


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


def counted():
    return service_of(CountedLease, False, tick_period_s=2)


def test_a_scenario_keeps_the_period(tmp_path):
    lines = "elapse for 7s\nexpect a.age == 3\nelapse for 2 ticks\nexpect a.age == 5\n"
    (file := tmp_path / "period.scenario").write_text(
        f"scenario: period\nformat: 3\nsystem: {__name__}:counted\n\n{lines}"
    )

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
@pytest.mark.parametrize(("edition", "verdict"), [("0.6", "fail"), (None, "pass")])
def test_with_an_edition_each_strategy_advances_a_polled_clock(edition, verdict, strategy, monkeypatch):
    def only(self, number, *, is_audited):
        return portfolio.Recipe(strategy, portfolio.Variation(), self._strategies[strategy])

    monkeypatch.setattr(portfolio.RunPortfolio, "next", only)
    system = ObjectSystem(["a", "b"], ReusesIdsLater, ReusesIdsLater.receive)
    service = Service(system, UniqueIds(), start=ReusesIdsLater.start, nodes=["a"], faults_at=[], edition=edition)

    assert check(service, strategy=Unbounded(runs=20, workers=1, recovery=False)).verdict == verdict
