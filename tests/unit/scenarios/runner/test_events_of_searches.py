"""A search from a scenario takes every event that it may, and names the others."""

from __future__ import annotations

import pytest

from scenarios.runner import Verdict, run_file

PEERS = """
from checker import Monitor, MonitorMove, ObjectSystem, StepRule

class Peer:
    def __init__(self, name, node):
        self.node, self.got, self.ticks = node, 0, 0

    def send(self):
        self.node.send("b", "note")

    def tick(self):
        self.ticks = 1

    def fly(self):
        return False

    def receive(self, sender, message):
        self.got += 1

peers = ObjectSystem(["a", "b"], Peer, Peer.receive, events={"send": Peer.send, "tick": Peer.tick, "fly": Peer.fly})

def gets_nothing(nodes):
    return nodes["b"].got == 0

def count(actor, before, event, step):
    return "it got one" if step.state.got > before.got else None

never_counts = StepRule("never_counts", count)
sees_nothing = Monitor("sees_nothing", 0, count, lambda memory, seen: MonitorMove(memory, seen))
"""


@pytest.fixture
def result_of(tmp_path):
    (tmp_path / "crashing_peers.py").write_text(PEERS, encoding="utf-8")

    def result(steps, invariant=None, network="unordered"):
        header = f"system: crashing_peers.py:peers\nnetwork: {network}"
        header += "" if invariant is None else f"\ninvariant: crashing_peers.py:{invariant}"
        (tmp_path / "case.scenario").write_text(f"scenario: a case\n{header}\n\n{steps}\n", encoding="utf-8")
        (only,) = run_file(tmp_path / "case.scenario").instances
        return only

    return result


@pytest.mark.parametrize("invariant", ["gets_nothing", "never_counts", "sees_nothing"])
@pytest.mark.parametrize("options", ["vary deliver, restart", "limit runs 100"])
def test_a_search_restarts_a_crashed_object(result_of, invariant, options):
    result = result_of(f"send a\nflush a\ncrash b\nexplore\n  {options}", invariant)

    assert [failure.check for failure in result.failures] == [invariant]


@pytest.mark.parametrize("network", ["unordered", "fifo", "tcp"])
def test_a_crashed_object_takes_no_step_before_its_restart(result_of, network):
    block = "explore\n  vary deliver, tick, restart b\n  never b is crashed and (b.got > 0 or b.ticks > 0)"

    result = result_of(f"send a\nflush a\ncrash b\n{block}\n  sometimes b.ticks == 1", network=network)

    assert result.verdict is Verdict.PASS, "\n".join(map(str, result.failures))


def test_a_run_goes_on_after_the_restart_that_reach_has_found(result_of):
    result = result_of("send a\nflush a\ncrash b\nreach b.got == 1\n  vary deliver, restart\nexpect b is running")

    assert result.verdict is Verdict.PASS, "\n".join(map(str, result.failures))


def test_the_notes_name_the_events_servers_and_messages_that_were_left_out(result_of):
    result = result_of("hold any\nsend a\ncrash b\nexplore\n  vary deliver, tick", "gets_nothing")

    note = result.explorations[0].notes[-1]

    for name in ("send", "restart", "drop", "events of b", "deliveries to b", "waiting messages from a to b"):
        assert f"{name} (not allowed)" in note
    assert "tick" not in note


@pytest.mark.parametrize(
    ("options", "warning"),
    [("vary tick, fly", "never possible, although"), ("vary tick, fly\n  limit tick 2, depth 1", "never happened in")],
)
def test_an_event_is_called_impossible_only_after_a_complete_search(result_of, options, warning):
    result = result_of(f"explore\n  {options}", "gets_nothing")

    assert [(one.message.startswith(warning), one.message.endswith(": fly")) for one in result.warnings] == [
        (True,) * 2
    ]
