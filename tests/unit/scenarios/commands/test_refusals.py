"""A call that cannot be simulated is a usage error of `raftframe run`, and an exception is a failure."""

from pathlib import Path

import pytest

from checker import ObjectSystem

asking = ObjectSystem(["it"], lambda _name, _node: [], events={"go": lambda _it: input()})
asking_at_start = ObjectSystem(["it"], lambda _name, _node: [input()], events={"go": len})
raising = ObjectSystem(["it"], lambda _name, _node: [], events={"go": lambda it: it.pop()})


@pytest.mark.parametrize(("system", "expected"), [("asking", 2), ("asking_at_start", 2), ("raising", 1)])
def test_the_exit_code_tells_a_refusal_from_a_bug(call, system, expected):
    Path("go.scenario").write_text(f"scenario: go\nsystem: {__name__}:{system}\n\ngo it\n")

    code, output, errors = call("run", "go.scenario")

    assert code == expected
    assert "test_refusals.py:" in output + errors
