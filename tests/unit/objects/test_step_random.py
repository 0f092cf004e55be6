"""Every step draws the numbers of a generator with the seed 0."""

from __future__ import annotations

from itertools import product
from operator import methodcaller
from random import Random

from checker.objects.control import StepRandom

DRAWS = (methodcaller("random"), methodcaller("randrange", 1000), methodcaller("gauss"))


def test_each_step_begins_the_same_sequence_whatever_it_draws_first() -> None:
    generator = StepRandom()
    for draws in (*product(DRAWS), *product(DRAWS, repeat=3)):
        plain = Random(0)
        StepRandom.begin_step()

        assert [draw(generator) for draw in draws] == [draw(plain) for draw in draws]


def test_a_step_can_save_and_set_the_state_of_its_generator() -> None:
    generator = StepRandom()
    StepRandom.begin_step()
    assert generator.getstate() == Random(0).getstate()
    assert generator.random() == Random(0).random()

    StepRandom.begin_step()
    generator.setstate(Random(7).getstate())

    assert generator.random() == Random(7).random()
