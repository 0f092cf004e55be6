"""The recovery check waits for a backlog, and shows a loop only if the servers return to a state."""

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.raft.simulation import fair
from examples import small_raft
from scenarios.runner import run_file


class QueuesWrites(small_raft.Server):
    """A correct server. After the event `flood`, it ignores its timer and all messages until its writes are done."""

    backlog = 1_600

    def __init__(self, *given):
        super().__init__(*given)
        self.writes = 0

    def flood(self):
        self.writes = self.backlog

    def write(self):
        if not self.writes:
            return False
        self.finish_write()
        return True

    def finish_write(self):
        self.writes -= 1

    def tick(self):
        if not self.writes:
            super().tick()

    def receive(self, sender, message):
        if not self.writes:
            super().receive(sender, message)


class RetriesForEver(QueuesWrites):
    backlog = 2

    def finish_write(self):
        self.writes = 3 - self.writes


class ConcedesAndRetriesForEver(RetriesForEver):
    """The first write changes the role, so it is no part of the loop."""

    def finish_write(self):
        self.role = "follower"
        super().finish_write()


class NeverWakesUp(QueuesWrites):
    """The backlog ends, and leaves a server that is really stuck."""

    backlog, is_asleep = 100, False

    def flood(self):
        super().flood()
        self.is_asleep = True

    def tick(self):
        if not self.is_asleep:
            super().tick()


def adapt(program):
    def cluster(names):
        events = {"tick": program.tick, "command": program.propose, "flood": program.flood, "write": program.write}
        return ObjectSystem(
            names,
            lambda name, node: program(name, names, node.send),
            program.receive,
            events=events,
            unbounded=["write"],
            without=["split_votes"],  # all servers have the same election timeout
        )

    return RaftAdapter(cluster, server=small_raft.server)


queues, retries, concedes, sleeps = map(adapt, (QueuesWrites, RetriesForEver, ConcedesAndRetriesForEver, NeverWakesUp))


@pytest.fixture
def recover(tmp_path, monkeypatch):
    def recover(raft, lines="flood s1", servers=1, max_backlog=fair.MAX_BACKLOG):
        monkeypatch.setattr(fair, "MAX_BACKLOG", max_backlog)
        path = tmp_path / "backlog.scenario"
        path.write_text(f"scenario: backlog\nsystem: {__name__}:{raft}\nservers: {servers}\n\n{lines}\nrecovers\n")
        result = run_file(path)
        assert not result.errors, result.errors
        return result.instances[0]

    return recover


@pytest.mark.parametrize(("servers", "lines"), [(1, "flood s1"), (3, "elect s1\nflood s1\nflood s2\nflood s3")])
def test_a_cluster_recovers_after_its_backlog(recover, servers, lines):
    assert recover("queues", lines, servers).verdict == "pass"


def test_work_that_neither_ends_nor_repeats_gives_no_result(recover):
    result = recover("queues", max_backlog=50)

    assert (result.verdict, "has no result" in result.reason) == ("unknown", True)


def test_work_that_returns_to_a_state_is_stuck(recover):
    result = recover("retries", max_backlog=50)

    assert result.cause.check == "recovers"
    assert {step.name for step in result.trace.steps[result.trace.loop :]} == {"write"}


def test_a_step_that_changes_a_role_for_good_is_no_part_of_the_loop(recover):
    result = recover("concedes", "timeout s1\ndrop any s1 -> s2\nflood s1", servers=2, max_backlog=50)

    assert result.cause.check == "recovers"
    before, loop = result.trace.steps[: result.trace.loop], result.trace.steps[result.trace.loop :]
    assert ("write", "follower") in [(step.name, step.after["s1"]["role"]) for step in before if "s1" in step.after]
    assert {step.name for step in loop} == {"write"}


def test_a_server_that_is_stuck_after_its_backlog_is_reported(recover):
    result = recover("sleeps")

    assert "no leader is elected" in "".join(result.failure_texts())
    assert "write" not in {step.name for step in result.trace.steps[result.trace.loop :]}
