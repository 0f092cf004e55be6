"""openraft behind a `RaftAdapter`. The Rust program prints the fields of a server itself, in `main.rs`."""

from typing import Any

from checker import PipeSystem, RaftAdapter, build_program


def message(call: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a call or its response. A successful response has its term and index only in the request."""
    kind, args, reply = call["method"], call["args"], call.get("reply")
    last = args.get("prev_log_id") or args.get("meta", args).get("last_log_id")
    index, log_term = (last["index"], last["leader_id"]["term"]) if last else (-1, 0)
    entries, vote = [entry["log_id"]["leader_id"]["term"] for entry in args.get("entries", ())], args["vote"]
    if reply is None:
        fields = {"type": kind, "term": vote["leader_id"]["term"], "index": index, "log_term": log_term}
        commit = (args.get("leader_commit") or {"index": -1})["index"]
        return fields | {"entries": entries, "commit": commit} if kind == "AppendEntries" else fields
    own = vote if isinstance(reply, str) else reply.get("vote") or reply["HigherVote"]
    grant = reply == "Success" if isinstance(reply, str) else reply.get("vote_granted", own == vote)
    return {"type": f"{kind}Response", "term": own["leader_id"]["term"], "grant": grant, "index": index + len(entries)}


raft = RaftAdapter(
    lambda names: PipeSystem([build_program(__file__)], nodes=names),
    message=message,
    features=("snapshots", "reads", "membership", "learners", "joint"),
    habits=("leads_after_restart", "several_votes", "remembers_matches"),
    first_index=0,
)
