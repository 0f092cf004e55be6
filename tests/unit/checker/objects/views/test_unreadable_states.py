"""A violation is reported although the code that shows a value raises, waits, loops or is refused.

PYTEST_DONT_REWRITE: a rewritten `assert` would show its values itself.
"""

from __future__ import annotations

import itertools
import queue
import sys
from collections import UserDict
from dataclasses import dataclass, field

import pytest

from checker import Bounds, Full, ObjectSystem, Unbounded, UsageError, check
from checker.objects.world.guard import GUARD


def raises(_self):
    raise OSError("closed")


def exits(_self):
    sys.exit(3)


def is_cancelled(_self):
    raise GeneratorExit


def waits(_self):
    queue.Queue().get()


def is_refused(_self):
    input()


def is_endless(_self):
    return itertools.count()


def in_repr(trouble):
    return type("Rows", (), {"__repr__": trouble})


def in_mapping(trouble):
    return type("Rows", (UserDict,), {"__iter__": trouble, "__repr__": trouble, "__getitem__": lambda _self, key: key})


def in_dict(trouble):
    return type("Rows", (dict,), {"items": trouble, "__iter__": trouble})


def in_list(trouble):
    return type("Rows", (list,), {"__iter__": trouble})


def in_property(trouble):
    @dataclass
    class Rows:
        size: int = field(init=False)

    Rows.size = property(trouble)
    return Rows


class Store:
    def __init__(self, rows):
        self.writes, self.rows = 0, rows

    def write(self):
        self.writes += 1

    def write_with_assert(self):
        assert self.rows is None, "written"

    def write_with_error(self):
        raise KeyError(self.rows)


def unwritten(nodes):
    store = nodes["store"]
    assert store.rows is not None and not store.writes, "written"


def search(kind, write=Store.write, properties=(unwritten,), strategy=None, **options):
    system = ObjectSystem(["store"], lambda _name, _node: Store(kind()), events={"write": write}, **options)
    return check(system, properties=properties, bounds=Bounds({"write": 1}), strategy=strategy or Full())


@pytest.mark.parametrize(
    ("place", "trouble"),
    [
        *itertools.product(
            [in_repr, in_mapping, in_dict, in_list, in_property], [raises, exits, is_cancelled, waits, is_refused]
        ),
        (in_mapping, is_endless),
    ],
)
def test_the_report_shows_the_rest_of_the_state(place, trouble):
    report = search(place(trouble), interleave="locks")

    assert report.violations[0].reason.startswith("written")
    assert "writes: 0 -> 1" in str(report)


@pytest.mark.parametrize("trouble", [waits, is_refused])
def test_random_simulation_reports_it_too(trouble):
    report = search(in_mapping(trouble), strategy=Unbounded(runs=3, workers=1), interleave="locks")

    assert "writes: 0 -> 1" in str(report)


@pytest.mark.parametrize(
    ("write", "words"),
    [(Store.write, "written"), (Store.write_with_assert, "written"), (Store.write_with_error, "KeyError")],
)
def test_a_repr_that_hangs_is_given_up(write, words, monkeypatch):
    monkeypatch.setattr(GUARD, "limit_s", 1.0)

    report = search(in_repr(waits), write)

    assert words in report.violations[0].reason
    assert "write at store" in str(report)


def test_a_step_that_shows_the_value_is_still_refused():
    kind = in_repr(is_refused)
    system = ObjectSystem(["it"], lambda _name, node: [node], events={"go": lambda it: it[0].choose([kind(), 1])})

    with pytest.raises(UsageError, match="waits for input"):
        check(system, bounds=Bounds({"go": 1}))


def test_the_message_of_an_assert_may_be_such_a_value():
    def shows_rows(nodes):
        assert not nodes["store"].writes, nodes["store"].rows

    assert "writes: 0 -> 1" in str(search(in_repr(is_refused), properties=[shows_rows]))
