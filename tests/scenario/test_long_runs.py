"""The steps of a scenario grow with its commands, and not with their square."""

from __future__ import annotations

import pytest

from scenarios.runner import Verdict
from tests.scenario.support import run


@pytest.mark.parametrize("count", [40, 1000])
def test_commands_in_a_row_take_a_fixed_number_of_steps_each(count: int) -> None:
    lines = [f"client c1 credit 1 to s1 => ok {balance}" for balance in range(1, count + 1)]

    result = run("\n".join(["elect s1", "settle", *lines]), "sim", header="servers: 3\napp: bank\n")

    assert result.verdict is Verdict.PASS, "\n".join(map(str, result.failures))
    assert result.trace is not None and len(result.trace.steps) < 16 * count
