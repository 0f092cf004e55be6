"""Raft's words for the words of other tools: those of the Raft paper, its TLA+ specification, etcd's datadriven tests,
Jepsen and Stateright. `scenarios/language/hints.py` makes suggestions of them.
"""

from __future__ import annotations

from typing import Final

WRITES: Final = "append cas clientrequest command credit invoke propose put request send submit write"
READS: Final = "get query read"
BANK_LINES: Final = {
    "client c1 credit 10 to s1": WRITES,
    "client c1 debit 10 to s1": "debit",
    "client c1 query to s1": READS,
}
OTHER_LINES: Final = {
    **BANK_LINES,
    "crash s1": "nemesis",
    "deliver RequestVote s1 -> s2": "vote",
    "deliver any to s1 all": "delivermsgs",
    "disk s1 release append": "processappendthread",
    "disk s1 release apply": "processapplythread",
    "drop any s1 -> s2": "dropmessage",
    "duplicate any s1 -> s2": "duplicatemessage",
    "elect s1": "becomeleader leader",
    "expect log_matching": "invariant",
    "forget leader s2": "forgetleader",
    "reconfigure add s4": "addserver confchange proposeconfchange",
    "reconfigure remove s3": "removeserver",
    "run until one leader": "waitfor waituntil while",
    "set s1.timeout = 5": "setrandomizedelectiontimeout",
    "settle": "stabilize",
    "settle s1": "processready",
    "show all state": "raftstate",
    "show s1 log": "raftlog",
    "show s1 progress": "status",
    "snapshot s1 -> s3": "sendsnapshot",
    "tick s1 1 elections": "tickelection",
    "tick s1 1 heartbeats": "tickheartbeat",
    "timeout s1": "becomecandidate election startelection",
    "unreachable s1 -> s2": "reportunreachable",
}
"""Lines of ours, and the verbs that other tools have for them."""

REWRITES: Final = (
    (r"^wait (?:for )?(op\w*)", r"await \1"),
    (r"^(c\d+) ", r"client \1 "),
    (r"^client (?!c\d+\b)(?=\w+ \d|\w+$)", "client c1 "),
    (r"^(\w+) = (client .*?)(?= =>|$)", r"\2 as \1"),
    (r'=> (?=["\d])', "=> ok "),
    (r"^(elect \w+) as leader$", r"\1"),
    (r"^(add|remove)(?: server| node)? (?=s\d)", r"reconfigure \1 "),
    (r"^transfer leadership to ", "transfer leader -> "),
    (r"^(transfer|snapshot) (\w+) (?:to )?(\w+)$", r"\1 \2 -> \3"),
    (r" (?:the|a|any|exactly) (?=(?:one )?(?:leader|follower|candidate)\b)", " "),
    (r" are (not )?(\w+?)s?\b", r" is \1\2"),
    (r"(?<![\w.])leader != (s\d+)\b", r"\1 is not leader"),
    (r"(?<= )(\w+) ==? (ok|failed|refused|pending)\b", r"\1 is \2"),
    (r"\b(?:a )?leader (?:exists|is elected|elected)\b|\bhas[ _]leader\b", "some leader"),
    (r"^(expect|eventually|run until) (?:a )?leader$", r"\1 some leader"),
    (r"\b(no|one|some)_leader\b", r"\1 leader"),
    (r"(?<![\w.])leader ==? (s\d+)\b", r"\1 is leader"),
    (r"\b(s\d+)(?: ==? |\.is_| )(leader|follower|candidate)\b", r"\1 is \2"),
    (r"\b(?:all )?logs (?:are )?(?:equal|agree|the same)\b", "logs match"),
    (r"^expect (op\w*)(?:\.(?:result|reply|answer|response|value))? ==? (?!ok\b)", r"await \1 => ok "),
)
COMMAND_REWRITES: Final = ((r"^(?:submit|propose|invoke|request) (?!s\d)(?=[A-Za-z])", "client c1 "),)
"""For servers that take any text as a command."""
ADVICE: Final = (
    (r"^(retry|resubmit)\b", "end the client's line with `as op1`; then `client c1 again op1` sends it again"),
    (
        r"^(?!client ).*\bc\d+(\.(result|reply|answer|response|outcome|value|status)\b| is (ok|failed|refused)\b)",
        "end the client's line with `as op1`; then `await op1 => ok 10` checks the answer",
    ),
)

SYNONYMS: Final = {
    "field": {
        "applied": "appliedindex lastapplied",
        "commit": "commitindex committed",
        "config": "configuration",
        "first": "firstindex",
        "last": "index lastindex lastlogindex",
        "last_term": "lastlogterm",
        "leader": "lead leaderid",
        "log": "entries",
        "match_index": "match",
        "next_index": "next",
        "snapshot": "snapshotindex",
        "state": "value",
        "term": "currentterm",
        "voted_for": "votedfor",
        "votes": "votesgranted",
    },
    "message type": {
        "AppendEntries": "AE AppendEntriesRequest MsgApp",
        "AppendEntriesResponse": "AppendEntriesReply AppendEntriesResult MsgAppResp",
        "Heartbeat": "MsgHeartbeat",
        "HeartbeatResponse": "MsgHeartbeatResp",
        "InstallSnapshot": "MsgSnap",
        "PreVote": "MsgPreVote",
        "PreVoteResponse": "MsgPreVoteResp",
        "ReadIndex": "MsgReadIndex",
        "ReadIndexResponse": "MsgReadIndexResp",
        "RequestVote": "MsgVote RequestVoteRequest RV VoteRequest",
        "RequestVoteResponse": "MsgVoteResp RequestVoteReply RequestVoteResult Vote VoteResponse",
        "TimeoutNow": "MsgTimeoutNow",
    },
    "outcome": {
        "failed": "error fail",
        "ok": "accepted done success",
        "refused": "rejected",
        "unknown": "info timeout",
    },
    "role": {"follower": "replica", "leader": "elected leading master primary"},
    "verb": {
        "snapshot": "backup",
        "stop": "shutdown terminate",
        "transfer": "transferleadership",
    },
}
"""The words of each closed list, and those that other tools have for them."""
