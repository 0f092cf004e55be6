"""Checks the settings that a `RaftAdapter` declares, and those that a run has chosen."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from checker.errors import did_you_mean
from checker.model.describing.description import show
from checker.model.support.advice import with_feature
from checker.raft.adapter.errors import AdapterError

OUTSIDERS: Final = "outsiders"  # the setting that says how many of the last servers begin outside the cluster
SLOW_DISK: Final = "slow_disk"  # with True, the servers write in the background
CALL_PATIENCE: Final = "patience"  # the number of timer events after which an open call fails
_EXAMPLE = "settings={'prevote': [False, True]}"


def check_settings(settings: object, *, is_made: bool) -> None:
    """Raise AdapterError unless *settings* has a list of values for each name, which a scenario can write."""
    if not isinstance(settings, Mapping):
        raise AdapterError(f"settings is {show(settings)}; write a dict, as in {_EXAMPLE}")
    if settings and is_made:
        raise AdapterError("settings go to the function that makes the system; give RaftAdapter such a function")
    for name, values in settings.items():
        if not isinstance(name, str) or not name.isidentifier():
            raise AdapterError(f"the setting {show(name)} is not a valid argument name; write one, as in {_EXAMPLE}")
        if isinstance(values, str) or not isinstance(values, Sequence) or not values:
            raise AdapterError(f"the setting {name} is {show(values)}; write its values as a list, as in {_EXAMPLE}")
        for value in () if isinstance(values, range) else values:
            if not isinstance(value, str | int | float | None):
                raise AdapterError(f"the setting {name} has {show(value)}; write strings, numbers, bools or None")


def check_outsiders(values: Sequence[Any], features: Collection[str]) -> None:
    """Raise AdapterError unless the setting `outsiders` can work with these *values* and *features*."""
    if len(values) < 3 or [*map(repr, values)] != [*map(repr, range(len(values)))]:
        raise AdapterError(f"the setting {OUTSIDERS} has the values {show(values)}; write [0, 1, 2]")
    if "membership" not in features:
        raise AdapterError(f"the setting {OUTSIDERS} needs a way to add servers; write {with_feature('membership')}")


def chosen_values(known: Mapping[str, Sequence[Any]], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return *values*. Raise AdapterError unless each is one of the *known* values of its setting."""
    for name, value in values.items():
        if name not in known:
            way_out = did_you_mean(name, known) if known else f"declare it, as in {_EXAMPLE}"
            raise AdapterError(f"this Raft has no setting {name!r}; {way_out}")
        if value not in known[name]:
            raise AdapterError(f"the setting {name} has no value {value!r}; write one of {show(known[name])}")
    return dict(values)


def required_settings(
    known: Mapping[str, Sequence[Any]],
    habits: Collection[str],
    needs: Collection[str],
    servers: int,
    *,
    fails_calls: bool,
) -> dict[str, int]:
    """Return the settings that meet the `requires:` header *needs* of a scenario. A Raft may lack some of them."""
    wanted: dict[str, int] = {SLOW_DISK: True} if {"slow_disks", "crash_points", "disk_faults"} & {*needs} else {}
    if "slow_apply" in needs:  # A Raft without this setting may apply in the background whenever it writes there.
        wanted["slow_apply" if "slow_apply" in known else SLOW_DISK] = True
    if "check_quorum" in needs or "forgetting" in needs:
        wanted["check_quorum"] = True
    if "forwarding" in needs:
        wanted["forwarding"] = True
    if "late_responses" in needs and CALL_PATIENCE in known and fails_calls:
        counts = (value for value in known[CALL_PATIENCE] if isinstance(value, int))
        wanted[CALL_PATIENCE] = max(counts, default=0)
    if "newcomers" in needs and "no_return" in habits:
        wanted[OUTSIDERS] = max(1, servers - 3)
    return wanted
