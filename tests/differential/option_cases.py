"""Small spaces of Raft, for each of its options."""

from __future__ import annotations

from typing import Any

from checker.raft.builtin.system import OperatorEvent, Request
from raftframe import Role
from raftframe.events import Reconfigure
from raftframe.membership import Change

QUIET = {"noop": False, "announce_commit": False}  # no message more than is needed
ONE_COMMAND = {"timeouts": 1, "commands": 1}
READS = (Request("c2", "read", "read"),)
AGAIN = (Request("c1", "x", "again", 1),)


def changing(change: Change) -> dict[str, Any]:
    """A space of two servers, whose leader may be asked for *change*, and one that may join."""
    order = OperatorEvent("change", Reconfigure("operator", 1, change), "changes", frozenset({Role.LEADER}))
    return {"servers": 2, "joining": ("s3",), "orders": (order,), "bounds": {"timeouts": 1, "changes": 1}}


GROWING, SHRINKING = changing(Change(voters=("s3",))), changing(Change(removed=("s1",)))
CASES: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {  # by option: the options, and the space but for these
    "nothing": ({}, {"bounds": {"timeouts": 1}}),
    "noop": ({"noop": False}, {"bounds": ONE_COMMAND}),
    "announce_commit": ({"announce_commit": False}, {"bounds": {"timeouts": 1}}),
    "batch": ({**QUIET, "batch": 1}, {"bounds": ONE_COMMAND}),
    "batch_bytes": ({**QUIET, "batch_bytes": 1}, {"bounds": ONE_COMMAND}),
    "prevote": ({**QUIET, "prevote": True}, {"bounds": ONE_COMMAND}),
    "check_quorum": ({**QUIET, "check_quorum": True}, {"bounds": {"timeouts": 1, "leases": 1}}),
    "transfer": ({**QUIET, "transfer": True}, {"bounds": {"timeouts": 1, "transfers": 1}}),
    "forget_leader": ({**QUIET, "forget_leader": True}, {"bounds": {"timeouts": 1, "forgets": 1, "heartbeats": 1}}),
    "linearizable_reads": ({**QUIET, "linearizable_reads": True}, {"bounds": ONE_COMMAND, "requests": READS}),
    "lease_reads": (
        {**QUIET, "linearizable_reads": True, "check_quorum": True, "lease_reads": True},
        {"bounds": ONE_COMMAND, "requests": READS},
    ),
    "sessions": ({**QUIET, "sessions": True}, {"bounds": ONE_COMMAND, "requests": AGAIN}),
    "filter_retries": ({**QUIET, "sessions": True, "filter_retries": True}, {"bounds": ONE_COMMAND, "requests": AGAIN}),
    "most_sessions": ({**QUIET, "sessions": True, "most_sessions": 1}, {"bounds": ONE_COMMAND, "requests": AGAIN}),
    "progress": ({**QUIET, "progress": True}, {"bounds": ONE_COMMAND}),
    "pipelining": ({**QUIET, "pipelining": True}, {"bounds": ONE_COMMAND}),
    "inflight": ({**QUIET, "pipelining": True, "inflight": 1}, {"bounds": ONE_COMMAND}),
    "reject_hint": (
        {**QUIET, "reject_hint": True},
        {"bounds": {"timeouts": 1}, "initial_logs": {"s1": (1, 1), "s2": (1,)}},
    ),
    "membership": ({"announce_commit": False, "membership": True}, GROWING),
    "removed_leader_stays": ({"announce_commit": False, "membership": True, "removed_leader_stays": True}, SHRINKING),
    "catch_up": ({"announce_commit": False, "membership": True, "catch_up": True}, GROWING),
    "disable_conf_change_validation": (
        {"announce_commit": False, "membership": True, "disable_conf_change_validation": True},
        GROWING,
    ),
    "snapshots": ({**QUIET, "snapshots": True}, {"bounds": {**ONE_COMMAND, "snapshots": 1}}),
    "snapshot_every": ({**QUIET, "snapshot_every": 1}, {"bounds": ONE_COMMAND}),
    "snapshot_keeps": ({**QUIET, "snapshot_every": 1, "snapshot_keeps": 1}, {"bounds": ONE_COMMAND}),
    "async_storage": ({**QUIET, "async_storage": True}, {"bounds": {"timeouts": 1, "stores": 2}}),
}
