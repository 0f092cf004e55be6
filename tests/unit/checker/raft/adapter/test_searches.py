"""Searches of adapted Rafts: properties, bounds, and the steps that depart from figure 2."""

from __future__ import annotations

import pickle
import sys
from importlib import import_module
from unittest import mock

import pytest

from checker import Bounds, Deliver, Local, ObjectSystem, PipeSystem, RaftAdapter, check, replay
from checker.model.state_space import Delivery, LocalEvent
from checker.model.system import EVENT_IGNORED
from checker.raft.adapter.builtin import adapt
from checker.raft.adapter.timers import LEAST_TICKS, MOST_TICKS
from checker.raft.mutants import find_mutant
from examples import small_raft
from raftframe import Options
from tests.unit.checker.raft.adapter import unusual_rafts
from tests.unit.checker.raft.adapter.stubborn_raft import Stubborn


def test_idle_ticks_are_part_of_the_timeout():
    raft = small_raft.raft

    step = raft.step("s1", raft.initial("s1"), Local("timeout"))

    assert (step.state.role, step.state.term) == ("candidate", 1)
    assert [raft.describe_message(send.message) for send in step.sends] == ["RequestVote term=1 index=0 log_term=0"] * 2


class CountsTimeouts(small_raft.Server):
    """s1 stands after *first* events, and the others after 300."""

    first, count = 300, 0

    def count_down(self):
        self.count += 1
        if self.count == (self.first if self.name == "s1" else 300):
            self.count, self.ticks = 0, small_raft.ELECTION_TICKS
            self.tick()


@pytest.mark.parametrize(("first", "name", "steps"), [(300, "s1", 1), (1, "s2", 6)])
def test_an_event_named_timeout_is_repeated_and_the_next_step_goes_on_from_there(first, name, steps, monkeypatch):
    monkeypatch.setattr(CountsTimeouts, "first", first)
    program = CountsTimeouts
    events = {"timeout": program.count_down, "heartbeat": program.replicate, "command": program.propose}
    names = ("s1", "s2")
    system = ObjectSystem(names, lambda me, node: program(me, names, node.send), program.receive, events=events)
    raft = RaftAdapter(system, server=small_raft.server)
    state = raft.initial(name)

    for _ in range(steps):
        state = raft.step(name, state, Local("timeout")).state

    assert state.role == "candidate"


COUNTING_PROGRAM = """
import json, sys
events = [{"name": "timeout"}, {"name": "heartbeat"}, {"name": "command", "numbered": True}]
counts = {}
def answer(request):
    if "event" not in request:
        return {}
    count = counts[request["id"]] = 0 if request["event"]["name"] == "start" else counts[request["id"]] + 1
    state = {"role": "candidate" if count >= 300 else "follower", "term": count // 300, "commit": 0, "log": []}
    return {"state": {**state, "count": count if sys.argv[1] == "shown" else 0}}
print(json.dumps({"version": 2, "nodes": ["s1"], "partial": True, "events": events}), flush=True)
for line in sys.stdin:
    print(json.dumps([*map(answer, json.loads(line))]), flush=True)
"""


@pytest.mark.parametrize(("counter", "stands"), [("shown", True), ("hidden", False)])
def test_a_partial_program_gets_further_timeouts_only_while_it_prints_a_change(counter, stands):
    raft = RaftAdapter(PipeSystem([sys.executable, "-c", COUNTING_PROGRAM, counter]))

    assert (raft.step("s1", raft.initial("s1"), Local("timeout")).state.role == "candidate") == stands


def test_a_candidate_that_gives_up_does_so_in_its_next_timeout():
    class Modest(small_raft.Server):
        def tick(self):
            if self.role == "candidate":
                self.role = "follower"
            else:
                super().tick()

    raft = RaftAdapter(lambda names: small_raft.cluster(names, Modest), server=small_raft.server)
    candidate = raft.step("s1", raft.initial("s1"), Local("timeout")).state

    assert [raft.step("s1", candidate, Local(kind)) for kind in ("timer", "expire")] == [None, None]
    assert raft.step("s1", candidate, Local("timeout")).state.term == 2


def test_elections_and_heartbeats_have_bounds_of_their_own():
    raft = small_raft.raft.with_servers(2)

    def states(**bounds):
        report = check(raft, properties=[*raft.properties, *raft.rules], bounds=Bounds(bounds))
        assert report.verdict == ("pass" if "timeouts" in bounds else "unknown")
        return report.states

    assert states(heartbeats=3) == 1
    assert states(timeouts=1) < states(timeouts=1, heartbeats=1)


def test_a_server_that_is_down_shows_its_disk_and_loses_messages():
    raft = small_raft.raft
    candidate = raft.step("s1", raft.initial("s1"), Local("timeout")).state

    down = raft.step("s1", candidate, Local("crash")).state

    assert (down.role, down.term, down.vote) == ("down", 1, "s1")
    assert raft.step("s1", down, Local("timeout")) is None
    assert raft.step("s1", down, Local("restart")).state.role == "follower"


def test_actors_with_other_names_become_s1_s2_s3():
    names = (10, 20, 30)
    raft = RaftAdapter(small_raft.cluster(names), server=small_raft.server)

    step = raft.step("s2", raft.initial("s2"), Local("timeout"))

    assert (step.state.vote, [send.target for send in step.sends]) == ("s2", ["s1", "s3"])
    assert raft.with_servers(5).actors == ("s1", "s2", "s3")


def test_a_log_that_begins_at_0_is_shown_from_1():
    def server(s):
        return {**small_raft.server(s), "commit": s.commit - 1}

    def message(m):
        return {**m, **{name: m[name] - 1 for name in ("index", "commit") if name in m}}

    raft = RaftAdapter(small_raft.cluster, server=server, message=message, first_index=0)
    raft.validate()

    assert raft.initial("s1").commit == 0


def test_an_adapter_travels_by_its_name():
    assert pickle.loads(pickle.dumps(small_raft.raft.with_servers(5))) is small_raft.raft.with_servers(5)


def test_a_client_that_is_answered_too_early_violates_linearizability():
    class Hasty(small_raft.Server):
        def propose(self, command):
            super().propose(command)
            self.answer({"command": command})

    def make(name, node):
        server = Hasty(name, ("s1", "s2"), node.send)
        server.answer = node.reply
        return server

    system = ObjectSystem(("s1", "s2"), make, Hasty.receive, events={"tick": Hasty.tick, "command": Hasty.propose})
    raft = RaftAdapter(system, server=small_raft.server, reply=lambda output: output, events={"restart": None})

    report = check(raft, properties=raft.properties, bounds=Bounds({"timeouts": 1, "commands": 1}))

    assert report.violations[0].property == "linearizable"
    assert report.violations[0].reason.endswith("confirmed command 0, which it has not committed")


@pytest.mark.parametrize(
    ("name", "violated", "departure"),
    [
        ("ignores_candidate_log", "leader_completeness", "voted for a candidate with an older log (§5.4.1)"),
        ("commits_alone", "commit_on_majority", "which no follower has acknowledged in term 1 (§5.3)"),
        ("forgets_vote_on_restart", "one_vote_per_term", "a restart would lose that vote (Raft figure 2)"),
    ],
)
def test_a_counterexample_marks_the_step_that_departs_from_figure_2(name, violated, departure):
    mutant = find_mutant(name)
    raft = adapt(mutant.options, mixin=mutant.rules)

    report = check(raft, properties=raft.properties, bounds=Bounds(mutant.bounds))

    violation = report.violations[0]
    assert violation.property == violated
    assert any(one.differences[0].here.endswith(departure) for one in violation.trace.departures.values())


@pytest.mark.parametrize(
    "options",
    [Options(), Options(noop=False, batch=1), Options(prevote=True, pipelining=True)],
)
def test_no_rule_objects_to_a_correct_raft(options):
    raft = adapt(options).with_servers(2)
    bounds = Bounds({"timeouts": 2, "commands": 1, "restarts": 1})

    report = check(raft, properties=[*raft.properties, *raft.rules], bounds=bounds, network="fifo")

    assert report.verdict == "pass", report.violations[0].reason


def test_a_candidate_may_ask_again_in_the_same_term():
    raft = RaftAdapter(lambda names: small_raft.cluster(names, Stubborn), server=small_raft.server)
    candidate = raft.step("s1", raft.initial("s1"), Local("timeout")).state

    again = raft.step("s1", candidate, Local("timeout"))

    assert (again.state.term, len(again.sends)) == (1, 2)


def test_a_silent_leader_gets_fewer_ticks_than_an_election_may_take():
    class Silent(small_raft.Server):
        def tick(self):
            if self.role == "leader":
                self.ticks += 1
            else:
                super().tick()

    raft = RaftAdapter(lambda names: small_raft.cluster(names, Silent), server=small_raft.server, servers=2)
    asked = raft.step("s1", raft.initial("s1"), Local("timeout"))
    voted = raft.step("s2", raft.initial("s2"), Deliver("s1", asked.sends[0].message))
    leader = raft.step("s1", asked.state, Deliver("s2", voted.sends[0].message)).state

    with mock.patch.object(raft.stepper, "system", wraps=raft.system, actors=raft.system.actors) as system:
        assert EVENT_IGNORED in raft.step("s1", leader, Local("heartbeat")).marks

    assert LEAST_TICKS <= system.step.call_count < MOST_TICKS / 10


@pytest.mark.parametrize(("crashes", "is_shown"), [((), False), (("crash",), True)])
def test_a_vote_that_is_not_stored_departs_only_if_its_server_crashes(crashes, is_shown):
    mutant = find_mutant("forgets_own_vote_on_restart")
    raft = adapt(mutant.options, mixin=mutant.rules)
    stood = raft.step("s1", raft.initial("s1"), Local("timeout"))
    request = stood.sends[0].message
    vote = raft.step("s2", raft.initial("s2"), Deliver("s1", request)).sends[0].message
    election = [LocalEvent("s1", "timeout"), Delivery("s1", "s2", request), Delivery("s2", "s1", vote)]

    trace = replay(raft, [*election, *(LocalEvent("s1", kind) for kind in crashes)]).trace("a leader")

    assert bool(trace.departures) == is_shown


@pytest.mark.parametrize("module", ["examples.small_raft", "tests.unit.checker.raft.adapter.piped_raft"])
def test_another_process_repeats_the_steps_of_an_adapter(monkeypatch, module):
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "on")
    raft = import_module(module).raft

    report = check(raft, properties=raft.properties, bounds=Bounds({"timeouts": 1}))

    assert (report.verdict, report.not_compared) == ("pass", None)
    assert report.steps_compared > 0


def search(raft, **budgets):
    return check(raft, properties=raft.properties, bounds=Bounds(budgets))


def test_a_feature_that_was_never_exercised_is_a_warning():
    raft = adapt(Options(snapshots=True, transfer=True)).with_servers(2)

    report = search(raft, timeouts=1, transfers=1)

    assert report.exercised == ("feature transfer",)
    assert report.warnings == ("feature snapshots was never exercised; try --bound snapshots=1 --bound commands=1",)


@pytest.mark.parametrize(
    ("name", "given", "advice"),
    [
        ("compact", {}, "features=['snapshots'], or another name"),
        ("add", {}, "features=['membership'], or another name"),
        ("timeout", {"timeout": "tick"}, "another name: the adapter uses this one"),
        ("timer", {}, "another name: the adapter uses this one"),
    ],
)
def test_an_event_that_the_adapter_leaves_out_is_a_warning(name, given, advice):
    def cluster(names):
        events = {"tick": small_raft.Server.tick, "command": small_raft.Server.propose, name: small_raft.Server.save}
        return ObjectSystem(
            names, lambda me, node: small_raft.Server(me, names, node.send), small_raft.Server.receive, events=events
        )

    report = search(RaftAdapter(cluster, server=small_raft.server, events=given, servers=2), timeouts=1)

    assert [text for text in report.warnings if f"event {name}" in text and advice in text]


@pytest.mark.parametrize(
    ("raft", "unchecked"),
    [
        (adapt().with_servers(2), set()),
        (small_raft.raft.with_servers(2), {"applied_states_match", "linearizable"}),
        (adapt().with_servers(1), {"applied_states_match", "election_safety", "one_vote_per_term", "log_matching"}),
    ],
)
def test_a_property_that_cannot_fail_is_not_listed_as_checked(raft, unchecked):
    report = search(raft, timeouts=1, commands=1)

    assert {one.name for one in raft.properties} - {*report.properties} == unchecked
    assert {name.split()[1] for name in report.not_exercised if name.startswith("property ")} == unchecked


def test_a_candidate_that_asks_before_it_stores_may_vote_again_after_a_crash():
    assert search(unusual_rafts.asks_before_it_stores.with_servers(2), timeouts=2, restarts=1).verdict == "pass"


def test_a_report_lists_a_habit_and_the_properties_that_it_turns_off():
    report = search(unusual_rafts.own_commit_quorum.with_servers(2), timeouts=1)

    assert "commit_on_majority" not in report.properties
    assert "not checked: commit_on_majority" in report.not_exercised["declared habit own_commit_quorum"]
    assert "deviation own_commit_quorum" in " ".join(str(report).split())


def test_a_heartbeat_does_not_end_the_wait_for_a_follower_that_is_called_in_turn():
    assert [raft.probes.facts.beats_in_turn for raft in (unusual_rafts.asks_in_turn, small_raft.raft)] == [True, False]


def test_a_timeout_ends_with_the_victory():
    class WinsLater(small_raft.Server):
        def tick(self):
            if self.role == "candidate":
                self.role = "leader"
            elif self.role == "follower":
                super().tick()

    raft = unusual_rafts.adapt(WinsLater)
    stood = raft.step("s1", raft.initial("s1"), Local("timeout"))

    assert raft.step("s1", stood.state, Local("timeout")).state.role == "leader"


def test_a_report_is_about_a_peer_only_if_the_feature_is_declared():
    def cluster(names):
        events = {"tick": small_raft.Server.tick, "command": small_raft.Server.propose}
        events |= dict.fromkeys(("unreachable", "snapshot_failed"), lambda _server, _position: None)
        return ObjectSystem(
            names, lambda me, node: small_raft.Server(me, names, node.send), small_raft.Server.receive, events=events
        )

    own, declared = (RaftAdapter(cluster, server=small_raft.server, features=given) for given in ([], ["reports"]))

    assert "unreachable" in {kind.name for kind in own.local_kinds} - {kind.name for kind in declared.local_kinds}
    assert declared.stepper.orders["unreachable s3"] == Local("unreachable", 2)
