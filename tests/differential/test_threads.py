"""Programs with threads return in a search what they return on real threads."""

from __future__ import annotations

import inspect
from contextlib import closing

import pytest

from checker import Bounds, Full, Local, check
from checker.model.determinism.second_process import SWITCH

from . import threaded_programs
from .real_threads import real_result, system_of

PROGRAMS = {
    name: function
    for name, function in vars(threaded_programs).items()
    if inspect.isfunction(function) and function.__module__ == threaded_programs.__name__ and not name.startswith("_")
}
pytestmark = pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")  # for `sys.exit()`


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_live_node_gets_the_real_result(name):
    with closing(system_of(PROGRAMS[name]).live()) as live:
        live.begin(0)
        (step,) = live.take([(0, "it", Local("go"), "")])
        for _ in range(20):
            if step.state.result is None:
                (step,) = live.take([(0, "it", Local("timer"), "")])

        assert step.state.result == real_result(PROGRAMS[name])


# `pool` waits below `sum`, so no two of its states are equal. The three programs behind it have its parts.
@pytest.mark.parametrize("name", [name for name in PROGRAMS if name != "pool"])
def test_each_run_of_a_search_gets_the_real_result_and_a_fresh_process_agrees(name, monkeypatch):
    monkeypatch.delenv(SWITCH, raising=False)
    real, system = real_result(PROGRAMS[name]), system_of(PROGRAMS[name], timer_budget="timers")
    bounds = Bounds({"go": 1, "timers": 8, "restarts": 1, "preemptions": 0})

    report = check(
        system, properties=[lambda nodes: nodes["it"].result in (None, real)], bounds=bounds, strategy=Full()
    )

    assert report.verdict == "pass", str(report)
    assert any(state.result == real for state in system.states("it"))
