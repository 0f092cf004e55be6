"""The runs that a search has found: to a violation, and to the goal."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, Final

from attrs import evolve, field, frozen

from checker.engine.liveness.endless_run import EndlessRun
from checker.errors import UsageError
from checker.model.network import Posting
from checker.model.properties import Property, as_given
from checker.model.state_space import Action, StateSpace
from checker.model.step_runner import DETERMINISTIC_STEP, NO_HANDLER_ERROR, UNCHANGED_INPUT
from checker.model.support.grouping import grouped
from checker.model.system import System
from checker.model.temporal import Strength, TemporalProperty
from checker.runs import CLOCK_BUDGETS, NO_BOUND
from checker.traces.files import write_file
from checker.traces.matching import SavedBounds
from checker.traces.pytest_file import ImportableName, attribute_with, render_pytest, render_scenario_test
from checker.traces.recorder import with_actions
from checker.traces.schedule import Schedule
from checker.traces.signature import Signature
from checker.traces.trace import Trace, Violation
from checker.traces.variants import TraceVariant
from checker.views.text import render_brief

_SCENARIO_WRITER: Final = "scenarios.commands.check.counterexamples:scenario_of_result"  # `checker` has no language


@frozen
class Counterexample:
    """A property that does not hold, and a run that violates it."""

    property: str
    reason: str
    schedule: tuple[Action, ...]  # the actions to replay
    trace: Trace
    space: StateSpace = field(repr=False, eq=False)
    violated: Property | TemporalProperty | None = field(repr=False, eq=False)  # None for one that is always checked
    fairness: Mapping[str, Strength] = field(factory=dict, repr=False, eq=False)  # that the search was given
    original: System | None = field(default=None, repr=False, eq=False)  # of the search, if the run has a variant
    sampled_size: int | None = None  # the number of servers, if random simulation chose another one than the default
    count: int = 0  # of the random runs that failed with this signature
    seed: int | None = None  # of the worker of a random simulation that found this run
    found_by: str = ""  # the strategy that chose its moves, if the system has several
    is_cut_short: bool = False  # a time limit or an interrupt ended the shrinking
    is_over_budget: bool = False  # its count of moves did; unlike the above, that is the same on every machine
    is_unshrunk: bool = False  # no shorter run has failed in its replay
    needed_events: frozenset[str] | None = None  # the names of those that are known to matter, if others may not
    search_bounds: SavedBounds = field(factory=dict, repr=False, eq=False)  # `space` may have only what the run spends
    unmet_demand: str = ""  # the name with which `without` leaves out the part of the recovery check that has failed
    too_short_ms: int = 0  # a bound on delays under which the run no longer fails, if one was found
    is_confirmed: bool = True  # else its replay was nondeterministic, which the report's next violation shows
    postings: tuple[tuple[Posting, ...], ...] = field(default=(), repr=False, eq=False)  # of each action

    def signature(self) -> Signature:
        """Return the signature, which other runs to the same bug share."""
        return Signature.of(Violation(self.property, self.reason, len(self.trace.steps)), self.trace)

    def needs(self, event: str) -> bool:
        """Check whether the failure is known to need the *event* of its run."""
        return self.needed_events is None or event in self.needed_events

    def brief(self) -> str:
        """Return the report of this run for people."""
        return render_brief(self.trace)

    def write(self, path: Path | str) -> None:
        """Write this run as a pytest file, or as a scenario if *path* ends in `.scenario`. It fails until the fix.

        Raise UsageError if system or property have no global name, or if no such file can replay the run.
        """
        system = ImportableName.find("the system", self.original or self.space.system)
        violated = None
        if self.violated is not None and attribute_with(self.space.system, self.violated) is None:
            given = self.violated if isinstance(self.violated, TemporalProperty) else as_given(self.violated)
            violated = ImportableName.find(f"the property {self.property}", given)
        render = self._as_scenario if Path(path).suffix == ".scenario" else self.as_test
        write_file(path, render(Path(path), system, violated))

    def _as_scenario(self, path: Path, system: ImportableName, violated: ImportableName | None) -> str:
        if self.space.start is not None or isinstance(self.violated, TemporalProperty):
            raise UsageError("no scenario is written for initial= or for a temporal property: write a .py file instead")
        try:
            return str(resolve_name(_SCENARIO_WRITER)(self, path, system.reference, violated and violated.reference))
        except ValueError as error:
            raise UsageError(f"no scenario can show that {self.property} is violated: {error}") from error

    def as_test(
        self, path: Path, system: ImportableName, violated: ImportableName | None, *, found_by: str = ""
    ) -> str:
        """Return the text of the pytest file *path*, which imports *system* and *violated*."""
        if self.space.start is not None:
            raise UsageError("a test replays runs from the first state of each actor: search without initial=")
        if self.original is not None:
            system = evolve(system, calls=system.calls + TraceVariant.of(self.original, self.trace).calls)
        own = attribute_with(self.space.system, self.violated)
        if self.violated is not None and violated is None and own is None:
            raise UsageError(f"no test can import the property {self.property}: write a scenario instead")
        text = partial(render_pytest, self.trace, path, system=system, violated=violated, own=own, found_by=found_by)
        if isinstance(self.violated, TemporalProperty):
            self._replay_loop(self.violated)
            return text(options={"bounds": {**self.space.bounds.budgets}, "fairness": {**self.fairness}})
        if self.property in (DETERMINISTIC_STEP, UNCHANGED_INPUT):  # the test searches
            return text(options={"signature": self.property, "bounds": {**self.space.bounds.budgets}})
        if self.violated is None and self.property != NO_HANDLER_ERROR:
            raise UsageError(f"no test can show that {self.property} is violated: write a scenario instead")
        return text(options={"signature": str(self.signature()), "bounds": self.search_bounds})

    def _replay_loop(self, violated: TemporalProperty) -> None:
        """Raise UsageError if a test would not find that this run violates a temporal property."""
        schedule = evolve(Schedule.parse(self.space.system, "\n".join(self.trace.schedule)), loop=self.trace.loop)
        bounds, network = self.space.bounds.budgets, self.space.network
        run = EndlessRun.replay(violated, schedule, network=network, bounds=bounds, fairness=self.fairness)
        if run is None or not run.is_violation():
            raise UsageError(f"no test can show that {self.property} is violated: search without blocked= and allow=")


@frozen
class Draft(Counterexample):
    """A failing run that is neither shrunk nor replayed yet. It is enough for a file, but its trace has no steps."""

    provisional: Signature = field(kw_only=True)

    @classmethod
    def of(cls, name: str, reason: str, schedule: tuple[Action, ...], space: StateSpace, **others: Any) -> Draft:
        """Return the draft of an exhaustive search's run."""
        violation = Violation(name, reason, len(schedule))
        trace, signature = Trace(f"{name}: {reason}", (), {}, violation=violation), Signature.of(violation, None)
        return cls(name, reason, schedule, trace, space, None, provisional=signature, **others)

    def signature(self) -> Signature:
        return self.provisional

    def brief(self) -> str:
        """Return the events of this run. Only a replay could tell their effects."""
        return render_brief(with_actions(self.trace, self.space.system, self.schedule))


@frozen
class ConformanceFailure(Counterexample):
    """A conformance scenario that fails, although no ordinary run with its moves does. A line of it is the `property`.

    `text` is a copy of the scenario that names no system.
    """

    provisional: Signature = field(kw_only=True)
    report: str = field(kw_only=True, repr=False)
    text: str = field(kw_only=True, repr=False)

    def signature(self) -> Signature:
        return self.provisional

    def brief(self) -> str:
        return self.report

    def as_test(
        self, path: Path, system: ImportableName, violated: ImportableName | None, *, found_by: str = ""
    ) -> str:
        return render_scenario_test(self._as_scenario(path, system, violated), self.property)


def search_bounds(space: StateSpace, *, is_pruned: bool) -> SavedBounds:
    """Return the bounds that a counterexample keeps of the search of *space*. They count from the initial state."""
    system, allow, start = space.system, space.allow, space.start
    events = ((kind.name, actor) for kind in filter(space.bounds.allow, system.local_kinds) for actor in system.actors)
    is_open = allow.deliver and all(allow.allows(*event) for event in events)
    if is_pruned or space.blocked or space.state_constraint or not is_open:
        return "saved"
    bounds = {name: space.bounds.of(name) + (start.used_of(name) if start else 0) for name in space.budgets}
    return {name: count for name, count in bounds.items() if count < NO_BOUND and name not in CLOCK_BUDGETS}


def distinct(counterexamples: Iterable[Counterexample]) -> tuple[Counterexample, ...]:
    """Return the shortest of *counterexamples* for each signature, with the sum of their counts.

    A run that only combines the bugs of simpler signatures is counted for the first of them.
    """
    groups = grouped((found.signature(), found) for found in counterexamples)
    counts = {signature: sum(found.count for found in group) for signature, group in groups.items()}
    texts = {*map(str, groups)}
    for mixture in [signature for signature in groups if signature.is_mixture_of(texts)]:
        counts[mixture.parts_among(texts)[0]] += counts.pop(mixture)  # the simplest part is no mixture
    return tuple(
        evolve(min(groups[signature], key=lambda found: len(found.schedule)), count=count)
        for signature, count in counts.items()
    )


@frozen
class Witness:
    """A shortest run that reaches the goal of a search."""

    name: str
    schedule: tuple[Action, ...]
    trace: Trace
