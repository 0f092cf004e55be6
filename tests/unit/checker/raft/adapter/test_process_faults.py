"""Graceful stops and the faults of streams reach an adapted Raft."""

import asyncio
import signal
import sys

import pytest

from checker import Bounds, RaftAdapter, check
from checker.model.network import PEERS_HEAR_NOTHING
from checker.model.system import Disconnected
from checker.runs.run import Run
from examples.small_raft import Server, cluster, server


class Connected(Server):
    def __init__(self, *given):
        super().__init__(*given)
        self.task = asyncio.create_task(self.connect())

    async def connect(self):
        loop = asyncio.get_running_loop()
        self.listener = await loop.create_server(asyncio.Protocol, "0.0.0.0", 7000)
        if self.name == "s1":
            await loop.create_connection(asyncio.Protocol, "s2", 7000)


class Stoppable(Server):
    def __init__(self, *given):
        super().__init__(*given)
        signal.signal(signal.SIGTERM, self.stop)

    def stop(self, *_):
        sys.exit()


class Forgetful(Stoppable):
    def stop(self, *_):
        self.file.unlink(missing_ok=True)
        sys.exit()


def raft_of(kind, **named):
    return RaftAdapter(lambda names: cluster(names, kind), server=server, **named)


@pytest.mark.parametrize(
    ("event", "choice", "resets"),
    [("restart", PEERS_HEAR_NOTHING, False), ("restart", "", True), ("crash", PEERS_HEAR_NOTHING, True)],
)
def test_only_a_server_that_restarts_at_once_leaves_connections_half_open(event, choice, resets):
    run = Run.of(raft_of(Connected, network="tcp"), live=False, network="tcp")
    run.fire(0, "start")
    run.settle(10)

    assert run.fire_outcome(1, event, choice)

    assert {type(packet.event) is Disconnected for packet in run.flight} == {resets}


@pytest.mark.parametrize(("kind", "timeouts", "verdict"), [(Stoppable, 1, "pass"), (Forgetful, 2, "fail")])
def test_a_search_stops_the_servers_gracefully(kind, timeouts, verdict):
    assert check(raft_of(kind), bounds=Bounds({"timeouts": timeouts, "graceful_stops": 1})).verdict == verdict
