"""oxidedb 0.1.0 behind a `RaftAdapter`: `pip install --no-deps oxidedb==0.1.0 msgpack`.

The library sends with blocking calls, each on a thread. Here each call runs twice. First it sends its request, and gets
no response. When the response arrives, the call runs again, sends nothing, and gets that response. Reads are left out.
"""

import threading
from types import SimpleNamespace
from typing import Any

from oxidedb.raft import MemoryRaftNode, create_raft_storage
from oxidedb.raft import node as library

from checker import Node, ObjectSystem, RaftAdapter


def thread(target: Any, args: Any = (), **_: Any) -> Any:
    """A thread that runs at once. The one for timers never runs: events take its place."""
    return SimpleNamespace(start=lambda: target.__name__ == "_tick" or target(*args))


library.threading = SimpleNamespace(**vars(threading) | {"Thread": thread})


class Server:
    """One server of the library. This object is also its state machine and its network client."""

    def __init__(self, node: Node, names: tuple[str, ...], storage: Any) -> None:
        self.node, self.data, self.responses = node, b"", list[Any]()
        peers = [name for name in names if name != node.name]
        self.raft = MemoryRaftNode(node.name, peers, self, storage=storage, network_client=self, snapshot_interval=0)

    def apply(self, command: bytes) -> None:
        self.data += command

    def snapshot(self) -> bytes:
        return self.data

    def restore(self, data: bytes) -> None:
        self.data = data

    def compact(self) -> None:
        self.raft._snapshot_interval = 1
        self.raft._maybe_snapshot()
        self.raft._snapshot_interval = 0

    def call(self, peer: str, request: Any) -> Any:
        return self.responses.pop() if self.responses else self.node.send(peer, request)

    request_vote = append_entries = install_snapshot = call

    def receive(self, sender: str, m: Any) -> None:
        self.responses = [m] if type(m).__name__.endswith("Response") else []
        match m:
            case library.RequestVoteRequest():
                self.node.send(sender, self.raft.request_vote(m))
            case library.AppendEntriesRequest():
                self.node.send(sender, self.raft.append_entries(m))
            case library.InstallSnapshotRequest():
                response = self.raft.install_snapshot(m)
                response.last_included_index = m.last_included_index  # the waiting thread would remember it
                self.node.send(sender, response)
            case library.RequestVoteResponse():
                self.raft._request_vote(sender)
            case library.AppendEntriesResponse():
                self.raft._append_entries(sender, m.term, None, [], 0)  # only the request depends on the arguments
            case library.InstallSnapshotResponse() if m.last_included_index == self.raft._last_included_index:
                self.raft._install_snapshot(sender, m.term)
        self.responses = []


def server(s: Server) -> dict[str, Any]:
    r = s.raft
    fields = {"role": r._state, "term": r._current_term, "vote": r._voted_for, "commit": r._commit_index, "log": r._log}
    snapshot = (r._last_included_index, r._last_included_term)
    return fields | {"applied": r._last_applied, "data": s.data, "snapshot": snapshot}


def message(m: Any) -> dict[str, Any]:
    def field(*names: str) -> Any:
        return next((getattr(m, name) for name in names if hasattr(m, name)), None)

    index = field("last_log_index", "prev_log_index", "match_index", "last_included_index")
    fields = {"type": type(m).__name__, "term": m.term, "grant": field("vote_granted", "success"), "index": index}
    log_term = field("last_log_term", "prev_log_term")
    return fields | {"log_term": log_term, "entries": field("entries"), "commit": field("leader_commit")}


def cluster(names: tuple[str, ...]) -> ObjectSystem:
    disks = {name: create_raft_storage() for name in names}  # the library's storage in memory; it survives restarts
    events = {
        "timeout": lambda s: s.raft._start_election(),
        "heartbeat": lambda s: s.raft._send_heartbeats(),
        "command": lambda s, number: s.raft.propose(b"%d," % number, timeout=0),
        "compact": Server.compact,
    }
    return ObjectSystem(names, lambda name, node: Server(node, names, disks[name]), Server.receive, events=events)


raft = RaftAdapter(cluster, server=server, message=message, features=["snapshots"])
