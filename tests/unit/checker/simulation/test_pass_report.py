"""A pass names the properties whose inputs never changed, and shows only the warnings that matter most."""

import re
import time

import pytest
from attrs import evolve

from checker import EmptyPassWarning, Invariant, ObjectSystem, RaftAdapter, Unbounded, check
from checker.model.caveats import Remedy, join_caveats, untried
from checker.search.scope import warn_in_tests
from checker.workloads import Service
from examples import small_raft


class Counter:
    def __init__(self, _name, _node):
        self.count, self.holders = 0, []

    def add(self):
        self.count, self.changed_at = self.count + 1, time.time()

    def total(self):
        return self.count


def counts(nodes):
    return all(node.count >= 0 for node in nodes.values())


def one_holder(nodes):
    return all(len(node.holders) < 2 for node in nodes.values())


def calls_a_method(nodes):
    return one_holder(nodes) and nodes["a"].total() >= 0


def reads_all(nodes):
    return one_holder(nodes) and vars(nodes["a"])["count"] >= 0


def reads_one_node(nodes):
    return not nodes["b"].holders


def search(properties, wrap=lambda system: system):
    system = wrap(ObjectSystem(["a", "b"], Counter, events={"add": Counter.add}))
    return check(system, properties=properties, strategy=Unbounded(runs=8, workers=1))


@pytest.mark.parametrize("wrap", [lambda system: system, lambda system: Service(system, faults_at=[])])
def test_an_invariant_is_named_if_nothing_that_it_reads_changes(wrap):
    viewed = Invariant("viewed", lambda _views, _history: None, lambda _actor, node: node.count < 0)

    report = search([counts, one_holder, calls_a_method, reads_all, reads_one_node, viewed], wrap)

    assert report.sampling.constant_inputs == {"one_holder": ("holders",), "reads_one_node": ("holders",), "viewed": ()}
    assert "held on inputs that no random run changed: one_holder (holders)," in str(report)


@pytest.mark.parametrize("constant", [{}, {"data": 0}], ids=str)
def test_a_mapped_field_that_never_changes_gets_a_warning(constant):
    def server(node):
        fields = small_raft.server(node)
        return fields | {"applied": fields["commit"], "data": fields["commit"]} | constant

    raft = RaftAdapter(small_raft.cluster, server=server, servers=3)

    report = check(raft, strategy=Unbounded(runs=4, workers=1))

    assert re.findall(r"`(\w+)` never changed", " ".join(report.vacuous)) == [*constant]


def test_a_field_that_is_not_mapped_gets_no_warning():
    raft = RaftAdapter(small_raft.cluster, server=small_raft.server, servers=3)

    assert not check(raft, strategy=Unbounded(runs=4, workers=1)).vacuous


def test_a_pass_shows_three_warnings_in_the_order_of_their_remedies():
    caveats = untried("limit", Remedy.NONE), untried("flag"), untried("flag 2"), untried("hazard", Remedy.CODE), "error"
    report = evolve(search([counts]), not_explored=join_caveats(caveats))

    with pytest.warns(EmptyPassWarning) as issued:
        warn_in_tests(report)

    assert re.findall("warning: (.*)", str(report)) == ["error", "hazard", "flag"]
    assert "2 further warnings" in str(report) and "warning: limit" in report.notes()
    assert report.warnings == ("error", "hazard", "flag", "flag 2", "limit")
    assert len(issued) == 3 and "2 more" in str(issued[-1].message)


def test_the_monotonic_clock_is_not_advised_for_stored_readings():
    (advice,) = (text for text in search([counts]).warnings if "time.monotonic()" in text)

    assert "never stored or sent" in advice
