"""Random simulation confirms a finding with few steps, and reports what a full replay would."""

from contextlib import nullcontext

import pytest

from checker import Bounds, EventKind, RaftAdapter, Step, Unbounded, check
from checker.model.forward import FORWARD
from checker.model.preemption import PREEMPTION
from checker.model.state_space import StateSpace
from checker.runs.nodes import CheckedNodes
from checker.simulation import findings, shrink
from checker.traces.replay import Properties, replay_in_space
from examples.small_raft import Server, cluster, server

from .race_systems import system_of


class NeverCommits(Server):
    def advance_commit(self):
        pass


def stuck_run():
    raft = RaftAdapter(lambda names: cluster(names, NeverCommits), server=server, servers=3, trial=False)
    return check(raft, properties=raft.properties, strategy=Unbounded(runs=2)).violations[0]  # the first is a plan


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


def test_a_stuck_run_is_replayed_in_full_if_its_kept_moves_differ(monkeypatch):
    steps, step = [], CheckedNodes.step
    monkeypatch.setattr(CheckedNodes, "step", lambda *given: steps.append(given) or step(*given))
    monkeypatch.setattr(shrink, "_outline", lambda *_: object())

    found = stuck_run()

    assert len(steps) > 2 * len(found.schedule)


def test_no_step_of_a_stuck_run_is_replayed_with_all_holds_of_its_threads(monkeypatch):
    holds, apply = [], StateSpace.apply
    monkeypatch.setattr(StateSpace, "apply", lambda *given: holds.append(PREEMPTION.is_on) or apply(*given))

    found = stuck_run()

    assert holds[-len(found.schedule) :] == [False] * len(found.schedule)


class RaisesIfHeld:
    """Its second step raises, but only in an outcome that holds a thread."""

    actors, local_kinds = ("it",), (EventKind("go", None),)

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        assert not (state and PREEMPTION.is_on)
        return Step(1)


def test_the_last_step_of_a_forward_replay_has_the_exception_of_any_outcome():
    space = StateSpace(system=RaisesIfHeld(), bounds=Bounds())

    with FORWARD:
        run = replay_in_space(space, Properties(), [*space.actions(space.initial())] * 2)

    assert (run.violation.property, run.violation.step) == ("no_handler_error", 2)
