"""The events of an adapted Raft, and the events of the user's system that stand for them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Final

from checker.errors import did_you_mean
from checker.model.faults import write_faults
from checker.model.support.advice import phrase, with_feature
from checker.model.system import EventKind, Feature, System, kinds_by_name
from checker.raft.adapter.errors import AdapterError
from checker.raft.features import ELAPSE, ELAPSES, EVENTS, EXPIRIES, FAIL_CALL
from checker.raft.view import EventView

_OTHER_NAMES: Final = {  # the first one that the system has is taken
    "timeout": ("election_timeout", "tick", "timer"),
    "heartbeat": ("heartbeat_timeout", "tick", "timer"),
    "retry": ("command",),
}
_NEEDED: Final = ("timeout", "heartbeat", "command")
POWER_FAILURE: Final = "power_failure"  # it can stand for `restart`
_RESERVED: Final = (*(name for name, row in EVENTS.items() if row.reserves_name), "timer", POWER_FAILURE)
FAIL_WRITE: Final = write_faults.FAIL_WRITE  # a system with this event has the feature disk_faults
RETRY_DISTANCES: Final = range(1, 7)
"""A search numbers events by their budget, and a server cannot know how many commands others have got. So a retry
spends the budget of commands, and its kind says how far back its command is: `retry 1` repeats the last one."""


def find_events(system: System, given: Mapping[str, str | None], features: Collection[str]) -> dict[str, str]:
    """Return the system's name for each event that it has. Raise AdapterError if one is missing."""
    kinds = kinds_by_name(system)
    found = {}
    for event, row in EVENTS.items():
        name = given.get(event, next((one for one in (event, *_OTHER_NAMES.get(event, ())) if one in kinds), None))
        if name is not None and name not in kinds:
            raise AdapterError(
                f"events maps {event!r} to {name!r}, which the system lacks; {did_you_mean(name, kinds)}"
            )
        if name is None and (event in _NEEDED or row.feature in features):
            way_out = f"add it, or name its own: events={{{event!r}: NAME}}, where NAME is one of {', '.join(kinds)}"
            raise AdapterError(f"the system has no event {event!r}; {phrase('add_event', way_out)}")
        is_off = row.feature is not None and row.feature not in features
        if is_off and given.get(event) is not None:
            raise AdapterError(f"events names {event!r}, which belongs to a feature; write {with_feature(row.feature)}")
        if name is None or is_off:
            continue
        if row.number and not kinds[name].numbered:
            raise AdapterError(
                f"the event {name!r} must be numbered: it gets {row.number}. Give its function a second "
                f'argument, or announce it with "numbered": true'
            )
        found[event] = name
    return found


def find_timer(system: System, events: Mapping[str, str]) -> str | None:
    """Return the event that only lets time pass, if the system has one."""
    if events["timeout"] == events["heartbeat"]:
        return events["timeout"]
    return "timer" if "timer" in kinds_by_name(system) else None


def has_plain_event(system: System, name: str) -> bool:
    """Check whether *system* has an event *name* that takes no number."""
    return any(kind.name == name and not kind.numbered for kind in system.local_kinds)


def replaced_events(system: System) -> tuple[str, ...]:
    """Return the events of *system* that are never passed through.

    `deadline` ends a call as `fail_call` does, but for free. The `elapse` of an SDK is the adapter's `clock`.
    """
    names = {kind.name: kind.budget for kind in system.local_kinds}
    deadline = ("deadline",) if FAIL_CALL in names and names.get("deadline", "") is None else ()
    return (*deadline, ELAPSE) if names.get(ELAPSE) == ELAPSES else deadline


def adapted_events(events: Collection[str], names: Sequence[str]) -> dict[str, EventView]:
    """Return the meaning of each kind of event that *events* give to a cluster of *names*."""
    alone = [(name,) for name in names]
    sizes = range(1, len(names) + 1) if "change_voters" in events else ()
    groups = [group for size in sizes for group in combinations(names, size)]
    meanings = {
        " ".join((row.words or event, *servers)): EventView(event, servers)
        for event, row in EVENTS.items()
        if event in events and event != "retry"
        for servers in (groups if event == "change_voters" else alone if row.words else [()])
    }
    distances = RETRY_DISTANCES if "retry" in events else ()
    return meanings | {f"retry {distance}": EventView("retry", distance=distance) for distance in distances}


def number_of(event: EventView, names: Sequence[str]) -> int:
    """Return the number that tells the user's system which servers *event* is about."""
    positions = [names.index(server) for server in event.servers]
    return sum(1 << position for position in positions) if event.name == "change_voters" else positions[0]


def adapted_kinds(system: System, events: Mapping[str, str], meanings: Mapping[str, EventView]) -> Iterator[EventKind]:
    """Yield the kinds of local events of the adapted Raft. The system's other events keep their names and budgets."""
    for kind, event in meanings.items():
        row = EVENTS[event.name]
        if kind == "crash" and find_timer(system, events) is not None:
            yield EventKind("timer", is_expected=False)
        is_expected = kind in events if kind == "expire" else kind not in EXPIRIES and event.distance < 2
        yield EventKind(kind, row.budget, bool(row.number and not row.words), is_expected=is_expected)
    taken = {*events.values(), *meanings, *_RESERVED, *replaced_events(system), *_outages_left_out(system, events)}
    yield from (kind for kind in system.local_kinds if kind.name not in taken)


def _outages_left_out(system: System, events: Mapping[str, str]) -> Iterator[str]:
    """Yield the power failures at a write, if the adapted Raft has no power failures. No Raft survives a wipe."""
    outages = () if events.get("restart") == POWER_FAILURE else write_faults.POWER_FAILURE_KINDS
    yield from (kind.name for kind in system.local_kinds if kind in (*outages, write_faults.WIPE_DISK))


def events_left_out(system: System, events: Mapping[str, str], kinds: Iterable[EventKind]) -> Iterator[Feature]:
    """Yield each event of *system* that no kind of the adapter takes, with the way to get it."""
    own = [kind.name for kind in kinds if kind in system.local_kinds and kind.name not in _RESERVED]
    taken = {*events.values(), find_timer(system, events), *own, *replaced_events(system), ELAPSE}
    taken.update(_outages_left_out(system, events))
    for name, is_own in ((kind.name, kind.is_expected) for kind in system.local_kinds if kind.name not in taken):
        feature = EVENTS[name].feature if name in EVENTS and name not in events else None
        if feature is not None:
            yield Feature(f"event {name}", frozenset(), f"{with_feature(feature)}, or another name", is_expected=True)
        elif name in ("restart", POWER_FAILURE):  # an `ObjectSystem` has both, and the user has chosen
            title = "restart without data loss" if name == "restart" else "power failures"
            yield Feature(f"event {name}", frozenset(), f"events={{'restart': {name!r}}}", title=title)
        elif name == "timer" and not is_own:
            advice = f"the event {events['timeout']!r} takes their place"
            yield Feature("event timer", frozenset(), advice, title="sleeps and timeouts")
        else:
            yield Feature(f"event {name}", frozenset(), "another name: the adapter uses this one", is_expected=True)
