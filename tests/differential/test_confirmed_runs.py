"""Random simulation confirms a finding with few steps, and reports what a full replay would."""

from contextlib import nullcontext

import pytest

from checker import RaftAdapter, Unbounded, check
from checker.runs.nodes import CheckedNodes
from checker.search.phases import findings, shrink
from examples.small_raft import Server, cluster, server

from .test_races import system_of

pytestmark = pytest.mark.extended


class NeverCommits(Server):
    def advance_commit(self):
        pass


def stuck_run():
    raft = RaftAdapter(lambda names: cluster(names, NeverCommits), server=server, servers=3, trial=False)
    return check(raft, properties=raft.properties, strategy=Unbounded(runs=1)).violations[0]


def replay_fully(monkeypatch):
    for module in (findings, shrink):
        monkeypatch.setattr(module, "confirming", lambda _name: nullcontext())
    monkeypatch.setattr(shrink, "_outline", lambda *_: object())


def test_only_the_kept_moves_of_a_stuck_run_go_through_system_step(monkeypatch):
    steps, step = [], CheckedNodes.step
    monkeypatch.setattr(CheckedNodes, "step", lambda *given: steps.append(given) or step(*given))

    found = stuck_run()

    assert (found.property, len(steps)) == ("recovers", len(found.schedule))


def test_a_stuck_run_has_the_trace_of_a_full_replay(monkeypatch):
    fast = stuck_run()
    replay_fully(monkeypatch)

    assert fast.trace == stuck_run().trace


@pytest.mark.parametrize("program", ["LockOrder", "HalfMade"])
def test_a_race_has_the_trace_of_a_full_replay(program, monkeypatch):
    def race():
        return check(system_of(program, "lines"), strategy=Unbounded(runs=200)).violations[0]

    fast = race()
    replay_fully(monkeypatch)

    assert fast.property == "no_handler_error"
    assert fast.trace == race().trace
