"""A replay computes every outcome of a step, so it can meet an exception that the random run has missed."""

from pathlib import Path

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.workloads import AtomicCounter, Service


class UnsyncedCounter:
    """A power failure loses the file, which loses updates, or empties it, which fails the start."""

    def __init__(self):
        self.value = int(Path("value").read_text()) if Path("value").exists() else 0

    def add(self, amount):
        self.value += amount
        Path("new").write_text(str(self.value))
        Path("new").replace("value")

    def read(self):
        return self.value


def start(counter, request):
    request.ok(getattr(counter, request.name)(*request.args))


@pytest.mark.parametrize("stop_at_first", [True, False])
def test_an_exception_in_another_outcome_is_no_nondeterminism(stop_at_first):
    system = ObjectSystem(["a"], lambda name, node: UnsyncedCounter())
    strategy = Unbounded(runs=30, workers=1, seed=1)

    report = check(Service(system, AtomicCounter(), start=start), strategy=strategy, stop_at_first=stop_at_first)

    assert [found.property for found in report.violations] == ["no_handler_error"]
    assert "linearizable was violated in a random run too" in report.not_explored
