"""Validation and scenarios accept ordinary code, and a mismatch shows both values."""

import asyncio
import json
import os
import sys
import time
from pathlib import Path

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.model.forward import FORWARD
from checker.objects.memory.messages import pack
from checker.objects.memory.paths import contents
from checker.raft.adapter.commands import equal_after_json
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.fault_free import first_leader
from checker.raft.adapter.ordinary import is_refusal
from examples.small_raft import Server, cluster, server
from tests.unit.checker.raft.adapter import calling_rafts, ordinary_rafts


def adapt(program, view=server):
    return RaftAdapter(lambda names: cluster(names, program), server=view)


class Greeting(Server):
    known = frozenset()

    def __init__(self, *arguments):
        super().__init__(*arguments)
        for peer in self.peers:
            self.send(peer, {"type": "hello"})

    def receive(self, sender, message):
        if message["type"] == "hello":
            self.known |= {sender}
        elif len(self.known) == len(self.peers):
            super().receive(sender, message)


class SilentAfterStart(Server):
    has_waited = False

    def tick(self):
        super().tick()
        self.has_waited |= self.role != "follower"

    def on_request_vote(self, sender, index, log_term):
        if self.has_waited:
            super().on_request_vote(sender, index, log_term)


class TupleCommands(Server):
    def propose(self, command):
        super().propose(("put", {"key": ("k", command)}))


class NumberedKeys(Server):
    def propose(self, command):
        super().propose({7: command})


class ReadsTheClock(Server):
    due = 0.0

    def tick(self):
        if time.monotonic() >= self.due:
            self.due = time.monotonic() + 0.05
            super().tick()


@pytest.mark.parametrize(
    ("program", "file"),
    [
        (Greeting, "elections/first_election"),
        (SilentAfterStart, "elections/first_election"),
        (TupleCommands, "persistence/acknowledged_entry_survives"),
        (ordinary_rafts.NamedTupleCommands, "persistence/acknowledged_entry_survives"),
        (ReadsTheClock, "elections/first_election"),
        (ordinary_rafts.HasDeadlines, "elections/heartbeat_restarts_the_timer"),
        (ordinary_rafts.HasLongDeadlines, "elections/heartbeat_restarts_the_timer"),
        (ordinary_rafts.PacesHeartbeatsByTheClock, "elections/first_election"),
        (ordinary_rafts.WaitsAfterItsStart, "persistence/candidate_restarts"),
        (ordinary_rafts.GreetsUntilAnswered, "persistence/whole_cluster_restarts"),
        (ordinary_rafts.GreetsFromItsStart, "elections/two_servers_need_both_votes"),
        (ordinary_rafts.RejectsInTheCandidatesTerm, "elections/first_election"),
        (ordinary_rafts.AsksAgain, "elections/split_vote"),
    ],
)
def test_a_correct_raft_passes(result_of, program, file):
    assert result_of(adapt(program), file).verdict == "pass"


def test_a_raft_that_retries_its_calls_passes(result_of):
    raft = calling_rafts.adapt(ordinary_rafts.RetriesCalls)

    assert result_of(raft, "elections/candidate_concedes").verdict == "pass"


class KeepsItsDeadline(ordinary_rafts.HasDeadlines):
    receive = Server.receive


def test_a_deadline_that_no_heartbeat_moves_still_fails(result_of):
    assert result_of(adapt(KeepsItsDeadline), "elections/heartbeat_restarts_the_timer").verdict == "fail"


class StampsItsTicks(Server):
    def tick(self):
        self.stamp = time.time()
        super().tick()


def test_no_time_passes_for_a_raft_that_counts_its_ticks():
    assert "tick" not in adapt(StampsItsTicks).system.wrappers
    assert "tick" in adapt(ReadsTheClock).system.wrappers


@pytest.mark.parametrize(
    ("program", "causes"),
    [
        (ordinary_rafts.RaisesOnReads, []),
        (ordinary_rafts.RaisesInACoroutine, []),
        (ordinary_rafts.CrashesOnReads, ["no_handler_error"]),
    ],
)
def test_only_an_exception_that_refuses_a_read_is_allowed(result_of, tmp_path, program, causes):
    (tmp_path / "t").mkdir()
    lines = "elect s1\nclient c1 write to s1 as x => ok\nclient c1 read to s2 as r\nclient c2 read to s1 => ok x\n"
    (tmp_path / "t" / "a.scenario").write_text(f"scenario: a\nsystem: raft\n\n{lines}")

    result = result_of(ordinary_rafts.with_reads(program), "t/a", tmp_path)

    assert [failure.check for failure in result.failures[:1]] == causes
    assert result.verdict == ("fail" if causes else "pass")


@pytest.mark.parametrize(
    ("error", "refuses"),
    [
        (ordinary_rafts.NotLeaderError(), True),
        (RuntimeError("s2 is not the leader"), True),
        (type("RedirectError", (Exception,), {})("s1"), True),
        (RuntimeError("the leader's log is corrupt"), False),
        (ConnectionRefusedError(), False),
        (AssertionError("not leader"), False),
    ],
)
def test_which_exceptions_are_refusals(error, refuses):
    assert is_refusal(error) == refuses


def test_a_shared_tuple_has_the_same_contents_as_its_copy():
    address = ("s1", 7000)  # a server that connects to itself has it at both ends

    assert contents([address, address]) == contents([address, (*address[:1], 7000)])


def test_a_tuple_equals_only_the_list_of_the_same_items():
    commands = [equal_after_json(pack(command)) for command in [(1, (2,)), [1, [2]], [1, (3,)]]]

    assert commands[0] == commands[1] != commands[2] != commands[0]
    assert len(set(commands)) == 2
    assert repr(commands[0]) == "(1, (2,))"


def test_an_entry_that_a_restart_changes_is_shown_with_both_values(result_of):
    result = result_of(adapt(NumberedKeys), "persistence/acknowledged_entry_survives")

    assert "{7: 0} of term 1 before, and {'7': 0} of term 1 afterwards" in result.trace.violation.reason


@pytest.mark.parametrize(
    ("program", "fields", "text"),
    [
        (Server, lambda s: {"data": s.name}, "'s1' at s1, 's2' at s2"),
        (Server, lambda s: {"log": [(term, s.name) for term, _ in s.log]}, "'s1' of term 1 at s1, and 's2' of term 1"),
    ],
)
def test_validation_names_the_cause(program, fields, text):
    with pytest.raises(AdapterError, match=text):
        adapt(program, lambda s: server(s) | fields(s)).validate()


@pytest.mark.parametrize("is_terminal", [True, False])
def test_validation_shows_its_progress_only_on_a_terminal(capsys, monkeypatch, is_terminal):
    monkeypatch.setattr(sys.stderr, "isatty", lambda: is_terminal)

    adapt(Server).validate()

    printed = capsys.readouterr().err
    assert ("validating the adapter: election (2/7)" in printed) == printed.endswith("\r\x1b[K") == is_terminal


class LogsItsHeartbeats(Server):
    """Renews a lease through its log, so the followers never catch up."""

    def tick(self):
        if self.role == "leader" and self.ticks:
            assert len(self.log) < 200, "the exchange does not end"
            self.log.append([self.term, None])
        super().tick()


def test_an_exchange_ends_although_each_heartbeat_appends_an_entry(result_of):
    assert result_of(adapt(LogsItsHeartbeats), "commit/two_servers_need_both_logs").verdict == "pass"


class Chatty(Server):
    def tick(self):
        print("tick of a server")
        super().tick()


def test_measuring_a_raft_prints_nothing(capsys):
    stepper = adapt(Chatty).stepper

    assert stepper.facts.election_timer is None and not stepper.facts.beats_in_turn
    assert capsys.readouterr().out == ""


class SavesNothing(Server):
    def save(self):
        pass


class SyncsNoFolder(Server):
    def save(self):
        with Path("new").open("w") as new:
            print(json.dumps([self.term, self.vote, self.log]), file=new, flush=True)
            os.fsync(new)
        Path("new").replace(self.file)


@pytest.mark.parametrize("program", [SyncsNoFolder, SavesNothing])
def test_a_lost_write_is_told_from_a_missing_one(result_of, program):
    events = {"restart": "power_failure"}
    raft = RaftAdapter(lambda names: cluster(names, program), server=server, events=events, trial=False)

    cause = result_of(raft, "persistence/vote_survives").cause

    assert cause.check == "persistence"
    assert ("fsync" in cause.violation.reason) == (program is SyncsNoFolder)


class PollsInMilliseconds(Server):
    due_ms = 0.0

    async def poll(self):
        while True:
            await asyncio.sleep(0.02)
            if 1000 * time.monotonic() >= self.due_ms:
                self.due_ms = 1000 * time.monotonic() + 50
                self.tick()

    async def propose_and_poll(self, command):
        self.propose(command)
        while self.commit < len(self.log):
            await asyncio.sleep(0.003)


def polling_cluster(names):
    async def make(name, node):
        made = PollsInMilliseconds(name, names, node.send)
        made.task = asyncio.create_task(made.poll())
        return made

    return ObjectSystem(names, make, Server.receive, events={"command": PollsInMilliseconds.propose_and_poll})


def test_time_passes_for_a_loop_that_polls_a_deadline_in_milliseconds(result_of):
    assert result_of(RaftAdapter(polling_cluster, server=server), "elections/first_election").verdict == "pass"


def test_a_leader_sends_heartbeats_while_its_clients_poll():
    cluster = first_leader(RaftAdapter(polling_cluster, server=server).stepper)

    with FORWARD:
        assert all(cluster.take("s1", event) for event in ("command", "command", "heartbeat"))


class SavesAtItsTick(Server):
    def save(self):
        if self.role != "follower":
            self.flush()

    def flush(self):
        Server.save(self)

    def expire(self):
        self.ticks = 9
        self.tick()


def test_the_smoke_test_accepts_a_follower_that_stores_only_at_its_tick():
    kind = SavesAtItsTick
    events = {"timeout": kind.expire, "heartbeat": kind.replicate, "command": kind.propose, "tick": kind.flush}

    def servers(names):
        return ObjectSystem(names, lambda name, node: kind(name, names, node.send), kind.receive, events=events)

    assert RaftAdapter(servers, server=server, servers=3).probes.trial.is_whole
