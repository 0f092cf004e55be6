"""Temporal properties: what must happen in the end, or again and again, on every fair run.

A run that never ends may leave out an event for ever. *Fairness* excludes such runs, where nobody would expect them:

* `weak`: an event that is possible without interruption happens at last;
* `strong`: an event that is possible again and again happens at last;
* `none`: the event may stay away for ever.

An event counts as possible only if one of its outcomes changes the state. Fairness is about events, not about their
outcomes: an attempt that may fail without a trace can fail every time. Without other instructions, these rules hold:

| event | fairness | so |
| --- | --- | --- |
| the delivery of a message | strong | a message that is sent again and again arrives |
| the same on the network `ever-sent` | none | any message may be lost |
| a local event without a budget | weak | an actor that can act does |
| a local event with a budget, such as a crash | none | it may happen or not |
| a loss, a duplication, a lost connection | none | the network may be reliable |

Every event is one of an actor, and every message on a channel has a fairness of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal, TypeAlias, get_args

from attrs import Attribute, Factory, field, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.describing.description import type_of_message
from checker.model.describing.message_text import describe_message, kind_of
from checker.model.late_threads import request_if_named
from checker.model.properties import AnyPredicate, AnyProperty, Predicate, as_predicate, as_tuple
from checker.model.system import Disconnected, Message, System, kinds_by_name

Strength: TypeAlias = Literal["none", "weak", "strong"]
"""The strength of the fairness that a liveness check assumes for a kind of event: `none`, `weak` or `strong`."""
STRENGTHS: tuple[str, ...] = get_args(Strength)
DELIVER = "deliver"
DISCONNECTED = "disconnected"


def _validate_name(_property: object, _field: Attribute[str], name: str) -> None:
    if not isinstance(name, str) or not name:
        raise UsageError(f"the name of a property is {name!r}; write a string")


def _as_names(names: Iterable[str]) -> tuple[str, ...]:
    return as_tuple("ignore", names)


def _named(default: Callable[[Any], str]) -> Any:  # a field: its type is that of the default
    """Return the field `name`, whose default follows from the conditions."""
    return field(default=Factory(default, takes_self=True), validator=_validate_name, kw_only=True)


@frozen
class Eventually:
    """*condition* holds at least once in every run."""

    condition: Predicate = field(converter=as_predicate)
    name: str = _named(lambda self: f"eventually {self.condition.name}")


@frozen
class AlwaysEventually:
    """*condition* holds infinitely often."""

    condition: Predicate = field(converter=as_predicate)
    name: str = _named(lambda self: f"always eventually {self.condition.name}")


@frozen
class EventuallyAlways:
    """*condition* eventually holds forever."""

    condition: Predicate = field(converter=as_predicate)
    name: str = _named(lambda self: f"eventually always {self.condition.name}")


@frozen
class LeadsTo:
    """Whenever *cause* holds, *effect* holds at the same time or later."""

    cause: Predicate = field(converter=as_predicate)
    effect: Predicate = field(converter=as_predicate)
    name: str = _named(lambda self: f"{self.cause.name} leads to {self.effect.name}")


@frozen
class WhenQuiet:
    """*condition* holds whenever the system has no work left, such as a message to deliver.

    Such a state is *quiet*: no message can arrive, and no local event has to occur.
    An event has to occur if it has weak or strong fairness, unless *ignore* names it, as a heartbeat. On the network
    `ever-sent`, a message without fairness may have been lost, so it does not keep a state from being quiet.
    """

    condition: Predicate = field(converter=as_predicate)
    ignore: tuple[str, ...] = field(default=(), converter=_as_names)
    name: str = _named(lambda self: f"{self.condition.name} when quiet")


TemporalProperty: TypeAlias = Eventually | AlwaysEventually | EventuallyAlways | LeadsTo | WhenQuiet


def conditions_of(given: TemporalProperty) -> tuple[Predicate, ...]:
    """Return the conditions that *given* consists of."""
    return (given.cause, given.effect) if isinstance(given, LeadsTo) else (given.condition,)


def describe_violation(given: TemporalProperty) -> str:
    """Return what is wrong with a run that violates *given*."""
    match given:
        case Eventually():
            return f"{given.condition.name} never holds"
        case AlwaysEventually():
            return f"{given.condition.name} never holds again"
        case EventuallyAlways():
            return f"{given.condition.name} is false infinitely often"
        case LeadsTo():
            return f"{given.cause.name} holds, and {given.effect.name} never does from then on"
        case WhenQuiet():
            return f"the system is quiescent, and {given.condition.name} does not hold"


def split_properties(
    properties: Iterable[AnyProperty | TemporalProperty],
) -> tuple[tuple[AnyProperty, ...], tuple[TemporalProperty, ...]]:
    """Return the properties of states and steps, and the temporal ones."""
    given = as_tuple("properties", properties)
    temporal = tuple(one for one in given if isinstance(one, TemporalProperty))
    return tuple(one for one in given if not isinstance(one, TemporalProperty)), temporal


@frozen
class Fairness:
    """The fairness of every event of a system. *chosen* has exceptions from the table of this module, by name: a local
    kind, `deliver` for all messages, or `deliver Vote` for those of one type.

    The type of a message is its class, or its first word in a trace.
    """

    system: System
    chosen: Mapping[str, Strength] = field(factory=dict)
    network: str = "unordered"

    def __attrs_post_init__(self) -> None:
        known = [kind.name for kind in self.system.local_kinds] + [DISCONNECTED] * (self.network == "tcp")
        for name, strength in self.chosen.items():
            if name not in known and name.split(" ")[0] != DELIVER:
                request_if_named(self.system, [name])
                raise UsageError(f"fairness names the event {name!r}; {did_you_mean(name, [*known, DELIVER])}")
            if strength not in STRENGTHS:
                raise UsageError(f"the fairness of {name} is {strength!r}; write one of {', '.join(STRENGTHS)}")

    def of_kind(self, name: str) -> Strength:
        """Return the fairness of the local events of a kind."""
        free = any(kind.name == name and kind.budget is None for kind in self.system.local_kinds)
        return self.chosen.get(name, "weak" if free else "none")

    def of_message(self, message: Message) -> Strength:
        """Return the fairness of the deliveries of *message*."""
        names = self._names_of(message) if self.chosen.keys() - {DELIVER} else ()
        default: Strength = "none" if self.network == "ever-sent" else "strong"
        return next((self.chosen[name] for name in (*names, DELIVER) if name in self.chosen), default)

    def is_under_way(self, message: Message) -> bool:
        """Check whether *message* keeps a state from being quiet, if it can arrive there."""
        return self.network != "ever-sent" or self.of_message(message) != "none"

    def problem_with_names(self, sent: Iterable[Message]) -> str | None:
        """Return a sentence about the first name of a type that none of the messages *sent* has, or None."""
        kinds = kinds_by_name(self.system)
        named = [name for name in self.chosen if name.startswith(f"{DELIVER} ") and name not in kinds]
        known = sorted({name for message in sent for name in self._names_of(message)}) if named else []
        for name in named:
            if name not in known:
                return f"fairness names {name!r}, and no such message is sent; {did_you_mean(name, known)}"
        return None

    def _names_of(self, message: Message) -> tuple[str, ...]:
        if isinstance(message, Disconnected):
            return (DISCONNECTED,)
        types = kind_of(describe_message(self.system, message)), type_of_message(message)
        return tuple(f"{DELIVER} {name}" for name in types if name)


__all__ = [
    "AlwaysEventually",
    "AnyPredicate",
    "Eventually",
    "EventuallyAlways",
    "Fairness",
    "LeadsTo",
    "Strength",
    "TemporalProperty",
    "WhenQuiet",
    "conditions_of",
    "describe_violation",
    "split_properties",
]
