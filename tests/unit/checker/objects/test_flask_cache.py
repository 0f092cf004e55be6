"""The cache on Flask keeps an old price if a write passes between the store's answer and the lock."""

import inspect

import pytest

from checker import Bounds, Unbounded, check
from checker.model.system import Deliver
from examples import flask_cache
from tests.differential.network.runs import Run


@pytest.mark.parametrize(
    ("cache", "reason"), [(flask_cache.Cache, "the cache has an old price of tea"), (flask_cache.MendedCache, None)]
)
def test_a_write_passes_while_the_reader_is_held_behind_its_request(cache, reason):
    lines, first = inspect.getsourcelines(cache.look_up)
    line = first + next(place for place, text in enumerate(lines) if "requests.get" in text)
    hold = f"thread 0 in {cache.__name__}.look_up is held at flask_cache.py:{line}"

    with Run(flask_cache.system_of(cache)) as run:
        run.take("cache", "read")
        for _ in ("connect", "accept", "request"):
            run.deliver()
        run.take("cache", Deliver("store", run.flight.popleft()[1].message), hold)
        run.take("store", "write")
        run.settle()

        assert run.read("store", lambda store: store.confirmed["tea"]) == 2
        assert flask_cache.no_stale_copy(run.states) == reason


@pytest.mark.parametrize(("system", "verdict"), [(flask_cache.caches, "fail"), (flask_cache.mended_caches, "pass")])
def test_a_complete_search_finds_the_race_and_passes_the_mended_cache(system, verdict):
    bounds = Bounds({"read": 1, "write": 1})

    report = check(system, properties=[flask_cache.no_stale_copy], network="tcp", bounds=bounds)

    assert report.verdict == verdict, str(report)
    assert [violation.property for violation in report.violations] == ["no_stale_copy"] * (verdict == "fail")


def test_random_simulation_aims_at_the_lock_behind_the_request():
    faults = dict.fromkeys(["failed_calls", "disconnects", "restarts", "power_failures"], 0)
    strategy = Unbounded(runs=50, workers=1)

    report = check(flask_cache.caches, properties=[flask_cache.no_stale_copy], bounds=Bounds(faults), strategy=strategy)

    assert [violation.property for violation in report.violations] == ["no_stale_copy"]
