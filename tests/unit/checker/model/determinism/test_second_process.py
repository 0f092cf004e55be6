"""Steps are taken again in a process with another hash seed."""

from __future__ import annotations

import importlib
import os
import subprocess
import sys
from pathlib import Path

import pytest

from checker.explore import Full, Reduced, check
from checker.model.determinism.second_process import SWITCH
from checker.model.step_runner import DETERMINISTIC_STEP
from checker.model.system import Bounds, Step
from checker.raft.mutants import MUTANTS
from checker.search import hash_seeds
from checker.search.strategy import Unbounded
from tests.unit.checker.toys import Counters, Hashing, Steps

BOUNDS = Bounds({"goes": 3})


@pytest.fixture(autouse=True)
def _on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH, raising=False)


def test_a_step_that_depends_on_the_hash_of_text_is_found() -> None:
    """With the shortest run to it, whatever the search left out."""
    for reduce in ((), None):
        report = check(Hashing(), bounds=BOUNDS, strategy=Reduced(reduce))

        assert report.verdict == "fail"
        (failure,) = report.violations
        assert (failure.property, len(failure.schedule)) == (DETERMINISTIC_STEP, 3)
        assert "a handles go differently in a process with another hash seed: marks = (" in failure.reason
        assert f"{SWITCH}=off skips this test" in failure.reason


def test_the_report_tells_how_many_steps_were_compared(monkeypatch: pytest.MonkeyPatch) -> None:
    """All of them, or a sample."""
    whole = check(Counters(limit=9), bounds=BOUNDS, strategy=Full())
    monkeypatch.setattr("checker.search.step_comparison.MAX_STEPS", 3)
    some = check(Counters(limit=9), bounds=BOUNDS, strategy=Full())

    assert (whole.steps_compared, whole.not_compared) == (whole.distinct_steps, None)
    assert 0 < some.steps_compared <= 3 < some.distinct_steps


def test_ignored_notices_of_lost_connections_are_no_difference() -> None:
    """An actor at its limit returns None for `Disconnected`, which the search records as a step to the same state."""
    report = check(Counters(limit=1), bounds=Bounds({"goes": 1, "disconnects": 1}), network="tcp")

    assert (report.steps_compared, report.not_compared) == (report.distinct_steps, None)


def test_the_steps_of_a_mutant_are_compared() -> None:
    """Its state classes are made while the program runs, so pickle cannot find them by name."""
    mutant = next(mutant for mutant in MUTANTS if mutant.name == "counts_stale_votes")
    report = check(mutant.system(), bounds=Bounds({"timeouts": 2}))

    assert (report.steps_compared, report.not_compared) == (report.distinct_steps, None)


def test_code_that_is_patched_here_is_no_finding(monkeypatch: pytest.MonkeyPatch) -> None:
    """It comes to something else in every other process, whatever its seed."""
    monkeypatch.setattr(Counters, "step", lambda _self, _actor, state, _event: Step(state + 2))

    report = check(Counters(), bounds=BOUNDS)

    assert (report.verdict, report.steps_compared) == ("pass", 0)
    assert "depend on a global, or were patched" in str(report.not_compared)


def test_a_system_that_cannot_be_pickled_is_told() -> None:
    """The search says what it did not do."""
    report = check(Steps(lambda state: Step(state)), bounds=BOUNDS)

    assert (report.verdict, report.steps_compared) == ("pass", 0)
    assert "cannot be pickled" in str(report.not_compared)


def test_one_process_serves_until_the_code_changes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A module that is imported again is imported there again."""
    monkeypatch.syspath_prepend(tmp_path)
    source = "from tests.unit.checker.toys import Counters\nclass Own(Counters):\n    NUMBER = {}\n"
    source += (
        "    def step(self, actor, state, event):\n        return super().step(actor, state + self.NUMBER, event)\n"
    )
    (tmp_path / "own_counters.py").write_text(source.format(0))
    module = importlib.import_module("own_counters")
    served = set()

    for number in (0, 0, 1):
        if number:
            (tmp_path / "own_counters.py").write_text(source.format(number) + "# longer\n")
            module = importlib.reload(module)
        report = check(module.Own(), bounds=BOUNDS)
        assert (report.verdict, report.not_compared) == ("pass", None)
        served.add(hash_seeds._SHARED[hash_seeds.SEEDS[0]])

    assert len(served) == 2


SCRIPT = """
from checker import Bounds, check
from tests.unit.checker.toys import Hashing

class Own(Hashing):
    pass

{guard}
    report = check(Own(), bounds=Bounds({{"goes": 3}}))
    print(report.verdict, report.not_compared)
"""


@pytest.mark.parametrize(
    ("guard", "told"), [('if __name__ == "__main__":', "fail None"), ("if True:", "pass it is defined in a script")]
)
def test_a_script_is_imported_only_if_it_says_what_not_to_run_again(guard: str, told: str, tmp_path: Path) -> None:
    """As `multiprocessing` has it."""
    script = tmp_path / "script.py"
    script.write_text(SCRIPT.format(guard=guard))
    environment = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[5])}

    done = subprocess.run([sys.executable, str(script)], capture_output=True, text=True, check=True, env=environment)

    assert done.stdout.startswith(told)


def test_a_difference_says_so_if_no_run_to_its_step_is_found(monkeypatch):
    monkeypatch.setattr("checker.simulation.search._UnboundedSearch._run_to", lambda *_: [])

    (failure,) = check(Hashing(), strategy=Unbounded(runs=20, workers=1)).violations

    assert (failure.property, len(failure.schedule)) == (DETERMINISTIC_STEP, 0)
    assert failure.reason.endswith("no run to this step was found again, so the trace has no events")


GREETER = """import abc
from checker import EventKind, Step
class Base(abc.ABC):
    open, close = abc.abstractmethod(lambda: 1), abc.abstractmethod(lambda: 2)
class Stream(Base): ...
class Greeter:
    actors, local_kinds = ("a",), (EventKind("greet", "greet"),)
    def initial(self, actor):
        return tuple(sorted({"x", "y"}))
    def step(self, actor, words, event):
        for word in set("hello world".split()):
            words += (word,)
        return Step(words)

system = Greeter()
"""


def test_the_report_names_the_line_that_iterates_over_a_set(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "greeter.py").write_text(GREETER)

    report = check(importlib.import_module("greeter").system, bounds=Bounds({"greet": 1}))

    (failure,) = report.violations
    assert "iteration over a set at greeter.py:11: iterate over sorted(...)" in failure.reason
