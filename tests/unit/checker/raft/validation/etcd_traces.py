"""Builds traces in the format of etcd."""

from __future__ import annotations

from typing import Any

Line = dict[str, Any]  # JSON
ROLES = {"F": "StateFollower", "P": "StatePreCandidate", "C": "StateCandidate", "L": "StateLeader"}
BEGIN = [("InitState", server, "F", 0, 0, 0, 0) for server in (1, 2, 3)]
BEGIN += [("Ready", server, "F", 1, 0, 3, 3) for server in (1, 2, 3)]


def line(
    name: str, server: int, role: str, term: int, vote: int, commit: int, length: int, /, **message: object
) -> Line:
    """Return an event of one of three servers."""
    event: Line = {"name": name, "nid": str(server), "role": ROLES[role], "log": length}
    event |= {"state": {"term": term, "vote": str(vote), "commit": commit}, "conf": [["1", "2", "3"], []]}
    if message:
        event["msg"] = {"term": 2, "entries": 0, "logTerm": 0, "index": 0, "commit": 0, "reject": False, **message}
    return event


def vote(name: str, server: int, vote_of: int, **message: object) -> Line:
    """Return an event in which a follower of term 2 deals with a request for its vote."""
    return line(name, server, "F", 2, vote_of, 3, 3, **message)


def trace(*, second: bool) -> list[Line]:
    """Return a trace in which server 2 votes for 1, and then answers 3: *second* says whether with another vote."""
    asked = {"type": "MsgVote", "to": "2", "logTerm": 1, "index": 3}
    answered = {"type": "MsgVoteResp", "from": "2"}
    by_1, by_3 = {**asked, "from": "1"}, {**asked, "from": "3"}
    return [
        *(line(*begin) for begin in BEGIN),
        line("BecomeCandidate", 1, "C", 2, 1, 3, 3),
        line("SendRequestVoteRequest", 1, "C", 2, 1, 3, 3, **by_1),
        line("BecomeCandidate", 3, "C", 2, 3, 3, 3),
        line("SendRequestVoteRequest", 3, "C", 2, 3, 3, 3, **by_3),
        line("ReceiveRequestVoteRequest", 2, "F", 1, 0, 3, 3, **by_1),
        vote("BecomeFollower", 2, 0),
        vote("SendRequestVoteResponse", 2, 0, to="1", **answered),
        vote("ReceiveRequestVoteRequest", 2, 1, **by_3),
        vote("SendRequestVoteResponse", 2, 1, to="3", reject=not second, **answered),
    ]
