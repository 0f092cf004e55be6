"""The table of Raft's features and events, for the built-in Raft and for `RaftAdapter`.

A report of a search lists each feature and command as exercised or not.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Final

from attrs import frozen

from checker.model.properties import Invariant, Property
from checker.model.support.own_code import origin_of
from checker.model.system import Bounds, Feature
from checker.raft.view import RaftReader
from raftframe import Options
from raftframe.api.app import AppAPI
from raftframe.checked_app import own_app
from raftframe.marks import Mark


@frozen
class RaftEvent:
    """A local event of any Raft.

    budget: the bound that it spends.
    feature: the feature that it belongs to; None if every Raft may have it.
    number: the meaning of its number in a user's system, if it needs one.
    words: the beginning of its kinds, if it is about servers. Their names follow: `transfer to s2`.
    reserves_name: without its feature, a system's event of this name is left out. Otherwise it is the system's own.
    """

    budget: str
    feature: str | None = None
    number: str = ""
    words: str = ""
    reserves_name: bool = True


EXPIRE_LEADER: Final = "expire_leader"  # a follower stops sticking to its leader
EXPIRE_TRANSFER: Final = "expire_transfer"  # a leader gives a transfer up
EXPIRE_QUORUM: Final = "expire_quorum"  # a leader misses its quorum
EXPIRIES: Final = (EXPIRE_LEADER, EXPIRE_TRANSFER, EXPIRE_QUORUM)
"""The three meanings of `expire`. A system may offer each as an event."""
FAIL_CALL: Final = "fail_call"
"""A system's own event: an open call ends with an error. It implies the feature failing_calls, and the habit calls."""
ELAPSE: Final = "elapse"
"""One tick passes on the clock of a server in any role, and the timers that are due fire."""
LONG_ELAPSE: Final = "long elapse"
"""The same for an eighth of an election timeout, even if a tick is shorter because of the Raft's RPC timeouts. No
search takes it. It is the `elapse` of the files that 0.7.0 has saved."""
SHORT_ELAPSE: Final = "short elapse"  # another name of `ELAPSE`, which saved files have
TICKS: Final = (ELAPSE, LONG_ELAPSE, SHORT_ELAPSE)
ELAPSES: Final = "clock_ticks"  # their budget
PASS_TIME: Final = "pass time"  # an event of scenarios only
PREEMPTIBLE_EVENTS: Final = {f"preemptible {event}": event for event in ("timeout", "heartbeat")}
PARTIAL_EVENTS: Final = {
    f"partial {event}": event for event in ("command", "timeout", "heartbeat", "expire", "timer")
} | PREEMPTIBLE_EVENTS
"""An adapter joins further work to these events, such as the flush that appends a queued command. A partial event
ends before that work, so that a fault can come in between."""
PARTIAL_EXPIRE: Final = "partial expire"
PARTIAL_TIMER: Final = "partial timer"
FORWARD_EVENTS: Final = (PARTIAL_EXPIRE, PARTIAL_TIMER, *PREEMPTIBLE_EVENTS)
"""Random runs take these in place of the whole events, which would look ahead."""
PARTIAL_COMMAND: Final = "partial command"
RULES_ABOUT_CRASHES: Final = ("persistence",)  # a scenario checks each only if it needs the feature of that name
ENOUGH_SESSIONS: Final = 100  # for all clients of a search, and of a scenario before it
MOST_OPEN_CALLS: Final = 64  # that a scheduler gives up in a row
CHANGES: Final = ("add", "remove", "demote", "change_voters")  # the events that change the members
_POSITION: Final = "the position of a server among the actors, from 0"
EVENTS: Final[Mapping[str, RaftEvent]] = {
    "timeout": RaftEvent("timeouts"),
    "heartbeat": RaftEvent("heartbeats"),
    "command": RaftEvent("commands", number="the number of the command, which makes it differ from all others"),
    "read": RaftEvent("reads", "reads", "the number of the read"),
    "compact": RaftEvent("snapshots", "snapshots"),
    "expire": RaftEvent("leases"),
    **dict.fromkeys(EXPIRIES, RaftEvent("leases", reserves_name=False)),
    "retry": RaftEvent("commands", "sessions", "the number of the command that comes again", reserves_name=False),
    "transfer": RaftEvent("transfers", "transfer", _POSITION, "transfer to"),
    "add": RaftEvent("changes", "membership", _POSITION, "add"),
    "remove": RaftEvent("changes", "membership", _POSITION, "remove"),
    "demote": RaftEvent("changes", "learners", _POSITION, "learner"),
    "change_voters": RaftEvent(
        "changes", "joint", "a bit for the position of each new voter", "voters", reserves_name=False
    ),
    "unreachable": RaftEvent("reports", "reports", _POSITION, "unreachable", reserves_name=False),
    "snapshot_failed": RaftEvent("reports", "reports", _POSITION, "snapshot_failed", reserves_name=False),
    "crash": RaftEvent("crashes"),
    "restart": RaftEvent("restarts"),
}


@frozen
class RaftFeature:
    """A feature that a Raft may have.

    option: the option of the built-in Raft that turns it on; empty if that Raft lacks the feature.
    marks: the marks that show the built-in Raft using it.
    budgets: the least bounds that lead to such a mark; None if no bounds do. *also* is what else it takes.
    is_portable: a `RaftAdapter` can declare it.
    timers: the events that exercise it in an adapter, if it has none of its own.
    refines: the feature that it needs. A report does not name a refinement while it is off.
    """

    option: str
    marks: tuple[Mark, ...]
    budgets: Mapping[str, int] | None
    also: str = ""
    is_portable: bool = False
    timers: tuple[str, ...] = ()
    refines: str | None = None


_ONE_COMMAND: Final = {"timeouts": 1, "commands": 1}
_READ: Final = "a --command that only reads"
_CHANGE: Final = (Mark.ACCEPTED_CHANGE,)
FEATURES: Final[Mapping[str, RaftFeature]] = {
    "prevote": RaftFeature(
        "prevote", (Mark.BECAME_PRECANDIDATE,), {"timeouts": 1}, is_portable=True, timers=("timeout",)
    ),
    "check_quorum": RaftFeature(
        "check_quorum",
        (Mark.KEPT_QUORUM, Mark.LOST_QUORUM, Mark.STUCK_TO_LEADER),
        {"timeouts": 2, "leases": 1},
        is_portable=True,
        timers=("expire", EXPIRE_QUORUM, "heartbeat"),
    ),
    "transfer": RaftFeature("transfer", (Mark.BEGAN_TRANSFER,), {"timeouts": 1, "transfers": 1}, is_portable=True),
    "forget_leader": RaftFeature("forget_leader", (Mark.FORGOT_LEADER,), {"timeouts": 1, "forgets": 1}),
    "reads": RaftFeature("linearizable_reads", (Mark.ANSWERED_READ,), _ONE_COMMAND, _READ, is_portable=True),
    "lease_reads": RaftFeature(
        "lease_reads", (Mark.READ_IN_LEASE,), {"timeouts": 1, "heartbeats": 1, "commands": 1}, _READ
    ),
    "sessions": RaftFeature("sessions", (Mark.REPEATED_ANSWER, Mark.PASSED_OVER_REPETITION), None, is_portable=True),
    "forwarding": RaftFeature("", (), _ONE_COMMAND, is_portable=True, timers=("command",), refines="sessions"),
    "progress": RaftFeature("progress", (Mark.HELD_BACK_ENTRIES, Mark.BEGAN_PROBING), {"timeouts": 1, "commands": 2}),
    "reports": RaftFeature("progress", (Mark.BEGAN_PROBING,), {"timeouts": 1}, is_portable=True, refines="progress"),
    "pipelining": RaftFeature("pipelining", (Mark.ACCEPTED_COMMAND,), _ONE_COMMAND),
    "reject_hint": RaftFeature("reject_hint", (Mark.BACKED_UP,), {"timeouts": 2, "commands": 1}),
    "membership": RaftFeature("membership", _CHANGE, None, is_portable=True),
    "learners": RaftFeature("membership", _CHANGE, None, is_portable=True, refines="membership"),
    "joint": RaftFeature("membership", _CHANGE, None, is_portable=True, refines="membership"),
    "removed_leader_stays": RaftFeature("removed_leader_stays", _CHANGE, None, refines="membership"),
    "catch_up": RaftFeature("catch_up", _CHANGE, None, refines="membership"),
    "snapshots": RaftFeature("snapshots", (Mark.TOOK_SNAPSHOT,), {**_ONE_COMMAND, "snapshots": 1}, is_portable=True),
    "snapshot_every": RaftFeature(
        "snapshot_every",
        (Mark.TOOK_SNAPSHOT,),
        {"timeouts": 1},
        "more commands than the option counts",
        refines="snapshots",
    ),
    "async_storage": RaftFeature(
        "async_storage", (Mark.STORED,), {"timeouts": 1, "stores": 4, "receipts": 4, "applies": 2}
    ),
}
SIZES: Final = (3, 3, 3, 2, 4, 5)
"""The numbers of servers that sampled runs draw. Majorities of an even number differ, and only four or more can be
split in two ways. Three take the fewest events."""
PORTABLE_FEATURES: Final = tuple(name for name, feature in FEATURES.items() if feature.is_portable)


def features_with(options: Options) -> frozenset[str]:
    """Return the features that the built-in Raft has with *options*."""
    return frozenset(name for name, row in FEATURES.items() if row.option and getattr(options, row.option))


def option_features(options: Options) -> Iterator[Feature]:
    """Yield each option of the built-in Raft, for a report."""
    for row in FEATURES.values():
        name = f"option {row.option}"
        if row.option in ("", row.refines):
            continue  # it has no option, or the option has a row of its own
        if getattr(options, row.option):
            yield Feature(name, frozenset(row.marks), row.also, is_expected=True, budgets=row.budgets)
        elif row.refines is None:
            yield Feature(name, frozenset(), option=row.option)


def declared_features(reader: RaftReader) -> Iterator[Feature]:
    """Yield each feature of a Raft without marks, for a report. One of its events exercises it."""
    for name, row in FEATURES.items():
        if name in reader.features:
            events = [event for event in EVENTS if EVENTS[event].feature == name] or row.timers
            kinds = {kind: event.name for kind, event in reader.events.items() if event.name in events}
            budgets = {"timeouts": 1, **{EVENTS[event].budget: 1 for event in kinds.values()}, **(row.budgets or {})}
            budgets |= {"commands": 2} if name == "sessions" else {}  # the command, and its repetition
            yield Feature(f"feature {name}", frozenset(kinds), is_expected=True, budgets=budgets, title=name)


def request_features(texts: Mapping[str, str]) -> Iterator[Feature]:
    """Yield a feature for each request. *texts* has their operations, by the kind of their events."""
    for kind, text in texts.items():
        yield Feature(f"command {text}", frozenset({kind}), is_expected=True, budgets=_ONE_COMMAND)


def command_features(
    operations: Sequence[Hashable], app: AppAPI, bounds: Bounds, properties: Sequence[Property]
) -> Iterator[Feature]:
    """Yield the *operations* that a client sends in turn. They are expected if the user checks an application."""
    views = (one.view for one in properties if isinstance(one, Invariant))
    is_own = origin_of(type(own_app(app)).__module__) == "foreign"
    is_own = is_own or any(getattr(view, "__module__", None) == "checker.raft.builtin.application" for view in views)
    texts = [str(one) for one in operations]
    sent = texts[: max(1, bounds.of("commands"))]
    for text in dict.fromkeys(sent):
        is_expected = is_own and text == texts[0]
        yield Feature(f"command {text}", frozenset({"command"}), is_expected=is_expected, budgets=_ONE_COMMAND)
    if len({*texts}) > 1 and bounds.of("commands"):
        every_order = "--command for each, or requests=[...]"
        yield Feature(f"any other order of the commands {', '.join(texts)}", frozenset(), every_order, is_own)


_ABOUT_SEVERAL_SERVERS: Final = (
    "election_safety",
    "one_vote_per_term",
    "log_matching",
    "monotonic_match",
    "progress_in_order",
    "match_index_is_true",
)


def features_of_one_server(properties: Sequence[Property]) -> Iterator[Feature]:
    """Yield those of Raft's *properties* that compare servers, and so cannot fail if there is only one."""
    for name in (one.name for one in properties if one.name in _ABOUT_SEVERAL_SERVERS):
        yield Feature(f"property {name}", frozenset(), "cannot fail without two servers or more", disables=name)
