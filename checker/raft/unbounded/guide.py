"""Steers the search without bounds through any Raft: by reigns, and to a calm end."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from random import Random
from typing import Any

from checker.model.system import ActorId, EventKind
from checker.raft.unbounded.hints import DOWN, LEADER, RaftHints
from checker.raft.unbounded.recovery import Calm
from checker.raft.unbounded.reigns import Reigns
from checker.search.phases.guide import Inconclusive
from checker.search.phases.phase import Style
from checker.search.phases.run import SampledRun
from checker.search.phases.steps import StepMemo


class RaftGuide(RaftHints):
    """The guide of a Raft. A subclass reads its servers, and names its events."""

    def style(self, table: StepMemo, random: Random, focus: int) -> Style:
        """Draw the habits of a run: mostly reigns, and sometimes blind phases, which assume less."""
        return Reigns(self, table, random, focus) if random.random() < 0.8 else Style(table, random, focus)

    def recovery_problem(self, run: SampledRun, ending: int) -> str | None:
        """Demand a leader, answers and equal logs. Old messages still arrive in the ending 0, and are lost in all
        others. From the ending 2 on, one server is gone for good.
        """
        gone = [ending - 2] if ending >= 2 and self.can_do_without(run.values(), [ending - 2]) else []
        if self.restart not in run.rules.places or not run.may_spend("restarts"):
            gone = [place for place, state in enumerate(run.states) if self._is_down(run, state)]
            if gone and not self.can_do_without(run.values(), gone):
                raise Inconclusive
        return Calm(self, run, gone).problem(loses_messages=ending > 0)

    def about_recovery(self, run: SampledRun) -> Mapping[str, str]:
        """Name the servers whose logs should be equal, if some are no members."""
        shapes: dict[ActorId, Any] = dict(zip(run.table.actors, map(run.table.shape, run.states), strict=True))
        newest = max(shapes.values(), key=lambda one: (one.role == LEADER, one.term))
        members = newest.members or shapes
        running = [str(name) for name in members if shapes[name].role != DOWN]
        return {"members": " ".join(running)} if len(members) < len(shapes) else {}

    def _is_down(self, run: SampledRun, state: int) -> bool:
        shape: Any = run.table.shape(state)
        return bool(shape.role == DOWN)

    def needed_to_recover(self, kinds: Sequence[EventKind]) -> Collection[str]:
        """Return the budgets of timers, of background work and of the demands."""
        names = {self.timeout, self.heartbeat, self.expire, *self.demands}
        return {kind.budget for kind in kinds if kind.budget and (kind.name in names or kind.budget in self.background)}
