"""On the network `tcp`, an object is told when a connection was lost."""

from __future__ import annotations

from typing import Any

import pytest

from checker import Bounds, Full, check
from checker.objects import Node, ObjectSystem
from examples.async_lock import SERVER, LockClient, LockServer, acquire, one_holder


class Peer:
    """Sends one message on request, and remembers what it gets and whom it loses."""

    def __init__(self, name: str, node: Node) -> None:
        self.other, self.node = "b" if name == "a" else "a", node
        self.got = 0
        self.lost: list[str] = []

    def hello(self) -> None:
        self.node.send(self.other, "hello")

    def on_message(self, _sender: str, _message: Any) -> None:
        self.got += 1

    def on_disconnect(self, peer: str) -> bool:
        self.lost.append(peer)
        return False  # which means nothing here


def peers(**options: Any) -> ObjectSystem:
    return ObjectSystem(("a", "b"), make=Peer, on_message=Peer.on_message, events={"hello": Peer.hello}, **options)


def goal_is_reached(system: ObjectSystem, goal: Any, **budgets: int) -> bool:
    return check(system, goal=goal, bounds=Bounds(budgets), network="tcp").reached is not None


def test_both_ends_are_told_of_a_lost_connection() -> None:
    def both_know(nodes: Any) -> bool:
        return bool(nodes["a"].lost == ["b"] and nodes["b"].lost == ["a"])

    assert goal_is_reached(peers(on_disconnect=Peer.on_disconnect), both_know, hello=1, disconnects=1)
    assert not goal_is_reached(peers(on_disconnect=Peer.on_disconnect), both_know, hello=1)


def test_a_restart_breaks_the_connections_of_the_node() -> None:
    """Its peer is told. The new object has lost nothing."""

    def only_b_knows(nodes: Any) -> bool:
        return bool(nodes["b"].lost == ["a"] and nodes["a"].lost == [])

    report = check(
        peers(on_disconnect=Peer.on_disconnect), goal=only_b_knows, bounds=Bounds({"restarts": 1}), network="tcp"
    )

    assert report.reached is not None
    assert [step.name for step in report.reached.trace.steps] == ["restart", "deliver"]


def test_an_object_without_on_disconnect_ignores_it() -> None:
    report = check(peers(), bounds=Bounds({"hello": 1, "disconnects": 1}), network="tcp", strategy=Full())

    assert report.verdict == "pass"


@pytest.mark.parametrize("on_disconnect", [None, lambda _node, _peer: None])
def test_streams_are_told_as_well(on_disconnect: Any) -> None:
    system = ObjectSystem(
        (SERVER, "ann", "bob"),
        make=lambda name, _node: LockServer().start() if name == SERVER else LockClient(),
        events={"acquire": acquire},
        on_disconnect=on_disconnect,
    )
    report = check(system, properties=[one_holder], bounds=Bounds({"acquire": 2, "disconnects": 1}), network="tcp")

    assert [failure.reason for failure in report.violations] == ["ann and bob hold the lock"]
