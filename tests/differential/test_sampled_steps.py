"""A search that tests a sample of the steps finds what one finds that tests them all."""

from __future__ import annotations

import pytest
from attrs import evolve

from checker.explore import Full, Limits, Reduced, Report, check
from checker.model import sample
from checker.model.state_space import StateSpace
from checker.model.system import Bounds
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.spaces import Space
from raftframe import Options
from tests.example_counts import examples

from .random_systems import draw_rules
from .symmetric_systems import draw as draw_alike


@pytest.fixture(autouse=True)
def _no_step_is_tested(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the fast ways do all the work: no step runs twice, and no image of a step runs at all."""
    monkeypatch.setattr(sample, "FIRST", 0)
    monkeypatch.setattr(sample, "EVERY", 1 << 40)
    monkeypatch.setattr("checker.engine.reductions.symmetry.may_derive_images", lambda _space, tested: not tested.every)


def _found(report: Report) -> tuple[Report, list[object]]:
    """Return *report* without what depends on time or on the sample, and its violations without their traces."""
    violations: list[object] = [(one.property, one.reason, one.schedule) for one in report.violations]
    rest = evolve(
        report,
        seconds=0.0,
        compile_seconds=0.0,
        distinct_steps=0,
        steps_compared=0,
        tested_every_step=True,
        violations=(),
    )
    return rest, violations


def _search(rules: StateSpace, strategy: Full | Reduced, *, every: bool) -> Report:
    return check(
        rules.system,
        bounds=rules.bounds,
        network=rules.network,
        blocked=rules.blocked,
        allow=rules.allow,
        strategy=strategy,
        limits=Limits(states=2000),
        test_every_step=every,
    )


@pytest.mark.parametrize("strategy", [Full(), Reduced(("symmetry",)), Reduced(("dead", "confluent", "symmetry"))])
def test_random_systems(strategy: Full | Reduced) -> None:
    for seed in range(examples(60)):
        alike = StateSpace(system=draw_alike(seed), bounds=Bounds({"ticks": 2}))
        for rules in (draw_rules(seed)[0], alike):
            sampled, tested = (_search(rules, strategy, every=every) for every in (False, True))

            assert tested.tested_every_step
            assert _found(sampled) == _found(tested), f"seed {seed}"


@pytest.mark.parametrize("options", [Options(), Options(prevote=True, check_quorum=True), Options(async_storage=True)])
def test_raft(options: Options) -> None:
    space = Space(bounds={"timeouts": 1, "commands": 1}, options=options, servers=3)
    sampled, tested = (
        check(
            space.cluster(),
            properties=RAFT_PROPERTIES,
            bounds=space.bound,
            strategy=Reduced(("dead", "confluent", "symmetry", "covered")),
            test_every_step=every,
        )
        for every in (False, True)
    )

    assert not sampled.tested_every_step and sampled.distinct_steps < tested.distinct_steps
    assert _found(sampled) == _found(tested)
