"""A service without an edition gets the calls that 0.5.0 made, and takes the bounds that 0.5.0 took."""

import pytest

from checker import Bounds, ObjectSystem, RaftAdapter, Unbounded, check
from checker.errors import UsageError
from checker.workloads import KeyValue, Service
from checker.workloads.clients import ClientState, WorkloadClient
from checker.workloads.maelstrom.workloads import RegisterWorkload
from checker.workloads.operations import NEW, OLD
from examples.small_raft import cluster, server


def start(values, request):
    """Serve *request* as a store for which a `cas` on an absent key is an error."""
    key, *rest = request.args
    writes = request.name == "put" or (request.name == "cas" and values[key] == rest[0])
    if writes:
        values[key] = rest[-1]
    request.ok(values.get(key) if request.name == "get" else writes)


def store(cas="cas", **options):
    system = ObjectSystem(["a"], lambda _name, _node: {})
    return Service(system, KeyValue(["get", "put", cas], ["x"]), start=start, clients=1, faults_at=[], **options)


@pytest.mark.parametrize(
    ("options", "verdict"),
    [
        ({}, "pass"),
        ({"edition": "0.6"}, "fail"),
        ({"edition": "0.6", "opt_out": ["cas-none"]}, "fail"),
        ({"cas": "cas-none"}, "fail"),
    ],
)
def test_cas_on_an_absent_key_is_opt_in(options, verdict):
    assert check(store(**options), bounds=Bounds({"calls": 1})).verdict == verdict


def test_random_runs_and_recovery_call_cas_only_with_a_seen_value():
    report = check(store(), strategy=Unbounded(runs=10, seed=0, workers=1))

    assert report.verdict == "pass" and report.events["cas x to a"]


def test_an_edition_leaves_a_shared_workload_unchanged():
    workload = KeyValue()

    Service(cluster(["a"]), workload, edition="0.6")

    assert not workload.may_guess_old(("cas", "x", OLD, NEW))


def test_maelstrom_calls_cas_on_an_absent_key():
    assert WorkloadClient("c1", 1, 1, RegisterWorkload()).fill(ClientState(), ("cas", 0, OLD, NEW)) == ("cas", 0, 2, 1)


@pytest.mark.parametrize(
    ("network", "faults", "chosen"),
    [
        ("tcp", {"drops": 1}, "unordered"),
        ("tcp", {"duplicates": 1}, "unordered"),
        ("ever-sent", {"drops": 1}, "unordered"),
        ("tcp", {"drops": 0}, "tcp"),
        ("tcp", {"disconnects": 1}, "tcp"),
        ("fifo", {"drops": 1}, "fifo"),
    ],
)
def test_a_bound_that_the_own_network_lacks_selects_the_unordered_one(network, faults, chosen):
    report = check(store(network=network), bounds=Bounds({"calls": 1, **faults}))

    assert report.verdict == "pass" and f"network {chosen}" in report.fault_model


def test_an_adapter_on_tcp_takes_a_bound_on_drops():
    raft = RaftAdapter(cluster, server=server, servers=1, network="tcp")

    assert "network unordered" in check(raft, bounds=Bounds({"timeouts": 1, "drops": 1})).fault_model


@pytest.mark.parametrize(("options", "network"), [({"edition": "0.6"}, None), ({}, "tcp")])
def test_an_edition_or_an_explicit_network_refuses_drops_on_tcp(options, network):
    with pytest.raises(UsageError, match="makes no sense on the tcp network"):
        check(store(network="tcp", **options), bounds=Bounds({"calls": 1, "drops": 1}), network=network)
