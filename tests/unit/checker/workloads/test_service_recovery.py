"""The recovery check of a service: its clock, its probes, and the evidence that a pass needs."""

import asyncio
import itertools
import random
import threading
import time

import pytest

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from checker.workloads import Bank, KeyValue, Service, UniqueIds
from checker.workloads.recovery import ServiceRecovery
from scenarios.runner.files import run_file
from tests.unit.checker.workloads.stuck_services import RepairedByWrites, is_fresh

from .recovering_services import Front, front_service, gossip, service_of


def recover(service, *faults, live=True):
    """Return the unmet demand after the local events *faults* at the first node, and the moves of the run."""
    run = Run.of(service, live=live)
    try:
        assert all(run.fire(0, fault) for fault in faults)
        stuck = ServiceRecovery(service, run, FaultEnding(True, None, 0)).problem()
        return stuck and stuck.demand, [(move.verb, move.actor, move.kind, move.choice) for move in run.moves]
    finally:
        run.nodes.close()


class Store:
    """After the event `damage`, the operation *broken* fails in the given *way*."""

    def __init__(self, node, broken, way):
        self.node, self.broken, self.way, self.is_damaged, self.data = node, broken, way, False, {}

    def damage(self):
        self.is_damaged = True

    def receive(self, _sender, message):
        self.node.send("a", message)

    def start(self, request):
        if not self.is_damaged or request.name != self.broken:
            self.data.update([request.args] if request.name == "put" else ())
            request.ok(True if request.name == "cas" else self.data.get(request.args[0]))
        elif self.way == "refusing":
            request.fail("busy")
        elif self.way == "looping":
            self.receive("a", request.id)


@pytest.mark.parametrize("way", ["silent", "refusing", "looping"])
@pytest.mark.parametrize("broken", ["get", "put", "cas", "delete"])
def test_each_operation_must_succeed(broken, way):
    workload = KeyValue(["get", "put", "cas", "delete"])
    service = service_of(lambda _, node: Store(node, broken, way), workload, events=["damage"], recovery_rounds=8)

    assert [recover(service)[0], recover(service, "damage")[0]] == [None, broken]


class Teller:
    balance = 0

    def start(self, request):
        self.balance += request.args[0] if request.name == "credit" else 0
        request.fail("no") if request.name == "debit" else request.ok(self.balance)


def test_an_operation_that_is_always_refused_gives_no_pass():
    report = check(service_of(lambda *_: Teller(), Bank()), strategy=Unbounded(runs=20))

    assert (report.verdict, report.violations) == ("unknown", ())


class Backup:
    def start(self, request):
        pass


def test_a_refusal_counts_although_a_backup_is_silent():
    service = service_of(lambda name, _: Teller() if name == "a" else Backup(), Bank(), names=["a", "b"])

    assert recover(service)[0] is None


class ThreadedFront(Front):
    def start(self, request):
        event = self.answered[request.id] = threading.Event()
        self.send("store", request.id)
        request.ok(request.id) if event.wait(self.patience_s) else request.unknown()

    def receive(self, sender, number):
        self.answered[number].set() if sender == "store" else threading.Thread(target=self.work, args=[number]).start()

    def work(self, number):
        for _ in range(30):
            time.sleep(0.01)
        self.send("front", number)


@pytest.mark.parametrize(("kind", "timers"), [(Front, "in order"), (Front, "any order"), (ThreadedFront, "in order")])
def test_timers_of_different_nodes_fire_by_deadline(kind, timers):
    demands = [recover(front_service(kind, patience_s, timers))[0] for patience_s in (0.31, 0.29)]

    assert demands == [None, "generate"]


class RareRepair:
    """Polls every millisecond, and becomes ready after an hour."""

    def __init__(self):
        self.is_ready, self.has_no_dict = False, asyncio.Future()
        asyncio.get_running_loop().call_later(3600, setattr, self, "is_ready", True)
        self.poll()

    def poll(self):
        asyncio.get_running_loop().call_later(0.001, self.poll)

    def start(self, request):
        request.ok(request.id) if self.is_ready else request.fail()


class PolledLease:
    def __init__(self):
        self.expiry = time.monotonic() + 30

    def start(self, request):
        request.ok(request.id) if time.monotonic() > self.expiry else request.fail()


class Queue:
    def __init__(self):
        self.jobs = [0] * 300

    def tick(self):
        del self.jobs[:1]

    def start(self, request):
        request.fail() if self.jobs else request.ok(request.id)


class LogReplay:
    def __init__(self):
        self.log, self.applied = [0] * 300, 0

    def tick(self):
        self.applied += 1

    def start(self, request):
        request.fail() if self.applied < len(self.log) else request.ok(request.id)


class CountsForEver(LogReplay):
    def start(self, request):
        request.fail()


@pytest.mark.parametrize("kind", [RareRepair, PolledLease, Queue, LogReplay, CountsForEver])
def test_a_long_timer_or_a_backlog_is_no_hang(kind):
    events = ["tick"] if hasattr(kind, "tick") else []

    demand, _ = recover(service_of(lambda *_: kind(), UniqueIds(), events=events, recovery_rounds=40))

    assert demand == ("generate" if kind is CountsForEver else None)


class Batches:
    """A request lingers for 50 ms, and expires after a second."""

    def __init__(self, *, sweeps=True):
        self.batch = []
        if sweeps:
            self.sweep()

    def sweep(self):
        asyncio.get_running_loop().call_later(3600, self.sweep)

    def start(self, request):
        self.batch.append((time.monotonic(), request))

    def tick(self):
        while self.batch and (age := time.monotonic() - self.batch[0][0]) >= 0.05:
            request = self.batch.pop(0)[1]
            request.ok(request.id) if age < 1 else request.fail()


def batches(sweeps=False):
    return service_of(lambda *_: Batches(sweeps=sweeps), UniqueIds(), events=["tick"])


def test_a_rare_timer_does_not_set_the_period_of_ticks():
    system = batches(sweeps=True).system

    assert recover(Service(system, UniqueIds(), start=Batches.start, faults_at=[]))[0] is None


def test_time_passes_while_a_scenario_waits_for_a_result(tmp_path):
    file = tmp_path / "batch.scenario"
    file.write_text(f"scenario: batch\nsystem: {__name__}:batches\n\nclient c1 generate to a => ok\n")

    assert run_file(file).ok


class RenewedLease(PolledLease):
    is_expired = False

    def tick(self):
        self.is_expired |= time.monotonic() > self.expiry
        self.expiry = time.monotonic() + 30

    def start(self, request):
        request.ok(request.id) if self.is_expired else request.fail()


class TickedLease(RenewedLease):
    def tick(self):
        self.is_expired |= time.monotonic() > self.expiry


def tick_each_second(node):
    node.tick()
    asyncio.get_running_loop().call_later(1, tick_each_second, node)
    return node


@pytest.mark.parametrize("live", [True, False])
@pytest.mark.parametrize(("kind", "demand"), [(RenewedLease, "generate"), (TickedLease, None)])
def test_a_clock_jump_does_not_hide_a_timeout_that_each_tick_restarts(kind, demand, live):
    service = service_of(lambda *_: kind(), UniqueIds(), events=["tick"], recovery_rounds=20)

    assert recover(service, live=live)[0] == demand


def test_a_jump_to_a_rare_timer_does_not_hide_a_timeout_that_a_timer_restarts():
    def make(*_):
        Batches()
        return tick_each_second(RenewedLease())

    assert recover(service_of(make, UniqueIds(), recovery_rounds=40))[0] == "generate"


@pytest.mark.parametrize("period_s", [45, 3600])
@pytest.mark.parametrize(("kind", "demand"), [(RenewedLease, "generate"), (TickedLease, None)])
def test_a_round_up_to_a_rare_timer_does_not_hide_a_timeout_that_each_tick_restarts(kind, demand, period_s):
    def sweep():
        asyncio.get_running_loop().call_later(period_s, sweep)

    system = service_of(lambda *_: sweep() or kind(), UniqueIds(), events=["tick"]).system

    assert recover(Service(system, UniqueIds(), start=kind.start, faults_at=[]))[0] == demand


def test_a_service_with_ticks_and_timers_warns_of_the_unknown_period():
    system = batches(sweeps=True).system
    both, real = (Service(system, UniqueIds(), start=Batches.start, timers=timers) for timers in (["tick"], []))

    assert "each tick restarts" in both.not_explored()
    assert "each tick restarts" not in (real.not_explored() or "")


def swept_batches():
    return Service(batches(sweeps=True).system, UniqueIds(), start=Batches.start, faults_at=[])


def test_a_scenario_has_that_warning_too(tmp_path):
    file = tmp_path / "batch.scenario"
    file.write_text(f"scenario: batch\nsystem: {__name__}:swept_batches\n\nrecovers\n")

    (result,) = run_file(file).instances

    assert ["each tick restarts" in warning.message for warning in result.warnings] == [True]


class Damping:
    """Serves after 30 s in which no two ticks were 2 s apart."""

    def __init__(self, *_):
        self.last = self.since = time.monotonic()

    def tick(self):
        if time.monotonic() - self.last > 2:
            self.since = time.monotonic()
        self.last = time.monotonic()

    def start(self, request):
        request.ok(request.id) if self.last - self.since > 30 else request.fail()


def test_clocks_jump_in_steps_that_are_short_compared_with_the_wait():
    assert recover(service_of(Damping, UniqueIds(), events=["tick"]))[0] is None


class SlowQueue:
    def __init__(self, *_):
        self.requests, self.ticks = [], 0

    def tick(self):
        self.ticks += 1
        if self.ticks % 30 == 0 and self.requests:
            self.requests.pop(0).ok(self.ticks)

    def start(self, request):
        self.requests.append(request)


def test_replies_to_earlier_calls_count_as_progress():
    service = service_of(SlowQueue, UniqueIds(), events=["tick"])
    run = Run.of(service)
    assert all(run.fire(1, next(iter(service.client_events))) for _ in range(25))

    stuck = ServiceRecovery(service, run, FaultEnding(False, None, 0)).problem()

    run.nodes.close()
    assert stuck is None


class Delayed(SlowQueue):
    def tick(self):
        self.ticks += 1
        if self.requests and time.monotonic() > self.requests[0][0]:
            self.requests.pop(0)[1].ok(self.ticks)

    def start(self, request):
        self.requests.append((time.monotonic() + 3, request))


def delayed():
    return service_of(Delayed, UniqueIds(), events=["tick"])


@pytest.mark.parametrize("lines", ["client c1 generate to a => ok", "repeat 5\n  elapse for 5ms\nexpect a.ticks == 2"])
def test_time_adds_up_in_a_scenario(lines, tmp_path):
    file = tmp_path / "time.scenario"
    file.write_text(f"scenario: time\nsystem: {__name__}:delayed\n\n{lines}\n")

    assert run_file(file).ok


class Timestamps:
    """The node b refuses a request whose timestamp is 30 s off. Both wake up each minute."""

    is_broken = False

    def __init__(self, _name, node):
        self.send, self.requests = node.send, {}
        self.wake()

    def wake(self):
        asyncio.get_running_loop().call_later(60, self.wake)

    def start(self, request):
        self.requests[request.id] = request
        self.send("b", (request.id, time.time()))

    def receive(self, sender, message):
        number, value = message
        if sender == "a":
            self.send("a", (number, time.time() - value < 30))
        elif request := self.requests.pop(number, None):
            self.is_broken |= not value
            request.ok(number) if value else request.fail()


def timestamps():
    return service_of(Timestamps, UniqueIds(), names=["b", "a"], nodes=["a"], recovery_rounds=8)


def test_clock_skew_ends_with_the_faults():
    assert recover(timestamps(), "timer")[0] is None


def refuses_nothing(nodes):
    return not nodes["a"].is_broken


def test_a_counterexample_keeps_the_clock_of_a_node_whose_state_repeats():
    report = check(timestamps(), properties=[refuses_nothing], strategy=Unbounded(runs=99, recovery=False))

    assert [violation.property for violation in report.violations] == ["refuses_nothing"]


class Dice:
    async def start(self, request):
        while random.randrange(6) != 5:
            await asyncio.sleep(0.1)
        request.ok(request.id)


def dice():
    return Service(ObjectSystem(["a"], lambda *_: Dice()), UniqueIds(), start=Dice.start)


def test_random_numbers_vary_while_a_scenario_waits_for_a_result(tmp_path):
    file = tmp_path / "dice.scenario"
    file.write_text(f"scenario: dice\nsystem: {__name__}:dice\n\nclient c1 generate to a => ok\n")

    assert run_file(file).ok


class Pool:
    """Each lost message leaks one of 16 slots."""

    def __init__(self, _name, node):
        self.send, self.slots = node.send, {}

    def start(self, request):
        if len(self.slots) == 16:
            return request.fail()
        self.slots[request.id] = request
        return self.send("b", request.id)

    def receive(self, sender, number):
        if sender == "a":
            self.send("a", number)
        elif number in self.slots:
            self.slots.pop(number).ok(number)


@pytest.mark.parametrize("seed", [5, 8])
def test_a_hang_after_earlier_message_loss_is_shrunk(seed, monkeypatch):
    # Each run has many recovery checks, which lose the messages in flight.
    monkeypatch.setattr("checker.simulation.strategy.FAULT_PHASES", [(8,) * 20])
    monkeypatch.setattr("checker.simulation.ledger.TimeShare.RECOVERY", 1)
    monkeypatch.setattr("checker.workloads.guide.ServiceGuide.draw_ending", lambda *_, **__: FaultEnding(True, None, 0))
    service = service_of(Pool, UniqueIds(), names=["a", "b"], nodes=["a"], recovery_rounds=8)

    (violation,) = check(service, strategy=Unbounded(seed=seed, runs=300)).violations

    assert violation.property == "recovers"
    assert len(violation.trace.steps) < 50


def test_random_gossip_converges():
    assert check(gossip(), strategy=Unbounded(runs=15)).verdict == "pass"


@pytest.mark.parametrize("make", [gossip, lambda: front_service(Front, 1), lambda: front_service(ThreadedFront, 1)])
def test_live_nodes_recover_in_the_same_steps_as_saved_states(make):
    assert recover(make()) == recover(make(), live=False)


def test_a_search_without_its_timers_gives_no_pass():
    searches = (Unbounded(runs=3, recovery=is_wanted) for is_wanted in (True, False))

    assert [check(gossip(), bounds=Bounds({"tick": 0}), strategy=kind).verdict for kind in searches] == [
        "unknown",
        "pass",
    ]


@pytest.mark.parametrize(("without", "demand"), [([], "is_fresh"), (["strict_recovery"], None)])
def test_strict_recovery_judges_a_condition_before_a_probe_repairs_it(without, demand):
    options = {"events": ["damage"], "recovered": is_fresh, "without": without}
    service = service_of(lambda *_: RepairedByWrites(), UniqueIds(), **options)

    assert [recover(service)[0], recover(service, "damage")[0]] == [None, demand]


def test_the_warning_about_the_clock_excepts_recovery_checks():
    def start(count, request):
        request.ok(next(count) if time.monotonic() else None)

    system = ObjectSystem(["a"], lambda _name, _node: itertools.count())

    service = Service(system, UniqueIds(), start=start, faults_at=[], without=["clock"])

    report = check(service, strategy=Unbounded(runs=3, workers=1))

    assert "but outside of recovery checks no time passed" in report.not_explored


class Counting:
    """Serves calls once it has counted to *limit*."""

    def __init__(self, limit, step=1):
        self.limit, self.step, self.count = limit, step, 0

    def tick(self):
        self.count += self.step

    def start(self, request):
        request.ok(request.id) if self.count >= self.limit else request.fail()


class CountingTask(Counting):
    def __init__(self, limit):
        super().__init__(limit)
        self.task = asyncio.get_running_loop().create_task(self.wait())

    async def wait(self):
        for _ in range(self.limit):
            await asyncio.sleep(0.1)
        self.count = self.limit


class CountingInList:
    def __init__(self, limit):
        self.limit, self.waits = limit, {("any", "key"): [0]}

    def tick(self):
        self.waits["any", "key"][0] += 1

    def start(self, request):
        request.ok(request.id) if self.waits["any", "key"][0] >= self.limit else request.fail()


class CountingWithJitter(Counting):
    def tick(self):
        super().tick()
        self.delay_s = random.uniform(0.9, 1.1)


class CountingPeriods(Counting):
    """Counts a float up to 31 ticks again and again, and those periods in *step*s."""

    elapsed_s = 0.0

    def tick(self):
        self.elapsed_s += 0.5
        if self.elapsed_s > 15:
            self.elapsed_s, self.count = 0.0, self.count + 31 * self.step


class BusyAfterCalls(Counting):
    def tick(self):
        super().tick()
        self.open_connections = 0

    def start(self, request):
        super().start(request)
        self.open_connections = 1


@pytest.mark.parametrize("step", [1, 1.0])
@pytest.mark.parametrize("make", [CountingWithJitter, CountingPeriods, BusyAfterCalls])
def test_other_changing_numbers_do_not_hide_a_long_counted_timeout(make, step):
    service = service_of(lambda *_: make(600, step), UniqueIds(), events=["tick"], recovery_rounds=40)

    assert recover(service)[0] is None


@pytest.mark.parametrize("make", [CountingWithJitter, CountingPeriods, BusyAfterCalls])
def test_a_wait_ends_early_if_numbers_change_but_count_nothing(make):
    service = service_of(lambda *_: make(10**9, 0), UniqueIds(), events=["tick"], recovery_rounds=40)

    demand, moves = recover(service)[:2]

    assert demand == "generate"
    assert sum(move[2] == "tick" for move in moves) < 400


@pytest.mark.parametrize(
    ("make", "events"),
    [
        (Counting, ["tick"]),
        (lambda limit: Counting(limit, 1.0), ["tick"]),
        (CountingInList, ["tick"]),
        (CountingTask, []),
    ],
)
def test_a_timeout_that_a_node_counts_is_no_hang(make, events):
    services = (
        service_of(lambda *_, limit=limit: make(limit), UniqueIds(), events=events, recovery_rounds=8)
        for limit in (150, 10**9)
    )

    assert [recover(service)[0] for service in services] == [None, "generate"]


def test_a_wait_ends_early_if_no_number_changes():
    services = (
        service_of(lambda *_, step=step: Counting(10**9, step), UniqueIds(), events=["tick"], recovery_rounds=8)
        for step in (0, 1)
    )

    idle, counting = (sum(move[2] == "tick" for move in recover(service)[1]) for service in services)

    assert idle < 40 < 160 < counting
