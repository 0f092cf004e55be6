"""A user's own scenarios on an adapted Raft."""

from __future__ import annotations

import asyncio
import inspect
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.raft.adapter.builtin import adapt as adapt_built_in
from examples import small_raft
from examples.small_raft import Server, server
from raftframe import Options
from scenarios.runner import run_file
from tests.unit.checker.raft.adapter.unusual_rafts import adapt


@pytest.fixture
def run(tmp_path):
    def result(text, system="examples.small_raft:raft"):
        path = tmp_path / "own.scenario"
        path.write_text(f"scenario: an example\nsystem: raft\n\n{text}\n", encoding="utf-8")
        return run_file(path, system=system)

    return result


def test_the_words_of_raft_work(run):
    (instance,) = run(
        "elect s1\nclient c1 write to leader as x => ok\nexchange\n"
        "expect followers.log contains x and s2.voted_for == s1 and s2.ticks == 0\n"
        "crash leader\neventually one leader\nexpect leader has x\nshow leader log"
    ).instances

    assert instance.ok, instance.failures[0]
    assert instance.shown == ("s2 log 1:1 0",)
    assert any(step.logs for step in instance.trace.steps)


@pytest.mark.parametrize(
    ("line", "label"),
    [
        ("expect s2 has x", "s2 lacks the entry that the scenario calls `x`"),
        ("expect s1 lacks x", "s1 has the entry that the scenario calls `x`"),
        ("expect s1 has committed x", "s1 has the entry `x` at index 1, but has committed only up to 0"),
        (
            "exchange s2 s3 until s2 has x",
            "the cluster is quiescent, and s2 lacks the entry that the scenario calls `x`",
        ),
        ("client c1 write to s2", "s2 takes no command: it is follower"),
        ("resend RequestVote s2 -> s3", "no message matches `RequestVote s2 -> s3` on a link that works"),
    ],
)
def test_a_line_that_does_not_hold_says_why(run, line, label):
    (instance,) = run(f"elect s1\nclient c1 write to s1 as x\n{line}").instances

    assert [failure.diagnostic.label for failure in instance.failures] == [label]


def test_an_unknown_name_behind_has_is_an_error(run):
    (error,) = run("elect s1\nclient c1 write as first\nexpect s1 lacks frist").errors

    assert error.message == "no client statement is named `frist`"


def test_a_search_from_a_scenario_finds_the_damage_and_marks_its_cause(run):
    text = (
        "elect s1\nisolate s1\nclient c1 write to s1\nelect s2\nclient c1 write to s2 => ok\nrestart s1\n"
        "partition s2 | s1 s3\nexplore\n  vary deliver, timeout s1, client write\n  limit timeouts 2"
    )

    (careless,), (correct,) = (run(text, f"examples.small_raft:{name}").instances for name in ("careless", "raft"))

    assert correct.verdict == "pass"
    assert careless.failures[0].check == "leader_completeness"
    reasons = [departure.differences[0].here for departure in careless.trace.departures.values()]
    assert reasons == ["s3 voted for a candidate with an older log (§5.4.1)"]


@pytest.mark.parametrize("target", ["", "to s1"])
def test_a_command_waits_until_a_transfer_is_given_up(run, target):
    text = f"elect s1\nexchange\ntransfer s1 -> s3\nisolate s3\nclient c1 write {target} as x => ok"

    (instance,) = run(text, "checker.raft.adapter.builtin:raft").instances

    assert instance.verdict == "pass", instance.failures[0]


class OwnHeartbeats(Server):
    def replicate(self):
        super().replicate()
        self.tell(self.peers[0], "heartbeat")

    def on_heartbeat(self, sender):
        self.tell(sender, "heartbeat_response")

    def on_heartbeat_response(self, sender):
        pass


class StaysCandidate(Server):
    def on_append(self, sender, **fields):
        role = self.role
        super().on_append(sender, **fields)
        self.role = role if role == "candidate" else self.role


own_heartbeats, stays_candidate = adapt(OwnHeartbeats), adapt(StaysCandidate)


def test_a_pattern_for_heartbeats_selects_only_the_raft_s_own_type(run):
    text = "elect s1\ndrop Heartbeat\nsettle s2\nexpect HeartbeatResponse is not in-flight\n"

    (instance,) = run(f"{text}expect AppendEntriesResponse is in-flight", f"{__name__}:own_heartbeats").instances

    assert instance.verdict == "pass", instance.failures[0]


def test_a_client_finds_a_leader_that_only_a_majority_follows(run):
    text = "campaign s3\nelect s1 by s2\nclient c1 write as x => ok"

    (instance,) = run(text, f"{__name__}:stays_candidate").instances

    assert instance.verdict == "pass", instance.failures[0]


every_order = adapt_built_in(Options(membership=True, transfer=True, progress=True))


@pytest.mark.parametrize(
    ("kind", "line"),
    [
        ("transfer to s2", "transfer s1 -> s2"),
        ("learner s2", "reconfigure learner s2 to s1"),
        ("voters s1", "reconfigure add s1 remove s2 s3 joint auto to s1"),
        ("unreachable s2", "unreachable s1 -> s2"),
        ("snapshot_failed s2", "snapshot_failed s1 -> s2"),
    ],
)
def test_the_line_for_an_order_gives_that_order(run, kind, line):
    results = [
        run(f"elect s1\nexchange\n{text}", f"{__name__}:every_order").instances[0]
        for text in (f'event "{kind}" s1', line)
    ]

    assert [(one.verdict, str(one.replayable_events[-1])) for one in results] == [("pass", line)] * 2


class AwaitsItsLog(Server):
    """A client's call returns when its entry is committed. A read is an entry too."""

    async def write(self, command):
        if self.role != "leader":
            return False
        self.propose(command)
        entry, index = self.log[-1], len(self.log)
        self.calls[index] = asyncio.get_running_loop().create_future()
        await self.calls[index]
        return self.log[index - 1] == entry

    async def read(self, number):
        earlier = self.writes()
        return {"read": number, "value": earlier[-1]} if await self.write(["read", number]) else None

    def writes(self):
        return [None, *(command for _, command in self.log if isinstance(command, int))]

    def receive(self, sender, message):
        super().receive(sender, message)
        for index in [index for index in self.calls if index <= self.commit]:
            self.calls.pop(index).set_result(None)


class ReadsItsFirstWrite(AwaitsItsLog):
    def writes(self):
        return super().writes()[:2]


def with_returned_answers(program):
    def make(names, name, node):
        one = program(name, names, node.send)
        one.calls = {}
        return one

    def cluster(names):
        events = {"tick": program.tick, "command": program.write, "read": program.read}
        return ObjectSystem(names, partial(make, names), program.receive, events=events)

    options = {"features": ["reads"], "reply": lambda _number, result: result is True}
    return RaftAdapter(cluster, server=server, trial=program is AwaitsItsLog, **options)


returning, returning_stale = map(with_returned_answers, (AwaitsItsLog, ReadsItsFirstWrite))


@pytest.mark.parametrize(("name", "checks"), [("returning", []), ("returning_stale", ["linearizable"])])
def test_a_read_may_return_its_answer(run, name, checks):
    lines = "elect s1\nclient c1 write to s1 => ok\nclient c1 write to s1 => ok\nclient c2 read to s1 as r\nexchange"

    (instance,) = run(f"{lines}\nexpect r is ok", system=f"{__name__}:{name}").instances

    assert [failure.check for failure in instance.failures] == checks


def test_only_a_file_of_the_user_is_told_that_a_message_can_never_match(tmp_path):
    (tmp_path / "own.scenario").write_text("scenario: own\n\nwhen PreVote s2 -> s3 is sent\n  settle\n")
    parts = map(inspect.getsource, (small_raft, AwaitsItsLog, with_returned_answers))
    ending = "import asyncio\nfrom functools import partial\nraft = with_returned_answers(AwaitsItsLog)"
    (tmp_path / "plain.py").write_text("\n".join((*parts, ending)))
    command = Path(sys.executable).with_name("raftframe"), "run", "--system=plain.py:raft"

    outputs = [
        subprocess.run([*command, file], cwd=tmp_path, capture_output=True, text=True, check=False).stdout
        for file in ("portable/reads/late_refusal_within_a_lease", "own.scenario")
    ]

    assert ["can never match" in output for output in outputs] == [False, True]
