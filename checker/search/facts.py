"""The facts about what a verdict does not cover. A report holds them, and `wording.py` puts them into words."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, StrEnum, auto
from typing import Literal

from attrs import field, frozen


class GapKind(Enum):
    """A reason why a verdict says less than it seems to. Each comment names the fields of `Gap` that are filled in."""

    NO_PROPERTY = auto()
    IDLE_MONITOR = auto()  # subject: the monitor; detail: its own sentence, if it has one
    CAUSE_NEVER_HOLDS = auto()  # subject: the property; detail: the name of its cause
    NEVER_QUIET = auto()  # subject: the property
    NOTHING_HAPPENED = auto()  # names: the events without a budget; detail: the budget of the first
    UNKNOWN_FAIRNESS = auto()  # detail: the error that a complete search would have raised
    CONSTRAINED = auto()  # names: the properties; count: the states in which the constraint takes events away
    EVERY_RUN_ENDS = auto()
    LOOP_DOES_NOT_REPEAT = auto()  # subject: the property
    LONGER_LOGS = auto()  # count: the entries of the longest log that was checked


VACUOUS = frozenset({GapKind.NO_PROPERTY, GapKind.IDLE_MONITOR, GapKind.CAUSE_NEVER_HOLDS, GapKind.NEVER_QUIET})
"""These say that a property was never at risk. The other kinds say that runs were not checked."""


@frozen
class Gap:
    """One gap of a verdict."""

    kind: GapKind
    subject: str = ""
    detail: str = ""
    names: tuple[str, ...] = ()
    count: int = 0


@frozen(kw_only=True)
class ApplicationCoverage:
    """The coverage of the search of an application alone."""

    states: int  # distinct ones, found breadth first
    depth: int  # every sequence of so many commands was tried
    complete: bool  # the commands lead to no other state
    sequences: int  # random ones, which are longer
    steps: int  # distinct pairs of state and command among these
    has_found: bool  # the first counterexample of the report comes from here


class Why(Enum):
    """The reason why no run had an event, a command or an option. The values are those of the JSON report."""

    IMPOSSIBLE = "impossible"  # every run within the bounds was searched, and none has it
    NOT_FOUND = "not found"  # a run with it may exist
    NO_BUDGET = "no budget"
    NOT_ALLOWED = "not allowed"  # by `allow` or `blocked`, or by the state of the scenario that the search began in
    OFF = "off"  # an option


@frozen(kw_only=True)
class Missed:
    """An event, a fault, a command or an option that no run of a search had.

    The sort `place` stands for all events of an actor, or all deliveries on a link.
    """

    name: str
    sort: Literal["event", "feature", "place"]
    why: Why
    is_expected: bool = False  # the user has asked for it, so a report warns
    budget: str | None = None  # of an event
    needs: Mapping[str, int] | None = field(factory=dict)  # the missing bounds; None if no bounds lead to it
    option: str = ""  # the option that is off
    advice: str = ""  # of the system, beside `needs`


LEAST_RUNS = 100
"""The sampled runs behind a pass. Fewer have drawn only some of the sizes, features and faults, and hardly any pair."""


class Shortfall(StrEnum):
    """The reason why a search without bounds cannot pass. The values are those of the JSON report."""

    FEW_RUNS = "few runs"
    NO_EVENT = "no event"
    NO_SUCCESS = "no success"  # no command of a Raft was ever confirmed
