"""No correct service fails a probe, whatever its operations wait for or refuse."""

from itertools import permutations

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.workloads import Bank, GrowingSet, Linearizable, Service, Workload

pytestmark = pytest.mark.extended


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


class BoundedQueue(Blocking):
    def can_run(self, request):
        return len(self.items) < 2 if request.name == "enqueue" else bool(self.items)

    def run(self, request):
        return getattr(ListModel, request.name)(self, *request.args)


@pytest.mark.parametrize("edition", [None, "0.6"])
@pytest.mark.parametrize("waits", [True, False])
@pytest.mark.parametrize("operations", [*permutations(["enqueue {new}", "dequeue"])])
def test_a_bounded_queue_recovers(operations, waits, edition):
    assert verdict(lambda _: BoundedQueue(waits=waits), Linearizable(ListModel, operations), edition=edition) == "pass"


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
    assert verdict(lambda _: OwnedLock(waits=waits), AnyResult(operations), edition="0.6") == "pass"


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
    assert verdict(lambda _: kind(waits=False), Linearizable(SeatsModel, operations), edition="0.6") == expected


class NeverDequeues(BoundedQueue):
    def can_run(self, request):
        return request.name == "enqueue"


class RefusesAll(BoundedQueue):
    def can_run(self, request):
        return False


@pytest.mark.parametrize("operations", [*permutations(["enqueue {new}", "dequeue"])])
@pytest.mark.parametrize(("kind", "waits"), [(NeverDequeues, True), (RefusesAll, False)])
def test_a_stuck_queue_fails_in_any_order_of_its_operations(kind, waits, operations):
    assert verdict(lambda _: kind(waits=waits), Linearizable(ListModel, operations), edition="0.6") == "fail"


@pytest.mark.parametrize(("edition", "expected"), [("0.6", "fail"), (None, "unknown")])
def test_only_an_edition_demands_an_answer_to_the_later_operations(edition, expected):
    workload = Linearizable(ListModel, ["enqueue {new}", "dequeue"])

    assert verdict(lambda _: NeverDequeues(waits=True), workload, edition=edition) == expected


class Account(Blocking):
    balance = 0

    def can_run(self, request):
        return request.name != "debit" or request.args[0] <= self.balance

    def run(self, request):
        self.balance += {"credit": 1, "debit": -1, "query": 0}[request.name] * sum(request.args)
        return self.balance


def test_a_debit_may_wait_for_a_credit():
    assert verdict(lambda _: Account(waits=True), Bank(), edition="0.6") == "pass"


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
