"""MicroRaft runs the same way each time, with and without tasks that wait."""

import pytest

from checker import PipeSystem, build_program
from examples.microraft import adapter
from tests.unit.checker.pipes.walks import compare_runs


@pytest.mark.parametrize("settings", [{}, {"slow_disk": True, "order": "drawn", "seed": 7}])
def test_live_servers_answer_like_those_that_repeat_their_histories(settings):
    system = PipeSystem([build_program(adapter.__file__)]).with_settings(settings)

    seen = compare_runs(system, runs=8, events=100)

    assert seen.keys() >= {"timeout", "restart", "message"}
    assert ("finish_write" in seen) == bool(settings)
