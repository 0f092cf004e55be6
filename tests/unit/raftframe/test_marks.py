"""Every mark is left where its name is true, and nowhere else."""

from __future__ import annotations

import pytest

from raftframe.marks import Mark
from tests.unit.raftframe.states.support import follower, take

from .marked_steps import TABLE, Given


@pytest.mark.parametrize(("given", "marks"), TABLE, ids=[" ".join(marks) or "none" for _given, marks in TABLE])
def test_marks_of_a_step(given: Given, marks: tuple[Mark, ...]) -> None:
    """A step leaves exactly the marks of what happened in it, in the order in which it happened."""
    assert take(*given).marks == marks


def test_every_mark_is_in_the_table() -> None:
    """A mark that no step leaves would be a promise to watch for something that never comes."""
    assert {mark for _given, marks in TABLE for mark in marks} == set(Mark)


def test_marks_are_their_own_names() -> None:
    """A scenario writes them as text."""
    assert all(mark == mark.name.lower() for mark in Mark)


def test_an_event_that_is_none_is_the_drivers_mistake() -> None:
    """It is not dropped like a peer's: it raises."""
    with pytest.raises(TypeError, match="'tick' is not an event"):
        take(follower(), "tick")  # type: ignore[arg-type]
