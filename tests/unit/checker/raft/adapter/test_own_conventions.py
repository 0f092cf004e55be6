"""An adapter keeps its own names, sizes and habits, as far as they contradict no demand."""

from functools import partial

import pytest
from click.testing import CliRunner

from checker import AdapterError, Local, ObjectSystem, RaftAdapter
from examples.small_raft import Server, cluster, server
from scenarios.cli import raftframe

COMMANDS = "clients/only_a_leader_takes_commands"


class Unguarded(Server):
    def propose(self, command):
        self.log.append([self.term, command])
        self.save()


unguarded = partial(RaftAdapter, partial(cluster, program=Unguarded), server=server)
strict, denied = unguarded(), unguarded(habits=["unguarded_commands"])


@pytest.mark.parametrize(("name", "exit_code", "text"), [("strict", 1, "1 failed"), ("denied", 3, "1 skipped")])
def test_a_follower_that_appends_a_command_fails_unless_that_is_a_habit(name, exit_code, text):
    result = CliRunner().invoke(raftframe, ["run", f"portable/{COMMANDS}", "--system", f"{__name__}:{name}"])

    assert (result.exit_code, text in result.output) == (exit_code, True), result.output


class OwnNames(Server):
    executed = 7


def test_an_attribute_that_the_adapter_does_not_return_keeps_its_meaning(result_of, tmp_path):
    (tmp_path / "own.scenario").write_text("scenario: own\n\nelect s1\nexpect s1.executed == 7\n")
    raft = RaftAdapter(partial(cluster, program=OwnNames), server=server)

    assert result_of(raft, f"{tmp_path.name}/own", tmp_path.parent).verdict == "pass"


@pytest.mark.parametrize("asked", [{}, {"server": lambda s: {**server(s), "executed": 7}}])
def test_a_field_that_is_given_counts_without_its_feature(asked):
    with pytest.raises(AdapterError, match="executed = 7"):
        RaftAdapter(partial(cluster, program=OwnNames), **asked).validate()


class FivePorts(Server):
    def __init__(self, name, *arguments):
        super().__init__(name, *arguments)
        self.port = range(7000, 7005)[int(name[1:]) - 1]


@pytest.mark.parametrize("make", [partial(cluster, program=FivePorts), lambda names: cluster(names[:5])])
def test_a_large_cluster_that_the_adapter_cannot_make_is_skipped(make, result_of):
    result = result_of(RaftAdapter(make, server=server), "elections/nine_servers")

    assert (result.verdict, result.reason.partition(",")[0]) == ("skip", "it needs 9 servers")


def test_an_event_named_like_an_expiry_can_stay_the_systems_own():
    def make(names):
        events = {"tick": Server.tick, "command": Server.propose, "expire_quorum": Server.tick}
        return ObjectSystem(names, lambda name, node: Server(name, names, node.send), Server.receive, events=events)

    raft = RaftAdapter(make, server=server, events={"expire_quorum": None})

    assert raft.step("s1", raft.initial("s1"), Local("expire_quorum")).state.ticks == 1
