"""Random simulation from a given state."""

from checker import Bounds, Unbounded, check
from checker.model.state_space import StateSpace
from tests.unit.checker.raft.adapter import piped_raft


def test_a_long_simulation_does_not_call_its_start_a_changed_input(monkeypatch):
    monkeypatch.setattr("checker.simulation.sampler.MOST_KEPT_MOVES", 1)
    raft = piped_raft.raft.with_servers(2)
    space = StateSpace(system=raft, bounds=Bounds({"timeouts": 1}))
    start = next(space.transitions(space.initial())).state

    report = check(raft, properties=[lambda _: True], initial=start, strategy=Unbounded(runs=3), test_every_step=True)

    assert [found.property for found in report.violations] == []
