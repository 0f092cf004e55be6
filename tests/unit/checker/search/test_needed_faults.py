"""A failure names the faults and demands that it needs, and the line that it prints makes it go."""

import json
import os
import re
from functools import partial
from pathlib import Path

import pytest

from checker import Bounds, EventKind, ObjectSystem, RaftAdapter, Send, Step, Unbounded, check
from checker.model.live import TimeIsUp
from checker.model.system import Deliver
from checker.raft.simulation import portfolio
from checker.raft.simulation.plans.plan import conformance_plans
from checker.simulation.shrink import Shrinker
from checker.workloads import KeyValue, Service, UniqueIds
from examples import small_raft
from tests.unit.checker.fragile import Expiring, InMemory, Racing, Repeating, Truncating, Unsynced, ids, store
from tests.unit.checker.raft.adapter.late_rafts import on_streams
from tests.unit.checker.raft.adapter.slow_rafts import keeps_clients_waiting
from tests.unit.checker.workloads.stuck_services import (
    CountedLease,
    Flickers,
    Forgetful,
    RepairedByWrites,
    is_fresh,
    service,
    service_of,
)


def search(system, runs=150, **options):
    return check(system, strategy=Unbounded(runs=runs, workers=1), **options)


def text_of(report):
    return " ".join(str(report).split())


def named_by(report):
    return [name for names in re.findall(r"that: without=(\[.*?\])", text_of(report)) for name in json.loads(names)]


def repaired_by_writes(without=()):
    system = ObjectSystem(["a"], lambda *_: RepairedByWrites(), events={"damage": RepairedByWrites.damage})
    options = {"recovered": is_fresh, "timers": [], "faults_at": [], "recovery_rounds": 5, "without": without}
    return Service(system, UniqueIds(), start=RepairedByWrites.start, **options)


class SyncsTwice:
    def __init__(self):
        self.file = os.open("ids", os.O_CREAT | os.O_WRONLY | os.O_APPEND)

    def next_id(self):
        os.write(self.file, b"x")
        try:
            os.fsync(self.file)
        except OSError:
            os.fsync(self.file)
        return os.fstat(self.file).st_size


def test_a_restart_that_loses_the_data_of_a_failed_sync_names_no_power_failure():
    def report(without):
        system = ObjectSystem(["a"], lambda *_: SyncsTwice(), without=without)
        service = Service(system, UniqueIds(), start=lambda node, request: request.ok(node.next_id()), clients=1)
        return check(service, bounds=Bounds({"calls": 2, "failed_writes": 1, "restarts": 1}))

    assert named_by(report([])) == ["failed_sync_loses_data"]
    assert report(["failed_sync_loses_data"]).verdict == "pass"


CASES = {
    "restarts power_failures crash_points": partial(ids, InMemory),
    "power_failures": partial(ids, Unsynced, ["disk_faults"]),
    "crash_points": partial(ids, Truncating, ["disk_faults", "power_failures"]),
    "disk_faults": partial(ids, Truncating, ["crash_points", "power_failures", "partial_writes"]),
    "clock": partial(ids, Expiring, faults_at=[]),
    "preemptions": partial(ids, Racing, faults_at=[]),
    "cas-none": partial(store, lambda value, old: value is not None and value == old),
    "cas_on_absent_keys": partial(store, lambda value, old: value in (None, old)),
    "strict_recovery": repaired_by_writes,
    "stable_recovery": partial(service_of, Flickers),
    "answered_calls": partial(service, Forgetful),
}


@pytest.mark.parametrize("names", CASES)
def test_the_printed_line_makes_the_failure_go(names):
    failure = search(CASES[names]())

    assert (failure.verdict, named_by(failure)) == ("fail", names.split())
    assert search(CASES[names](without=names.split()), max(20, failure.sampling.runs)).verdict == "pass"


@pytest.mark.parametrize(("last_pass", "named"), [("_keep_losses", []), ("_polish", ["power_failures"])])
def test_a_shrink_that_ends_early_names_only_the_faults_that_it_has_tested(monkeypatch, last_pass, named):
    def stop(*_):
        raise TimeIsUp

    monkeypatch.setattr(Shrinker, last_pass, stop)

    report = search(ids(Unsynced, ["disk_faults"]))

    assert named_by(report) == named
    untested = re.search(r"may also need these faults, which shrinking has not tested: (\w+(, \w+)*)", text_of(report))
    assert ("power_failures" in (untested[1] if untested else "")) == ("power_failures" not in named)


def test_a_power_failure_that_loses_nothing_counts_as_a_crash():
    only_outages = Bounds({"restarts": 0, "tears": 0, "failed_writes": 0})

    assert named_by(search(ids(InMemory), bounds=only_outages)) == ["restarts", "power_failures", "crash_points"]


def test_a_condition_that_expires_names_strict_recovery():
    assert named_by(search(service_of(CountedLease, False))) == ["strict_recovery"]


@pytest.mark.parametrize(
    "make",
    [
        partial(ids, Repeating),
        partial(store, lambda value, old: value is old is None, clients=1),
        lambda: Service(ObjectSystem(["a"], lambda *_: []), recovered=lambda _: False, recovery_rounds=5),
    ],
    ids=["a wrong id", "a wrong cas", "no recovery at all"],
)
def test_a_failure_without_faults_names_none(make):
    report = search(make())

    assert (report.verdict, "without" in text_of(report)) == ("fail", False)


@pytest.mark.parametrize("seed", range(4))
def test_a_cas_that_only_writes_the_key_is_not_blamed(seed):
    def start(values, request):
        key, *rest = request.args
        assert request.name != "get" or key not in values
        writes = request.name == "put" or (request.name == "cas" and values.get(key) == rest[0])
        values.update({key: rest[-1]} if writes else {})
        request.ok(None if request.name == "get" else writes)

    system = Service(ObjectSystem(["a"], lambda *_: {}), KeyValue(keys=["x"]), start=start, faults_at=[])

    report = check(system, strategy=Unbounded(runs=30, workers=1, seed=seed))

    assert (report.verdict, named_by(report)) == ("fail", [])


def test_an_exhaustive_search_does_not_name_the_faults_that_its_bounds_ask_for():
    report = check(ids(Unsynced, clients=1), bounds=Bounds({"calls": 2, "power_failures": 1}))

    assert (report.verdict, named_by(report)) == ("fail", [])


def test_a_raft_names_the_demand_that_it_fails():
    assert named_by(search(keeps_clients_waiting[1])) == ["answers"]


class Unguarded(small_raft.Server):
    def propose(self, command):
        assert self.role == "leader"
        return super().propose(command)


def test_a_command_at_a_follower_names_any_role():
    raft = RaftAdapter(lambda names: small_raft.cluster(names, Unguarded), server=small_raft.server, servers=3)

    assert named_by(search(raft)) == ["any_role"]


class RenamesUnsynced(small_raft.Server):
    def __init__(self, *given):
        super().__init__(*given)
        if Path("term").exists():
            int(Path("term").read_text())

    def on_request_vote(self, sender, **fields):
        Path("term.new").write_text(str(self.term))
        Path("term.new").replace("term")
        super().on_request_vote(sender, **fields)


def test_a_restart_that_raises_names_the_power_failure_whose_loss_it_has_met():
    cluster = partial(small_raft.cluster, program=RenamesUnsynced)
    raft = RaftAdapter(cluster, server=small_raft.server, servers=3, trial=False)

    assert named_by(search(raft, bounds=Bounds({"tears": 0, "failed_writes": 0}))) == ["power_failures"]


class Greeting:
    """The actor a greets b once."""

    actors, local_kinds = ("a", "b"), (EventKind("greet", "greetings"),)

    def initial(self, _actor):
        return 0

    def step(self, actor, state, event):
        if isinstance(event, Deliver):
            return Step(state + 1)
        return Step(1, (Send("b", "hello"),)) if (actor, state) == ("a", 0) else None


def test_a_system_that_takes_no_argument_gets_the_flag_and_the_bounds():
    once = {"properties": [lambda nodes: nodes["b"] < 2]}

    line = "needs a duplicated message; if you need not survive that: --without duplicates (in Python, Unbounded with "
    assert line + 'Bounds({"duplicates": 0}))' in text_of(search(Greeting(), **once))
    assert search(Greeting(), bounds=Bounds({"duplicates": 0}), **once).verdict == "pass"


def lagging(without=()):
    return RaftAdapter(
        lambda names, slow_apply: small_raft.cluster(names, QuorumOfOne if slow_apply else small_raft.Server),
        server=small_raft.server,
        servers=3,
        settings={"slow_apply": [False, True]},
        without=without,
    )


class QuorumOfOne(small_raft.Server):
    def is_majority(self, count):
        return count >= 2 or self.role == "leader"


def test_a_failure_that_needs_the_setting_slow_apply_names_that_fault():
    assert "slow_apply" in named_by(search(lagging(), runs=60))
    assert lagging(["slow_apply"]).settings["slow_apply"] == (False,)


def test_a_failure_that_needs_a_late_request_names_that_fault(monkeypatch):
    plans = [plan for plan in conformance_plans() if plan.name == "calls/request_is_read_after_its_retry"]
    monkeypatch.setattr(portfolio, "core_plans", lambda _: plans)

    assert "late_requests" in named_by(search(on_streams[1], runs=3))
