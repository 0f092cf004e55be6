"""A service calls `cas` on absent keys, and keeps its own network."""

import pytest

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.errors import UsageError
from checker.workloads import KeyValue, Service
from checker.workloads.clients import ClientState, WorkloadClient
from checker.workloads.maelstrom.workloads import RegisterWorkload
from checker.workloads.operations import NEW, OLD
from examples.small_raft import cluster


def start(values, request):
    """Serve *request* as a store for which a `cas` on an absent key is an error."""
    key, *rest = request.args
    writes = request.name == "put" or (request.name == "cas" and values[key] == rest[0])
    if writes:
        values[key] = rest[-1]
    request.ok(values.get(key) if request.name == "get" else writes)


def store(**options):
    system = ObjectSystem(["a"], lambda _name, _node: {})
    return Service(system, KeyValue(["get", "put", "cas"], ["x"]), start=start, clients=1, faults_at=[], **options)


@pytest.mark.parametrize(
    ("options", "verdict"),
    [
        ({}, "fail"),
        ({"without": ["cas-none"]}, "fail"),
        ({"without": ["cas-none", "cas_on_absent_keys"]}, "pass"),
    ],
)
def test_cas_is_called_on_an_absent_key_unless_that_is_left_out(options, verdict):
    assert check(store(**options), bounds=Bounds({"calls": 2})).verdict == verdict


def test_random_runs_and_recovery_can_call_cas_only_with_a_seen_value():
    report = check(store(without=["cas-none", "cas_on_absent_keys"]), strategy=Unbounded(runs=10, seed=0, workers=1))

    assert report.verdict == "pass" and report.events["cas x to a"]


def test_without_leaves_a_shared_workload_unchanged():
    workload = KeyValue()
    before = dict(vars(workload))

    Service(cluster(["a"]), workload, without=["cas-none", "cas_on_absent_keys"])

    assert vars(workload) == before


def test_maelstrom_calls_cas_on_an_absent_key():
    assert WorkloadClient("c1", 1, 1, RegisterWorkload()).fill(ClientState(), ("cas", 0, OLD, NEW)) == ("cas", 0, 2, 1)


@pytest.mark.parametrize(
    ("network", "faults"), [("tcp", {"drops": 0}), ("tcp", {"disconnects": 1}), ("fifo", {"drops": 1})]
)
def test_a_search_has_the_network_of_the_service(network, faults):
    report = check(
        store(network=network, without=["cas-none", "cas_on_absent_keys"]), bounds=Bounds({"calls": 2, **faults})
    )

    assert report.verdict == "pass" and f"network {network}" in report.fault_model


@pytest.mark.parametrize("network", [None, "tcp"])
def test_a_bound_on_drops_is_refused_on_tcp(network):
    with pytest.raises(UsageError, match="makes no sense on the tcp network"):
        check(store(network="tcp"), bounds=Bounds({"calls": 1, "drops": 1}), network=network)
