"""A Raft is not stuck while one of its followers only waits for a timer."""

import asyncio
from contextlib import closing

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.raft.simulation.adapted import AdapterGuide
from checker.raft.simulation.fair import FairScheduler
from checker.raft.simulation.plans.control import StepAbandoned
from checker.raft.simulation.timing import TimeCheck
from checker.runs.run import Run
from checker.simulation.guide import Inconclusive
from checker.simulation.recovery import FaultEnding
from examples import small_raft


class BacksOff(small_raft.Server):
    """After an error, it stores no entry until it has slept."""

    timer, sleeps_s = None, ()

    async def start(self):
        self.wait()
        return self

    def wait(self):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(0.2 if self.role == "leader" else 1, self.expire)

    def expire(self):
        self.ticks = small_raft.ELECTION_TICKS
        self.tick()
        self.wait()

    def sleep(self, sleeps_s):
        self.sleeps_s = sleeps_s
        if sleeps_s:
            asyncio.get_running_loop().call_later(sleeps_s[0], self.sleep, sleeps_s[1:])

    def receive(self, sender, message):
        if not (self.sleeps_s and message.get("entries")):
            super().receive(sender, message)
        if self.role != "candidate":
            self.wait()


def problem_after(sleeps_s):
    def cluster(names):
        events = {"command": BacksOff.propose, "error": lambda server: server.sleep(sleeps_s)}
        return ObjectSystem(
            names, lambda name, node: BacksOff(name, names, node.send).start(), BacksOff.receive, events=events
        )

    raft = RaftAdapter(cluster, server=small_raft.server, without=["split_votes"])
    run = Run.of(raft)
    with closing(run.nodes):
        assert run.fire(0, "timeout") and run.settle(100) and run.fire(2, "error")
        return AdapterGuide(raft).recovery_problem(run, FaultEnding(True, None, 0))


@pytest.mark.parametrize("sleeps_s", [(0.5,), (10,), (10, 10, 10, 10)])
def test_recovery_waits_for_a_follower_that_sleeps(sleeps_s):
    assert problem_after(sleeps_s) is None


@pytest.mark.parametrize("sleeps_s", [(1000,), (3,) * 100])
def test_a_follower_that_does_not_wake_in_time_is_stuck(sleeps_s):
    assert problem_after(sleeps_s).about["waiting"] == "s3"


def test_a_check_has_no_result_if_no_time_can_pass_while_a_follower_sleeps(monkeypatch):
    def flood(*_given):
        raise StepAbandoned

    monkeypatch.setattr(TimeCheck, "_wait", flood)

    with pytest.raises(Inconclusive):
        problem_after((10,))


class RetriesAnOldCall(small_raft.Server):
    """Its election timer waits while it repeats an RPC to s1, as that of a deposed leader may."""

    retries = 0

    def tick(self):
        if not self.retries:
            super().tick()

    def fail_call(self):
        if not self.retries:
            return False
        self.retries -= 1
        return self.tell("s1", "vote_reply", grant=False)


def unmet_demand(retries):
    def cluster(names, kind=RetriesAnOldCall):
        events = {"tick": kind.tick, "command": kind.propose, "fail_call": kind.fail_call}
        events["call"] = lambda server: setattr(server, "retries", retries)
        events["give_up"] = lambda server: setattr(server, "retries", 0)
        return ObjectSystem(names, lambda name, node: kind(name, names, node.send), kind.receive, events=events)

    raft = RaftAdapter(cluster, server=small_raft.server, without=["split_votes"])
    run = Run.of(raft)
    with closing(run.nodes):
        assert run.fire(1, "timeout") and run.settle(100) and run.fire(2, "call")
        stuck = AdapterGuide(raft).recovery_problem(run, FaultEnding(True, 0, 0))
    return stuck and stuck.demand


@pytest.mark.parametrize(("retries", "demand"), [(20, None), (10**6, "campaign")])
def test_a_voter_may_finish_its_retries_before_it_campaigns(retries, demand):
    assert unmet_demand(retries) == demand


def test_a_campaign_between_two_attempts_counts(monkeypatch):
    def campaign_and_retry_again(fair):
        fair.run.fire(2, "give_up")
        for server in 2, 1:
            fair._campaign([server])
        return fair.run.fire(2, "call")

    monkeypatch.setattr(FairScheduler, "give_up_calls", campaign_and_retry_again)

    assert unmet_demand(10**6) is None
