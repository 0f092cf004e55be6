"""A server can tell how far its election timer has run. Firing the timer ahead is the slow twin."""

import pytest

from checker import RaftAdapter, UsageError
from checker.model.lanes import shared_nodes
from checker.model.preemption import HELD
from checker.model.system import Local
from checker.objects.steps.driver import NodeDriver
from checker.raft.features import PASS_TIME
from checker.runs.run import Run
from examples import small_raft, threaded_raft

from .look_ahead import compare_with_look_ahead


def adapt(ticks_left):
    return RaftAdapter(small_raft.cluster, server=small_raft.server, ticks_left=ticks_left)


@pytest.fixture
def handled(monkeypatch):
    events, handle = [], NodeDriver.handle
    monkeypatch.setattr(NodeDriver, "handle", lambda *given: events.append(given[2]) or handle(*given))
    return events


def test_a_countdown_gives_the_steps_of_looking_ahead():
    system = small_raft.cluster(("s1", "s2", "s3"))
    told, asked = (
        RaftAdapter(system, server=small_raft.server, ticks_left=one) for one in (small_raft.ticks_left, None)
    )
    kinds = ["timeout", "heartbeat", "heartbeat", "expire", "restart"]

    assert compare_with_look_ahead(told, asked, kinds, seed=1, steps=60) == {True, False}


@pytest.mark.parametrize("kind", ["expire", PASS_TIME])
def test_a_live_server_with_a_countdown_takes_each_tick_once(kind, handled):
    raft = adapt(small_raft.ticks_left)
    raft.validate()
    assert raft.probes.ticker
    assert raft.probes.facts.patience
    run = Run.of(raft)
    handled.clear()

    assert run.fire(0, kind)

    assert len(handled) == run.states[0].ticks == small_raft.ELECTION_TICKS - 1
    run.nodes.close()


@pytest.mark.parametrize(
    ("ticks_left", "error"),
    [
        (lambda s: small_raft.ticks_left(s) - 1, r"returned \d+, but the follower s2 campaigns after \d+ more"),
        (lambda _: small_raft.ELECTION_TICKS, r"returned \d+, but the follower s2 campaigns after \d+ more"),
        (lambda _: 0.5, "returned 0.5; return a whole number"),
        (lambda s: s.tick_count, "raised AttributeError"),
    ],
)
def test_validation_refuses_a_wrong_countdown(ticks_left, error):
    with pytest.raises(UsageError, match=f"ticks_left= {error}"):
        adapt(ticks_left).validate()


def test_no_timer_is_tried_while_the_thread_of_the_election_timer_is_held(handled):
    raft = threaded_raft.raft
    assert raft.probes.facts.election_timer == "Server.stand"
    held = next(step for step in raft.step("s1", raft.initial("s1"), Local("timeout")) if HELD in step.choice)
    nodes = shared_nodes(raft)
    server = nodes.step(0, "s1", nodes.begin(0)["s1"], Local("timeout"), held.choice).state
    handled.clear()

    assert (nodes.step(0, "s1", server, Local("timeout"), ""), handled) == (None, [])
    nodes.close()
