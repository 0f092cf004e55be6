"""Collects what really happened in a search: events, marks, faults, and the observations of monitors."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any

from attrs import frozen

from checker.model.abilities import abilities_of
from checker.model.describing.description import type_of_message
from checker.model.describing.message_text import describe_message, kind_of
from checker.model.network import FAULT_EVENTS
from checker.model.real_types import without_real_types
from checker.model.state_space import DISCONNECTS, DROPS, DUPLICATES, StateSpace, event_of
from checker.model.step_runner import event_name
from checker.model.support.own_code import origin_of
from checker.model.system import Deliver, Event, System
from checker.search.facts import Gap, GapKind
from checker.search.report import Report
from checker.traces.replay import Execution

if TYPE_CHECKING:
    from checker.engine.interface import Search


@frozen
class Evidence:
    """The distinct steps of a search by event and by mark. `enabled` are the events that were possible."""

    events: Counter[str]
    enabled: frozenset[str]
    marks: Counter[str]
    first_depth: Mapping[str, int]
    observations: tuple[Sequence[Hashable], ...]  # by monitor
    has_messages: bool
    shown: frozenset[tuple[str, str | None]]  # the events of `enabled` as traces name them, with the type of a message

    @classmethod
    def of(cls, search: Search) -> Evidence:
        coverage = search.coverage
        return cls(
            coverage.events,
            frozenset(coverage.enabled),
            coverage.marks,
            coverage.first_depth,
            tuple(search.observations),
            search.has_messages,
            _as_shown(search.tables.system, (search.tables.columns[actor][column] for actor, column in search.handled)),
        )

    @classmethod
    def of_run(cls, run: Execution, space: StateSpace) -> Evidence:
        """Return the evidence of a single run, in which each event and mark counts once."""
        handled = (event_of(space.system, *pair) for pair in zip(run.states, run.schedule, strict=False))
        taken = [event for _actor, event in filter(None, handled)]
        events = {*map(event_name, taken)}
        steps = [transition for transition in run.transitions if transition.step is not None]
        marks = {mark for transition in steps if transition.step for mark in transition.step.marks}
        observations = tuple(
            [one.observations[monitor] for one in steps if one.observations[monitor] is not None]
            for monitor in range(len(space.monitors))
        )
        has_messages = any(state.channels for state in run.states)
        return cls(
            Counter(events),
            frozenset(events),
            Counter(marks),
            {},
            observations,
            has_messages,
            _as_shown(space.system, taken),
        )

    def __or__(self, other: Evidence) -> Evidence:
        """Return the evidence of both searches. Depths are those of the first."""
        return Evidence(
            self.events | other.events,
            self.enabled | other.enabled,
            self.marks | other.marks,
            self.first_depth,
            tuple([*one, *more] for one, more in zip(self.observations, other.observations, strict=True)),
            self.has_messages or other.has_messages,
            self.shown | other.shown,
        )

    @property
    def names(self) -> frozenset[str]:
        """The events that happened, and the marks that were made."""
        return self.enabled.union(self.marks)

    def as_fields(self, space: StateSpace) -> dict[str, Any]:
        """Return the fields of a report that say what happened."""
        return {
            "marks": Counter(dict(sorted(self.marks.items()))),
            "events": Counter(dict(sorted(self.events.items()))),
            "first_depth": dict(sorted(self.first_depth.items())),
            "happened": (*sorted({name for name, _type in self.shown}), *self._faults(space)),
            "delivered": tuple(sorted({type_ for _name, type_ in self.shown if type_ is not None})),
            "never_enabled": tuple(name for name in allowed_kinds(space) if name not in self.enabled),
            "gaps": (*_idle_monitors(space, self.observations), *self._unserved_operations(space)),
        }

    def _unserved_operations(self, space: StateSpace) -> Iterator[Gap]:
        """Yield a gap for each operation without a success. A scenario may rule out an operation on purpose."""
        if space.start is None and (unserved := abilities_of(space.system)._unserved_operations):
            yield from (Gap(GapKind.NEVER_SUCCEEDS, name) for name in unserved(space, chain(*self.observations)))

    def _faults(self, space: StateSpace) -> Iterator[str]:
        """Yield the faults of the network that happened. Nothing but its budget and a message is needed for one."""
        is_connected = space.network_rules.has_connections
        is_possible = {
            DROPS: self.has_messages and space.allow.drop and not is_connected,
            DUPLICATES: self.has_messages and space.allow.duplicate and not is_connected,
            DISCONNECTS: is_connected and len(space.system.actors) > 1,
        }
        for budget, event in FAULT_EVENTS.items():
            if is_possible[budget] and (space.bounds.of(budget) or space.network_rules.keeps_messages):
                yield event


def sampled_fields(
    space: StateSpace,
    *,
    events: Iterable[str],
    delivered: Iterable[str],
    observations: Sequence[Sequence[Hashable]],
    searched: Sequence[Report] = (),
) -> dict[str, Any]:
    """Return the fields of a report that say what happened in sampled runs, and in the complete searches *searched*.

    *events* are the kinds of local events that an actor took, `disconnected`, and the faults as in `FAULT_EVENTS`.
    *delivered* are the types of messages. *observations* has distinct ones for each of `space.monitors`.
    """
    types = {*delivered, *(name for report in searched for name in report.delivered)}
    happened = {*events, *(f"deliver {name}" for name in types), *(name for one in searched for name in one.happened)}
    idle = [{gap.subject for gap in report.gaps if gap.kind is GapKind.IDLE_MONITOR} for report in searched]
    return {
        "happened": tuple(sorted(happened)),
        "delivered": tuple(sorted(types)),
        "never_enabled": tuple(name for name in allowed_kinds(space) if name not in happened),
        "gaps": tuple(gap for gap in _idle_monitors(space, observations) if all(gap.subject in one for one in idle)),
    }


def _idle_monitors(space: StateSpace, observations: Sequence[Sequence[Hashable]]) -> Iterator[Gap]:
    """Yield a gap for each monitor that has seen too little. Those of raftframe say so themselves."""
    for monitor, seen in zip(space.monitors, observations, strict=True):
        why = None if monitor.why_vacuous is None else monitor.why_vacuous(seen)
        observe = without_real_types(monitor.observe)
        is_foreign = origin_of(getattr(getattr(observe, "func", observe), "__module__", None)) == "foreign"
        if why is not None or (not seen and is_foreign and monitor.why_vacuous is None):
            yield Gap(GapKind.IDLE_MONITOR, monitor.name, why or "")


def _as_shown(system: System, events: Iterable[Event]) -> frozenset[tuple[str, str | None]]:
    """Return the name of each of *events*, and the type of its message.

    If one class has messages of several types, their first words in a trace count.
    """
    shown: set[tuple[str, str | None]] = set()
    plain: set[str] = set()  # the classes whose messages begin with their name, which need no further description
    for event in events:
        if not isinstance(event, Deliver):
            shown.add((event_name(event), None))
        elif (own := type_of_message(event.message)) not in plain:
            word = kind_of(describe_message(system, event.message)) or own
            if word == own:
                plain.add(own)
            shown.add((f"deliver {word}", word))
    return frozenset(shown)


def allowed_kinds(space: StateSpace) -> Iterator[str]:
    """Yield the kinds of local events that the user has allowed, and therefore expects."""
    for kind in space.system.local_kinds:
        may_happen = any(space.allow.allows(kind.name, actor) for actor in space.system.actors)
        if space.bounds.allow(kind) and may_happen and kind.is_expected:
            yield kind.name
