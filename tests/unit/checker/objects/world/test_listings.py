"""A folder is listed in no fixed order."""

from __future__ import annotations

import glob
import itertools
import os
import shutil
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from checker import Bounds, Local, ObjectSystem, Unbounded, check

LISTINGS = {
    "listdir": lambda: os.listdir("log"),  # noqa: PTH208
    "scandir": lambda: [entry.name for entry in os.scandir("log")],
    "walk": lambda: next(os.walk("log"))[2],
    "fwalk": lambda: [name for _, _, names, _ in os.fwalk("log") for name in names],
    "glob": lambda: glob.glob("*", root_dir="log"),  # noqa: PTH207
    "iterdir": lambda: [path.name for path in Path("log").iterdir()],
    "rglob": lambda: [path.name for path in Path("log").rglob("?")],
}


def search(act, names, **named):
    """Return the report of one step that calls *act* beside files with *names*, and all its results."""
    files = {f"log/{name}": "" for name in names}
    events = {"list": lambda found: found.extend(act())}
    system = ObjectSystem(["a"], lambda _name, _node: [], events=events, files=files, **named)
    report = check(system, bounds=Bounds({"list": 1}))
    return report, {"".join(state) for state in system.states("a")[1:]}


@pytest.mark.parametrize("name", LISTINGS)
def test_three_names_come_in_every_order(name):
    report, found = search(LISTINGS[name], "abc")

    assert found == set(map("".join, itertools.permutations("abc")))
    assert report.not_explored is None


def test_more_names_come_in_some_orders_and_the_report_says_so():
    report, found = search(LISTINGS["listdir"], "abcd")

    assert found == {"abcd", "dcba", "bdac"}
    assert "any order" in report.not_explored


def test_without_the_fault_an_exhaustive_search_lists_in_sorted_order():
    report, found = search(LISTINGS["listdir"], "abcd", without=["listing_order"])

    assert (found, report.not_explored) == ({"abcd"}, None)


def test_code_that_sorts_the_names_has_one_outcome():
    report, _ = search(lambda: sorted(LISTINGS["listdir"]()), "abc")

    assert (report.states, report.transitions) == (2, 1)


def test_a_sampled_run_lists_in_sorted_order_until_it_shuffles():
    events = {"list": lambda found: found.extend(LISTINGS["listdir"]())}
    system = ObjectSystem(["a"], lambda _name, _node: [], events=events, files={"log/a": "", "log/b": ""})

    with closing(system.live()) as nodes:
        nodes.begin(0)
        choices = {nodes.take([(0, "a", Local("list"), Random(seed))])[0].choice for seed in range(8)}

    assert choices == {""}


@pytest.mark.parametrize("own_events", [{}, {"restart": list.clear}], ids=["simulated restart", "own restart"])
def test_random_runs_that_cannot_shuffle_say_so(own_events):
    events = {"list": lambda _found: LISTINGS["listdir"](), **own_events}
    system = ObjectSystem(["a"], lambda _name, _node: [], events=events, files={"log/a": "", "log/b": ""})

    report = check(system, strategy=Unbounded(runs=5))

    assert ("listed folders in sorted order" in (report.not_explored or "")) == bool(own_events)


def test_removing_a_tree_has_one_outcome():
    report, _ = search(lambda: shutil.rmtree("log") or "", "abcd")

    assert (report.transitions, report.not_explored) == (1, None)


def test_the_first_make_names_its_order_and_a_restart_tries_another():
    files = {"log/a": "", "log/b": ""}
    system = ObjectSystem(["a"], lambda *_: LISTINGS["listdir"](), files=files, without=["faults_in_starts"])
    passed, failed = (
        check(system, properties=[lambda nodes: nodes["a"][0] == "a"], bounds=Bounds({budget: 1}))
        for budget in ("time_jumps", "restarts")
    )

    assert "any order" in passed.not_explored
    assert failed.violations[0].trace.schedule == ("restart a (lists folders in reverse)",)
