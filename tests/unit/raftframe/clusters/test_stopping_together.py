"""With scope "all", nobody acts on what a pause point is before: not even a server that gets there at the same time."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator

import pytest

from raftframe.clusters.gates import Gates
from raftframe.clusters.pause_points import AtMessage, OnTimer, PauseTrigger
from raftframe.clusters.pausing import PausingCluster
from raftframe.comms.memory import MessagePattern, MessageStage
from raftframe.effects import Timer
from raftframe.messages import AppendEntries, Message, RequestVote

from .support import PATIENCE_S, elect, still_cluster


@pytest.fixture
def switching_often() -> Iterator[None]:
    """Threads take turns every 10 microseconds, not every 5 milliseconds."""
    before = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    yield
    sys.setswitchinterval(before)


def has_entries(message: Message) -> bool:
    """Check whether followers store something because of *message*."""
    return isinstance(message, AppendEntries) and bool(message.entries)


def followers_that_acted(cluster: PausingCluster, serial: int) -> int:
    """Submit a command, pause before AppendEntries is handled, and count the followers that have stored it."""
    cluster.settle(timeout_s=PATIENCE_S)
    point = cluster.pause_on(AtMessage(MessageStage.BEFORE_HANDLING, has_entries), scope="all")
    asked = cluster.submit("s1", "x", client="c", serial=serial)
    point.wait(PATIENCE_S)
    stored = sum(cluster.state(name).log.last_index == serial for name in ("s2", "s3"))
    assert cluster.state("s1").log.last_index == serial
    cluster.resume_all()
    asked.result(PATIENCE_S)
    return stored


@pytest.mark.parametrize("rounds", [100, 1000])
@pytest.mark.usefixtures("switching_often")
def test_no_follower_handles_the_message_that_everybody_is_stopped_before(rounds: int) -> None:
    """The leader sends it to both, and both may get to the point at the same time."""
    with still_cluster() as cluster:
        elect(cluster, "s1")
        assert [followers_that_acted(cluster, serial) for serial in range(1, rounds + 1)] == [0] * rounds


def late(method: Callable[..., None]) -> Callable[..., None]:
    """Return *method* with a pause of 2 ms before and after it, in which other threads run."""

    def slow(*args: object) -> None:
        time.sleep(0.002)
        method(*args)
        time.sleep(0.002)

    return slow


@pytest.fixture
def slow_gates(monkeypatch: pytest.MonkeyPatch) -> None:
    """Between any two steps of pausing there is time for the other servers to go on."""
    monkeypatch.setattr(Gates, "close_at", late(Gates.close_at))
    monkeypatch.setattr(Gates, "disarm", late(Gates.disarm))


@pytest.mark.usefixtures("slow_gates")
def test_no_follower_slips_through_while_the_gates_are_being_closed() -> None:
    """The race that is rare in the test above, made certain."""
    with still_cluster() as cluster:
        elect(cluster, "s1")
        assert [followers_that_acted(cluster, serial) for serial in range(1, 11)] == [0] * 10


@pytest.mark.usefixtures("slow_gates")
@pytest.mark.parametrize(
    "where", [OnTimer(Timer.ELECTION), AtMessage(MessageStage.BEFORE_SENDING, MessagePattern(RequestVote))], ids=str
)
def test_servers_whose_timers_fire_together_stop_together(where: PauseTrigger) -> None:
    """Before the first timeout is handled no server is a candidate; before the first vote request leaves, none has."""
    with still_cluster() as cluster:
        for _ in range(10):
            term = max(cluster.state(name).term for name in cluster.names)
            point = cluster.pause_on(where, scope="all")
            for name in cluster.names:
                cluster.fire(name, Timer.ELECTION)
            point.wait(PATIENCE_S)

            if isinstance(where, OnTimer):
                assert max(cluster.state(name).term for name in cluster.names) == term
            assert not cluster.network.wire()
            assert not any(cluster.inbox(name) for name in cluster.names)
            cluster.resume_all()
            cluster.settle(timeout_s=PATIENCE_S)
