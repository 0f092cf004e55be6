"""Random runs crash a node between a step and its background work."""

import pytest
from attrs import frozen

from checker import EventKind, Step
from checker.model.faults.write_faults import FINISH_WRITE
from tests.differential.sampling import new_run, open_variant


@frozen
class Writer:
    """Its state is True while a write is pending."""

    faults: tuple
    actors = ("a",)

    @property
    def local_kinds(self):
        return EventKind("write", "writes"), EventKind(FINISH_WRITE), *(EventKind(one, one) for one in self.faults)

    def initial(self, actor):
        return False

    def step(self, actor, state, event):
        return None if event.kind == FINISH_WRITE and not state else Step(event.kind == "write")


@pytest.mark.parametrize("faults", [("crash", "restart"), ("restart",)])
def test_a_crash_comes_before_a_pending_write_also_if_the_system_has_only_restarts(faults):
    variant = open_variant(Writer(faults))
    run = new_run(variant, seed=0)
    strategy = variant.guide.strategy(run)
    strategy.crash_rate = 1.0
    run.fire(0, "write")

    strategy.work(0)

    assert [move.kind for move in run.moves] == ["write", *faults]
