"""The first steps of each kind are tested, and of the later ones fewer and fewer."""

from __future__ import annotations

from checker.model.sample import FIRST, Sample


def _chosen(sample: Sample, begin: int, end: int, cost: int = 1) -> int:
    """Return how many of the steps from number *begin* to *end* are tested."""
    chosen = [sample.has_next("deliver", cost=cost) for _step in range(end)]
    return sum(chosen[begin:])


def test_the_first_steps_are_tested() -> None:
    assert _chosen(Sample(), 0, FIRST, cost=5) == FIRST


def test_each_doubling_of_the_steps_adds_as_many_tests() -> None:
    added = [_chosen(Sample(), steps, 2 * steps) for steps in (1_000, 10_000, 100_000)]

    assert min(added) > 40 and max(added) < 50


def test_a_test_that_takes_several_runs_is_made_less_often() -> None:
    assert 9 * _chosen(Sample(), 50, 5_000, cost=10) <= _chosen(Sample(), 50, 5_000)


def test_every_step_can_be_tested() -> None:
    assert _chosen(Sample(every=True), 0, 1_000) == 1_000
