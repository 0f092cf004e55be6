"""The generator of sampled runs gives the numbers of `Random`, so a seed means the same run with either."""

from random import Random

import pytest

from checker.runs.run_random import RunRandom


def draws(random):
    for count in range(1, 40):
        items = list(range(count))
        random.shuffle(items)
        yield items, random.choice(items), random.randrange(count), random.random(), random.getrandbits(60)
        yield random.sample(items, count // 2), random.choices(items, k=2), random.uniform(0, count)


@pytest.mark.parametrize("seed", [0, 1, 7 << 40 | 3])
def test_run_random_draws_what_random_draws(seed):
    assert list(draws(RunRandom(seed))) == list(draws(Random(seed)))


def test_choice_from_nothing_raises():
    with pytest.raises(IndexError):
        RunRandom(0).choice([])
