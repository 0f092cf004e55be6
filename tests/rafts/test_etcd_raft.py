"""Servers in Go that use etcd's Raft library are explored through a pipe."""

from __future__ import annotations

from operator import itemgetter
from pathlib import Path

import pytest

from checker import Bounds, PipeSystem, RaftAdapter, check
from checker.model.system import Deliver, Local
from examples.etcd_raft import cluster
from examples.etcd_raft.adapter import build
from scenarios.raft.adapter.portable import FOLDER
from scenarios.runner.files import run_file
from tests.unit.checker.pipes.walks import compare_runs
from tests.unit.checker.raft.adapter.look_ahead import compare_with_look_ahead
from tests.unit.checker.raft.simulation.plan_ends import differences


def test_a_server_that_stores_entries_before_it_sends_is_safe() -> None:
    properties = [cluster.same_log, cluster.election_safety]

    report = check(cluster.etcd_raft(), properties=properties, bounds=Bounds({"timeouts": 2, "restarts": 1}))

    assert report.verdict == "pass", report.violations[0].reason


def test_a_server_that_sends_while_it_stores_entries_loses_a_committed_one() -> None:
    report = check(
        cluster.sending_early(), properties=[cluster.same_log], bounds=Bounds({"timeouts": 2, "restarts": 1})
    )

    (violation,) = report.violations
    assert violation.reason == "at index 1, s1 applied t1 and s2 applied t2"
    assert len(violation.schedule) == 11


@pytest.mark.parametrize(("flag", "place"), [("-prevote", 0), ("-send-early", 0), ("-prevote", -1)])
def test_live_servers_answer_like_stepped_ones(flag, place):
    system = PipeSystem([build(), flag])
    settings = {name: values[place] for name, values in system.settings.items()}
    system = system.with_settings(settings | {"slow_disk": False, "outsiders": 0})

    seen = compare_runs(system, runs=16, events=400)

    assert seen.keys() >= {"timeout", "heartbeat", "command", "read", "compact", "restart", "change_voters", "message"}


def test_live_servers_with_slow_disks_answer_like_stepped_ones():
    system = PipeSystem([build()]).with_settings({"slow_disk": True, "outsiders": 1})

    seen = compare_runs(system, runs=8, events=400)

    assert seen.keys() >= {"timeout", "write", "message"}


class Cluster:
    """Live servers that s1 leads. `run` does all work, and delivers all messages whose receiver is not `cut`."""

    def __init__(self, *flags, **settings):
        self.nodes = PipeSystem([build(), *flags]).with_settings(settings).live()
        self.states, self.flight, self.sent, self.cut = dict(self.nodes.begin(0)), [], [], set()
        self.run("timeout")

    def give(self, event, actor="s1"):
        (step,) = self.nodes.take([(0, actor, event, "")])
        if step is not None:
            self.states[actor] = step.state
            self.flight += [(send.target, Deliver(actor, send.message)) for send in step.sends]
            self.sent += [(send.target, send.message) for send in step.sends]
        return step

    def run(self, kind, number=0):
        self.give(Local(kind, number))
        for _ in range(200):
            if any(self.give(Local(work), actor) for work in ("write", "apply") for actor in self.states):
                continue
            if not self.flight:
                return
            target, event = self.flight.pop(0)
            if target not in self.cut:
                self.give(event, target)
        pytest.fail("the messages do not end")

    def count(self, target, kind):
        return sum(sent[0] == target and sent[1]["type"] == kind for sent in self.sent)


def test_a_server_that_sends_early_stores_entries_before_their_commit_index():
    servers = Cluster("-send-early")
    servers.cut = {"s3"}
    servers.run("command", 5)
    servers.cut = set()
    servers.run("heartbeat")

    restarted = servers.give(Local("restart"), "s3")

    assert (restarted.state["commit"], len(restarted.state["log"])) == (2, 2)


@pytest.mark.parametrize(("size", "most"), [(4096, 3), (1, 1)])
def test_a_tiny_message_has_one_entry(size, most):
    servers = Cluster(max_size_per_msg=size, max_committed_size_per_ready=max(size, 9))
    servers.cut = {"s3"}
    for number in range(3):
        servers.run("command", number)

    servers.cut = set()
    servers.run("heartbeat")

    assert max(len(message.get("entries", ())) for _, message in servers.sent) == most
    assert servers.states["s3"]["data"] == [0, 1, 2]


@pytest.mark.parametrize(
    ("settings", "taken", "sent"),
    [
        ({}, 3, 6),
        ({"max_inflight_msgs": 1}, 3, 2),
        ({"max_inflight_bytes": 2}, 3, 4),
        ({"max_uncommitted_entries_size": 1}, 1, 2),
    ],
)
def test_a_leader_without_responses_keeps_to_its_limits(settings, taken, sent):
    servers = Cluster(**settings)

    steps = [servers.give(Local("command", number)) for number in range(3)]

    assert (len([step for step in steps if step]), len(servers.flight)) == (taken, sent)


def test_a_leader_only_probes_a_peer_that_is_unreachable():
    servers = Cluster()
    servers.run("unreachable", 2)

    for number in range(3):
        servers.give(Local("command", number))

    assert sorted(target for target, _ in servers.flight) == ["s2", "s2", "s2", "s3"]


def test_a_lost_snapshot_is_reported_once_and_sent_again():
    servers = Cluster(awaits_snapshots=True)
    servers.cut = {"s3"}
    for kind, number in ("command", 5), ("compact", 0), ("unreachable", 2), ("command", 6):
        servers.run(kind, number)
    assert servers.count("s3", "InstallSnapshot") == 1

    reports = [servers.give(Local("snapshot_failed", 2)) for _ in range(2)]
    servers.cut = set()
    servers.run("heartbeat")

    assert [report is not None for report in reports] == [True, False]
    assert (servers.count("s3", "InstallSnapshot"), servers.states["s3"]["data"]) == (2, [5, 6])


@pytest.mark.parametrize("awaits", [False, True])
def test_a_server_that_is_added_behind_the_snapshot_catches_up(awaits):
    servers = Cluster(awaits_snapshots=awaits)

    for kind, number in ("remove", 2), ("command", 5), ("compact", 0), ("add", 2), ("heartbeat", 0):
        servers.run(kind, number)

    assert (servers.states["s3"]["data"], servers.states["s3"]["members"]) == ([5], ["s1", "s2", "s3"])


def test_a_joint_change_replaces_several_voters():
    servers = Cluster("-servers=4")

    servers.run("change_voters", 0b0011)

    leader = servers.states["s1"]
    assert [command for _, command in leader["log"]] == ["", "Joint RemoveNode s3 RemoveNode s4", "LeaveJoint"]
    assert (leader["members"], leader["outgoing_voters"]) == (["s1", "s2"], None)


@pytest.mark.parametrize(("flags", "outgoing"), [([], None), (["-unaided"], ["s1", "s2", "s3", "s4"])])
def test_the_library_alone_stays_joint_after_a_transfer_that_failed(flags, outgoing):
    servers = Cluster("-servers=4", *flags)
    servers.cut = {"s2"}
    servers.give(Local("change_voters", 0b0111))
    servers.run("transfer", 1)

    servers.cut = set()
    for kind in "expire_transfer", "heartbeat", "heartbeat":
        servers.run(kind)

    assert servers.states["s1"]["outgoing_voters"] == outgoing


@pytest.mark.parametrize(("flags", "term"), [([], 2), (["-unaided"], 1)])
def test_the_library_alone_never_tells_a_leader_the_later_term_of_a_learner(flags, term):
    servers = Cluster(*flags)
    servers.cut = {"s2"}
    servers.run("demote", 2)
    servers.give(Local("timeout"), "s2")  # it has not heard that s3 is a learner
    servers.give(dict(servers.flight)["s3"], "s3")
    servers.flight = []

    servers.run("heartbeat")

    assert (servers.states["s3"]["term"], servers.states["s1"]["term"]) == (2, term)


def test_a_slow_follower_acknowledges_an_entry_when_it_is_written():
    servers = Cluster(slow_disk=True)
    servers.give(Local("command", 5))

    received = servers.give(dict(servers.flight)["s2"], "s2")
    written = servers.give(Local("write"), "s2")

    assert (received.state["log"][-1], received.sends) == ([1, "5"], ())
    assert [send.message["type"] for send in written.sends] == ["AppendEntriesResponse"]


def test_a_restart_loses_what_waits_for_a_slow_disk():
    servers = Cluster(slow_disk=True)
    servers.give(Local("command", 5))

    restarted = servers.give(Local("restart"))

    assert (len(restarted.state["log"]), servers.give(Local("write"))) == (1, None)


def test_a_snapshot_outlives_a_commit_index_that_was_not_written():
    servers = Cluster("-servers=1", slow_disk=True)
    for kind in "command", "write", "apply", "compact":
        servers.give(Local(kind, 0))

    restarted = servers.give(Local("restart"))

    assert (restarted.state["commit"], restarted.state["data"]) == (2, [0])


def test_a_leader_that_checks_its_quorum_steps_down_without_one():
    servers = Cluster(check_quorum=True)
    servers.cut = {"s2", "s3"}

    for _ in range(2):
        servers.run("expire_quorum")

    assert servers.states["s1"]["role"] == "Follower"


def test_a_follower_ignores_candidates_until_its_leader_has_expired():
    servers = Cluster(check_quorum=True)
    servers.give(Local("timeout"), "s2")
    request = dict(servers.flight)["s3"]

    steps = [servers.give(event, "s3") for event in (request, Local("expire_leader"), request)]

    assert [step.state["vote"] for step in steps] == ["s1", "s1", "s2"]


@pytest.mark.parametrize(("name", "verdict"), [("raft", "pass"), ("unaided", "fail")])
def test_the_library_alone_applies_a_waiting_change_on_top_of_a_snapshot(name, verdict):
    file = FOLDER / "learners" / "waiting_change_undoes_no_snapshot.scenario"

    (result,) = run_file(file, system=f"examples.etcd_raft.adapter:{name}").instances

    assert result.verdict == verdict


@pytest.mark.parametrize(
    ("name", "verdict"),
    [
        ("reads/candidate_within_a_lease", "pass"),
        ("reads/read_after_a_transfer", "fail"),
        ("reads/late_refusal_within_a_lease", "fail"),
    ],
)
def test_a_lease_of_the_library_is_safe_until_a_transfer_or_a_late_refusal(name, verdict):
    (result,) = run_file(FOLDER / f"{name}.scenario", system="examples.etcd_raft.adapter:with_leases").instances

    assert result.verdict == verdict


def test_a_follower_passes_a_command_on_only_with_the_setting_forwarding():
    steps = [Cluster(forwarding=value).give(Local("command", 5), "s2") for value in (False, True)]

    assert (steps[0], [send.message["type"] for send in steps[1].sends]) == (None, ["Prop"])


def test_a_joint_change_can_keep_a_voter_as_a_learner():
    servers = Cluster(keeps_learners=True)

    servers.run("change_voters", 0b011)

    assert (servers.states["s1"]["members"], servers.states["s1"]["learners"]) == (["s1", "s2"], ["s3"])


@pytest.mark.parametrize(
    "name", ["partitions/cut_off_leader_misses_its_quorum", "elections/forgetting_the_leader_keeps_the_vote"]
)
def test_a_file_that_needs_leases_turns_the_setting_check_quorum_on(name):
    (result,) = run_file(FOLDER / f"{name}.scenario", system="examples.etcd_raft.adapter:raft").instances

    assert result.verdict == "pass"


@pytest.mark.parametrize("slow_disk", [False, True])
def test_the_countdown_agrees_with_the_timer_of_the_library(slow_disk):
    system = PipeSystem([build()], nodes=("s1", "s2", "s3")).with_settings({"slow_disk": slow_disk})
    features = ["membership", "learners", "snapshots"]
    told, asked = (RaftAdapter(system, features=features, ticks_left=one) for one in (itemgetter("ticks_left"), None))
    kinds = ["timeout", "tick", "elapse", "compact", "remove s3", "add s3", "learner s2", "add s2"]
    kinds += ["heartbeat", "write", "write", "write", "apply"] * 4

    assert compare_with_look_ahead(told, asked, kinds, seed=0, steps=500) == {True, False}


def test_the_printed_field_ticks_left_is_read():
    raft = RaftAdapter(PipeSystem([build()], nodes=("s1", "s2", "s3")))

    assert raft.stepper.is_election_pending(raft.initial("s1")) is True


def test_each_plan_ends_with_the_leaders_logs_and_members_of_its_scenario():
    compared, different = differences(f"{Path(__file__).parents[2]}/examples/etcd_raft/adapter.py:raft")

    assert different == {}
    assert compared > 300
