"""Timed runs and contested quorums find their bugs, and their counterexamples replay."""

import asyncio
import random
import time
from pathlib import Path

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.errors import NondeterminismError
from checker.runs.run import Found, Run
from checker.simulation.portfolio import QUORUMS, RANDOM, TIMED
from checker.workloads import Linearizable, Service, UniqueIds
from tests.unit.checker.workloads.recovering_services import Front, front_service, gossip

NAMES = ["a", "b", "c"]


class Lease:
    """The node a grants a lease of two seconds. The bug counts them from the grant's arrival, not from the request."""

    def __init__(self, name, node, has_bug):
        self.name, self.send, self.has_bug, self.expiry, self.requests = name, node.send, has_bug, 0, []

    def ask(self):
        if self.name != "a":
            self.send("a", len(self.requests))
            self.requests.append(time.time())

    def receive(self, sender, number):
        if self.name == "a":
            if time.time() > self.expiry:
                self.expiry = time.time() + 2
                self.send(sender, number)
        else:
            self.expiry = (time.time() if self.has_bug else self.requests[number]) + 2

    def is_holder(self):
        return time.time() < self.expiry


def one_holder(nodes):
    return "both hold the lease" if nodes["b"].is_holder() and nodes["c"].is_holder() else None


def leases(has_bug, **arguments):
    events = {"ask": Lease.ask, "restart": lambda _: False, "power_failure": lambda _: False}
    return ObjectSystem(NAMES, lambda *given: Lease(*given, has_bug), Lease.receive, events=events, **arguments)


late_lease, sound_lease = leases(True), leases(False)


class Dice:
    rolls = ()

    def roll(self):
        self.rolls = (*self.rolls[-1:], random.randrange(6))


def no_straight(nodes):
    return "1 and 2" if nodes["a"].rolls == (1, 2) else None


dice = ObjectSystem(["a"], lambda *_: Dice(), events={"roll": Dice.roll})
no_dice = ObjectSystem(["a"], lambda *_: Dice(), events={"roll": lambda _: None})


@pytest.mark.parametrize(
    ("system", "fixed", "invariant", "line", "most_steps"),
    [
        ("late_lease", "sound_lease", "one_holder", "elapse ", 12),
        ("dice", "no_dice", "no_straight", "random seed ", 40),
    ],
)
def test_a_finding_replays_its_times_and_numbers(
    call, tmp_path, monkeypatch, system, fixed, invariant, line, most_steps
):
    monkeypatch.chdir(tmp_path)
    subject = f"--system={__file__}:{system}", f"--invariant={__file__}:{invariant}"

    code, *_ = call("check", *subject, "--runs=400", "--workers=1", "--write=f.scenario", "--trace=f.json")

    text = Path("f.scenario").read_text()
    assert code == 1 and f"try {line}" in text and text.count("\ntry ") <= most_steps
    assert [call("run", "f.scenario")[0], call("replay", "f.json")[0], call("lint", "f.scenario")[0]] == [1, 1, 0]
    assert call("run", "f.scenario", f"--system={__file__}:{fixed}")[0] == 0


@pytest.mark.parametrize("system", [sound_lease, leases(True, without=["clock"])], ids=["correct", "no clock"])
def test_no_clock_is_skewed_and_none_moves_without_the_clock(system):
    report = check(system, properties=[one_holder], strategy=Unbounded(runs=250))

    assert report.verdict == "pass" and report.sampling.strategies[TIMED]["runs"] > 20


class WriteOnce:
    value = None

    def propose(self, value):
        self.value = self.value or value
        return self.value


class Paxos:
    """Single-decree Paxos. A proposer takes adopt(accepted), which is correct with `max`."""

    def __init__(self, name, node, adopt):
        self.name, self.send, self.adopt = name, node.send, adopt
        self.promised, self.accepted, self.round, self.request = (0, ""), None, 0, None

    def start(self, request):
        self.request, self.round, self.promises, self.acks = request, self.round + 1, {}, set()
        self.ballot = self.round, self.name
        self.broadcast("prepare", None)

    def broadcast(self, kind, value):
        for peer in NAMES:
            self.send(peer, (kind, self.ballot, value))

    def receive(self, sender, message):
        kind, ballot, value = message
        self.round = max(self.round, ballot[0])
        if kind in ("prepare", "accept"):
            if ballot < self.promised:
                return self.send(sender, ("refuse", self.promised, None))
            self.promised, self.accepted = ballot, (ballot, value) if kind == "accept" else self.accepted
            return self.send(sender, ("ack" if kind == "accept" else "promise", ballot, self.accepted))
        return self.request and ballot == self.ballot and self.count(sender, kind, value)

    def count(self, sender, kind, value):
        if kind == "promise" and len(self.promises) < 2:
            self.promises[sender] = value
            accepted = [*filter(None, self.promises.values())]
            if len(self.promises) == 2:
                self.broadcast("accept", self.adopt(accepted)[1] if accepted else self.request.args[0])
        elif kind == "ack":
            self.acks.add(sender)
            if len(self.acks) == 2:
                self.request.ok(value[1])


def paxos(adopt):
    system = ObjectSystem(NAMES, lambda *given: Paxos(*given, adopt), Paxos.receive)
    return Service(system, Linearizable(WriteOnce, ["propose {new}"]), start=Paxos.start, faults_at=[])


def test_contested_quorums_find_a_proposer_that_adopts_the_first_value(monkeypatch):
    monkeypatch.setattr("checker.simulation.portfolio.SHARES", {RANDOM: 1e-9, QUORUMS: 1})
    monkeypatch.setattr("checker.workloads.guide.ServiceGuide.portfolio", None)

    report = check(paxos(lambda accepted: accepted[0]), strategy=Unbounded(runs=1_500))

    assert (report.verdict, report.sampling.found_by) == ("fail", QUORUMS)
    assert check(paxos(max), strategy=Unbounded(runs=100)).verdict == "pass"


patient, gossiping = front_service(Front, 0.31), gossip()


@pytest.mark.parametrize(
    ("system", "lines"),
    [
        (
            "patient",
            "client c1 generate to front;elapse for 299ms;expect c1.outcome == waiting;"
            "elapse for 1ms;expect c1.outcome == ok",
        ),
        ("patient", "client c1 generate to front => ok"),
        ("patient", "pause store;client c1 generate to front;elapse for 1s;expect c1.outcome == unknown"),
        ("gossiping", "random seed 1 at all;client c1 add 5 to a;elapse for 9 ticks;client c1 read to b => ok [5]"),
        ("late_lease", "ask b;settle;elapse 2001ms at all;ask c;settle;expect c.expiry > 0"),
        ("late_lease", "ask b;elapse for 1999ms;ask c;settle;expect c.expiry == 0"),
    ],
)
def test_a_scenario_lets_time_pass(call, tmp_path, system, lines):
    path = tmp_path / "time.scenario"
    path.write_text("\n".join([f"scenario: time\nsystem: {__file__}:{system}\n", *lines.split(";"), ""]))

    code, out, errors = call("run", str(path))

    assert code == 0, out + errors


class Breaker:
    """A circuit breaker. It stays open if the trial call after its pause of a minute times out too."""

    def __init__(self, _name, node):
        self.send, self.requests, self.closes_at, self.is_trying = node.send, {}, None, False

    def start(self, request):
        if self.closes_at is not None and (self.is_trying or time.monotonic() < self.closes_at):
            return request.fail()
        self.is_trying, self.requests[request.id] = self.closes_at is not None, request
        asyncio.get_running_loop().call_later(0.01, self.time_out, request.id)
        return self.send("b", request.id)

    def time_out(self, number):
        if self.requests.pop(number, None):
            self.closes_at = time.monotonic() + 60

    def receive(self, sender, number):
        if sender == "a":
            self.send("a", number)
        elif request := self.requests.pop(number, None):
            self.closes_at, self.is_trying = None, False
            request.ok(number)


def test_a_fault_outlasts_a_polled_deadline_that_is_far_longer_than_any_timer():
    system = ObjectSystem(["a", "b"], Breaker, Breaker.receive)
    service = Service(system, UniqueIds(), start=Breaker.start, nodes=["a"], faults_at=[])

    report = check(service, strategy=Unbounded(runs=300))

    assert [violation.property for violation in report.violations] == ["recovers"]


def test_a_node_that_diverges_while_it_gets_a_seed_is_a_violation(monkeypatch):
    def diverge(*_):
        raise NondeterminismError("its replay differs")

    run = Run.of(gossip(), live=False)
    monkeypatch.setattr(run.nodes, "step", diverge)

    with pytest.raises(Found, match="deterministic_step"):
        run.set_environment("random seed 1")

    assert [action.actor for action in run.actions()] == ["a"]
