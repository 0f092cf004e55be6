"""In a scenario, a program's node takes one step after the other, and only a sample of steps is repeated."""

import sys
from contextlib import closing, nullcontext
from pathlib import Path

import pytest

from checker import Deliver, Local, PipeSystem
from checker.errors import NondeterminismError
from checker.model.forward import FORWARD
from checker.objects.memory.messages import pack
from checker.pipes import connection


def run(log, events, context, *flags):
    """Return the states after *events*, and the number of replayed events."""
    with closing(PipeSystem([sys.executable, Path(__file__).with_name("gossip.py"), log, *flags])) as system, context:
        states = [system.initial("a")]
        for event in events:
            states.append(system.step("a", states[-1], event).state)
    return [(state.text, state.details) for state in states], log.read_text().count('"quiet"')


@pytest.fixture(autouse=True)
def trusted_at_once(monkeypatch):
    monkeypatch.setattr(connection, "FIRST_TESTS", 0)


def test_a_node_that_returns_to_a_state_goes_on_without_a_replay(tmp_path):
    events = [event for n in range(10) for event in (Local("tell", n), Deliver("b", pack({"numbers": [n]})))]

    forward, replays = run(tmp_path / "forward", events, FORWARD)
    searched, replays_of_search = run(tmp_path / "search", events, nullcontext())

    assert forward == searched
    assert replays == 0 < replays_of_search


def test_the_sample_finds_a_state_that_lacks_something(tmp_path):
    events = [Local("tell", number) for number in range(2 * connection.TESTS_APART)]

    with pytest.raises(NondeterminismError, match="lacks something"):
        run(
            tmp_path / "log",
            [Local("tick", 0), Local("tick", 1), *events, *[Local("tick", 0)] * 64],
            FORWARD,
            "forgetful",
        )
