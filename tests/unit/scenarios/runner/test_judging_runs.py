"""Tests the checks of a single run: properties after each step."""

from __future__ import annotations

from checker.model.properties import Invariant, Monitor, MonitorMove, StepRule
from checker.model.system import Local, Step
from checker.runs.checks import Checklist, Checks


def test_the_watch_reports_each_shape() -> None:
    """Rules on steps, monitors, invariants, and invariants that read a monitor's memory."""
    count = Monitor("few_steps", 0, lambda *_: True, lambda n, _: MonitorMove(n + 1, "too many" if n else None))
    low = Invariant("low", lambda views, _: "too high" if max(views.values()) > 2 else None)
    fresh = Invariant("fresh", lambda _, steps: "two steps" if steps == 2 else None, monitor=count)
    up = StepRule("up", lambda actor, before, event, step: "fell" if step.state < before else None)  # type: ignore[operator]
    watch = Checks(Checklist.of(["a"], [low, up, fresh]), [1])

    assert watch.collect(watch.begin) == ()
    assert watch.collect(watch.see, 0, 1, Local("x"), Step(3))[0].property == "low"
    found = watch.collect(watch.see, 0, 3, Local("x"), Step(0))
    assert [finding.property for finding in found] == ["up", "fresh"]
    assert watch.memory == {"few_steps": 2}


def test_the_watch_survives_errors() -> None:
    """A property that raises is a finding."""

    def broken(*_: object) -> str | None:
        raise KeyError("oops")

    watch = Checks(
        Checklist.of(["a"], [Invariant("bad", broken), Monitor("sad", 0, broken, broken), StepRule("mad", broken)]), [0]
    )

    found = watch.collect(watch.see, 0, 0, Local("x"), Step(1))
    assert {finding.property for finding in found} == {"bad", "sad", "mad"}
    assert all("raised KeyError" in finding.reason for finding in found)
