"""PySyncObj behind a `RaftAdapter`. `store.py` runs its servers."""

from typing import Any

from checker import ObjectSystem, RaftAdapter
from examples.pysyncobj.store import EVENTS, Store, cluster, compact, text_of

ROLES = ("follower", "candidate", "leader")
# PySyncObj syncs neither the file with its term and vote, nor its snapshot. A server neither handles the error of a
# write to its journal, nor stops.
WITHOUT = ["power_failures"]  # it syncs neither the file with its term and vote, nor its snapshot
SETTINGS = {"journalFile": "journal", "fullDumpFile": "dump", "appendEntriesBatchSizeBytes": 30}


def server(s: Store) -> dict[str, Any]:
    (_, index, term), *log = s.log  # the first entry is a placeholder, or the last one of the snapshot
    fields = {"role": ROLES[s._SyncObj__raftState], "term": s.raftCurrentTerm, "vote": s._SyncObj__votedForNodeId}
    fields |= {"commit": s.raftCommitIndex, "applied": s.raftLastApplied, "data": s.values}
    return fields | {"snapshot": (index, term), "log": [(term, text_of(packed)) for packed, _, term in log]}


def message(m: dict[str, Any]) -> dict[str, Any]:
    fields = {"type": m["type"], "term": m.get("term")}
    if m["type"] == "request_vote":
        return fields | {"index": m["last_log_index"], "log_term": m["last_log_term"]}
    if m["type"] == "response_vote":
        return fields | {"type": "RequestVoteResponse", "grant": True}  # a refusal is not sent
    if m["type"] == "next_node_idx":
        return {"type": "AppendEntriesResponse", "index": m["next_node_idx"] - 1, "grant": m["success"]}
    if "entries" in m:
        fields |= {"index": m["prevLogIdx"], "log_term": m["prevLogTerm"], "commit": m["commit_index"]}
        return fields | {"entries": [term for _, _, term in m["entries"]]}
    return fields | {"type": "InstallSnapshot"} if "serialized" in m else fields


def system(names: tuple[str, ...]) -> ObjectSystem:
    return cluster(names, EVENTS | {"compact": compact, "elapse": lambda s: s.wait(2)}, ignore=(), **SETTINGS)


raft = RaftAdapter(system, server=server, message=message, features=["snapshots"], without=WITHOUT, network="tcp")
