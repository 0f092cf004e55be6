"""Bugs of oxidedb 0.1.0, without raftframe and without sockets. Each test passes while its bug is there."""

import threading
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from oxidedb.raft import JSONFileStorage, MemoryRaftNode, NodeState, create_raft_storage


class Cluster:
    """Real servers and threads. Timers never fire. A call works only between servers in `linked`."""

    def __init__(self, size: int) -> None:
        self.ids, self.linked = range(1, size + 1), set[int]()
        self.disks = {i: create_raft_storage() for i in self.ids}
        self.slow: dict[tuple[int, int], threading.Event] = {}  # the next response on this link waits for the event
        self.nodes = {i: self.start(i) for i in self.ids}

    def start(self, i: int) -> MemoryRaftNode:
        def rpc(method: str) -> Callable[[int, Any], Any]:
            def call(peer: int, request: Any) -> Any:
                if not {i, peer} <= self.linked:
                    return None
                response = getattr(self.nodes[peer], method)(request)
                if gate := self.slow.pop((i, peer), None):
                    gate.wait(10)
                return response

            return call

        calls = {name: rpc(name) for name in ("request_vote", "append_entries", "install_snapshot")}
        machine = SimpleNamespace(apply=lambda _: None, snapshot=lambda: b"", restore=lambda _: None)
        return MemoryRaftNode(
            i,
            [peer for peer in self.ids if peer != i],
            machine,
            election_timeout_min=10**9,
            election_timeout_max=10**9,
            heartbeat_interval=10**9,
            storage=self.disks[i],
            network_client=SimpleNamespace(**calls, shutdown=lambda: None),
            snapshot_interval=0,
        )

    def do(self, linked: set[int], action: Callable[[], Any]) -> None:
        self.linked = linked
        action()
        threading.Event().wait(0.15)

    def lead(self, i: int, linked: set[int]) -> None:
        for _ in range(3):
            self.do(linked, self.nodes[i]._start_election)  # does nothing to a leader
        assert self.nodes[i].state == NodeState.LEADER

    def write(self, i: int, linked: set[int], command: bytes) -> Any:
        self.linked = linked
        return self.nodes[i].propose(command, timeout=0.15)

    def holders(self, command: bytes) -> list[int]:
        return [i for i, node in self.nodes.items() if any(entry.command == command for entry in node._log)]


@pytest.fixture
def cluster() -> Any:
    made: list[Cluster] = []
    yield lambda size: made.append(Cluster(size)) or made[-1]
    for node in made[0].nodes.values():
        node.shutdown()


def test_vote_of_an_earlier_term_makes_a_second_leader(cluster: Any) -> None:
    c = cluster(3)
    gate = c.slow[1, 2] = threading.Event()
    c.do({1, 2}, c.nodes[1]._start_election)
    c.lead(2, {2, 3})
    c.do(set(), c.nodes[1]._start_election)
    c.do(set(), gate.set)
    assert [(c.nodes[i].state, c.nodes[i].current_term) for i in (1, 2)] == [(NodeState.LEADER, 2)] * 2


def test_acknowledgement_of_an_earlier_term_commits_on_a_minority(cluster: Any) -> None:
    c = cluster(5)
    c.lead(1, {1, 2, 3, 4, 5})
    for command in (b"a", b"b"):
        c.write(1, set(), command)
    gate = c.slow[1, 2] = threading.Event()
    c.write(1, {1, 2}, b"c")
    c.lead(5, {3, 4, 5})
    c.do({1, 5}, c.nodes[5]._send_heartbeats)
    c.lead(1, {1, 3, 4})
    c.do(set(), gate.set)
    assert c.write(1, {1, 3}, b"y").success
    assert c.holders(b"y") == [1, 3]


def test_term_from_a_response_is_not_stored_so_a_confirmed_entry_is_removed(cluster: Any) -> None:
    c = cluster(5)
    c.do(set(), c.nodes[2]._start_election)
    c.lead(1, {1, 3, 4, 5})
    c.write(1, set(), b"old")
    c.lead(3, {3, 4, 5})
    c.do({2, 3}, lambda: c.nodes[2]._request_vote(3))  # its request of term 1 arrives late, and is refused
    for _ in range(2):
        c.do({2, 3}, c.nodes[3]._send_heartbeats)
    assert c.write(3, {2, 3, 4}, b"x").success and c.nodes[2].current_term == 2
    c.nodes[2].shutdown()
    c.nodes[2] = c.start(2)
    assert c.nodes[2].current_term == 1
    c.do({1, 2}, c.nodes[1]._send_heartbeats)
    assert c.holders(b"x") == [3, 4]


def test_entries_behind_a_conflicting_snapshot_stay_and_are_acknowledged(cluster: Any) -> None:
    c = cluster(3)
    c.lead(3, {1, 2, 3})
    for command in (b"a", b"b", b"c"):
        c.write(3, set(), command)
    c.lead(1, {1, 2})
    c.nodes[1]._snapshot_interval = 3
    assert c.write(1, {1, 2}, b"x").success
    for _ in range(2):
        c.do({1, 3}, c.nodes[1]._send_heartbeats)
    assert c.write(1, set(), b"y").success  # nobody else can be reached
    assert c.holders(b"y") == [1]


def test_json_storage_loses_its_snapshot_with_the_next_term_or_vote(tmp_path: Path) -> None:
    disk = JSONFileStorage(str(tmp_path))
    disk.save_snapshot(3, 1, b"xyz")
    assert disk.load_snapshot() == (3, 1, b"xyz")
    disk.save_meta(2, None)
    assert disk.load_snapshot() is None


def test_crash_in_a_second_snapshot_pairs_its_data_with_the_old_index(tmp_path: Path) -> None:
    def crash(*_arguments: object) -> None:
        raise SystemExit

    storage = JSONFileStorage(str(tmp_path))
    storage.save_snapshot(1, 1, b"x")
    storage._atomic_write = crash  # the data file has been rewritten in place by then

    with pytest.raises(SystemExit):
        storage.save_snapshot(2, 1, b"x y")

    assert JSONFileStorage(str(tmp_path)).load_snapshot() == (1, 1, b"x y")
