"""Searches of a `Service`: each workload on each kind of system finds its bug, and passes without it."""

from __future__ import annotations

import pickle
from random import Random

import pytest

from checker import AlwaysEventually, Bounds, ObjectSystem, Unbounded, UsageError, check
from checker.model.state_space import LocalEvent
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from checker.search.known import without_known
from checker.simulation.guide import guide_of
from checker.views.calls import call_bars
from checker.workloads import AtomicCounter, GrowingSet, KeyValue, Service
from examples import primary_backup

from . import services, threaded


def simulate(service, runs=20, recovery=True, **options):
    return check(service, strategy=Unbounded(runs=runs, recovery=recovery, workers=1), **options)


@pytest.mark.parametrize(
    ("make", "violated"),
    [
        (services.plain_system, "linearizable"),
        (services.unique_ids, "unique_ids"),
        (services.piped, "linearizable"),
        (services.bank, "linearizable"),
        (services.own_model, "linearizable"),
        (services.growing_set, "recovers"),
        (services.on_asyncio, "total_balance"),
        (threaded.on_threads, "linearizable"),
    ],
)
def test_a_search_finds_the_bug_and_passes_without_it(make, violated) -> None:
    broken, correct = simulate(make(True), runs=60), simulate(make(False), runs=8)

    assert [found.property for found in broken.violations] == [violated]
    assert correct.verdict == "pass"
    assert correct.sampling.recoveries > 0


@pytest.mark.parametrize(
    ("name", "violated", "most_calls"),
    [("stale_read", "linearizable", 3), ("lost_write", "linearizable", 4), ("applied_twice", "linearizable", 7)],
)
def test_each_wrong_result_of_the_example_is_found_and_marked(name, violated, most_calls) -> None:
    (found,) = simulate(getattr(primary_backup, name), runs=600).violations

    bars = call_bars(found.trace)

    assert found.property == violated
    assert len(bars) <= most_calls
    assert [bar.last for bar in bars if bar.is_unexplained] == [len(found.trace.steps)]


def test_the_fixed_example_passes() -> None:
    report = simulate(primary_backup.fixed, runs=40)

    assert (report.verdict, report.properties) == ("pass", ("linearizable",))


@pytest.mark.parametrize("network", ["tcp", "fifo", "ever-sent"])
def test_a_correct_service_that_restarts_passes_on_each_network(network) -> None:
    report = simulate(services.unique_ids(False), runs=5, network=network)

    assert report.verdict == "pass"


def test_live_nodes_take_the_same_steps_as_the_system() -> None:
    live, stepped = (Run.of(primary_backup.fixed, live=is_live) for is_live in (True, False))
    live.random = Random(1)
    guide_of(primary_backup.fixed).strategy(live).take_phases(30)

    applied = [repeat_move(stepped, move) for move in live.moves]

    live.nodes.close()
    assert all(applied)
    assert live.outputs == stepped.outputs != []


def test_an_exhaustive_search_checks_the_workload_without_being_asked() -> None:
    report = check(services.plain_system(True), bounds=Bounds({"calls": 2, "retries": 1}))

    assert [found.property for found in report.violations] == ["linearizable"]


class Flooder:
    """Sends its whole set whenever that grows, and never again."""

    def __init__(self, name, node):
        self.peer, self.send, self.elements = "b" if name == "a" else "a", node.send, set()

    def merge(self, sender, elements):
        if not self.elements.issuperset(elements):
            self.elements.update(elements)
            self.send(self.peer, sorted(self.elements))

    def start(self, request):
        self.merge(request.client, request.args)
        request.ok(self.elements)


def test_a_set_must_converge_without_a_further_write() -> None:
    system = ObjectSystem(["a", "b"], Flooder, Flooder.merge)

    report = simulate(Service(system, GrowingSet(), start=Flooder.start, faults_at=[], recovery_rounds=3))

    assert ["still lacks" in found.reason for found in report.violations] == [True]


def refusing() -> Service:
    system = ObjectSystem(["a"], lambda name, node: [])
    return Service(system, AtomicCounter(), start=lambda thing, request: request.fail("read-only"), recovery_rounds=3)


def test_a_service_that_refuses_every_call_does_not_recover() -> None:
    (found,) = simulate(refusing()).violations

    assert found.reason.startswith("`add` succeeds at no node (a: failed read-only), even after 3 rounds")


@pytest.mark.parametrize("is_sampled", [True, False])
def test_a_search_without_a_successful_operation_is_no_pass(is_sampled) -> None:
    report = simulate(refusing(), 2, recovery=False) if is_sampled else check(refusing(), bounds=Bounds({"calls": 1}))

    assert report.verdict == "unknown"
    assert "no operation has succeeded" in str(report)


def test_a_known_hang_does_not_excuse_a_search_without_a_successful_operation() -> None:
    report = simulate(refusing(), 3, stop_at_first=False)
    known = {str(found.signature()): "accepted" for found in report.violations}

    excused = without_known(report, known, has_goal=False, is_interrupted=False)

    assert (excused.verdict, excused.violations) == ("unknown", ())


class Asker:
    def __init__(self, send, repeats):
        self.send, self.repeats, self.is_waiting, self.has_answered = send, repeats, False, False

    def ask(self):
        self.is_waiting = True
        self.send("b", "request")

    def retry(self):
        return self.is_waiting and self.send("b", "request")

    def on_message(self, sender, message):
        if message == "request" and (self.repeats or not self.has_answered):
            self.send(sender, "reply")
        self.is_waiting, self.has_answered = False, True


def askers(repeats: bool) -> ObjectSystem:
    events = {"ask": Asker.ask, "retry": Asker.retry}
    return ObjectSystem(["a", "b"], lambda name, node: Asker(node.send, repeats), Asker.on_message, events=events)


def answered(nodes):
    return not nodes["a"].is_waiting


@pytest.mark.parametrize(("repeats", "reasons"), [(False, ["answered does not hold"]), (True, [])])
def test_a_condition_must_hold_after_the_faults(repeats, reasons) -> None:
    service = Service(askers(repeats), recovered=answered, timers=["retry"], recovery_rounds=5)

    report = simulate(service, runs=20)

    assert [found.reason.partition(",")[0] for found in report.violations] == reasons


def test_a_temporal_property_does_not_pass_on_a_single_state() -> None:
    report = check(askers(False), properties=[AlwaysEventually(answered)], bounds=Bounds({"retry": 1}))

    assert (report.verdict, report.states) == ("unknown", 1)
    assert "Service(system, recovered=CONDITION)" in report.next_step


@pytest.mark.parametrize(("faults_at", "restarted"), [(["b"], {"b"}), (None, {"a", "b"}), ([], set())])
def test_only_the_named_nodes_restart(faults_at, restarted) -> None:
    service = Service(askers(True), faults_at=faults_at)
    run = Run.of(service, live=False)

    assert {name for place, name in enumerate(service.actors) if run.fire(place, "restart")} == restarted


def test_an_invariant_sees_only_the_nodes() -> None:
    def is_small(nodes):
        return all(total < 3 for total, _ in nodes.values())

    (found,) = simulate(services.plain_system(False), properties=[is_small]).violations

    assert found.property == "is_small"
    assert found.reason.startswith("it returned False for a:")
    assert isinstance(found.schedule[0], LocalEvent)


def test_clients_avoid_the_names_of_nodes() -> None:
    system = ObjectSystem(["c1", "a"], lambda name, node: [])

    assert Service(system, KeyValue(), clients=2).actors == ("c1", "a", "c2", "c3")


def test_a_service_travels_to_other_processes() -> None:
    unnamed = pickle.loads(pickle.dumps([services.plain_system(False)]))[0]

    assert unnamed.actors == ("a", "c1", "c2", "c3")
    assert pickle.loads(pickle.dumps(primary_backup.fixed)) is primary_backup.fixed
    assert pickle.loads(pickle.dumps(primary_backup.fixed.system)) is primary_backup.fixed.system


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"workload": KeyValue}, "write an object such as KeyValue"),
        ({"faults_at": ["bb"]}, "faults_at names 'bb'; did you mean"),
        ({"nodes": "a"}, "write a list"),
        ({"timers": ["retri"]}, "timers names 'retri'; did you mean"),
        ({"timers": {"retry": 0}}, "the period of retry is 0"),
        ({"weights": {"ask": -1}}, "the weight of ask is -1"),
        ({"clients": 0}, "clients is 0; write a whole number above 0"),
        ({"start": print}, "needs a workload and an ObjectSystem"),
        ({"recovered": lambda nodes: nodes["z"]}, "the condition recovered raised KeyError"),
        ({"recovered": lambda nodes: None}, "a condition returns True or False"),
        ({"network": "udp"}, "network is 'udp'"),
    ],
)
def test_a_wrong_argument_of_a_service_is_refused(options, message) -> None:
    with pytest.raises(UsageError, match=message):
        simulate(Service(askers(True), **options))


class ForgetfulCounter:
    total = 0

    def start(self, request):
        self.total += sum(request.args)
        request.ok(self.total)


@pytest.mark.parametrize(
    ("search", "verdict"),
    [
        ({"strategy": Unbounded(runs=200, workers=1)}, "pass"),
        ({"strategy": Unbounded(runs=200, workers=1), "bounds": Bounds({"duplicates": 2})}, "fail"),
        ({"bounds": Bounds({"calls": 2, "duplicates": 1})}, "fail"),
    ],
)
def test_a_request_is_duplicated_only_on_demand_and_is_then_one_call(search, verdict):
    system = ObjectSystem(["a", "b"], lambda *_: ForgetfulCounter())
    service = Service(system, AtomicCounter(), start=ForgetfulCounter.start, nodes=["a"], faults_at=[])

    assert check(service, **search).verdict == verdict


class Refusing(ForgetfulCounter):
    def start(self, request):
        request.fail() if request.name == "add" else request.ok(0)


@pytest.mark.parametrize("search", [{"bounds": Bounds({"calls": 1})}, {"strategy": Unbounded(runs=1, recovery=False)}])
@pytest.mark.parametrize(("kind", "verdict"), [(ForgetfulCounter, "pass"), (Refusing, "unknown")])
def test_a_pass_needs_a_success_of_each_operation(search, kind, verdict):
    service = Service(ObjectSystem(["a"], lambda *_: kind()), AtomicCounter(), start=kind.start, faults_at=[])

    report = check(service, **search)

    assert (report.verdict, "`add` never succeeded" in str(report)) == (verdict, kind is Refusing)
