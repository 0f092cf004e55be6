"""Raft's closed lists of words. Without them, a typo in `requires:` would skip a file silently."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from scenarios.language.vocabulary import Topic

BEHAVIOURS: Final[Mapping[str, str]] = {
    "slow_disks": "servers write in the background, so `disk s1 hold` can delay their writes",
    "confirmed_reads": "a leader asks its followers before it answers a read, and relies on no lease",
    "ticks": "time can pass in steps shorter than an election timeout, by an event `tick` or a simulated clock",
    "sent_snapshots": "after a compaction, a leader sends its snapshot to a follower that lacks the entries",
    "forgetting": "an event makes a follower forget its leader without changing its term",
    "late_responses": "an RPC stays pending while a scenario delays its response",
    "follower_after_restart": "a restarted leader is a follower",
    "majority_commits": "a commit needs a majority",
    "one_vote_per_term": "a server has one vote in each term",
    "single_server": "a single voter can lead and commit",
    "newcomers": "the cluster can add a server: one that it has removed before, or one that was never a member",
    "repeated_responses": "the Raft can receive the same response twice",
    "guarded_commands": "a server that does not lead never appends a client's command",
}
"""Further words for `requires:`. An adapter's trial shows the first five, and its habits deny the last seven."""

FEATURES: Mapping[str, str] = {
    "async_storage": "a server does not wait for its writes; each write finishes in a later event",
    "check_quorum": "a leader without a quorum steps down; a follower that hears from its leader refuses to vote",
    "commit_index": "followers learn the leader's commit index",
    "disable_conf_change_validation": "the leader accepts a membership change without checking that it is safe",
    "disk_faults": "disks that fail, slow down or fill up",
    "forget_leader": "a follower can be told to forget its leader",
    "joint": "joint configurations",
    "learners": "members without a vote",
    "lease_reads": "the leader answers reads without messages while its lease lasts",
    "linearizable_reads": "the leader confirms a read with a round of heartbeats, and needs no log entry",
    "membership": "servers join and leave a running cluster",
    "pipelining": "a leader can have several AppendEntries in flight to one follower",
    "prevote": "a server asks for pre-votes before it starts an election",
    "progress": "the leader keeps a state for each follower: probe, replicate or snapshot",
    "reject_hint": "a follower that rejects entries tells the leader where their logs might match",
    "removed_leader_stays": "a leader that was removed continues to lead",
    "sessions": "a command that is sent again is applied once",
    "snapshots": "log compaction and InstallSnapshot",
    "step_down_on_removal": "a leader that was removed steps down",
    "transfer": "a leader hands its leadership to another server",
    "unsynced": "a crash can lose writes that were not synced",
    "persistence": "servers restart from their disks",
    "reordering": "the network can reorder and duplicate messages",
    "crash_points": "a server can crash between any two of its writes",
    "partial_writes": "a write that fails can store a part; in the conformance suite, it then does",
    "slow_apply": "the state machine applies committed entries later, in a separate event `apply`",
    "clock": "the verb `elapse` can let a little time pass at any server, whatever its role",
    "any_role": "a command or a transfer can be sent to a server that does not lead",
    "reads": "linearizable reads",
    "reports": "the transport tells a leader of an unreachable peer, or of a failed snapshot",
    "forwarding": "a follower forwards commands and read requests to its leader, and answers the clients",
    "failing_calls": "the event `fail_call` ends a pending RPC with an error",
    "late_requests": "a request on a Python server's TCP connection can stay unread until after its retry",
    "answers": "the adapter reports each server's unanswered requests, in the field `open_requests`",
    "outsiders": "some servers can start outside the cluster; the setting `outsiders` says how many",
    **BEHAVIOURS,
}
"""The features that `requires:` may name."""

OPTION_OF: Final = {
    "reads": "linearizable_reads",
    "reports": "progress",
    "forgetting": "check_quorum",
    **dict.fromkeys(("slow_disks", "slow_apply"), "async_storage"),
    **dict.fromkeys(("joint", "learners"), "membership"),
}
"""The option of the built-in Raft for each feature that has another name."""

MESSAGE_TYPES: Mapping[str, str | None] = {
    "RequestVote": None,
    "RequestVoteResponse": None,
    "AppendEntries": None,
    "AppendEntriesResponse": None,
    "Heartbeat": None,
    "HeartbeatResponse": None,
    "PreVote": "prevote",
    "PreVoteResponse": "prevote",
    "InstallSnapshot": "snapshots",
    "InstallSnapshotResponse": "snapshots",
    "TimeoutNow": "transfer",
    "ReadIndex": "linearizable_reads",
    "ReadIndexResponse": "linearizable_reads",
}
"""Message types, with the feature that each needs. `Heartbeat` is an AppendEntries without entries."""

ROLES: Mapping[str, str | None] = {
    "leader": None,
    "follower": None,
    "candidate": None,
    "precandidate": "prevote",
    "learner": "learners",
    "paused": None,
    "running": None,
    "crashed": None,
    "stopped": None,
}
"""The words for `s1 is ROLE`: roles in the protocol, and states of the process."""

FIELDS: Mapping[str, str | None] = {
    "applied": None,
    "balance": None,
    "commit": None,
    "config": None,
    "first": None,
    "last": None,
    "last_term": None,
    "leader": None,
    "learners": "learners",
    "log": None,
    "match_index": None,
    "members": None,
    "next_index": None,
    "open_requests": "answers",
    "role": None,
    "snapshot": "snapshots",
    "stable": "async_storage",
    "state": None,
    "term": None,
    "timeout": None,
    "voted_for": None,
    "votes": None,
}
"""The fields of a server (`s1.term`), with the feature that each needs."""

SETTABLE = frozenset({"term", "voted_for", "log", "commit", "applied", "timeout", "leader", "balance", "last", "state"})
"""The fields that `given` and `set` may write."""

FIELD_WORDS = frozenset({"none", "probe", "replicate", "snapshot", "leave_joint", "any", "noop"})

PROGRESS_STATES = ("probe", "replicate", "snapshot")

OUTCOMES = ("pending", "ok", "failed", "redirected", "refused", "dropped", "unknown")

FACETS = ("state", "log", "messages", "timers", "disk", "clients", "progress", "config")

TIMERS = ("election", "heartbeat", "lease")

DISK_KINDS = ("append", "apply", "sync", "vote", "snapshot", "all")

ANY_OUTCOME: Final = "=> any"
"""The end of a line `client` whose server may refuse or redirect the command."""

COMMANDS = ("credit", "debit", "query", "again")
"""The commands of the bank, and `again`, which repeats one. Other applications' commands are not checked."""

BUDGETS: Mapping[str, str] = {
    "timeout": "timeouts",
    "heartbeat": "heartbeats",
    "expire": "leases",
    "transfer": "transfers",
    "forget": "forgets",
    "compact": "snapshots",
    "store": "stores",
    "receipt": "receipts",
    "apply": "applies",
    "client": "commands",
    "reconfigure": "changes",
    "unreachable": "reports",
    "tear": "tears",
    "fail": "failed_writes",
    "wipe": "wipes",
    "crash": "crashes",
    "restart": "restarts",
    "drop": "drops",
    "duplicate": "duplicates",
}
"""The kinds of events that a search may take, and the `limit` on each."""

INVARIANTS: Mapping[str, str] = {
    "election_safety": "a term has at most one leader, including leaders that crashed",
    "one_vote_per_term": "no server votes for two candidates in one term",
    "leader_append_only": "a leader never overwrites or deletes its own entries",
    "log_matching": "if two logs have the same term at an index, they are equal up to it",
    "leader_completeness": "the log of every later leader contains each committed entry",
    "state_machine_safety": "no two servers apply different entries at one index",
    "commit_on_majority": "a committed entry is stored on a quorum",
    "monotonic_term": "no server's term decreases",
    "monotonic_commit": "the commit index of a running server never decreases",
    "monotonic_match": "a leader never decreases the match index of a follower",
    "progress_in_order": "the next index of a follower is greater than its match index",
    "applied_states_match": "servers that applied the same entries have equal application states",
    "no_handler_error": "no code of the protocol or the application raises an exception",
    "linearizable": "one order of the operations explains all responses to clients",
}
"""The invariants that every run checks. `linearizable` is checked at the end, if there were clients."""

OPTIONS: Mapping[str, str | None] = {
    "noop": None,
    "linearizable_reads": None,
    "lease_reads": None,
    "batch": None,
    "batch_bytes": None,
    "announce_commit": None,
    "prevote": "prevote",
    "check_quorum": "check_quorum",
    "transfer": "transfer",
    "forget_leader": "forget_leader",
    "sessions": "sessions",
    "most_sessions": "sessions",
    "filter_retries": "sessions",
    "network": None,
    "election_timeout": None,
    "heartbeat_interval": None,
    "progress": "progress",
    "pipelining": "pipelining",
    "inflight": "pipelining",
    "reject_hint": "reject_hint",
    "learners": "learners",
    "reads": None,
    "membership": "membership",
    "catch_up": "membership",
    "removed_leader_stays": "membership",
    "disable_conf_change_validation": "membership",
    "snapshots": "snapshots",
    "snapshot_every": "snapshots",
    "snapshot_keeps": "snapshots",
    "async_storage": "async_storage",
}
"""The options that `options:` may set, with the feature that each needs."""

_SERVERS = "s[0-9]+( s[0-9]+)*"

_SWITCH = ("on|off", "on or off")

_SWITCH_FOR_SOME = (f"on|off|{_SERVERS}", "on or off, or on at some servers: s1 s3")

_COUNT = ("[1-9][0-9]{0,8}", "a number of 1 or more")

_COUNTS = ("snapshot_every", "snapshot_keeps", "most_sessions", "batch", "batch_bytes", "inflight")

OPTION_VALUES: Mapping[str, tuple[str, str]] = {
    **dict.fromkeys(OPTIONS, _SWITCH),
    **dict.fromkeys(_COUNTS, _COUNT),
    "prevote": _SWITCH_FOR_SOME,
    "check_quorum": _SWITCH_FOR_SOME,
    "network": ("steady|jitter", "steady or jitter"),
    "reads": ("safe|lease", "safe or lease"),
    "election_timeout": ("[0-9]{1,9}(ms|s)", "a duration: 150ms"),
    "heartbeat_interval": ("[0-9]{1,9}(ms|s)", "a duration: 50ms"),
    "learners": (_SERVERS, "servers: s3 s4"),
}
"""The values of an option, as a pattern and in words."""

CONDITIONS: Topic = {
    (
        "no leader",
        "one leader",
        "some leader",
    ): "the number of running servers that believe they lead: 0, 1, at least 1",
    ("s1 is leader", "s1 is not follower"): "the role of a server: leader, follower, candidate, precandidate, learner",
    ("s2 is paused", "s2 s3 is running"): "the process of a server: running, paused, crashed, stopped",
    ("s1.term == 2", "all.term >= s1.term"): "a field; with several servers, each must satisfy the comparison",
    (
        "s1.state.free >= 0",
        's1.state["a"] == 1',
    ): "a field of the application's state, or the value of a key in the key-value store",
    ("s1.log == [1 1 2]", "s1.log starts [1 1]"): "the terms of the log entries, index 1 first",
    ("s1.log contains op1", "s1.log contains 2"): "the log has the entry of this operation, or an entry of this term",
    (
        "s1 has op1",
        "s1 has committed op1",
        "s1 has applied op1",
        "s1 lacks op1",
    ): "s1 has the command in its log, has committed it, has applied it, or lacks it",
    ("s1 takes commands",): "s1 would append a command to its log if it got one now, whatever its role",
    ("s1.term unchanged",): "the field has the same value as at the last passed check, such as an `expect`",
    ("logs match", "logs match s1 s2"): "the logs of the named servers are equal (default: all servers that are up)",
    ("committed match",): "any two logs are equal up to the smaller of their commit indexes",
    ("AppendEntries s1 -> s2 is arrived",): "a matching message is at this stage: sent, in-flight, arrived, held",
    (
        "count(AppendEntries s1 -> * in-flight) == 2",
    ): "the number of matching messages at this stage; without a stage, the number ever sent",
    ("received(AppendEntries s1 -> s2)",): "such a message has reached the receiver's code since the last `premise`",
    ("op1 is ok",): "the outcome of an operation: pending, ok, failed, refused, redirected, unknown",
    ("op1 is started",): "a server has taken the operation, and has not refused or redirected it",
    ("quiet",): "no message can be delivered",
    ("mark truncated_suffix at s3",): "s3 has reached this coverage point during the run",
    ("election_safety",): "the invariant has not been violated so far",
    ("s1 is leader and not (s2 is leader or quiet)",): "`and`, `or`, `not` and parentheses combine conditions",
}

PATTERNS: Topic = {
    ("AppendEntries", "any"): "every message of this type, or of all types",
    ("AppendEntries s1 -> s2", "any from s1", "any to s2"): "only from this server, or only to that one",
    (
        "AppendEntries term=2 entries>0",
        "any index>=3 commit=1",
    ): "only with these field values; the operators are =, !=, <, <=, > and >=",
    ("RequestVoteResponse grant", "AppendEntriesResponse reject"): "only responses that accept, or that refuse",
    ("AppendEntries s1 -> s2 nth 2",): "only the second oldest match",
    ("Heartbeat",): "an AppendEntries without entries",
}


ROLE_SELECTORS: Final = ("leader", "follower", "followers", "candidate", "candidates", "learner", "learners")
AGAIN: Final = "again "
"""The first word of a repeated command. The name of the operation follows, or its number at its client, from 1."""
