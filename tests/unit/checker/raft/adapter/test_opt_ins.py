"""An adapter of an earlier release meets no new demand unless it opts in."""

import sys
from functools import partial

import pytest
from click.testing import CliRunner

from checker import AdapterError, Local, ObjectSystem, PipeSystem, RaftAdapter
from examples.small_raft import Server, cluster, server
from scenarios.cli import raftframe
from scenarios.raft.adapter.portable import FOLDER

COMMANDS = "clients/only_a_leader_takes_commands"


class Unguarded(Server):
    def propose(self, command):
        self.log.append([self.term, command])
        self.save()


unguarded = partial(RaftAdapter, partial(cluster, program=Unguarded), server=server)
off, on, denied = unguarded(), unguarded(features=["guarded_commands"]), unguarded(habits=["unguarded_commands"])


@pytest.mark.parametrize(("name", "exit_code", "notices"), [("off", 0, 1), ("on", 1, 0), ("denied", 0, 0)])
def test_an_opt_in_check_that_is_off_warns_and_says_how_to_turn_it_on(name, exit_code, notices):
    result = CliRunner().invoke(raftframe, ["run", f"portable/{COMMANDS}", "--system", f"{__name__}:{name}"])

    assert (result.exit_code, "1 passed" in result.output) == (exit_code, False)
    assert result.output.count("with features=['guarded_commands'], this is a failure") == notices
    assert result.output.count("edition: none") == (name != "denied")


def test_a_scenario_of_the_user_fails_without_the_opt_in(result_of, tmp_path):
    text = (FOLDER / f"{COMMANDS}.scenario").read_text(encoding="utf-8").partition("use ")[0]
    (tmp_path / "own.scenario").write_text(f"{text}expect not s2 takes commands\n", encoding="utf-8")

    assert result_of(off, f"{tmp_path.name}/own", tmp_path.parent).verdict == "fail"


def test_an_opt_in_and_the_habit_against_it_are_refused():
    with pytest.raises(AdapterError, match="contradicts the feature 'guarded_commands'"):
        unguarded(features=["guarded_commands"], habits=["unguarded_commands"])


class OwnNames(Server):
    executed, outgoing_voters = 7, 2


@pytest.mark.parametrize("read", [None, lambda state: state])
def test_an_attribute_named_like_the_field_of_a_feature_keeps_its_meaning(read, result_of, tmp_path):
    (tmp_path / "own.scenario").write_text("scenario: own\nsystem: raft\n\nelect s1\nexpect s1.executed == 7\n")
    raft = RaftAdapter(partial(cluster, program=OwnNames), server=read)

    assert result_of(raft, f"{tmp_path.name}/own", tmp_path.parent).verdict == "pass"


@pytest.mark.parametrize("asked", [{"features": ["sessions"]}, {"server": lambda s: {**server(s), "executed": 7}}])
def test_the_field_of_a_feature_is_read_if_the_adapter_asks_for_it(asked):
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


COUNTS_UNSEEN = """
import json, sys
events = [{"name": "timeout"}, {"name": "heartbeat"}, {"name": "command", "numbered": True}]
print(json.dumps({"nodes": ["a"], "partial": True, "events": events}), flush=True)
for line in sys.stdin:
    term = line.count("timeout") // 250
    state = {"role": "candidate" if term else "follower", "term": term, "commit": 0, "log": []}
    print(json.dumps({"state": state}), flush=True)
"""


def test_a_program_of_version_1_may_count_hundreds_of_timeouts_without_showing_them():
    raft = RaftAdapter(PipeSystem([sys.executable, "-S", "-c", COUNTS_UNSEEN], timeout_s=120))

    assert raft.step("s1", raft.initial("s1"), Local("timeout")).state.role == "candidate"
