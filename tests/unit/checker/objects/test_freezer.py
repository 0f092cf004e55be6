"""Random simulation freezes objects. Neither the checked code nor the caller may notice that."""

import gc
import sys
import warnings
import weakref
from contextlib import closing, nullcontext
from unittest import mock

import pytest

from checker import Local, ObjectSystem, Unbounded, check
from checker.engine import garbage
from checker.engine.garbage import FREEZER
from checker.objects.ground.redirects import referrers


class Cycle:
    def __init__(self):
        self.itself = self


class Lease:
    def __init__(self, node):
        self.node = node

    def __del__(self):
        self.node.mark("released")


class Holder:
    def __init__(self, node):
        self.node, self.cycle = node, None

    def take(self):
        self.cycle = Cycle()
        self.cycle.lease = Lease(self.node)

    def drop(self):
        self.cycle = None

    def collect(self):
        gc.collect()


def holders(*names):
    return ObjectSystem(["a"], lambda _name, node: Holder(node), events={one: getattr(Holder, one) for one in names})


@pytest.fixture(autouse=True, scope="module")
def without_earlier_garbage():
    """Collect what earlier tests have left frozen, such as open pipes. Its warnings would fail a test of this file."""
    with mock.patch.object(sys, "unraisablehook", lambda _failure: None), warnings.catch_warnings(action="ignore"):
        gc.unfreeze()
        gc.collect()
    yield
    gc.freeze()  # as after the collection of the tests


@pytest.fixture(autouse=True)
def nothing_frozen():
    gc.unfreeze()
    yield
    gc.unfreeze()


def marks_of(events, context):
    with closing(holders("take", "drop", "collect").live()) as live, context:
        live.begin(0)
        return [live.step(0, "a", None, Local(event), "").marks for event in events]


def test_finalizers_run_in_the_same_steps_as_without_freezing():
    events = ["take", "take", "drop", "collect", "take"]

    frozen = marks_of(events, FREEZER.sampling())

    assert frozen == marks_of(events, nullcontext()) == [(), (), (), ("released", "released"), ()]


@pytest.mark.parametrize("is_frozen", [False, True])
def test_a_search_leaves_frozen_only_what_its_caller_has_frozen(is_frozen):
    check(holders("drop"), strategy=Unbounded(seed=0, runs=1, workers=1))  # The first search calls `referrers`.
    before = Cycle()
    if is_frozen:
        gc.freeze()
    after = Cycle()

    check(holders("drop"), strategy=Unbounded(seed=0, runs=2, workers=1))

    seen = set(map(id, gc.get_objects()))
    assert (id(before) in seen, id(after) in seen) == (not is_frozen, True)


def test_a_search_counts_the_frozen_objects_of_its_caller_once(monkeypatch):
    monkeypatch.setattr(garbage, "gc", spy := mock.Mock(wraps=gc))
    gc.freeze()

    check(holders("drop"), strategy=Unbounded(seed=0, runs=5, workers=1))

    assert spy.get_freeze_count.call_count == 1


def test_ctrl_c_leaves_nothing_frozen():
    def interrupt():
        with FREEZER.sampling():
            FREEZER.count_steps(0)
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupt()

    assert (gc.get_freeze_count(), FREEZER.is_on) == (0, False)


def test_frozen_garbage_is_collected_after_a_period():
    with FREEZER.sampling():
        reference = weakref.ref(Cycle())
        FREEZER.count_steps(0)

        FREEZER.count_steps(garbage.STEPS_BETWEEN_COLLECTIONS)

        assert reference() is None


def test_looking_for_referrers_keeps_new_objects_young():
    with FREEZER.sampling():
        FREEZER.count_steps(0)
        new = Cycle()

        referrers(new)

        assert any(thing is new for thing in gc.get_objects(0))
