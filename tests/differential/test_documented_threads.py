"""The modelled modules do on simulated threads what they do on real ones, wherever threads are preempted."""

from __future__ import annotations

import inspect
import random
from contextlib import closing

import pytest

from checker import Local

from . import documented_programs
from .real_threads import real_result, system_of

PROGRAMS = {
    name: function
    for name, function in inspect.getmembers(documented_programs, inspect.isfunction)
    if function.__module__ == documented_programs.__name__ and not name.startswith("_")
}


def simulated_result(live, chooser):
    live.begin(0)
    kind = "go"
    for _ in range(500):
        (step,) = live.take([(0, "it", Local(kind), chooser)])
        if isinstance(step, Exception):
            raise step
        assert step is not None, "all threads wait for ever"
        if step.state.result is not None:
            return step.state.result
        kind = "timer" if "loop_turn" in live.idle_kinds(0, "it") else "loop_turn"
    return "no end"


@pytest.mark.parametrize("name", PROGRAMS)
def test_random_schedules_give_the_real_result(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    real = real_result(PROGRAMS[name])

    with closing(system_of(PROGRAMS[name]).live()) as live:
        results = {simulated_result(live, chooser) for chooser in ("", *map(random.Random, range(4)))}

    assert results == {real}
