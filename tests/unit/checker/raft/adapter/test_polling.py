"""Rafts whose threads sleep between two looks at a queue or at the clock."""

from contextlib import closing
from functools import cache
from pathlib import Path

import pytest

from checker import ObjectSystem, RaftAdapter, Unbounded, check, running_objects
from checker.model.forward import LAZY_LOOKUPS
from checker.model.preemption import PREEMPTION
from checker.objects.runtimes.programs import inspecting
from checker.objects.steps.live import LiveNode
from checker.raft.adapter.live import _MomentSystem
from checker.raft.adapter.steps import Stepper
from checker.raft.operations.scheduler import RunScheduler
from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from checker.simulation import sampler
from tests.unit.checker.raft.adapter.forward_walks import walk

PROGRAM = Path(__file__).with_name("polling_raft.py")


@cache
def adapt(style):
    return RaftAdapter(
        f"python {PROGRAM} {style} 800{{number}} {{peers:800{{number}} }}",
        command=lambda s, number: s.server.propose(number),
        server=lambda s: {name: getattr(s.server, name) for name in ("role", "term", "log", "commit")},
        events={"restart": None},
    )


def count_calls(monkeypatch, kind, name):
    calls, method = [], getattr(kind, name)
    monkeypatch.setattr(kind, name, lambda *given: calls.append(None) or method(*given))
    return calls


@pytest.mark.parametrize("style", ["connections", "streams", "inbox", "deque"])
def test_a_raft_whose_sender_threads_poll_passes_validation(style):
    adapt(style).validate()

    assert adapt(style).probes.trial.is_whole
    assert adapt(style).probes.facts.polls_queues == (style != "deque")


@pytest.mark.parametrize("style", ["inbox", "deque"])
def test_a_candidate_polls_the_message_that_makes_it_concede(style):
    raft = adapt(style)
    run = Run.of(raft)
    with closing(run.nodes), PREEMPTION.only_if(False):
        assert run.fire(0, "timeout") and run.fire(2, "timeout")
        RunScheduler(run, raft.probes.background_kinds).settle()

        assert sorted((one.role, one.term) for one in run.states) == [("follower", 1), ("follower", 1), ("leader", 1)]


@pytest.fixture
def run():
    adapt("connections").validate()
    run = Run.of(adapt("connections"))
    with closing(run.nodes), PREEMPTION.only_if(False):
        yield run


def elect(run):
    run.fire(0, "timeout")
    RunScheduler(run, adapt("connections").probes.background_kinds).settle()


def test_only_the_timers_with_queued_work_fire_so_none_is_undone(run, monkeypatch):
    replays = count_calls(monkeypatch, _MomentSystem, "return_to")

    elect(run)

    assert [(one.role, one.term) for one in run.states] == [("leader", 1), ("follower", 1), ("follower", 1)]
    assert not replays


def test_a_leader_with_open_calls_gets_less_time_for_a_heartbeat(run):
    elect(run)
    assert run.fire(0, "heartbeat")  # nobody accepts its connections

    assert not run.fire(0, "heartbeat")
    assert run.moves[-1].choice.count("sleep") == 10  # They are just longer than an election timeout.


def moves_of_a_walk(raft, steps):
    run = Run.of(raft)
    with closing(run.nodes):
        list(walk(run, ["timeout", "heartbeat", "loop_turn"], steps))
        return run.moves, [(one.view, float(one.server.deadline)) for one in run.states]


def test_a_row_of_silent_timers_is_one_step_that_does_what_single_timers_do(monkeypatch):
    raft = adapt("connections")
    raft.validate()
    steps = count_calls(monkeypatch, LiveNode, "take")
    in_rows, fewer = moves_of_a_walk(raft, 40), len(steps)
    steps.clear()
    monkeypatch.setattr(Stepper, "_has_own_timers", lambda *_: False)

    assert in_rows == moves_of_a_walk(raft, 40)
    assert 2 * fewer < len(steps)


def test_saved_states_repeat_the_rows_of_live_servers():
    moves, ends = moves_of_a_walk(adapt("connections"), 12)
    saved = Run.of(adapt("connections"), live=False)

    assert all(repeat_move(saved, move) for move in moves)
    assert [one.choice for one in saved.moves] == [one.choice for one in moves]
    assert [one.view for one in saved.states] == [view for view, _ in ends]


def test_inference_takes_no_step_on_a_saved_state(monkeypatch):
    saved_steps = count_calls(monkeypatch, ObjectSystem, "step")

    assert adapt.__wrapped__("streams").network == "tcp"
    assert not saved_steps


def test_inference_on_saved_states_has_the_same_result(monkeypatch):
    live = adapt("streams").variant.conventions.reasons
    monkeypatch.setattr(ObjectSystem, "live", lambda _system: None)

    assert adapt.__wrapped__("streams").variant.conventions.reasons == live


def test_a_larger_cluster_counts_its_polls_on_a_live_node():
    stepper = adapt("connections").with_servers(4).stepper

    count = stepper.facts.timers_to_campaign

    assert "_saved_elections" not in vars(stepper.facts)
    assert count == stepper.facts._saved_elections[0][0]


def test_a_raft_with_many_polls_gets_no_exhaustive_search_beside_its_runs(monkeypatch):
    polls = adapt("connections").probes.facts.timers_to_campaign
    monkeypatch.setattr("checker.raft.simulation.adapted.LEAST_TICKS", polls - 1)

    assert not AdapterGuide(adapt("connections")).has_exhaustive_part


@pytest.mark.parametrize(("least_ticks", "runs_before"), [(10**6, 3), (1e-6, 4)], ids=["few polls", "many polls"])
def test_many_polls_postpone_the_first_audit(least_ticks, runs_before, monkeypatch):
    audits = []
    monkeypatch.setattr("checker.raft.simulation.adapted.LEAST_TICKS", least_ticks)
    monkeypatch.setattr(sampler, "FIRST_AUDIT_AFTER_MOVES", 0)
    monkeypatch.setattr(sampler, "audit_factor", lambda _: 0.1)
    monkeypatch.setattr(sampler.Sampler, "_follow", lambda _sampler, _blank, strategy: strategy.run.fire(0, "timeout"))
    monkeypatch.setattr(sampler.Sampler, "_audit", lambda own, _: audits.append(own._begun) or own._audits.pop())

    check(adapt("connections"), strategy=Unbounded(runs=4, workers=1))

    assert audits == [runs_before]


def test_a_lazy_search_for_a_running_object_stops_early_and_has_the_same_result(run, monkeypatch):
    def compare(program):
        whole, total = running_objects(program), len(tested)
        with LAZY_LOOKUPS:
            lazy = running_objects(program)
        name = next(iter(whole))
        return lazy[name] is whole[name], len(tested) - total < total, dict(lazy) == whole, lazy.get("Missing")

    tested = count_calls(monkeypatch, inspecting, "is_copy")

    assert adapt("connections").system.read(run.states[0].state._state(), compare) == (True, True, True, None)
