"""The rules of Figure 2 judge a server only by a message that it has read."""

import asyncio
from contextlib import closing

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.model.network import PARTLY_READ
from checker.model.system import Deliver, Local, Step, as_steps
from examples import small_raft
from examples.small_raft import raft

from . import piped_raft


@pytest.mark.parametrize(("marks", "is_broken"), [((), True), ((PARTLY_READ,), False)])
def test_a_grant_after_a_short_read_may_answer_an_earlier_request(marks, is_broken):
    first = raft.step("s1", raft.initial("s1"), Local("timeout"))
    second = raft.step("s1", first.state, Local("timeout"))
    earlier, later = (Deliver("s1", step.sends[0].message) for step in (first, second))
    voter = raft.initial("s2")
    grant = raft.step("s2", voter, earlier)
    [rule] = [one for one in raft.rules if one.name == "current_term"]

    reason = rule.check("s2", voter, later, Step(grant.state, grant.sends, marks=marks))

    assert (reason is not None) == is_broken


async def receive_in_task(server, sender, message):
    await asyncio.sleep(0)
    server.receive(sender, message)


def cluster_with_tasks(names):
    return ObjectSystem(
        names,
        make=lambda name, node: small_raft.Server(name, names, node.send),
        on_message=receive_in_task,
        events={"tick": small_raft.Server.tick, "command": small_raft.Server.propose},
    )


PAUSING = {"program": piped_raft.pausing, "event loop": RaftAdapter(cluster_with_tasks, server=small_raft.server)}


def heartbeats(adapter):
    """Return a leader's first heartbeat to s2, and a later one that commits an entry."""
    states = {name: adapter.initial(name) for name in ("s1", "s3")}

    def take(name, event):
        steps = as_steps(adapter.step(name, states[name], event))
        if type(event) is Deliver and adapter is piped_raft.pausing:
            steps = as_steps(adapter.step(name, steps[0].state, Local("resume")))
        states[name] = steps[0].state
        return {send.target: Deliver(name, send.message) for send in steps[0].sends}

    first = take("s1", take("s3", take("s1", Local("timeout"))["s3"])["s1"])["s2"]
    take("s1", take("s3", take("s1", Local("command"))["s3"])["s1"])
    return first, take("s1", Local("heartbeat"))["s2"]


@pytest.mark.parametrize("is_live", [False, True], ids=["saved", "live"])
@pytest.mark.parametrize("kind", PAUSING)
def test_a_paused_server_may_commit_for_an_earlier_request(kind, is_live):
    adapter = PAUSING[kind]
    stale, current = heartbeats(adapter)
    paused = next(step for step in as_steps(adapter.step("s2", adapter.initial("s2"), current)) if not step.sends)
    [rule] = [one for one in adapter.rules if one.name == "follower_commit"]

    if is_live:
        with closing(adapter.live()) as nodes:
            paused = nodes.step(0, "s2", nodes.begin(0)["s2"], current, paused.choice)
            step = nodes.step(0, "s2", paused.state, stale, "")
    else:
        step = as_steps(adapter.step("s2", paused.state, stale))[0]

    assert (paused.state.commit, step.state.commit) == (0, 1)
    assert rule.check("s2", paused.state, stale, step) is None


@pytest.mark.parametrize("kind", PAUSING)
def test_a_server_that_was_not_paused_is_judged_by_its_message(kind):
    adapter = PAUSING[kind]
    stale, current = heartbeats(adapter)
    follower = adapter.initial("s2")
    committed = raft.step("s2", raft.initial("s2"), heartbeats(raft)[1])
    marks = as_steps(adapter.step("s2", follower, current))[0].marks
    [rule] = [one for one in adapter.rules if one.name == "follower_commit"]

    assert "beyond the leader's" in rule.check("s2", follower, stale, Step(committed.state, marks=marks))
