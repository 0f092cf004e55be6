"""Finds steps and moves of monitors in the tables of another search, so that their code need not run again."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from checker.engine.layout import BROKEN, UNKNOWN
from checker.engine.tables.tables import Tables
from checker.model.step_runner import Outcomes, StepOutcome


class OtherSearches:
    """Finds steps in the tables of other searches of the same problem. *own* is the place of the asking one.

    All of them number values by the same interner. The asking one may have a stricter state constraint.
    """

    def __init__(self, searches: Sequence[Tables], own: int) -> None:
        self._searches, self._own = searches, own

    def find_step(self, state: int, column: int) -> Outcomes | None:
        """Return the outcomes of the event in *column* in *state*, or None if no other search has the step."""
        if len(self._searches) == 1:
            return None
        own = self._searches[self._own]
        for tables in self._searches:
            there = None if tables is own else tables.state_ids.get(own.state_keys[state])
            event = None if there is None else _column_in(tables, own, own.states[state][0], column)
            number = UNKNOWN if there is None or event is None else tables.known_step(there, event)
            if number != UNKNOWN:
                outcomes = [_outcome(tables, one) for one in tables.outcomes(number)]
                return tuple([outcome for outcome in outcomes if _is_allowed(outcome, own, state)])
        return None

    def find_move(self, state: int, observation: int) -> tuple[Hashable, bool] | None:
        """Return a monitor's next state and whether it reports a violation, or None if no other search has the move."""
        if len(self._searches) == 1:
            return None
        own = self._searches[self._own]
        monitor, value = own.monitor_states[state]
        state_key, seen_key = own.interner.number(value), own.interner.number(own.observations[monitor][observation])
        for tables in self._searches:
            there, seen = tables.monitor_ids.get((monitor, state_key)), tables.observation_ids[monitor].get(seen_key)
            after = UNKNOWN if there is None or seen is None else tables.known_move(there, seen)
            if after != UNKNOWN:
                is_broken = after <= BROKEN
                return tables.monitor_states[BROKEN - after if is_broken else after][1], is_broken
        return None


def _is_allowed(outcome: StepOutcome, own: Tables, state: int) -> bool:
    """Check whether the state constraint of *own* allows an outcome in *state*."""
    within = own.space.state_constraint
    return within is None or within(own.actors[own.states[state][0]], outcome.step.state)


def _column_in(tables: Tables, own: Tables, actor: int, column: int) -> int | None:
    """Return the event column in *tables* of the event that has *column* in *own*, or None if it was not met there."""
    if column < own.local_columns:  # the same in all searches of a state space
        return column
    message = own.column_messages[actor][column - own.local_columns]
    there = tables.message_ids.get((*own.message_ends[message], own.message_keys[message]))
    return None if there is None else tables.message_column[there]


def _outcome(tables: Tables, number: int) -> StepOutcome:
    """Return the outcome that became the transition with *number*."""
    seen = enumerate(tables.transitions[number].observed)
    observations = tuple([None if index < 0 else tables.observations[monitor][index] for monitor, index in seen])
    return StepOutcome(tables.rebuild_step(number), tables.violations.get(number, ()), observations)
