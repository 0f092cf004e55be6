"""The built-in Raft and an adapted one are read through one interface."""

import pytest

from checker import Deliver, Local, RaftAdapter
from checker.raft.adapter.builtin import NumberList, adapt
from checker.raft.adapter.views import AdaptedServer
from checker.raft.builtin.system import RaftSystem
from checker.raft.view import EventView, has_majority, reader_of
from examples.small_raft import cluster, server
from raftframe import Configuration, Options, StandardStateMap

OPTIONS = Options(transfer=True, membership=True)
RAFTS = {"built in": lambda: RaftSystem(StandardStateMap(NumberList(), OPTIONS)), "adapted": lambda: adapt(OPTIONS)}


@pytest.fixture(params=RAFTS)
def raft(request):
    return RAFTS[request.param]()


def test_a_reader_shows_an_election(raft):
    reader = reader_of(raft)

    stood = raft.step("s1", raft.initial("s1"), Local("timeout"))
    voted = raft.step("s2", raft.initial("s2"), Deliver("s1", stood.sends[0].message))

    candidate, voter = reader.server(stood.state), reader.server(voted.state)
    assert (candidate.role, candidate.term, voter.role, voter.vote) == ("candidate", 1, "follower", "s1")
    assert str(reader.message(voted.sends[0].message)) == "RequestVoteResponse term=1 grant"
    assert reader.voters(voter) == Configuration(("s1", "s2", "s3"))


def test_a_server_that_is_down_shows_its_disk(raft):
    stood = raft.step("s1", raft.initial("s1"), Local("timeout"))

    view = reader_of(raft).server(raft.step("s1", stood.state, Local("crash")).state)

    assert (view.role, view.is_up, view.term, view.vote) == ("down", False, 1, "s1")


def test_a_reader_names_features_and_events(raft):
    reader = reader_of(raft)

    assert {"transfer", "membership", "learners"} <= reader.features and "reads" not in reader.features
    assert reader.events["transfer to s2"] == EventView("transfer", ("s2",))
    assert reader.events.keys() <= {kind.name for kind in raft.local_kinds}


def test_a_system_that_is_no_raft_has_no_reader():
    assert reader_of(cluster(("s1",))) is None


def test_a_joint_configuration_needs_both_majorities():
    joint = Configuration(("s1", "s4", "s5"), ("s1", "s2", "s3"))

    assert [has_majority(some, joint) for some in ({"s1", "s2", "s3"}, {"s1", "s4"}, {"s1", "s2", "s4"})] == [
        False,
        False,
        True,
    ]


def test_a_state_that_changes_in_place_is_read_as_it_is_now():
    class Live:
        actors, local_kinds = ("a",), RaftAdapter(cluster, server=server).system.local_kinds
        initial = step = print

    reader = RaftAdapter(Live()).stepper.reader
    state = {"role": "leader", "term": 1, "commit": 0, "log": [[1, {"put": 1}]]}

    first = reader.read_server(state)
    state["commit"] = 1
    second = reader.read_server(state)
    state["log"][0][1]["put"] = 2
    third = reader.read_server(state)

    assert (first.commit, second.commit) == (0, 1) and first.log is second.log
    assert [view.log.at(1).command for view in (second, third)] == [{"put": 1}, {"put": 2}]
    assert str(reader.message({"type": "append", "entries": [[1, {}]]})) == "AppendEntries entries=1"


def test_an_adapted_server_has_the_items_of_its_state():
    assert AdaptedServer({"term": 3}, view=None)["term"] == 3
