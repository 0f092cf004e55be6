"""Finds budgets that never run out, so that an event may spend from them early.

A fused local event (`Claims.is_fused`) is performed as soon as it is possible, and spends from its budget. In a run of
the full space, the same unit may be spent later, at another actor. The reduction is sound only if the budget suffices
for both. Call a state *open* if an event of the budget is possible in it. A budget never runs out if

* its events lead from open states to states that are not open;
* no delivery leads from a state that is not open to an open one. Only local events of other budgets do: the *sources*;
* in the initial state, at least as much is left of the budget as there are actors in open states, plus what is left of
  all its sources together.

By induction, the last condition then holds in every state: an event of the budget lowers both sides by one, and an
event of a source adds at most one open state for the unit that it spends. So wherever a state is open, something is
left.

An event without a budget may always happen, so it may always happen early. It is no source, because it spends no unit.

As with all claims, the conditions are checked for the steps that the search has met. A budget that has once violated
the first two is never used again.
"""

from __future__ import annotations

from attrs import Factory, define, field

from checker.engine.reductions.steps import LocalSteps
from checker.engine.reductions.symmetry import ReducedState
from checker.engine.tables.tables import Tables
from checker.model.state_space import DISCONNECTS, DROPS, DUPLICATES
from checker.model.system import EventKind, Local


@define(eq=False)
class Ample:
    """The budgets that never run out in runs from *first*, judging by the steps met so far."""

    tables: Tables
    steps: LocalSteps
    first: ReducedState
    _kinds: dict[int, EventKind] = field(init=False)  # by event column
    _sources: dict[str, set[str]] = field(init=False)  # of each budget that may suffice
    _open_at_first: dict[str, int] = Factory(dict)  # how many actors begin in open states
    _open: dict[tuple[int, str], bool] = Factory(dict)
    _wanting: dict[str, int] = Factory(dict)  # how much of a budget it would take to fuse what spends it

    def __attrs_post_init__(self) -> None:
        kinds = {kind.name: kind for kind in self.tables.kinds}
        events = self.tables.columns[0][: self.tables.local_columns]
        self._kinds = {column: kinds[event.kind] for column, event in enumerate(events) if isinstance(event, Local)}
        numbered = {str(kind.budget) for kind in kinds.values() if kind.numbered}
        budgets = [name for name in self.tables.space.budgets if self._left(name)]
        self._sources = {name: set() for name in budgets if name not in numbered | {DROPS, DUPLICATES, DISCONNECTS}}

    @property
    def hopeful(self) -> bool:
        """Check whether any budget may still suffice."""
        return bool(self._sources) or any(kind.budget is None for kind in self._kinds.values())

    def is_numbered(self, column: int) -> bool:
        """Check whether the local event in *column* is numbered."""
        return column in self._kinds and self._kinds[column].numbered

    def may_suffice(self, column: int) -> bool:
        """Check whether the budget of a local event would suffice if its bound were higher."""
        budget = self._kinds[column].budget
        return budget is None or budget in self._sources

    def suffices(self, column: int) -> bool:
        """Check whether the budget of a local event never runs out. If it does, remember the amount for `wanting`."""
        budget = self._kinds[column].budget
        if budget is None:
            return True
        needed = self._needed(budget)
        if needed > self._left(budget):
            self._wanting[budget] = needed
        return needed <= self._left(budget)

    @property
    def wanting(self) -> str | None:
        """Return the budget that lacks the least, with the amount that would do: `2 restarts`.

        Budgets without a source are left out: a higher bound would not help them.
        """
        missing = {name: needed - self._left(name) for name, needed in self._wanting.items() if self._sources.get(name)}
        name = min(missing, key=missing.__getitem__, default=None)
        return None if name is None else f"{self._wanting[name]} {name}"

    def meet(self, state: int, column: int) -> None:
        """Record the step of *state* on the event in *column*."""
        step = self.steps.of(state, column) if self._sources else None
        if step is None:
            return
        kind = self._kinds.get(column)
        spent = None if kind is None else kind.budget
        for budget in list(self._sources):
            if not any(self._is_open(one.after, budget) for one in step.outcomes):
                continue
            if spent == budget:
                del self._sources[budget]
            elif not self._is_open(state, budget):
                if spent is None:
                    del self._sources[budget]
                else:
                    self._sources[budget].add(spent)

    def _needed(self, budget: str) -> int:
        """Return the amount of *budget* that the initial state must have left."""
        if budget not in self._open_at_first:
            self._open_at_first[budget] = sum(self._is_open(state, budget) for state in self.first.states)
        return self._open_at_first[budget] + sum(map(self._left, self._sources[budget]))

    def _left(self, budget: str) -> int:
        return self.first.left[self.tables.space.budgets.index(budget)]

    def _is_open(self, state: int, budget: str) -> bool:
        """Check whether an event of *budget* is possible in *state*."""
        known = self._open.get((state, budget))
        if known is None:
            known = self._open[state, budget] = self._has_event(state, budget)
        return known

    def _has_event(self, state: int, budget: str) -> bool:
        actor = self.tables.actors[self.tables.states[state][0]]
        return any(
            kind.budget == budget
            and self.tables.space.allow.allows(kind.name, actor)
            and self.steps.of(state, column) is not None
            for column, kind in self._kinds.items()
        )
