"""MicroRaft behind a `RaftAdapter`. The Java program prints the fields of a server itself, in `Server.java`."""

from typing import Any

from checker import PipeSystem, RaftAdapter, build_program


def message(packet: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a message that `Json.pack` has written."""
    body = packet["body"]
    kind = body["@class"].rpartition(".Default")[2].removesuffix("OrBuilder")
    fields = {
        "type": kind,
        "term": body.get("term", body.get("nextTerm")),
        "index": body.get("lastLogIndex"),
        "grant": body.get("granted"),
    }
    if kind == "AppendEntriesRequest":
        fields |= {"index": body["previousLogIndex"], "log_term": body["previousLogTerm"]}
        return fields | {"commit": body["commitIndex"], "entries": [entry["term"] for entry in body["logEntries"][1]]}
    if kind.startswith("AppendEntries"):
        return fields | {"type": "AppendEntriesResponse", "grant": "Success" in kind}
    if kind.startswith("InstallSnapshot"):  # the response asks for a chunk, and acknowledges nothing
        return fields | {
            "type": "InstallSnapshot" if "Request" in kind else "AskForChunk",
            "index": body["snapshotIndex"],
        }
    return fields | {"log_term": body.get("lastLogTerm")}


raft = RaftAdapter(
    lambda names: PipeSystem([build_program(__file__)], nodes=names),
    message=message,
    features=["prevote", "check_quorum", "snapshots", "reads", "transfer", "membership"],
    habits=["own_commit_quorum", "no_return"],
)
