"""Compares reduced searches that a limit cuts with the full search of the same random system."""

from __future__ import annotations

import random

import pytest

from checker.engine.reductions.choice import REDUCTIONS
from checker.engine.tables.tables import Tables
from checker.explore import Full, Limits, Reduced, Report, check
from checker.search import methods, portfolio

from .limited_systems import EACH, draw

ALL_STATES = 20_000
SEEDS = [(0, 6), (6, 12), (12, 400)]


def lengths(report: Report) -> dict[str, int]:
    """Return how long the run to each violation is."""
    return {failure.property: len(failure.schedule) for failure in report.violations}


@pytest.mark.parametrize(("first", "end"), SEEDS)
def test_a_limit_on_depth_hides_nothing(monkeypatch: pytest.MonkeyPatch, first: int, end: int) -> None:
    """Each reduced search finds every violation that the full one finds within that depth, by runs as short."""
    _begin_early(monkeypatch)
    broken = 0
    for seed in range(first, end):
        asked, depth = draw(seed), random.Random(seed).randint(1, 7)
        full = check(**asked, limits=Limits(depth=depth), strategy=Full(), stop_at_first=False)
        broken += len(full.violations)
        for kinds in EACH:
            every = check(**asked, limits=Limits(depth=depth), strategy=Reduced(kinds), stop_at_first=False)
            first_only = check(**asked, limits=Limits(depth=depth), strategy=Reduced(kinds))

            assert lengths(every) == lengths(full), (seed, kinds)
            assert every.complete or not full.complete, (seed, kinds)
            assert first_only.verdict == every.verdict, (seed, kinds)
            assert min(lengths(first_only).values(), default=0) == min(lengths(full).values(), default=0), (seed, kinds)
            assert first_only.shortest and every.shortest

    assert broken > (end - first) / 4


@pytest.mark.parametrize(("first", "end"), SEEDS)
def test_a_limit_on_states_adds_nothing(monkeypatch: pytest.MonkeyPatch, first: int, end: int) -> None:
    """A search that is cut says no more than the whole space does: no other violation, no `pass`, no shorter run."""
    _begin_early(monkeypatch)
    cut = 0
    for seed in range(first, end):
        asked, most = draw(seed), random.Random(seed).choice((1, 3, 10, 30, 100))
        full = check(**asked, limits=Limits(states=ALL_STATES), strategy=Full(), stop_at_first=False)
        if not full.complete:
            continue
        for kinds in EACH:
            for stop_at_first in (True, False):
                report = check(
                    **asked, limits=Limits(states=most), strategy=Reduced(kinds), stop_at_first=stop_at_first
                )

                cut += bool(report.limits_hit)
                assert report.states <= most
                assert report.verdict in (full.verdict, "unknown"), (seed, kinds)
                for name, length in lengths(report).items():
                    shortest = lengths(full)[name]
                    assert length == shortest if report.shortest else length >= shortest, (seed, kinds, name)

    assert cut > end - first


@pytest.mark.parametrize(("first", "end"), [(0, 30), (30, 3000)])
def test_no_violation_lies_within_the_searched_events(first: int, end: int) -> None:
    """A reduced search that is cut before it finds a violation claims fewer events than the shortest one has."""
    gaps = []
    for seed in range(first, end):
        asked = draw(seed)
        full = check(**asked, limits=Limits(states=ALL_STATES), strategy=Full())
        for most in (1, 2, 3, 5, 8, 13, 21, 34, 55, 89, 144) if full.violations else ():
            report = check(**asked, limits=Limits(states=most), strategy=Reduced(REDUCTIONS))
            if report.verdict != "unknown":
                break
            if report.searched_events:
                gaps.append((min(lengths(full).values()) - report.searched_events, seed, most))

    assert min(gaps)[0] == 1, min(gaps)


def test_a_reduced_space_may_end_within_the_limit_on_depth() -> None:
    """The default search passes, although its full search is cut."""
    asked, limits = draw(64), Limits(depth=random.Random(64).randint(1, 7))

    verdicts = [check(**asked, limits=limits, strategy=strategy).verdict for strategy in (Full(), Reduced())]

    assert verdicts == ["unknown", "pass"]


@pytest.mark.parametrize(("first", "end"), SEEDS)
def test_the_default_runs_no_more_steps(monkeypatch: pytest.MonkeyPatch, first: int, end: int) -> None:
    """On random systems, all its searches together take at most a tenth more distinct steps than the full search."""
    take_step, taken = Tables._take_step, []
    monkeypatch.setattr(Tables, "_take_step", lambda *given: taken.append(1) or take_step(*given))
    for seed in range(first, end):
        full = check(**draw(seed), limits=Limits(states=ALL_STATES), strategy=Full())
        if full.limits_hit:
            continue
        taken.clear()

        default = check(**draw(seed))

        assert default.verdict == full.verdict, seed
        assert len(taken) <= 1.1 * full.distinct_steps, seed


def _begin_early(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the methods of the default search take turns from the start."""
    monkeypatch.setattr(portfolio, "FIRST_TURN", 1)
    monkeypatch.setattr(portfolio, "SHORTEST_TURN", 1)
    monkeypatch.setattr(methods.FullMethod, "runs_mostly_steps", False)
