"""Programs with threads return in a search what they return on real threads."""

from __future__ import annotations

import contextvars
import inspect
import threading
from contextlib import closing

import pytest

from checker import Bounds, Full, Local, ObjectSystem, check
from checker.model.determinism.second_process import SWITCH

from . import threaded_programs

PROGRAMS = {
    name: function
    for name, function in vars(threaded_programs).items()
    if inspect.isfunction(function) and function.__module__ == threaded_programs.__name__ and not name.startswith("_")
}
pytestmark = pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")  # for `sys.exit()`


class Process:
    """Runs a program on a thread, once."""

    def __init__(self, program):
        self.program, self.result = program, None
        self.go = threading.Event()
        threading.Thread(target=self.run).start()

    def run(self):
        self.go.wait()
        self.result = repr(self.program())


def system_of(program, **named):
    return ObjectSystem(["it"], lambda _name, _node: Process(program), events={"go": lambda it: it.go.set()}, **named)


def real_result(program):
    return repr(contextvars.copy_context().run(program))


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
@pytest.mark.long_cases("lock")
@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in PROGRAMS if name != "pool"])
def test_each_run_of_a_search_gets_the_real_result_and_a_fresh_process_agrees(name, monkeypatch):
    monkeypatch.delenv(SWITCH, raising=False)
    real, system = real_result(PROGRAMS[name]), system_of(PROGRAMS[name], timer_budget="timers")
    bounds = Bounds({"go": 1, "timers": 8, "restarts": 1})

    report = check(
        system, properties=[lambda nodes: nodes["it"].result in (None, real)], bounds=bounds, strategy=Full()
    )

    assert report.verdict == "pass", str(report)
    assert any(state.result == real for state in system.states("it"))
