"""A default search finds classic bugs on PostgreSQL and Redis, and passes their fixed twins."""

import pytest
from attrs import evolve

from checker import Unbounded, check

from . import applications as apps
from . import pools, workers

PAIRS = {
    "lost update": (apps.loses_updates, apps.keeps_updates, [], "linearizable"),
    "write skew": (apps.skews, apps.serializes, [apps.someone_is_on_call], "someone_is_on_call"),
    "double charge": (apps.charges_twice, apps.charges_once, [], "linearizable"),
    "lost outbox message": (apps.loses_messages, apps.keeps_messages, [], "recovers"),
    "skipped outbox message": (apps.skips_messages, apps.relays_messages, [], "recovers"),
    "expired lease": (workers.job_queue(20, checks_lease=False), workers.job_queue(20), [], "job_runs"),
}


@pytest.mark.parametrize("name", PAIRS)
def test_the_bug_is_found(name):
    buggy, _, properties, violated = PAIRS[name]

    report = check(buggy, properties=properties or None, strategy=Unbounded(seed=0, runs=300, shrink_time_s=0.1))

    assert [one.property for one in report.violations] == [violated]


@pytest.mark.parametrize("name", PAIRS)
def test_its_twin_passes(name):
    _, careful, properties, _ = PAIRS[name]

    assert check(careful, properties=properties or None, strategy=Unbounded(seed=0, runs=8)).verdict == "pass"


@pytest.mark.parametrize("name", pools.POOLS)
def test_a_pool_passes_only_with_a_lock(name):
    strategy = Unbounded(seed=0, runs=60, workers=1, shrink_time_s=0.1)

    report = check(pools.counter(name, careful=False), strategy=strategy)

    assert [one.property for one in report.violations] == ["linearizable"]
    assert check(pools.counter(name, careful=True), strategy=evolve(strategy, runs=8)).verdict == "pass"
