"""A search of threads finds the endings that running every schedule from scratch finds, and no others."""

from __future__ import annotations

import threading

import pytest

from checker import Bounds, Full, Local, Unbounded, check
from checker.model.system import as_steps

from . import classic_faults
from .every_schedule import endings
from .race_systems import system_of

FAULTS = [name for name in vars(classic_faults) if f"{name}Mended" in vars(classic_faults)]
PROGRAMS = [f"{name}{twin}" for name in FAULTS for twin in ("", "Mended")]


def searched_endings(system):
    """Return what `endings` does. A step that raises hides its other outcomes."""
    found, waiting, seen = set(), [(system.initial("it"), ("go",))], set()
    while waiting:
        state, kinds = waiting.pop()
        try:
            after = {step.state for kind in kinds for step in as_steps(system.step("it", state, Local(kind)))}
        except Exception as error:
            found.add(type(error).__name__)
            continue
        if not after:
            found.add(system.read(state, lambda it: (it.program.result, threading.active_count() - 1)))
        waiting += [(one, ("loop_turn", "timer")) for one in after - seen]
        seen |= after
    return found


def errors_in(found):
    return {one for one in found if isinstance(one, str)}


def test_there_are_twenty_faults_or_more():
    assert len(FAULTS) >= 20


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_search_has_the_endings_of_all_schedules(name):
    kind = getattr(classic_faults, name)
    expected = endings(name, between_lines=kind.BETWEEN_LINES)

    found = searched_endings(system_of(name, "lines" if kind.BETWEEN_LINES else "awaits"))

    assert errors_in(found) == errors_in(expected)
    assert found <= expected if errors_in(expected) else found == expected
    assert (expected <= {(result, 0) for result in kind.RIGHT}) == name.endswith("Mended")


@pytest.mark.parametrize("name", [name for name in FAULTS if getattr(classic_faults, name).BETWEEN_LINES])
def test_a_pass_that_misses_a_race_between_lines_names_the_option_that_finds_it(name):
    report = check(system_of(name, "awaits"), bounds=Bounds({"go": 1, "preemptions": 0}), strategy=Full())

    assert report.verdict == "pass"
    assert 'interleave="lines"' in report.not_explored


def test_random_simulation_resumes_a_held_thread_before_a_restart_hides_its_race():
    report = check(system_of("HalfMade", "lines"), strategy=Unbounded(runs=200))

    assert [str(found.signature()) for found in report.violations] == ["no_handler_error [KeyError in HalfMade.second]"]
