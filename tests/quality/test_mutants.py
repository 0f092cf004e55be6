"""Every planted bug is found by exploration, by a counterexample of exactly the length written beside it."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from attrs import evolve, fields

from checker.explore import Limits, Report, check
from checker.model.state_space import Action, GlobalState
from checker.raft.builtin.spaces import Space
from checker.raft.builtin.system import RaftSystem
from checker.raft.mutants import MUTANTS, Mutant
from checker.raft.mutants.sources import SOURCES
from checker.traces.minimise import Attempt, minimise
from checker.traces.replay import replay
from checker.traces.trace import Trace

from .mutant_cases import by_name

BREAKING = tuple(mutant for mutant in MUTANTS if mutant.goal is None)
HINDERING = tuple(mutant for mutant in MUTANTS if mutant.goal is not None)
BY_NAME = by_name(BREAKING)  # `test_counterexamples.py` searches the full space for each, which is quicker
BY_GOAL = pytest.mark.parametrize("mutant", HINDERING, ids=lambda mutant: mutant.name)


@BY_NAME
def test_the_mutant_is_killed_by_its_shortest_trace(mutant: Mutant) -> None:
    """The search finds the property that falls first, after exactly so many events, none of which can be spared."""
    system = mutant.system()
    start = mutant.start(system)

    report = check(
        system, properties=mutant.properties_of(system), bounds=mutant.bound, network=mutant.network, initial=start
    )

    assert report.verdict == "fail"
    failure = report.violations[0]
    assert (failure.property, len(failure.schedule)) == (mutant.breaks, mutant.steps), failure.reason
    shortened = minimise(failure.schedule, _attempt(mutant, system, start))
    assert len(shortened.events) == mutant.steps, "breadth first search gave a trace that was not the shortest"
    departs = bool(failure.trace.departures or (mutant.prelude and _prelude(mutant).departures))
    assert departs != mutant.checks_timers, "a step differs from standard Raft, unless the bug changes only timers"


def _prelude(mutant: Mutant) -> Trace:
    """Return the steps before the search, in which a few of the bugs do their damage."""
    system = evolve(mutant, requests=(*mutant.prelude_requests, *mutant.requests)).system()
    return replay(system, mutant.prelude_events(mutant.system()), network=mutant.network).trace("the prelude")


def _attempt(mutant: Mutant, system: RaftSystem, start: GlobalState | None) -> Attempt[Action]:
    """A tolerant replay that fails if the mutant's property breaks."""

    def attempt(events: Sequence[Action]) -> tuple[Action, ...] | None:
        run = replay(
            system,
            events,
            properties=mutant.properties_of(system),
            network=mutant.network,
            initial=start,
            tolerant=True,
        )
        broken = run.violation is not None and run.violation.property == mutant.breaks
        return run.schedule if broken else None

    return attempt


def _deepest_in_its_space(mutant: Mutant) -> Mutant:
    """Return the mutant with the longest trace among those that have the same space as *mutant*."""
    names = [field.name for field in fields(Space)]
    alike = (other for other in BREAKING if all(getattr(other, name) == getattr(mutant, name) for name in names))
    return max(alike, key=lambda other: other.steps)


@by_name(mutant for mutant in BREAKING if mutant is _deepest_in_its_space(mutant))
def test_the_correct_protocol_survives_the_same_search(mutant: Mutant) -> None:
    """The same search of the same cluster without the bug finds nothing, at least as deep as the bug lay.

    Mutants with the same space differ only in their bugs, so the deepest search is the control for all of them.
    """
    system = mutant.system(mutated=False)

    report = check(
        system,
        properties=mutant.properties_of(system),
        bounds=mutant.bound,
        network=mutant.network,
        initial=mutant.start(system),
        limits=Limits(depth=mutant.steps + 1),
    )

    assert report.violations == ()
    assert report.complete or report.limits_hit == ("max_depth",)


@by_name(mutant for mutant in MUTANTS if mutant.checks_timers)
def test_the_correct_protocol_restarts_its_timers_right_in_competing_elections(mutant: Mutant) -> None:
    space = evolve(mutant, servers=2, bounds={"timeouts": 3})
    system = space.system(mutated=False)

    assert check(system, properties=space.properties_of(system), bounds=space.bound).verdict == "pass"


def _search_for_goal(mutant: Mutant, *, mutated: bool) -> Report:
    system = mutant.system(mutated=mutated)
    start = mutant.start(system)
    return check(
        system,
        properties=mutant.properties,
        bounds=mutant.bound,
        network=mutant.network,
        initial=start,
        goal=mutant.goal,
    )


@BY_GOAL
def test_the_mutant_never_comes_to_where_the_correct_protocol_comes(mutant: Mutant) -> None:
    """The correct rules reach the goal in exactly so many events; with the bug all of the space is without it, and no
    property breaks.
    """
    correct, mutated = (_search_for_goal(mutant, mutated=mutated) for mutated in (False, True))

    assert correct.reached is not None
    assert (correct.verdict, len(correct.reached.schedule)) == ("pass", mutant.steps)
    assert (mutated.verdict, mutated.complete, mutated.reached, mutated.violations) == ("fail", True, None, ())


def test_each_cited_report_is_in_the_catalogue_and_each_report_has_a_mutant() -> None:
    assert {mutant.catalogue for mutant in MUTANTS} - {None} == set(SOURCES)


def test_no_two_mutants_have_the_same_name() -> None:
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)
