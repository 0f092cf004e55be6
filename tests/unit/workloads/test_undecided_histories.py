"""A history that is too hard to judge is a warning, and no violation."""

from functools import partial

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.linearizability.judge import judge
from checker.linearizability.search import SearchLimits
from checker.workloads import AtomicCounter, Service


class Tally:
    def __init__(self, name, node):
        self.count = 0

    def start(self, request):
        self.count += request.args[0] if request.args else 0
        request.ok(self.count)


@pytest.mark.parametrize("is_decided", [True, False])
def test_a_correct_service_passes_with_a_warning_if_the_judge_reaches_its_limit(is_decided, monkeypatch):
    if not is_decided:
        monkeypatch.setattr("checker.linearizability.judge.last_return_reached", lambda *_: None)
        monkeypatch.setattr("checker.workloads.workloads.judge", partial(judge, limits=SearchLimits(1, 1)))
    service = Service(ObjectSystem(["a"], Tally), AtomicCounter(), start=Tally.start, faults_at=[])

    report = check(service, strategy=Unbounded(runs=3, workers=1))

    assert report.verdict == "pass"
    assert ("too many calls without a result" in str(report)) != is_decided
