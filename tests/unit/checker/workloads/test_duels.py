"""Dueling writes find the bugs that need two overlapping writes, and reads after them."""

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.workloads import KeyValue, Service


class Register:
    """An ABD register. Unless it *is_correct*, two concurrent writes at one node get the same timestamp."""

    def __init__(self, name, send, is_correct):
        self.name, self.send, self.is_correct = name, send, is_correct
        self.cell, self.calls, self.count = ((0,), None), {}, 0

    def ask(self, kind, request, cell=None):
        self.count += 1
        self.calls[self.count] = request, {}
        for peer in "abc":
            self.send(peer, {"type": kind, "call": self.count, "cell": cell})

    def start(self, request):
        self.ask("query", request)

    def receive(self, sender, message):
        if message["type"] == "query":
            self.send(sender, message | {"type": "found", "cell": self.cell})
        elif message["type"] == "store":
            self.cell = max(self.cell, message["cell"], key=lambda cell: cell[0])
            self.send(sender, message | {"type": "stored"})
        elif message["call"] in self.calls:
            request, cells = self.calls[message["call"]]
            cells[sender] = message["cell"]
            if len(cells) == 2:
                del self.calls[message["call"]]
                self.on_quorum(message["type"], request, *max(cells.values(), key=lambda cell: cell[0]))

    def on_quorum(self, kind, request, stamp, value):
        if kind == "stored":
            request.ok(value)
        elif request.name == "get":
            self.ask("store", request, (stamp, value))
        else:
            self.ask("store", request, ((stamp[0] + 1, self.name, self.is_correct and self.count), request.args[1]))


def search(seed, *, is_correct):
    system = ObjectSystem([*"abc"], lambda name, node: Register(name, node.send, is_correct), Register.receive)
    service = Service(system, KeyValue(["get", "put"], ["x"]), start=Register.start, faults_at=[])
    return check(service, strategy=Unbounded(seed=seed, runs=100))


@pytest.fixture(autouse=True)
def mostly_duels(monkeypatch):
    monkeypatch.setattr("checker.simulation.portfolio.SHARES", {"random events": 0.01})
    monkeypatch.setattr("checker.simulation.portfolio.FIRST_RANDOM_RUNS", 1)
    monkeypatch.setattr("checker.simulation.sampler._is_audited", lambda _number: False)  # those runs are no duels


@pytest.mark.parametrize("seed", range(3))
def test_duels_find_two_writes_with_the_same_timestamp(seed):
    report = search(seed, is_correct=False)

    assert report.violations[0].property == "linearizable"
    assert "found by: dueling writes" in report.notes()


def test_duels_pass_a_correct_register():
    assert search(0, is_correct=True).verdict == "pass"
