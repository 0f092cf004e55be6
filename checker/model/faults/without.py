"""Reads and applies `without`, which leaves faults and demands out of a test.

`without` takes the names of `table.py`, and the names of budgets, such as `drops`. It is an argument of each system, a
flag, and a key of the project. All these lists add up: a wrapper has the names of the system in it, and passes its own
names down.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final

from checker.errors import UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.faults.table import DEMANDS, FAULTS, FAULTS_AND_DEMANDS, MEDIA_FAULTS
from checker.model.network import FAULT_EVENTS
from checker.model.properties import as_tuple
from checker.model.support.advice import phrase
from checker.model.system import System

WITHOUT: Final = "without"
"""Also the name of a setting, as in `without=backpressure+clock`, which reaches workers and saved counterexamples."""


def read_without(names: Iterable[str]) -> frozenset[str]:
    """Return the argument `without`. Only a search knows all budgets, so `require_known` checks the names later."""
    given = as_tuple(WITHOUT, names)
    for name in (name for name in given if not isinstance(name, str)):
        raise UsageError(f'{phrase(WITHOUT)} has {name!r}; write names, as in without=["crash_points"]')
    return frozenset(given)


def left_out(system: object) -> frozenset[str]:
    """Return the names that *system* leaves out."""
    names = abilities_of(system)._without  # the `__getattr__` of a user's system may answer any name
    return names if isinstance(names, frozenset) else frozenset()


def budgets_of(names: Collection[str]) -> frozenset[str]:
    """Return the budgets that random runs without *names* do not spend, unless their bounds name them."""
    return frozenset(FAULTS[name].budget or name if name in FAULTS else name for name in names)


def not_tried(system: object) -> Mapping[str, str]:
    """Return the faults and demands for which *system* lacks something, each with that thing."""
    needs, unwanted = (abilities_of(system)._not_tried or dict)(), left_out(system)
    return {name: need for name, need in needs.items() if name not in unwanted} if isinstance(needs, Mapping) else {}


def without_setting(system: System, names: Iterable[str]) -> dict[str, str]:
    """Return the setting with which *system* leaves out *names*, or no setting if it needs none.

    A budget needs none. Its events stay, so that a bound or the line of a scenario can still ask for them.
    """
    wanted = ({*names} & FAULTS_AND_DEMANDS.keys()) - left_out(system)
    if wanted and abilities_of(system)._leaving_out:
        wanted -= {*_budgets_of(system, is_deep=False)}
        return {WITHOUT: "+".join(sorted(wanted))} if wanted else {}
    return {}


def split_settings(values: Mapping[str, Any]) -> tuple[frozenset[str], Mapping[str, Any]]:
    """Return the names in the setting `without`, and the other settings."""
    keys = {WITHOUT, "opt_out"} & values.keys()  # The files that 0.8.0 and 0.9.0 have saved use the second name.
    names = frozenset(name for key in keys for name in str(values[key]).split("+"))
    return names, {name: value for name, value in values.items() if name not in keys}


def require_known(system: System, names: Iterable[str], place: str) -> None:
    """Raise UsageError unless each of the *names*, which the user has written at *place*, means something."""
    of_network = {*FAULT_EVENTS, "failed_calls"}  # Only some kinds of sockets have the latter.
    if unknown := sorted({*names} - FAULTS_AND_DEMANDS.keys() - of_network):
        budgets = [*_budgets_of(system, is_deep=True)]
        for name in (name for name in unknown if name not in budgets):
            hint = did_you_mean(name, dict.fromkeys([*budgets, *FAULT_EVENTS, *FAULTS_AND_DEMANDS]))
            raise UsageError(f"{place}: no fault, demand or budget is called {name!r}; {hint}")


def _budgets_of(system: System, *, is_deep: bool) -> Iterator[str]:
    yield from (kind.budget for kind in system.local_kinds if kind.budget is not None)
    if is_deep and (inner := abilities_of(system).system) is not None:
        yield from _budgets_of(inner, is_deep=True)


def fault_of_budget(budget: str | None) -> str | None:
    """Return the name of the fault whose events spend *budget*, if the table has one."""
    return next((name for name, row in FAULTS.items() if budget == (row.budget or name)), None)


def event_hint(text: str) -> str:
    """Return what a system needs for the budget *text*, or for the event with which it begins, or ""."""
    for name, row in (*FAULTS.items(), *MEDIA_FAULTS.items()):
        if any(text == kind.budget or f"{text} ".startswith(f"{kind.name} ") for kind in row.events):
            rest = f"`without` must not name {name}" if name in FAULTS else "an adapted Raft has no wiped_disks"
            return f"it needs {row.needs}, and {rest}"
    return ""


def line_without(system: object, *names: str) -> str:
    """Return the text with which the author of *system* leaves out *names*."""
    listed, flags = '", "'.join(names), " ".join(f"--without {name}" for name in names)
    if abilities_of(system)._takes_without:
        return phrase("leave_out", f'without=["{listed}"]', name=listed)
    if DEMANDS.keys() & names:
        return flags
    bounds = ", ".join(f'"{budget}": 0' for budget in sorted(budgets_of(names)))
    return f"{flags} (in Python, Unbounded with Bounds({{{bounds}}}))"
