"""The tasks of openraft repeat their steps from the seed."""

import pytest

from checker import PipeSystem, build_program
from tests.tidy.repository import ROOT
from tests.unit.checker.pipes.walks import compare_runs


@pytest.mark.parametrize("settings", [{}, {"order": "drawn", "slow_disk": True, "seed": 7}])
def test_live_servers_answer_like_stepped_ones(settings):
    system = PipeSystem([build_program(ROOT / "examples" / "openraft")]).with_settings(settings)

    seen = compare_runs(system, runs=8, events=400)

    assert seen.keys() >= {"timeout", "heartbeat", "compact", "restart", "fail_call", "message"}
    assert seen["finish_write" if settings else "command"] > 0
