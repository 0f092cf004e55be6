"""oxidedb 0.1.0 on its own threads and gRPC: `pip install grpcio protobuf; pip install --no-deps oxidedb==0.1.0`."""

from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import grpc
from oxidedb.proto.raft_pb2_grpc import add_RaftServiceServicer_to_server
from oxidedb.raft import JSONFileStorage, MemoryRaftNode, network_client, raft_servicer

from checker import ObjectSystem, RaftAdapter


def start(name: str, names: tuple[str, ...]) -> MemoryRaftNode:
    data, peers = bytearray(), {int(peer[1:]): f"{peer}:7000" for peer in names if peer != name}
    machine = SimpleNamespace(data=data, apply=data.extend, snapshot=lambda: bytes(data), restore=data.__init__)
    parts = {"storage": JSONFileStorage("data"), "network_client": network_client.RaftNetworkClient(peers)}
    raft = MemoryRaftNode(int(name[1:]), [*peers], machine, grpc_server=grpc.server(ThreadPoolExecutor(4)), **parts)
    add_RaftServiceServicer_to_server(raft_servicer.RaftServicer(raft), raft._grpc_server)
    raft._grpc_server.add_insecure_port("[::]:7000")
    raft._grpc_server.start()
    return raft


def compact(r: MemoryRaftNode) -> None:
    with r._lock:
        r._snapshot_interval = 1
        r._maybe_snapshot()
        r._snapshot_interval = 100


def server(r: MemoryRaftNode) -> dict[str, Any]:
    fields = {"role": r._state, "term": r._current_term, "vote": r._voted_for and f"s{r._voted_for}", "log": r._log}
    fields |= {"commit": r._commit_index, "applied": r._last_applied, "data": bytes(r._state_machine.data)}
    return fields | {"snapshot": (r._last_included_index, r._last_included_term)}


def message(m: Any) -> dict[str, Any]:
    def field(*names: str) -> Any:
        return next((getattr(m, name) for name in names if hasattr(m, name)), None)

    index = field("last_log_index", "prev_log_index", "match_index", "last_included_index")
    fields = {"type": m.type, "term": m.term, "grant": field("vote_granted", "success"), "entries": field("entries")}
    fields |= {"log_term": field("last_log_term", "prev_log_term"), "commit": field("leader_commit")}
    return fields | {"index": m.request.last_included_index if m.type == "InstallSnapshotResponse" else index}


def cluster(names: tuple[str, ...]) -> ObjectSystem:
    events = {"command": lambda r, number: r.propose(b"%d," % number, timeout=0), "compact": compact}
    return ObjectSystem(names, lambda name, _: start(name, names), events=events)


raft = RaftAdapter(
    cluster,
    server=server,
    message=message,
    features=["snapshots"],
    without=[
        "power_failures",  # JSONFileStorage syncs no file
        "disk_faults",  # a server keeps an entry in memory if its write fails, and later acknowledges it
    ],
)
