"""Mutants: correct Raft with one planted bug each, and the search that finds it."""

from __future__ import annotations

import inspect
import re
from typing import Final, TypeVar

from attrs import evolve, field, frozen

from checker.model.properties import Predicate
from checker.raft.builtin.spaces import Space
from checker.raft.builtin.system import OperatorEvent, RaftSystem
from checker.raft.mutants.sources import SOURCES
from raftframe import Options, Role, StandardStateMap
from raftframe.api import AppAPI
from raftframe.events import Reconfigure, WriteFailed
from raftframe.membership import Change
from raftframe.states import BaseState
from raftframe.states.pending_step import PendingStep

Rules = TypeVar("Rules", bound=type[BaseState])

# The beginnings of many preludes.
S1_LEADS: Final = "timeout s1; RequestVote s1 s2; RequestVoteResponse s2 s1"
S2_LEADS: Final = "timeout s2; RequestVote s2 s3; RequestVoteResponse s3 s2"

PLANTED: list[Mutant] = []
"""Every mutant that was defined so far."""


@frozen(kw_only=True)
class Mutant(Space):
    """A planted bug, and the state space that shows it. It decorates the class with the wrong rules.

    The methods of `rules` replace the correct ones in every role. The class names the mutant, and its docstring
    describes the damage.

    `breaks` is the property that is violated first, by a shortest trace of `steps` actions. `catalogue` names the
    public report in `sources.SOURCES` that this bug restates, if any.

    A bug that violates no property has a `goal`. The correct rules reach it in `steps` actions. With the bug, no state
    of the complete space satisfies it. `breaks` is then the name of the goal.
    """

    rules: type[BaseState] = BaseState
    steps: int = 0
    catalogue: str | None = None
    goal: Predicate | None = None
    breaks: str = field()

    @breaks.default
    def _name_of_goal(self) -> str:
        assert self.goal is not None, "a mutant breaks a property or prevents a goal"
        return self.goal.name

    def __call__(self, rules: Rules) -> Rules:
        """Plant the bug in *rules*."""
        PLANTED.append(evolve(self, rules=rules))
        return rules

    @property
    def name(self) -> str:
        """The name of the class in snake case, as in `--mutant NAME`."""
        return re.sub(r"\B([A-Z])", r"_\1", self.rules.__name__).lower()

    @property
    def summary(self) -> str:
        """The first line of the class's docstring, as part of a sentence."""
        text = inspect.getdoc(self.rules) or ""
        return text[:1].lower() + text[1:].partition("\n")[0].removesuffix(".")

    @property
    def source(self) -> str | None:
        """The public reports of this kind of bug, or None."""
        return SOURCES.get(self.catalogue or "")

    def states(self, app: AppAPI, options: Options | None = None) -> StandardStateMap:
        """Return a state map with the bug in it."""
        return StandardStateMap(app, options if options is not None else self.options, mixin=self.rules)

    def system(self, *, mutated: bool = True) -> RaftSystem:
        """Return the cluster to search, with or without the bug."""
        if not mutated and "failed_writes" in self.bounds:
            return self.cluster(StandardStateMap(self.app(), self.options, mixin=_EndsOnAFailedWrite))
        return self.cluster(self.states(self.app()) if mutated else None)


class _EndsOnAFailedWrite(BaseState):
    """The standard rule as an override, since a search lets writes fail only for rules that override it."""

    def on_write_failed(self, step: PendingStep, event: WriteFailed) -> PendingStep:
        return super().on_write_failed(step, event)


def change_order(change: Change, kind: str = "change") -> OperatorEvent:
    """Return an operator's request for *change*, as an event called *kind*."""
    event = Reconfigure("operator", 1, change)
    return OperatorEvent(kind, event, "changes", frozenset({Role.LEADER}), f"reconfigure {change} to {{actor}}")
