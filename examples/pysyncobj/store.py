"""PySyncObj 0.3.17 as it comes from PyPI, on servers that the checker steps. `pip install pysyncobj==0.3.17` first.

PySyncObj lets its users replace the network, and it can be ticked by hand. So its code runs unchanged, without sockets
and threads. README.md shows what the checker finds.
"""

from __future__ import annotations

import pickle
from collections.abc import Iterable, Mapping
from itertools import combinations
from typing import Any

from pysyncobj import SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node as Member
from pysyncobj.transport import Transport

from checker import Node, ObjectSystem

TIMES = {"raftMinTimeout": 10, "raftMaxTimeout": 11, "leaderFallbackTimeout": 1e9, "logCompactionMinTime": 1e9}
IRRELEVANT = ("startTime", "numOneSecondDumps", "lastSerializedTime", "lastResponseTime")


class Peer(Member):  # type: ignore[misc]  # PySyncObj has no types
    """A member of the cluster, whose name ends with a digit.

    PySyncObj writes a set of members into its snapshots. With hashes of texts, the order of the set depends on the
    process, and so do the bytes of the snapshot. The checker reports that as a step with two results.
    """

    def __hash__(self) -> int:
        return ord(self._id[-1])


class Link(Transport):  # type: ignore[misc]  # PySyncObj has no types
    """Connects a server to its peers through the checker, in place of TCP."""

    ready = True

    def __init__(self, node: Node, peers: Iterable[str]) -> None:
        super().__init__(None, None, None)
        self.node, self.peers = node, set(peers)

    def addNode(self, node: Peer) -> None:
        self.peers.add(node.id)
        self._onNodeConnected(node)

    def dropNode(self, node: Peer) -> None:
        self.peers.discard(node.id)

    def send(self, node: Peer, message: Any) -> bool:
        if node.id in self.peers:
            self.node.send(node.id, message)
        return node.id in self.peers


class Store(SyncObj):  # type: ignore[misc]  # PySyncObj has no types
    """The program of somebody who uses PySyncObj: its servers keep the same list of values."""

    def __init__(self, node: Node, peers: Iterable[str], settings: Mapping[Any, Any]) -> None:
        self.link = Link(node, peers)
        conf = SyncObjConf(
            autoTick=False, useFork=False, pollerType="select", connectionTimeout=1e9, **TIMES, **settings
        )
        super().__init__(Peer(node.name), map(Peer, peers), conf, nodeClass=Peer, transport=self.link)
        self.values: list[str] = []
        for peer in peers:
            self.link._onNodeConnected(Peer(peer))
        self.doTick()

    @replicated
    def put(self, value: str) -> None:
        """Append *value* to the list of every server."""
        self.values.append(value)

    @property
    def log(self) -> list[Any]:
        """Return the entries of the log: command, index and term."""
        entries: list[Any] = self._SyncObj__raftLog[:]
        return entries

    # --- events -------------------------------------------------------------------------------------------------------

    def receive(self, sender: str, message: Any) -> None:
        if sender in self.link.peers:
            self.link._onMessageReceived(Peer(sender), message)
            self.doTick()

    def reconnect(self, peer: str) -> None:
        self.link._onNodeDisconnected(Peer(peer))
        self.link._onNodeConnected(Peer(peer))

    def time_out(self) -> bool:
        """Wait until the election timeout has passed."""
        return not self._isLeader() and self.wait()

    def heartbeat(self) -> bool:
        return self._isLeader() and self.wait()

    def wait(self, seconds: float = 20) -> bool:
        self.link.node.sleep(seconds)
        self.doTick()
        return True

    def command(self, number: int) -> bool:
        if self._isLeader():
            self.put(f"v{number}")
            self.doTick()
        return self._isLeader()


def text_of(command: bytes) -> str | None:
    """Return the text of a call in the log, which is pickled behind a zero. A no-op has none."""
    return f"put {pickle.loads(command[1:])[1][0]}" if command[0] == 0 else None


def compact(server: Store) -> None:
    """Replace the log by a snapshot."""
    server.forceLogCompaction()
    server.doTick()
    server.doTick()


def cluster(
    names: Iterable[str],
    events: Mapping[Any, Any],
    program: type[Store] = Store,
    ignore: Iterable[str] = IRRELEVANT,
    **settings: Any,
) -> ObjectSystem:
    """Return servers that run *program* with *settings* of `SyncObjConf`. *ignore* is as in `ObjectSystem`."""
    return ObjectSystem(
        names,
        make=lambda name, node: program(node, [peer for peer in names if peer != name], settings),
        on_message=Store.receive,
        on_disconnect=Store.reconnect,
        events=events,
        control=["pysyncobj", "gzip"],
        ignore=[f"_SyncObj__{name}" for name in ignore],
    )


EVENTS = {"timeout": Store.time_out, "heartbeat": Store.heartbeat, "command": Store.command}
SMALL_BATCH = 22  # a command and the first entry of a leader fill a batch; by default, that takes 64 KiB
stores = cluster(("s1", "s2"), EVENTS, appendEntriesBatchSizeBytes=SMALL_BATCH)
three_stores = cluster(("s1", "s2", "s3"), EVENTS)


def servers_keep_the_same_values(servers: Mapping[Any, Any]) -> str | None:
    """No two servers have different values at the same place of their lists."""
    for (name, one), (peer, other) in combinations(servers.items(), 2):
        for place, (value, another) in enumerate(zip(one.values, other.values, strict=False)):
            if value != another:
                return f"value {place} is {value} at {name} and {another} at {peer}"
    return None


def committed_entries_are_on_a_majority(servers: Mapping[Any, Any]) -> str | None:
    """An entry that a leader has committed is in the logs of most servers, so that no election can lose it."""
    for name, server in servers.items():
        for entry in server.log[: server.raftCommitIndex - server.log[0][1] + 1] if server._isLeader() else ():
            holders = [peer for peer, other in servers.items() if entry in other.log or entry[1] < other.log[0][1]]
            if 2 * len(holders) <= len(servers):
                return f"{name} has committed entry {entry[1]}, which only {' and '.join(holders)} has"
    return None
