"""Random classes have the same state space whether their contents are put back or their events are repeated."""

from __future__ import annotations

import gzip
from typing import Any

import pytest

from checker import Bounds, Full, ObjectSystem, check
from tests.unit.checker.objects.scribbler import random_system

BOUNDS = Bounds({"go": 3, "tell": 1, "restarts": 1})


def space_of(seed: int, *, always_replays: bool) -> tuple[Any, ...]:
    """Return verdict and size of the space of the random class number *seed*."""
    system = random_system(seed)
    system.runner.always_replays = always_replays
    report = check(system, bounds=BOUNDS, strategy=Full())
    reasons = tuple(failure.reason for failure in report.violations)
    return report.verdict, report.states, report.transitions, report.distinct_steps, reasons


@pytest.mark.parametrize("seed", range(16))
def test_both_ways_back_to_a_state_give_the_same_space(seed: int) -> None:
    put_back = space_of(seed, always_replays=False)

    assert put_back[0] == "pass", put_back[-1]
    assert put_back == space_of(seed, always_replays=True)


class Packer:
    """Compresses data, and keeps no file."""

    def pack(self) -> None:
        with gzip.GzipFile("data.gz", "wb") as file:
            file.write(b"x")


class TidyPacker(Packer):
    def __del__(self) -> None:
        self.is_closed = True


@pytest.mark.parametrize(("kind", "replays"), [(Packer, False), (TidyPacker, True)])
def test_a_finalizer_in_the_code_causes_replays_unless_it_is_of_the_standard_library(kind: type, replays: bool) -> None:
    system = ObjectSystem(["a"], lambda _name, _node: kind(), events={"pack": Packer.pack}, control=["gzip"])

    assert system.runner.always_replays == replays
