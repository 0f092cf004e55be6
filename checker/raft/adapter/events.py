"""The events of an adapted Raft, and the events of the user's system that stand for them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from checker.errors import did_you_mean
from checker.model.system import EventKind, System
from checker.raft.adapter.views import AdapterError

_TIMERS: Final = ("tick", "timer")
DEFAULT_EVENTS: Final[Mapping[str, tuple[str, ...]]] = {  # the first one that the system has is taken
    "timeout": ("timeout", "election_timeout", *_TIMERS),
    "heartbeat": ("heartbeat", "heartbeat_timeout", *_TIMERS),
    **{name: (name,) for name in ("command", "crash", "restart", "expire")},
    **{name: (name,) for name in ("read", "compact", "transfer", "add", "remove", "demote")},
}
FEATURES: Final[Mapping[str, tuple[str, ...]]] = {  # each with the events that it needs
    "prevote": (),
    "check_quorum": (),
    "snapshots": ("compact",),
    "reads": ("read",),
    "transfer": ("transfer",),
    "membership": ("add", "remove"),
    "learners": ("demote",),
}
FAIL_WRITE: Final = "fail write"  # a system with this event has the feature disk_faults
TARGETED: Final = {"transfer": "transfer to", "add": "add", "remove": "remove", "demote": "learner"}
"""The words of the events that concern another server. Its name follows them."""
_NUMBERS: Final = {
    "command": "the number of the command, which makes it differ from all others",
    "read": "the number of the read",
    **dict.fromkeys(TARGETED, "the position of a server among the actors, from 0"),
}


def find_events(system: System, given: Mapping[str, str | None], features: Collection[str]) -> dict[str, str]:
    """Return the system's name for each event that it has. Raise AdapterError if one is missing."""
    kinds = {kind.name: kind for kind in system.local_kinds}
    optional = {event for feature, events in FEATURES.items() if feature not in features for event in events}
    needed = {"timeout", "heartbeat", "command", *(event for feature in features for event in FEATURES[feature])}
    found = {}
    for event, defaults in DEFAULT_EVENTS.items():
        name = given.get(event, next((name for name in defaults if name in kinds), None))
        if name is not None and name not in kinds:
            raise AdapterError(
                f"events maps {event!r} to {name!r}, which the system lacks; {did_you_mean(name, kinds)}"
            )
        if name is None and event in needed:
            raise AdapterError(
                f"the system has no event {event!r}; add it, or name its own: events={{{event!r}: NAME}}, where NAME "
                f"is one of {', '.join(kinds)}"
            )
        if event in optional and given.get(event) is not None:
            feature = next(feature for feature, events in FEATURES.items() if event in events)
            raise AdapterError(f"events names {event!r}, which belongs to a feature; write features=[{feature!r}]")
        if name is None or event in optional:
            continue
        if event in _NUMBERS and not kinds[name].numbered:
            raise AdapterError(
                f"the event {name!r} must be numbered: it gets {_NUMBERS[event]}. Give its function a second "
                f'argument, or announce it with "numbered": true'
            )
        found[event] = name
    return found


def find_timer(system: System, events: Mapping[str, str]) -> str | None:
    """Return the event that only lets time pass, if the system has one."""
    if events["timeout"] == events["heartbeat"]:
        return events["timeout"]
    return "timer" if any(kind.name == "timer" for kind in system.local_kinds) else None


def adapted_kinds(
    system: System, events: Mapping[str, str], servers: Collection[str], *, expires: bool
) -> tuple[EventKind, ...]:
    """Return the kinds of local events of the adapted Raft. The system's other events keep their names and budgets."""
    budgets = {"transfer": "transfers", "add": "changes", "remove": "changes", "demote": "changes"}
    timer = find_timer(system, events)
    kinds = [
        EventKind("timeout", "timeouts"),
        EventKind("heartbeat", "heartbeats"),
        EventKind("command", "commands", numbered=True),
        *([EventKind("read", "reads", numbered=True)] if "read" in events else []),
        *([EventKind("compact", "snapshots")] if "compact" in events else []),
        *([EventKind("expire", "leases", is_expected="expire" in events)] if expires else []),
        *(EventKind(f"{TARGETED[e]} {name}", budgets[e]) for e in TARGETED if e in events for name in servers),
        *([EventKind("timer", is_expected=False)] if timer is not None else []),
        EventKind("crash", "crashes"),
        *([EventKind("restart", "restarts")] if "restart" in events else []),
    ]
    taken = {*events.values(), *(kind.name for kind in kinds), *DEFAULT_EVENTS, "power_failure"}  # it can be `restart`
    return (*kinds, *(kind for kind in system.local_kinds if kind.name not in taken))
