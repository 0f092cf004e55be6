"""A service may recover by a rare random draw, as a queue does whose commands sometimes clean up."""

import asyncio
import random
import time

import pytest

from tests.unit.checker.workloads.stuck_services import recovers, service_of

CHANCES = {
    "low float": lambda: random.random() < 0.00001,
    "high float": lambda: random.uniform(0, 100) > 99.999,
    "low integer": lambda: random.randint(1, 1_000_000) <= 10,
    "last element": lambda: random.choice(range(100_000)) == 99_999,
}


class SweepsSometimes:
    def __init__(self, is_due):
        self.is_due, self.is_well = is_due, False
        self.poll()

    def poll(self):
        self.is_well |= self.is_due()
        asyncio.get_running_loop().call_later(0.1, self.poll)


class SweepsOldJobs(SweepsSometimes):
    """Reads the clock, so the check repeats its wait with shorter jumps."""

    def __init__(self, is_due):
        stale_at = time.monotonic() + 600
        super().__init__(lambda: is_due() and time.monotonic() > stale_at)


@pytest.mark.parametrize("kind", [SweepsSometimes, SweepsOldJobs])
@pytest.mark.parametrize("name", CHANCES)
def test_a_draw_that_comes_many_times_a_day_ends_a_wait(kind, name):
    assert recovers(service_of(kind, CHANCES[name], recovery_rounds=16))


def test_an_impossible_draw_ends_no_wait():
    assert not recovers(service_of(SweepsSometimes, lambda: random.randint(1, 1_000_000) <= 0, recovery_rounds=16))


def test_a_stated_recovery_time_has_only_ordinary_draws():
    assert not recovers(service_of(SweepsSometimes, CHANCES["low integer"], recovery_time_s=2))
