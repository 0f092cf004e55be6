"""The table of Raft's features and events, for the built-in Raft and for `RaftAdapter`.

A report of a search lists each feature and command as exercised or not.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Final

from attrs import frozen

from checker.model.properties import Invariant, Property
from checker.model.reachable_code import origin_of
from checker.model.system import Bounds, Feature
from raftframe import Options
from raftframe.checked_app import CheckedApp
from raftframe.marks import Mark

_WITHOUT_BOUNDS: Final = "a search without --bound, or a scenario"


@frozen
class RaftEvent:
    """A local event of any Raft.

    budget: the bound that it spends.
    feature: the feature that it belongs to; None if every Raft may have it.
    number: the meaning of its number in a user's system, if it needs one.
    words: the beginning of its kinds, if it is about servers. Their names follow: `transfer to s2`.
    """

    budget: str
    feature: str | None = None
    number: str = ""
    words: str = ""


_POSITION: Final = "the position of a server among the actors, from 0"
EVENTS: Final[Mapping[str, RaftEvent]] = {
    "timeout": RaftEvent("timeouts"),
    "heartbeat": RaftEvent("heartbeats"),
    "command": RaftEvent("commands", number="the number of the command, which makes it differ from all others"),
    "read": RaftEvent("reads", "reads", "the number of the read"),
    "compact": RaftEvent("snapshots", "snapshots"),
    "expire": RaftEvent("leases"),
    "transfer": RaftEvent("transfers", "transfer", _POSITION, "transfer to"),
    "add": RaftEvent("changes", "membership", _POSITION, "add"),
    "remove": RaftEvent("changes", "membership", _POSITION, "remove"),
    "demote": RaftEvent("changes", "learners", _POSITION, "learner"),
    "change_voters": RaftEvent("changes", "joint", "a bit for the position of each new voter", "voters"),
    "crash": RaftEvent("crashes"),
    "restart": RaftEvent("restarts"),
}


@frozen
class RaftFeature:
    """A feature that a Raft may have.

    option: the option of the built-in Raft that turns it on.
    marks: the marks that show the built-in Raft using it.
    budgets: the least bounds that lead to such a mark; None if no bounds do. *also* is what else it takes.
    is_portable: a `RaftAdapter` can declare it.
    refines: the feature that it needs. A report does not name a refinement while it is off.
    """

    option: str
    marks: tuple[Mark, ...]
    budgets: Mapping[str, int] | None
    also: str = ""
    is_portable: bool = False
    refines: str | None = None


_ONE_COMMAND: Final = {"timeouts": 1, "commands": 1}
_READ: Final = "a --command that only reads"
_CHANGE: Final = (Mark.ACCEPTED_CHANGE,)
FEATURES: Final[Mapping[str, RaftFeature]] = {
    "prevote": RaftFeature("prevote", (Mark.BECAME_PRECANDIDATE,), {"timeouts": 1}, is_portable=True),
    "check_quorum": RaftFeature(
        "check_quorum",
        (Mark.KEPT_QUORUM, Mark.LOST_QUORUM, Mark.STUCK_TO_LEADER),
        {"timeouts": 2, "leases": 1},
        is_portable=True,
    ),
    "transfer": RaftFeature("transfer", (Mark.BEGAN_TRANSFER,), {"timeouts": 1, "transfers": 1}, is_portable=True),
    "forget_leader": RaftFeature("forget_leader", (Mark.FORGOT_LEADER,), {"timeouts": 1, "forgets": 1}),
    "reads": RaftFeature("linearizable_reads", (Mark.ANSWERED_READ,), _ONE_COMMAND, _READ, is_portable=True),
    "lease_reads": RaftFeature(
        "lease_reads", (Mark.READ_IN_LEASE,), {"timeouts": 1, "heartbeats": 1, "commands": 1}, _READ
    ),
    "sessions": RaftFeature("sessions", (Mark.REPEATED_ANSWER, Mark.PASSED_OVER_REPETITION), None),
    "progress": RaftFeature("progress", (Mark.HELD_BACK_ENTRIES, Mark.BEGAN_PROBING), {"timeouts": 1, "commands": 2}),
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
PORTABLE_FEATURES: Final = tuple(name for name, feature in FEATURES.items() if feature.is_portable)


def features_with(options: Options) -> frozenset[str]:
    """Return the features that the built-in Raft has with *options*."""
    return frozenset(name for name, feature in FEATURES.items() if getattr(options, feature.option))


def option_features(options: Options, bounds: Bounds) -> Iterator[Feature]:
    """Yield each option of the built-in Raft, for a report."""
    for feature in FEATURES.values():
        name = feature.option
        if name == feature.refines:
            continue  # the option has a row of its own
        if getattr(options, name):
            flag = _WITHOUT_BOUNDS if feature.budgets is None else _flags(feature.budgets, bounds, feature.also)
            yield Feature(f"option {name}", frozenset(feature.marks), flag, is_expected=True)
        elif feature.refines is None:
            yield Feature(f"option {name}", frozenset(), f"--option {name}=on")


def request_features(texts: Mapping[str, str], bounds: Bounds) -> Iterator[Feature]:
    """Yield a feature for each request. *texts* has their operations, by the kind of their events."""
    flag = _flags(_ONE_COMMAND, bounds)
    return (Feature(f"command {text}", frozenset({kind}), flag, is_expected=True) for kind, text in texts.items())


def command_features(
    operations: Sequence[Hashable], app: object, bounds: Bounds, properties: Sequence[Property]
) -> Iterator[Feature]:
    """Yield the *operations* that a client sends in turn. They are expected if the user checks an application."""
    flag = _flags(_ONE_COMMAND, bounds)
    views = (one.view for one in properties if isinstance(one, Invariant))
    is_own = origin_of(type(app.app if isinstance(app, CheckedApp) else app).__module__) == "foreign"
    is_own = is_own or any(getattr(view, "__module__", None) == "checker.raft.application" for view in views)
    texts = [str(one) for one in operations]
    sent = texts[: max(1, bounds.of("commands"))]
    for text in dict.fromkeys(sent):
        yield Feature(f"command {text}", frozenset({"command"}), flag, is_expected=is_own and text == texts[0])
    if len({*texts}) > 1 and bounds.of("commands"):
        every_order = "--command for each, or requests=[...]"
        yield Feature(f"any other order of the commands {', '.join(texts)}", frozenset(), every_order, is_own)


def _flags(wanted: Mapping[str, int], bounds: Bounds, also: str = "") -> str:
    flags = " ".join(f"--bound {name}={amount}" for name, amount in wanted.items() if bounds.of(name) < amount)
    return " and ".join(filter(None, (flags, also))) or "larger bounds"
