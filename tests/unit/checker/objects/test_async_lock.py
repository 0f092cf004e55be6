"""The lock service in examples/ has a bug that a search finds, and a mended version without it."""

from __future__ import annotations

from checker import Bounds, check
from examples.async_lock import locks, mended_locks, one_holder


def test_a_late_answer_gives_the_lock_to_two_clients() -> None:
    report = check(locks, properties=[one_holder], bounds=Bounds({"acquire": 3}), network="fifo")

    (failure,) = report.violations
    assert failure.reason == "ann and bob hold the lock"
    assert len(failure.schedule) == 13


def test_a_client_that_renews_its_connection_is_safe() -> None:
    bounds = Bounds({"acquire": 3, "release": 1})
    report = check(mended_locks, properties=[one_holder], bounds=bounds, network="fifo")

    assert report.verdict == "pass", report.violations
    assert report.complete


def test_a_client_whose_connection_is_lost_still_thinks_that_it_holds_the_lock() -> None:
    """No lock service can prevent this without a number that grows with each grant, and that others compare."""
    report = check(
        mended_locks, properties=[one_holder], bounds=Bounds({"acquire": 2, "disconnects": 1}), network="tcp"
    )

    assert report.violations[0].reason == "ann and bob hold the lock"
