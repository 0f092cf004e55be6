"""A search sees what real processes do: each idiom is compared with every schedule, run from scratch."""

from __future__ import annotations

import itertools
import os
import pickle
import re
import traceback
import warnings
from pathlib import Path

import pytest

from checker import Bounds, Local, ObjectSystem, check
from checker.model.determinism.second_process import SWITCH
from checker.model.system import as_steps

from .idiom_subjects import ALLOWS_CLEANUP, IDIOMS, QUICK, Subject
from .idioms import in_objects

needs_fork = pytest.mark.skipif(not hasattr(os, "fork"), reason="each real run needs a process of its own")
pytestmark = needs_fork

BUDGETS = ({"add": 2, "look": 2}, {"add": 2, "look": 1, "restart": 1})


def run_process(idiom, events, folder):
    """Return what a new process has seen at its start and after each of *events*. Then it is killed."""
    source, target = os.pipe()
    with warnings.catch_warnings(action="ignore"):
        pid = os.fork()
        if not pid:
            try:
                os.chdir(folder)
                subject = Subject(idiom)
                seen = [(), *(getattr(subject, event)() or subject.seen for event in events)]
                os.write(target, pickle.dumps(seen))
            except BaseException:
                os.write(target, pickle.dumps(traceback.format_exc()))
            finally:
                os._exit(0)
    os.close(target)
    with os.fdopen(source, "rb") as pipe:
        seen = pickle.load(pipe)
    os.waitpid(pid, 0)
    assert isinstance(seen, list), seen
    return seen


def real_runs(idiom, budget, folder):
    """Return what the subject has seen after each schedule within *budget*."""
    found = {}
    for schedule in sorted(set(itertools.permutations(name for name, most in budget.items() for _ in range(most)))):
        disk = folder / "-".join(schedule)
        disk.mkdir()
        lives = " ".join(schedule).split("restart")
        seen = [one for life in lives for one in run_process(idiom, life.split(), disk)]
        found |= {schedule[:length]: one for length, one in enumerate(seen)}
    return found


def seen_after(system, actor, schedule):
    state = system.initial(actor)
    for event in schedule:
        state = as_steps(system.step(actor, state, Local(event)))[0].state  # A loop over a set has further outcomes.
    return state.seen


def compare(idiom, folder, monkeypatch):
    runs = [real_runs(idiom, budget, folder) for budget in BUDGETS]
    (folder / "search").mkdir()
    monkeypatch.chdir(folder / "search")
    events = {"add": Subject.add, "look": Subject.look}
    system = ObjectSystem(["a", "b"], lambda _name, _node: Subject(idiom), events=events, without=["preemptions"])
    for budget, real in zip(BUDGETS, runs, strict=True):
        bounds = Bounds({name.replace("restart", "restarts"): most for name, most in budget.items()})
        possible, last = set(real.values()), real[max(real, key=lambda one: (len(real[one]), one))]

        def is_possible(nodes, possible=possible):
            return all(node.seen in possible for node in nodes.values())

        def is_not_last(nodes, last=last):
            return nodes["b"].seen != last

        passed, failed = (check(system, properties=[one], bounds=bounds) for one in (is_possible, is_not_last))

        assert passed.verdict == "pass", passed
        assert [violation.property for violation in failed.violations] == ["is_not_last"]
        assert {schedule: seen_after(system, "b", schedule) for schedule in real} == real
    assert not list((folder / "search").iterdir())


def test_each_function_of_the_folder_is_an_idiom_with_a_name_of_its_own():
    """A second function of the same name, or one in a module that is not listed, would never be compared."""
    files = set(Path(in_objects.__file__).parent.glob("*.py"))
    texts = [file.read_text(encoding="utf-8") for file in files if file.stem not in ("elsewhere", "imported_late")]

    assert sorted(re.findall(r"(?m)^def ([a-z]\w*)", "\n".join(texts))) == sorted(IDIOMS)


@pytest.mark.parametrize("name", QUICK)
def test_an_idiom_does_what_it_does_in_real_processes(name, tmp_path, monkeypatch):
    compare(IDIOMS[name], tmp_path, monkeypatch)


@ALLOWS_CLEANUP
@pytest.mark.parametrize("name", IDIOMS)
def test_each_idiom_does_so_and_a_fresh_process_agrees(name, tmp_path, monkeypatch):
    monkeypatch.delenv(SWITCH, raising=False)

    compare(IDIOMS[name], tmp_path, monkeypatch)
