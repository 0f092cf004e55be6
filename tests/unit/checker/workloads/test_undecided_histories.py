"""A history that is too hard to judge is neither a pass nor a violation."""

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.linearizability.calls import ClientCall
from checker.linearizability.search import SearchLimits
from checker.workloads import AtomicCounter, Linearizable, Service


class Tally:
    def __init__(self, name, node):
        self.count = 0

    def start(self, request):
        self.count += request.args[0] if request.args else 0
        request.ok(self.count)


@pytest.mark.parametrize("is_decided", [True, False])
def test_the_verdict_is_unknown_if_the_judge_reaches_its_limit(is_decided, monkeypatch):
    if not is_decided:
        monkeypatch.setattr("checker.linearizability.judge.last_return_reached", lambda *_: None)
        monkeypatch.setattr(AtomicCounter, "_limits", SearchLimits(1, 1))
    service = Service(ObjectSystem(["a"], Tally), AtomicCounter(), start=Tally.start, faults_at=[])

    report = check(service, strategy=Unbounded(runs=3, workers=1))

    assert report.verdict == ("pass" if is_decided else "unknown")
    assert ("too many calls without a result" in str(report)) != is_decided


class Orders:
    def __init__(self):
        self.placed = set()

    def place(self, order):
        self.placed.add(order)

    def orders(self):
        return sorted(self.placed)


def test_many_calls_without_a_result_do_not_stall_the_judge_of_a_model():
    workload = Linearizable(Orders, ["place {new}", "orders"])
    calls = [ClientCall(f"c{number}", ("place", number), number) for number in range(40)]

    problem = workload.problem_with([*calls, ClientCall("c", ("orders",), 50, 51, [*range(0, 40, 2)])], ("orders",))

    assert problem is None
    assert "too many calls without a result" in workload._warning


class Misspelt:
    def count(self):
        return self.cuont


def test_a_report_names_the_exception_of_a_model():
    service = Service(ObjectSystem(["a"], Tally), Linearizable(Misspelt, ["count"]), start=Tally.start, faults_at=[])

    report = check(service, strategy=Unbounded(runs=3, workers=1))

    assert report.verdict == "fail"
    assert "the model raised AttributeError" in str(report)
