"""Lists the commands and options of a cluster, and how a report can tell that a search has exercised each."""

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
class _Option:
    """The marks that show an option at work, and the least budgets that lead to one. None means that no bound does."""

    marks: tuple[Mark, ...]
    budgets: Mapping[str, int] | None
    also: str = ""


_ONE_COMMAND: Final = {"timeouts": 1, "commands": 1}
_READ: Final = "a --command that only reads"
_OPTIONS: Final = {
    "prevote": _Option((Mark.BECAME_PRECANDIDATE,), {"timeouts": 1}),
    "check_quorum": _Option((Mark.KEPT_QUORUM, Mark.LOST_QUORUM, Mark.STUCK_TO_LEADER), {"timeouts": 2, "leases": 1}),
    "transfer": _Option((Mark.BEGAN_TRANSFER,), {"timeouts": 1, "transfers": 1}),
    "forget_leader": _Option((Mark.FORGOT_LEADER,), {"timeouts": 1, "forgets": 1}),
    "linearizable_reads": _Option((Mark.ANSWERED_READ,), {"timeouts": 1, "commands": 1}, _READ),
    "lease_reads": _Option((Mark.READ_IN_LEASE,), {"timeouts": 1, "heartbeats": 1, "commands": 1}, _READ),
    "sessions": _Option((Mark.REPEATED_ANSWER, Mark.PASSED_OVER_REPETITION), None),
    "progress": _Option((Mark.HELD_BACK_ENTRIES, Mark.BEGAN_PROBING), {"timeouts": 1, "commands": 2}),
    "pipelining": _Option((Mark.ACCEPTED_COMMAND,), {"timeouts": 1, "commands": 1}),
    "reject_hint": _Option((Mark.BACKED_UP,), {"timeouts": 2, "commands": 1}),
    "membership": _Option((Mark.ACCEPTED_CHANGE,), None),
    "removed_leader_stays": _Option((Mark.ACCEPTED_CHANGE,), None),
    "catch_up": _Option((Mark.ACCEPTED_CHANGE,), None),
    "snapshots": _Option((Mark.TOOK_SNAPSHOT,), {"timeouts": 1, "commands": 1, "snapshots": 1}),
    "snapshot_every": _Option((Mark.TOOK_SNAPSHOT,), {"timeouts": 1}, "more commands than the option counts"),
    "async_storage": _Option((Mark.STORED,), {"timeouts": 1, "stores": 4, "receipts": 4, "applies": 2}),
}
# These refine another option, so a report does not name them while they are off.
_REFINEMENTS: Final = frozenset({"removed_leader_stays", "catch_up", "snapshot_every"})


def option_features(options: Options, bounds: Bounds) -> Iterator[Feature]:
    """Yield a feature for each option of Raft."""
    for name, option in _OPTIONS.items():
        if getattr(options, name):
            flag = _WITHOUT_BOUNDS if option.budgets is None else _flags(option.budgets, bounds, option.also)
            yield Feature(f"option {name}", frozenset(option.marks), flag, is_expected=True)
        elif name not in _REFINEMENTS:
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
