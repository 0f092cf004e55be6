"""Lets a system steer the search without bounds: how its runs are drawn, and whether it recovers."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pkgutil import resolve_name
from random import Random

from checker.model.system import EventKind, System
from checker.search.phases.hints import Hints
from checker.search.phases.phase import Style
from checker.search.phases.run import SampledRun
from checker.search.phases.steps import StepMemo


class Inconclusive(Exception):
    """A test of recovery has no result, for instance because messages never cease."""


class Guide(Hints):
    """Steers the search. `endings` is the number of ways to end the faults; with 0, recovery is not checked."""

    endings: int = 0

    def style(self, table: StepMemo, random: Random, focus: int) -> Style:
        """Draw the habits of a run. Its first late messages go to the actor at the place *focus* more often."""
        return Style(table, random, focus)

    def recovery_problem(self, run: SampledRun, ending: int) -> str | None:
        """End the faults of *run* in the way number *ending*. Return why it does not recover then, or None."""
        return None

    def about_recovery(self, run: SampledRun) -> Mapping[str, str]:
        """Return what a trace should say about *run*, at whose end the system has not recovered."""
        return {}

    def needed_to_recover(self, kinds: Sequence[EventKind]) -> Collection[str]:
        """Return the budgets that must have no bound, if recovery is to be checked. The system has *kinds*."""
        return ()


def guide_of(system: System) -> Guide:
    """Return the guide of *system*, or one that knows nothing of it.

    The attribute `GUIDE` of a system names a class as `module:Class`, which takes the system. It is a name, so that
    other searches need not load it.
    """
    name = getattr(type(system), "GUIDE", None)
    guide: Guide = Guide() if name is None else resolve_name(name)(system)
    return guide
