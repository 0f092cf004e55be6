"""The recovery check of a `Service` ends whatever the nodes answer, and oversized arguments are refused."""

from __future__ import annotations

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.workloads import GrowingSet, Service, UniqueIds
from checker.workloads.recovery import ServiceRecovery


class Leaderless:
    def __init__(self, name, node):
        pass

    def refuse(self, request):
        request.fail("no leader")

    def shrug(self, request):
        request.unknown("no leader")


@pytest.mark.parametrize("workload", [UniqueIds, GrowingSet])
@pytest.mark.parametrize("start", [Leaderless.refuse, Leaderless.shrug])
def test_a_service_that_answers_without_success_violates_recovers(workload, start, monkeypatch) -> None:
    client, looks = ServiceRecovery._client, iter(range(1_000_000))
    monkeypatch.setattr(ServiceRecovery, "_client", property(lambda self: (next(looks), client.fget(self))[1]))
    service = Service(ObjectSystem(["a", "b"], Leaderless), workload(), start=start, faults_at=[])

    report = check(service, strategy=Unbounded(runs=1, workers=1))

    assert [found.property for found in report.violations] == ["recovers"]
