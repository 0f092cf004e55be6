"""Decides which strategy chooses the moves of each run, and on which variant of the system."""

from __future__ import annotations

from collections.abc import Callable
from pkgutil import resolve_name
from random import Random
from typing import Any, NamedTuple

from checker.runs.run import SampledRun
from checker.search.phases.guide import Guide
from checker.search.phases.phase import Style
from checker.search.phases.variants import Question, Variation


def _own_style(guide: Guide, run: SampledRun) -> Style:
    return guide.style(run)


class Recipe(NamedTuple):
    """The way to take one run.

    strategy: its name in reports. It is empty if the system has only one.
    style: takes the guide of the variant and the run, which has begun. It returns the chooser of the moves.
    subject: the scenario that the run follows, or the broken rule that it pursues.
    is_pursuit: it repeats a run that has broken a rule, so its own broken rules are no news.
    """

    strategy: str
    variation: Variation
    style: Callable[[Any, SampledRun], Style] = _own_style
    subject: str = ""
    is_pursuit: bool = False

    @property
    def label(self) -> str:
        """The strategy with its subject."""
        return f"{self.strategy} ({self.subject})" if self.subject else self.strategy


class RunPortfolio:
    """The strategies of the worker with *seed*. This class has only the style of *guide*; a subclass has more."""

    def __init__(self, question: Question, guide: Guide, seed: int) -> None:
        self.choices, self.guide, self.seed = question.choices(), guide, seed

    def next(self, number: int, *, is_audited: bool) -> Recipe:
        """Return the recipe of run *number*. The first run and the audited ones have the system as it was given."""
        is_varied = number > 0 and not is_audited
        return Recipe("", self.choices.draw(Random(f"{self.seed} {number}")) if is_varied else Variation())

    def on_broken_rule(self, rule: str, variation: Variation, run: SampledRun) -> None:
        """Note that the last move of *run* breaks one of the guide's `warnings`."""

    def on_end(self, recipe: Recipe, events: int, *, has_failed: bool) -> None:
        """Note that a run has ended after so many *events*, and whether it has violated a safety property."""


def portfolio_of(question: Question, guide: Guide, seed: int) -> RunPortfolio:
    """Return the portfolio that *guide* names, or one with a single strategy."""
    kind: type[RunPortfolio] = resolve_name(guide.portfolio) if guide.portfolio else RunPortfolio
    return kind(question, guide, seed)
