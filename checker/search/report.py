"""The report of a search: its verdict, counterexamples and counts. It holds facts; `wording.py` has the sentences."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from attrs import evolve, field, frozen

from checker.engine.graph import Graph
from checker.errors import UsageError
from checker.liveness.endless_run import EndlessRun
from checker.model.properties import Property, as_given
from checker.model.state_space import Action, StateSpace
from checker.model.step_runner import DETERMINISTIC_STEP, UNCHANGED_INPUT
from checker.model.temporal import Strength, TemporalProperty
from checker.search import wording
from checker.search.facts import ApplicationCoverage, Gap, Missed
from checker.traces.files import write_file
from checker.traces.pytest_file import ImportableName, render_pytest
from checker.traces.replay import replay_schedule
from checker.traces.schedule import Schedule
from checker.traces.trace import Trace
from checker.views.text import PRINTED_WIDTH, render_text

if TYPE_CHECKING:
    from checker.engine.interface import WorkerStats
    from checker.search.phases.report import Sampling

Verdict = Literal["pass", "fail", "unknown"]


@frozen
class Counterexample:
    """A property that does not hold, and the shortest run that violates it."""

    property: str
    reason: str
    schedule: tuple[Action, ...]  # the actions to replay
    trace: Trace
    space: StateSpace = field(repr=False, eq=False)
    violated: Property | TemporalProperty | None = field(repr=False, eq=False)  # None for one that is always checked
    fairness: Mapping[str, Strength] = field(factory=dict, repr=False, eq=False)  # that the search was given

    def write(self, path: Path | str) -> None:
        """Write this run as a pytest file, which fails until the property holds.

        Raise UsageError if system or property have no global name, or if no test can replay the run.
        """
        system = ImportableName.find("the system", self.space.system)
        violated = None
        if self.violated is not None and self._attribute_with_property() is None:
            given = self.violated if isinstance(self.violated, TemporalProperty) else as_given(self.violated)
            violated = ImportableName.find(f"the property {self.property}", given)
        write_file(path, self.as_test(Path(path), system, violated))

    def as_test(
        self, path: Path, system: ImportableName, violated: ImportableName | None, *, found_by: str = ""
    ) -> str:
        """Return the text of the pytest file *path*, which imports *system* and *violated*."""
        if self.space.start is not None:
            raise UsageError("a test replays runs from the first state of each actor: search without initial=")
        own = self._attribute_with_property()
        if self.violated is not None and violated is None and own is None:
            raise UsageError(f"no test can import the property {self.property}: write a scenario instead")
        text = partial(render_pytest, self.trace, path, system=system, violated=violated, own=own, found_by=found_by)
        if isinstance(self.violated, TemporalProperty):
            self._replay_loop(self.violated)
            return text(options={"bounds": self.space.bounds.budgets, "fairness": self.fairness})
        if self.property in (DETERMINISTIC_STEP, UNCHANGED_INPUT):  # the test searches
            return text()
        schedule = Schedule.parse(self.space.system, "\n".join(self.trace.schedule))
        properties = [] if self.violated is None else [self.violated]
        run = replay_schedule(self.space.system, schedule, properties=properties, network=self.space.network)
        if run.violation is None or run.violation.property != self.property:
            raise UsageError(f"no test can show that {self.property} is violated: write a scenario instead")
        return text()

    def _attribute_with_property(self) -> str | None:
        """Return the attribute of the system that has the violated property, as those of a `RaftAdapter` do."""
        lists = {name: getattr(self.space.system, name, None) for name in ("properties", "rules")}
        return next((name for name, own in lists.items() if isinstance(own, tuple) and self.violated in own), None)

    def _replay_loop(self, violated: TemporalProperty) -> None:
        """Raise UsageError if a test would not find that this run violates a temporal property."""
        schedule = evolve(Schedule.parse(self.space.system, "\n".join(self.trace.schedule)), loop=self.trace.loop)
        bounds, network = self.space.bounds.budgets, self.space.network
        run = EndlessRun.replay(violated, schedule, network=network, bounds=bounds, fairness=self.fairness)
        if run is None or not run.is_violation():
            raise UsageError(f"no test can show that {self.property} is violated: search without blocked= and allow=")


@frozen
class Witness:
    """A shortest run that reaches the goal."""

    name: str
    schedule: tuple[Action, ...]
    trace: Trace


@frozen
class SometimesResult:
    """The result of a `sometimes` predicate.

    `count` is the number of distinct tuples of its views on which it held. `depth` is the smallest depth at which it
    held, None if it never did. With confluent deliveries, a shorter run to it may exist.
    """

    count: int
    depth: int | None


@frozen(kw_only=True)
class Report:
    """The result of one search.

    The verdict is `fail` if a property was violated. Otherwise, if every state was searched, it is `pass`; with a goal,
    it is `pass` if the goal was reached, and `fail` if every state was searched without reaching it. If a limit stopped
    the search before that, the verdict is `unknown`, and `limits_hit` names the limit.
    """

    verdict: Verdict
    complete: bool  # every state within the bounds was expanded, or a proof covers them
    limits_hit: tuple[str, ...]  # of max_depth, max_states, max_time_s, max_memory_bytes, memory, disk, interrupted
    states: int  # distinct states
    transitions: int  # from expanded states, including those to known states
    depth: int  # levels of the search: the initial state is at depth 1, a run of n events reaches depth n + 1
    searched_events: int | None = None  # every run of so many events was searched, if not all runs were
    searched_by: str | None = None  # the method that got so far, if the counts are those of another one
    seconds: float  # of the search
    compile_seconds: float  # of compiling the kernel before it, or of loading it
    distinct_steps: int  # distinct pairs of actor state and event on which the system's code was run
    tested_every_step: bool = True  # each distinct step ran twice, and its images under symmetry ran too
    steps_reused: int = 0  # distinct steps whose results an earlier run has kept on disk
    search_reused: bool = False  # the counts are those of an earlier run, and all properties answered as they did then
    steps_compared: int = 0  # distinct steps that a process with another hash seed has taken again
    not_compared: str | None = None  # why none were, if none were
    gaps: tuple[Gap, ...] = ()  # properties that were never at risk, and runs that the verdict says nothing about
    not_explored: str | None = None  # what the system left out, such as random numbers, and how to try it
    not_reused: str | None = None  # why no steps were kept or taken from an earlier run, although that was asked for
    properties: tuple[str, ...] = ()  # the names of those that were checked, beside the contract of `step`
    happened: tuple[str, ...] = ()  # the kinds of events and the faults that some run has
    delivered: tuple[str, ...] | None = None  # the types of messages among these; None if the search does not tell
    unconfirmed: tuple[str, ...] = ()  # the events and marks of a proof's abstraction for which no run was found
    exercised: tuple[str, ...] = ()  # the commands and options that some run has
    missed: tuple[Missed, ...] = ()  # the events, faults, commands and options that no run has, and why
    application: ApplicationCoverage | None = None  # if the application was searched alone first
    deadlocks: int  # expanded states without a successor
    pruned: int  # states that were not expanded because of `prune`
    violations: tuple[Counterexample, ...]  # shortest first; one for each violated property
    reached: Witness | None  # the goal
    sometimes: Mapping[str, SometimesResult]
    marks: Mapping[str, int]  # in how many distinct steps that can happen each mark was made; 0 for any other
    events: Mapping[str, int]  # on how many distinct pairs each kind of event was tried
    never_enabled: tuple[str, ...]  # the kinds of local events that the bounds allow, and that no actor ever took
    first_depth: Mapping[str, int]  # of marks and events: how many events the shortest run with it has
    visited_bytes: int  # memory of the visited set at the end
    disk_bytes: int  # the most that was on disk at one time, of a search that spills
    collision_probability: float  # upper bound of the probability that two states shared a fingerprint
    graph: Graph | None = field(default=None, repr=False)
    reduced_by: tuple[str, ...] = ()  # the reductions used; with any, all counts are those of the reduced space
    states_represented: int | None = None  # with symmetry: the states of the full space that `states` represent
    not_reduced: Mapping[str, str] = field(factory=dict)  # the reductions asked for and not used, and why
    worker_stats: tuple[WorkerStats, ...] = ()  # of a distributed search
    decided_by: str | None = None  # the method, if it was no search; `states` then counts abstract states
    shortest: bool = True  # no shorter run to what was found exists
    sampling: Sampling | None = None  # of a search without bounds
    departures: tuple[Counterexample, ...] = ()  # runs that are only warnings, such as a broken rule of figure 2

    def __str__(self) -> str:
        """Return the first counterexample step by step, the names of the others, and the verdict."""
        shown = self.violations[0].trace if self.violations else self.reached.trace if self.reached else None
        lines = [render_text(shown, width=PRINTED_WIDTH)] if shown is not None else []
        lines += [f"also violated: {other.trace.title}" for other in self.violations[1:]]
        lines += [f"{self.verdict}: {self.summary()}"]
        return "\n".join([*lines, *self.notes()])

    @property
    def is_exhaustive(self) -> bool:
        """True if no run within the bounds was left out, so that what has not happened is impossible there."""
        return self.complete and not self.pruned and self.not_explored is None

    @property
    def warnings(self) -> tuple[str, ...]:
        """Return the reasons why the verdict says less than it seems to."""
        return wording.warnings(self)

    @property
    def not_covered(self) -> tuple[str, ...]:
        """Return sentences about the runs that the verdict says nothing about, and about events that lack a budget."""
        return wording.gaps(self, vacuous=False)

    @property
    def vacuous(self) -> tuple[str, ...]:
        """Return a sentence for each property that was never at risk."""
        return wording.gaps(self, vacuous=True)

    @property
    def not_exercised(self) -> Mapping[str, str]:
        """Return the flag for each command, option, fault and event with a budget that no run has."""
        return {one.name: wording.remedy(one) for one in self.missed if one.budget or one.sort == "feature"}

    @property
    def unused(self) -> tuple[str, ...]:
        """Return a sentence for each command and option that the user has asked for, and that no run has."""
        return tuple(wording.unused(self))

    @property
    def next_step(self) -> str | None:
        """Return what to try if the verdict is `unknown`."""
        return wording.next_step(self)

    def notes(self) -> Iterator[str]:
        """Yield the lines below the verdict: what it covers and relies on, the warnings, and what to try next."""
        return wording.notes(self)

    def summary(self, bounds: str = "its bounds") -> str:
        """Return how much was searched: `the whole space within timeouts=1, 28 states, 54 transitions, depth 8`."""
        return wording.summary(self, bounds)

    @property
    def states_per_second(self) -> float:
        """Return the distinct states per second of search."""
        return self.states / self.seconds if self.seconds else 0.0

    @property
    def unmet_sometimes(self) -> tuple[str, ...]:
        """Return the names of the `sometimes` predicates that never held."""
        return tuple(name for name, result in self.sometimes.items() if not result.count)


__all__ = ["Counterexample", "Report", "SometimesResult", "Verdict", "Witness"]
