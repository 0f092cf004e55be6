"""No correct service fails a probe, whatever its operations wait for or refuse."""

import asyncio
from contextlib import closing
from itertools import permutations

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.model.lanes import shared_nodes
from checker.runs.rules import RunRules
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from checker.workloads import Bank, GrowingSet, KeyValue, Linearizable, Service, Workload
from checker.workloads.recovery import ServiceRecovery


def verdict(make, workload, names=("a",), runs=12, **options):
    system = ObjectSystem(names, lambda name, _: make(name))
    service = Service(system, workload, start=serve, faults_at=[], recovery_rounds=30, **options)
    return check(service, strategy=Unbounded(runs=runs, workers=1, shrink_time_s=1)).verdict


def serve(server, request):
    server.start(request)


class Blocking:
    """Runs each request once `can_run` allows it. Until then the request waits, or is refused."""

    def __init__(self, *, waits):
        self.waits, self.waiting, self.items = waits, [], []

    def start(self, request):
        if not self.waits and not self.can_run(request):
            return request.fail("not now")
        self.waiting.append(request)
        while ready := next(filter(self.can_run, self.waiting), None):
            self.waiting.remove(ready)
            ready.ok(self.run(ready))
        return None


class ListModel:
    def __init__(self):
        self.items = []

    def enqueue(self, item):
        self.items.append(item)

    def dequeue(self):
        return self.items.pop(0)


class BoundedModel(ListModel):
    def enqueue(self, item):
        if len(self.items) == 2:
            raise OverflowError
        super().enqueue(item)


class BoundedQueue(Blocking):
    def can_run(self, request):
        return len(self.items) < 2 if request.name == "enqueue" else bool(self.items)

    def run(self, request):
        return getattr(ListModel, request.name)(self, *request.args)


@pytest.mark.parametrize("without", [["strict_recovery"], []], ids=["lenient", "strict"])
@pytest.mark.parametrize("waits", [True, False])
@pytest.mark.parametrize("operations", [*permutations(["enqueue {new}", "dequeue"])])
def test_a_bounded_queue_recovers(operations, waits, without):
    workload = Linearizable(BoundedModel if waits else ListModel, operations)

    assert verdict(lambda _: BoundedQueue(waits=waits), workload, without=without) == "pass"


@pytest.mark.parametrize(("without", "expected"), [([], "fail"), (["answered_calls"], "pass")])
def test_a_wait_that_the_model_does_not_have_breaks_only_answered_calls(without, expected):
    workload = Linearizable(ListModel, ["dequeue", "enqueue {new}"])

    assert verdict(lambda _: BoundedQueue(waits=True), workload, without=without) == expected


class AnyResult(Workload):
    def problem_with(self, calls, last):
        return None


class OwnedLock(Blocking):
    owner = None

    def start(self, request):
        if request.name == "release" and request.client != self.owner:
            request.fail("not the owner")
        else:
            super().start(request)

    def can_run(self, request):
        return request.name == "release" or self.owner is None

    def run(self, request):
        self.owner = request.client if request.name == "acquire" else None


@pytest.mark.parametrize("waits", [True, False])
@pytest.mark.parametrize("operations", [*permutations(["acquire", "release"])])
def test_a_lock_that_only_its_owner_releases_recovers(operations, waits):
    assert verdict(lambda _: OwnedLock(waits=waits), AnyResult(operations)) == "pass"


class SeatsModel:
    def __init__(self):
        self.items = []

    def reserve(self, name):
        if len(self.items) == 2:
            return False
        self.items.append(name)
        return True

    def count(self):
        return len(self.items)


class Seats(Blocking):
    capacity = 2

    def can_run(self, request):
        return request.name == "count" or len(self.items) < self.capacity

    def run(self, request):
        return getattr(SeatsModel, request.name)(self, *request.args)


class SoldOutEarly(Seats):
    capacity = 1


@pytest.mark.parametrize("operations", [["reserve {new}"], ["reserve {new}", "count"]])
@pytest.mark.parametrize(("kind", "expected"), [(Seats, "pass"), (SoldOutEarly, "fail")])
def test_a_lasting_refusal_is_right_only_if_the_model_refuses_too(kind, expected, operations):
    assert verdict(lambda _: kind(waits=False), Linearizable(SeatsModel, operations)) == expected


class NeverDequeues(BoundedQueue):
    def can_run(self, request):
        return request.name == "enqueue"


class RefusesAll(BoundedQueue):
    def can_run(self, request):
        return False


@pytest.mark.parametrize("operations", [*permutations(["enqueue {new}", "dequeue"])])
@pytest.mark.parametrize(("kind", "waits"), [(NeverDequeues, True), (RefusesAll, False)])
def test_a_stuck_queue_fails_in_any_order_of_its_operations(kind, waits, operations):
    assert verdict(lambda _: kind(waits=waits), Linearizable(ListModel, operations)) == "fail"


@pytest.mark.parametrize(("without", "expected"), [([], "fail"), (["strict_recovery"], "unknown")])
def test_strict_recovery_demands_an_answer_to_the_later_operations(without, expected):
    workload = Linearizable(ListModel, ["enqueue {new}", "dequeue"])

    assert verdict(lambda _: NeverDequeues(waits=True), workload, without=["answered_calls", *without]) == expected


class Account(Blocking):
    balance = 0

    def can_run(self, request):
        return request.name != "debit" or request.args[0] <= self.balance

    def run(self, request):
        self.balance += {"credit": 1, "debit": -1, "query": 0}[request.name] * sum(request.args)
        return self.balance


def test_a_debit_may_wait_for_a_credit():
    assert (
        verdict(lambda _: Account(waits=True), Bank(), without=["answered_calls"]) == "pass"
    )  # the model refuses at once


class SetServer:
    def __init__(self, name, refusal):
        self.leads, self.refusal, self.elements = name == "a", refusal, set()

    def start(self, request):
        self.elements.update(request.args if self.leads else ())
        request.ok(sorted(self.elements)) if self.leads else self.refusal(request)


@pytest.mark.parametrize(
    ("refusal", "expected"), [(lambda request: request.unknown(), "pass"), (lambda request: None, "fail")]
)
def test_a_follower_may_answer_a_final_read_with_unknown_but_not_hang(refusal, expected):
    assert verdict(lambda name: SetServer(name, refusal), GrowingSet(), names=["a", "b"]) == expected


def unmet_demand(make, workload):
    system = ObjectSystem(["a"], lambda *_: make())
    service = Service(system, workload, start=serve, faults_at=[], recovery_rounds=30)
    run = Run.on(shared_nodes(service), RunRules(service, "unordered"), service.properties)
    with closing(run.nodes):
        stuck = ServiceRecovery(service, run, FaultEnding(False, None, 0)).problem()
    return stuck and stuck.demand


class StrictStore:
    """Refuses a `cas` or `delete` that would change nothing, and always the operation *broken*.

    The first call of the operation *unsure* takes effect, but has no result.
    """

    def __init__(self, broken=None, unsure=None):
        self.values, self.broken, self.unsure = {}, broken, unsure

    def start(self, request):
        name, key, before = request.name, request.args[0], self.values.get(request.args[0])
        after = {"get": before, "delete": None, "append": f"{before or ''}{request.args[-1]}"}
        is_futile = before != str(request.args[1]) if name == "cas" else name == "delete" and before is None
        if name == self.broken or is_futile:
            return request.fail("no")
        self.values[key] = after.get(name, str(request.args[-1]))
        if name == self.unsure:
            self.unsure = None
            return request.unknown()
        return request.ok(name == "cas" or before)


def test_a_store_that_refuses_futile_writes_recovers_with_any_list_of_operations():
    orders = [order for size in (2, 3, 4) for order in permutations(["put", "append", "cas", "delete"], size)]

    for order in (order for order in orders if {"put", "append"} & {*order}):
        assert unmet_demand(StrictStore, KeyValue(["get", *order])) is None, order


@pytest.mark.parametrize("name", ["cas", "delete"])
def test_a_write_must_succeed_only_while_its_key_has_the_right_value(name):
    workload = KeyValue(["get", "put", "delete", "cas"])

    assert unmet_demand(lambda: StrictStore(unsure=name), workload) is None
    assert unmet_demand(lambda: StrictStore(broken=name), workload) == name


class StockModel:
    def __init__(self):
        self.items, self.visits = [1], 0

    def take(self):
        return self.items.pop()

    def peek(self):
        return self.items[0]

    def swap(self, old, new):
        self.items[self.items.index(old)] = new

    def visit(self):
        self.visits += 1
        return self.visits


class Stock(StockModel):
    def start(self, request):
        try:
            request.ok(getattr(self, request.name)(*request.args))
        except IndexError, ValueError:
            request.fail("sold out")


class SlowStock(Stock):
    def start(self, request):
        if request.name == "visit":
            asyncio.get_running_loop().call_later(1, request.ok, self.visit())
        else:
            super().start(request)


@pytest.mark.parametrize("operations", [*permutations(["take", "peek", "swap {old} {new}"])])
def test_a_service_may_refuse_all_operations_if_the_model_does(operations):
    assert verdict(lambda _: Stock(), Linearizable(StockModel, operations), runs=4) != "fail"


def test_a_result_that_came_too_late_for_its_client_does_not_spoil_the_excuse_of_a_probe():
    assert unmet_demand(SlowStock, Linearizable(StockModel, ["take", "visit"], probes=["take", "take"])) is None


class Echo:
    """Answers the first *answers* calls at once, unless the argument is a multiple of *gap*."""

    def __init__(self, answers=1_000, gap=1_000, result=True):
        self.answers, self.gap, self.result = answers, gap, result

    def echo(self, _number):
        return self.result

    def start(self, request):
        if self.answers > 0 and request.args[0] % self.gap:
            self.answers -= 1
            request.ok(self.result)


def warnings_of(runs, **arguments):
    workload = Linearizable(lambda: Echo(**arguments), ["echo {new}"])
    system = ObjectSystem(["a"], lambda *_: Echo(**arguments))
    service = Service(system, workload, start=serve, faults_at=[], recovery_rounds=8)
    report = check(service, strategy=Unbounded(runs=runs, workers=1))
    return report.verdict, report.not_explored or ""


@pytest.mark.parametrize("answers", [1, 1_000])
def test_a_hang_that_a_model_without_a_result_excuses_gives_no_pass(answers):
    verdict, warnings = warnings_of(4, answers=answers, result=None)

    assert (verdict, "`echo` returns None" in warnings) == ("unknown" if answers == 1 else "pass", answers == 1)


@pytest.mark.parametrize("gap", [3, 1_000])
def test_a_call_that_never_succeeds_is_named_although_the_next_one_does(gap):
    workload = Linearizable(Echo, ["echo {new}"])
    service = Service(ObjectSystem(["a"], lambda *_: Echo(gap=gap)), workload, start=serve, faults_at=[])

    report = check(service, strategy=Unbounded(runs=100, workers=1))

    assert report.verdict == ("unknown" if gap == 3 else "pass")
    assert ("never succeeded" in (report.not_explored or "")) == (gap == 3)


def test_the_count_of_refused_calls_skips_histories_with_many_open_calls(monkeypatch):
    """One such question can take longer than the whole search."""
    open_calls = []

    def may_refuse(_guide, _keeper, history, _operation):
        open_calls.append(sum(record.returned is None for record in history.records))
        return False

    monkeypatch.setattr("checker.workloads.guide.ServiceGuide._may_refuse", may_refuse)
    monkeypatch.setattr("checker.workloads.guide.MOST_OPEN_CALLS", 2)

    assert verdict(lambda _: Echo(gap=3), Linearizable(Echo, ["echo {new}"]), runs=30) == "unknown"
    assert max(open_calls) == 2
