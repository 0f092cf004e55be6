"""A search without bounds tries the commands on the application alone first, and reports a run of the cluster."""

from __future__ import annotations

from collections import defaultdict

import pytest

from checker import Bounds, Full, Unbounded, check
from checker.model.identity import MUTABLE, Interner
from checker.model.state_space import LocalEvent
from checker.raft.builtin.application import application_property
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.simulation.cluster import open_cluster
from raftframe import Applied, Options, StandardStateMap

CODE = "abacab"


class Lock:
    """Opens after the commands of `CODE`. A wrong one begins anew."""

    def initial_state(self):
        return {"right": 0}

    def problem_with(self, command):
        return "no such button" if command == "z" else None

    def only_reads(self, command):
        return command == "look"

    def apply(self, state, command):
        if command == "look":
            return Applied(state, 1 / (len(CODE) - state["right"]))
        state["right"] = state["right"] + 1 if CODE[state["right"] :].startswith(command) else 0
        return Applied(state, "click")


class Journal(Lock):
    """Has a new state after each command, so a search breadth first stays shallow."""

    def initial_state(self):
        return []

    def apply(self, state, command):
        return Applied([*state, command], "noted")


def stays_shut(states):
    return all(state["right"] < len(CODE) for state in states.values())


def search(app, *invariants, commands="abc", runs=100, options=None, servers=3, on_finding=None, **arguments):
    states = StandardStateMap(app, options or Options())
    system = open_cluster(states, servers=servers, operations={one: one for one in commands})
    own = [application_property(one, one.__name__) for one in invariants]
    strategy = Unbounded(runs=runs, on_finding=on_finding)
    return check(system, properties=[*RAFT_PROPERTIES, *own], strategy=strategy, **arguments)


def commands_in(failure):
    kinds = [one.kind for one in failure.schedule if isinstance(one, LocalEvent)]
    return [kind.split()[-1] for kind in kinds if kind.startswith("client")]


def test_the_run_has_one_election_the_fewest_commands_and_one_follower():
    """Five steps elect the leader and commit its entry. Three messages carry two commands each, and one answers."""
    report = search(Lock(), stays_shut, commands="abcz")

    (failure,) = report.violations
    assert (report.verdict, failure.property, "".join(commands_in(failure))) == ("fail", "stays_shut", CODE)
    assert (len(failure.trace.steps), report.sampling.runs) == (5 + len(CODE) + 3 + 1, 0)
    assert "application alone" in report.summary()


@pytest.mark.parametrize(
    "arguments",
    [
        {"servers": 1},
        {"servers": 5},
        {"network": "tcp"},
        {"network": "ever-sent"},
        {"options": Options(prevote=True, check_quorum=True, sessions=True, pipelining=True)},
        {"options": Options(async_storage=True)},
        {"options": Options(membership=True, snapshots=True)},
    ],
    ids=["1", "5", "tcp", "ever-sent", "prevote", "async_storage", "membership"],
)
def test_any_cluster_repeats_the_finding(arguments):
    report = search(Lock(), stays_shut, **arguments)

    assert (report.application.has_found, "".join(commands_in(report.violations[0]))) == (True, CODE)


@pytest.mark.parametrize("has_reads", [False, True])
def test_an_exception_is_found_without_an_invariant(has_reads):
    report = search(Lock(), commands=[*"abc", "look"], options=Options(linearizable_reads=has_reads), servers=1)

    (failure,) = report.violations
    assert (failure.property, commands_in(failure)) == ("no_handler_error", [*CODE, "look"])
    assert "ZeroDivisionError" in failure.reason


def test_random_sequences_reach_a_depth_that_breadth_first_does_not():
    def has_few_b(states):
        return all(state.count("b") < 12 for state in states.values())

    report = search(Journal(), has_few_b, runs=30, servers=1)

    assert (report.application.depth < 12, commands_in(report.violations[0])) == (True, ["b"] * 12)


def test_an_invariant_that_reads_more_than_the_application_causes_no_false_alarm():
    def matches_the_log(servers):
        return all(len(one.state.app_state) <= one.state.applied_index for one in servers.values() if one.state)

    report = search(Journal(), matches_the_log, runs=2)

    assert (report.violations, report.application.has_found) == ((), False)


def test_a_bound_on_commands_holds_for_the_application_too():
    report = search(Lock(), stays_shut, runs=2, bounds=Bounds({"commands": 5}))

    assert (report.violations, report.application.depth) == ((), 5)


def test_a_pass_says_that_the_application_has_no_further_state():
    report = search(Lock(), stays_shut, commands="ab", runs=2)

    assert "application alone: every sequence of the commands, 4 states" in report.notes()


def test_the_search_goes_on_if_all_violations_are_wanted():
    announced = []
    keep_going = {"stop_at_first": False, "on_finding": lambda signature, _: announced.append(signature.check)}

    report = search(Lock(), stays_shut, commands=[*"abc", "look"], runs=4, servers=1, **keep_going)

    assert announced[:2] == ["stays_shut", "no_handler_error"]
    assert [one.property for one in report.violations] == ["stays_shut", "no_handler_error"]
    assert report.sampling.runs == 4


def test_a_dict_does_not_make_the_whole_server_mutable():
    """The search would copy the server for each step, and run each one twice."""
    system = open_cluster(StandardStateMap(Lock()), operations={"a": "a"})

    assert not Interner().number(system.initial("s1")) & MUTABLE


def test_a_property_cannot_change_the_state_of_the_application():
    class Counts(Lock):
        def initial_state(self):
            return defaultdict(int)

        def apply(self, state, command):
            assert "looked" not in state
            return Applied(state, "done")

    system = open_cluster(StandardStateMap(Counts()), servers=1, operations={"a": "a"})
    looks = application_property(lambda servers: servers["s1"].state.app_state["looked"] == 0, "looks")

    report = check(system, properties=[looks], bounds=Bounds({"timeouts": 1, "commands": 1}), strategy=Full())

    assert report.verdict == "pass"
