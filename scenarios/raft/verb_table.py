"""Raft's rows of the verb table, and Raft's examples for the verbs of every system."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from attrs import evolve

from scenarios.language.verbs import GROUPS, IN_PROCESS, SIM, Verb, by_name
from scenarios.raft import tree as raft

_GROUPS: Final = {
    "events, time": (
        Verb(
            "elect [n] [by servers] [=> refused]",
            raft.Elect,
            "elect s1",
            "let n campaign, and deliver only vote traffic, until n leads; with `=> refused`, n must lose",
        ),
        Verb("timeout n", raft.Timeout, "timeout s1", "fire n's election timer", rule="servers"),
        Verb("heartbeat n", raft.Heartbeat, "heartbeat leader", "fire n's heartbeat timer", rule="servers"),
        Verb(
            "tick n [k] [heartbeats|elections]",
            raft.Tick,
            "tick s2 3 heartbeats",
            "let time pass for n only: k ticks, heartbeat intervals or election timeouts",
        ),
        Verb(
            "campaign n [by servers]",
            raft.Campaign,
            "campaign s1",
            "make n a candidate; its RequestVotes stay in flight",
        ),
        Verb(
            "expire n",
            raft.Expire,
            "expire s2",
            "let an election timeout pass at n, but start no election",
            rule="servers",
            feature="check_quorum",
        ),
        Verb(
            "expire_leader n",
            raft.ExpireLeader,
            "expire_leader s2",
            "make n stop trusting its leader, so that n can vote for a candidate",
            rule="servers",
        ),
        Verb(
            "expire_transfer n",
            raft.ExpireTransfer,
            "expire_transfer s1",
            "let n's leadership transfer time out",
            rule="servers",
        ),
        Verb("expire_lease n", raft.ExpireLease, "expire_lease s1", "let n's read lease run out", rule="servers"),
        Verb(
            "pass_time n",
            raft.PassTime,
            "pass_time s2",
            "let time pass at the follower n, and stop just before its election timer fires, or one poll earlier",
            rule="servers",
        ),
        Verb(
            "elapse [servers] [for k timeouts]",
            raft.Elapse,
            "elapse s1",
            "let one tick pass at the servers, or run them for k election timeouts",
        ),
        Verb(
            "measure election|contact|repair|step_down until C",
            raft.Measure,
            "measure election until one leader",
            "measure the time until C holds; warn if it is long, and fail if it exceeds a deadline that you have set",
        ),
        Verb(
            "expire_quorum n",
            raft.ExpireQuorum,
            "expire_quorum s1",
            "let the leader n find that no majority has answered it in time",
            rule="servers",
        ),
    ),
    "messages": (
        Verb(
            "exchange [servers] [until C]",
            raft.Exchange,
            "exchange s1 s2",
            "deliver messages among the servers, with heartbeats and no elections, until nothing changes or C holds",
        ),
        Verb(
            "resend P [reversed] [(choice)]",
            raft.Resend,
            "resend AppendEntries s1 -> s2",
            "deliver every matching message that was ever sent, oldest first; with `reversed`, newest first",
        ),
    ),
    "clients": (
        Verb(
            "client c1 COMMAND [to n|via n] [as op1] [=> ok 10]",
            raft.Client,
            "client c1 put x 1 to s1 as op1 => ok",
            "submit a command; with `=>`, also wait for its outcome and check it; `=> any` only sends it",
        ),
        Verb(
            "await op1 [=> ok 10]",
            raft.Await,
            "client c1 put x 1 as op1\nawait op1 => ok",
            "run until the operation is no longer pending",
        ),
    ),
    "search": (
        Verb(
            "recovers [without n] [keeping faults] [losing messages] [reading anywhere] [strictly] [seed k] "
            '[sending "COMMAND", ...]',
            raft.Recovers,
            "recovers without s3",
            "check that the cluster would recover if all faults ended",
            modes=SIM,
        ),
    ),
    "faults": (
        Verb("stop n", raft.Stop, "stop s2", "shut n down properly", rule="servers"),
        Verb("start n [empty]", raft.Start, "start s2 empty", "start a stopped or a new server", adds_servers=True),
        Verb(
            "fail_call n", raft.FailCall, "fail_call s1", "fail a pending RPC", rule="servers", feature="failing_calls"
        ),
        Verb("wipe n", raft.Wipe, "wipe s2", "empty the disk of a server that is down", rule="servers"),
        Verb(
            "disk n fail|slow|full|ok|hold|release|tear [kind] [k]",
            raft.Disk,
            "disk s2 fail append",
            "give n's disk a fault, end the fault (`ok`), delay its work (`hold`, `release`), "
            "or crash n in the middle of an append (`tear`)",
            modes=SIM,
        ),
    ),
    "members, snapshots": (
        Verb(
            "reconfigure add|remove|learner n ... [direct|joint [auto|implicit|explicit]] [to n] [=> refused]",
            raft.Reconfigure,
            "reconfigure add s4 joint auto to s1",
            "ask the leader to change the members",
            feature="membership",
            adds_servers=True,
        ),
        Verb(
            "leave joint to n",
            raft.LeaveJoint,
            "leave joint to s1",
            "leave a joint configuration",
            feature="joint",
        ),
        Verb(
            "transfer n [-> m]",
            raft.Transfer,
            "transfer s1 -> s4",
            "transfer leadership from n to m (default: the voter with the longest log)",
            feature="transfer",
        ),
        Verb(
            "snapshot n [-> m]",
            raft.Snapshot,
            "snapshot s1 -> s3",
            "take a snapshot of n; on the built-in Raft, `-> m` also sends it to m",
            feature="snapshots",
        ),
        Verb(
            "compact n [to k]",
            raft.Compact,
            "compact s1 to 10",
            "take a snapshot of n, and discard its log up to index k",
            feature="snapshots",
        ),
        Verb(
            "forget leader n",
            raft.ForgetLeader,
            "forget leader s2",
            "make n forget its leader",
            feature="forget_leader",
        ),
        Verb(
            "unreachable n -> m",
            raft.Unreachable,
            "unreachable s1 -> s2",
            "tell n that m could not be reached",
            rule="link",
            modes=IN_PROCESS,
            feature="progress",
        ),
        Verb(
            "snapshot_failed n -> m",
            raft.SnapshotFailed,
            "snapshot_failed s1 -> s2",
            "tell n that its snapshot has not reached m",
            rule="link",
            modes=IN_PROCESS,
            feature="progress",
        ),
    ),
    "white box": (
        Verb(
            "given logs, given n.field = value",
            raft.GivenField,
            "given logs\n  s1: 1 1 4\n  s2: 1 1",
            "set the logs or a field before the first event; below `given logs`, write one line for each server",
            block="rows",
            table=raft.GivenLogs,
        ),
        Verb("set n.field = value", raft.SetField, "set s2.term = 7", "change a field of a server now"),
    ),
}
_EXAMPLES: Final = {
    "sweep": "sweep crash s2\n  elect s1",
    "deliver": "deliver RequestVote s1 -> s2",
    "drop": "drop AppendEntries s1 -> s2 entries>0",
    "duplicate": "duplicate RequestVoteResponse s2 -> s1 grant",
    "delay": "delay AppendEntries s1 -> s2 by 3 steps",
    "reorder": "reorder AppendEntries s1 -> s2 as 2, 1",
    "hold": "hold AppendEntries to s2 as late",
    "settle": "settle s1 s2",
    "flush": "flush s1",
    "run": "run until one leader within 2s",
    "pause": "pause s2 before handling AppendEntries",
    "resume": "resume s2",
    "crash": "crash leader losing unsynced",
    "restart": "restart s2",
    "partition": "partition s1 s2 | s3 s4 s5",
    "isolate": "isolate leader",
    "cut": "cut s1 -> s2",
    "heal": "heal s1 | s2",
    "show": "show s1 state log",
    "expect": 'expect s1.commit == 2 because "two of three have it"',
    "premise": "premise s1 is leader and received(AppendEntriesResponse s2 -> s1)",
    "eventually": "eventually one leader",
    "always": "always committed match until s3 is leader",
    "never": "never s1 is leader and s2 is leader",
    "ignore": "ignore invariant log_matching",
    "note": 'note "s2 has not heard of it"',
    "let": "let old = leader",
    "repeat": "repeat 3\n  heartbeat s1",
    "for": "for x in s1, s2\n  crash $x",
    "when": "when s1 is leader\n  crash s1",
    "case": 'case "the leader crashes"\n  crash s1',
    "section": 'section "the leader dies"',
    "define": "define elected $who\n  elect $who\n  settle",
    "call": "define elected $who\n  elect $who\n\ncall elected s1",
    "explore": "explore the race\n  vary deliver, timeout\n  sometimes s1 is leader",
    "reach": "reach s1 is leader and s2 is candidate within 100 steps\n  vary deliver, timeout",
    "vary": "vary deliver, timeout s1 s2, client write to s1",
    "limit": "limit timeouts 2, crashes 1, depth 24, time 10s",
    "sometimes": "sometimes s1 is leader, s2 is leader",
    "whenever": "whenever no leader eventually one leader",
    "prune": "prune s3 is leader",
}
_ORDER: Final = ("events, time", "messages", "flow", "faults", "clients", "members, snapshots", "white box")


def _table() -> dict[str, Verb]:
    """Return Raft's verbs and those of every system, group by group."""
    groups: dict[str, list[Verb]] = {group: [] for group in (*_ORDER, *GROUPS)}
    for part in (_GROUPS, GROUPS):
        for group, verbs in part.items():
            groups[group] += [evolve(verb, example=_EXAMPLES.get(verb.name, verb.example)) for verb in verbs]
    table = by_name(groups)
    table["elapse"] = by_name(_GROUPS)["elapse"]  # a Raft counts election timeouts
    points = " | on role|substate|timer|commit|apply X | when C"
    table["pause"] = evolve(table["pause"], syntax=table["pause"].syntax.replace(" | when C", points))
    table["event"] = evolve(table["event"], example="event timeout s1")
    table["disconnect"] = evolve(table["disconnect"], example="disconnect s1 s2")
    table["crash"] = evolve(table["crash"], syntax="crash n [losing unsynced]", rule="crash")
    reboots = "; in a Raft, a running server crashes first, also in `restart all`"
    table["restart"] = evolve(table["restart"], help=table["restart"].help + reboots)
    return table


VERBS: Final[Mapping[str, Verb]] = _table()
ONLY_BUILT_IN: Final = {
    "tick": "write `elapse s1`, or `elapse s1 for 2 timeouts`",
    "wipe": "remove the server with `reconfigure`, and add another one",
    "leave": "write `reconfigure ... joint`, which ends by itself",
    **dict.fromkeys(("given", "set"), "reach this state with `elect`, `client` and `partition`"),
}
"""The verbs that no adapter can have, each with the way to say it for any Raft."""
