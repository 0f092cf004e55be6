"""Explores every interleaving of a system of message-passing actors, running the system's own code.

    from checker import Bounds, check

    report = check(system, properties=[...], bounds=Bounds({"timeouts": 2}))

`model/system.py` says what a system is, `model/properties.py` and `model/temporal.py` what can be asked of it, and
`explore.py` has `check`.
"""

from __future__ import annotations

from importlib import import_module
from pkgutil import extend_path
from typing import TYPE_CHECKING

from checker.model.properties import Invariant, Monitor, MonitorMove, StepRule
from checker.model.system import Bounds, Deliver, Disconnected, Event, EventKind, Local, Send, Step, System
from checker.model.temporal import AlwaysEventually, Eventually, EventuallyAlways, LeadsTo, WhenQuiet

if TYPE_CHECKING:
    from checker.explore import (
        Checkpoint,
        Distributed,
        ExactStates,
        Full,
        Limits,
        RandomWalks,
        Reduced,
        Report,
        check,
    )
    from checker.regression import check_schedule

# A project may have a folder `checker` with modules and without __init__.py: these stay importable beside ours.
__path__ = extend_path(__path__, __name__)

__all__ = [
    "AlwaysEventually",
    "Bounds",
    "Checkpoint",
    "Deliver",
    "Disconnected",
    "Distributed",
    "Event",
    "EventKind",
    "Eventually",
    "EventuallyAlways",
    "ExactStates",
    "Full",
    "Invariant",
    "LeadsTo",
    "Limits",
    "Local",
    "Monitor",
    "MonitorMove",
    "RandomWalks",
    "Reduced",
    "Report",
    "Send",
    "Step",
    "StepRule",
    "System",
    "WhenQuiet",
    "check",
    "check_schedule",
]


def __getattr__(name: str) -> object:
    """Import the names of `checker.explore` when they are first used, because that loads the compiled kernel."""
    if name == "check_schedule":
        from checker.regression import check_schedule

        return check_schedule
    if name in __all__:
        from checker import explore

        return getattr(explore, name)
    raise AttributeError(f"module 'checker' has no attribute {name!r}")


import_module("checker.deprecated")  # last, because it extends `__getattr__`
