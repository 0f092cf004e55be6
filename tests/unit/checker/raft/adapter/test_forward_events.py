"""Random runs poll and preempt timers without a replay, and saved states repeat those steps."""

import runpy
from contextlib import closing
from itertools import product

import pytest

from benchmarks.corpus.catalog import PROGRAMS
from checker import ObjectSystem, RaftAdapter, Unbounded, check
from checker.model.preemption import PREEMPTION, holds_thread
from checker.model.state_space import EventFilter
from checker.model.system import EVENT_IGNORED, Local, as_steps
from checker.objects.runtimes.programs.running import RunningProgram
from checker.objects.steps.driver import NodeDriver
from checker.raft.adapter import trial
from checker.raft.adapter.facts import probing
from checker.raft.adapter.fault_free import first_leader
from checker.raft.adapter.live import _MomentSystem
from checker.raft.features import PARTIAL_TIMER, PREEMPTIBLE_EVENTS
from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from examples import small_raft
from tests.unit.checker.raft.adapter import polling_raft
from tests.unit.checker.raft.adapter.forward_walks import walk


class AppliesInTicks(small_raft.Server):
    applied = 0

    def tick(self):
        self.applied = self.commit
        super().tick()


class AppliesUncommitted(AppliesInTicks):
    def tick(self):
        super().tick()
        if self.term > 2:
            self.applied = len(self.log)


class CommitsRarely(AppliesInTicks):
    """Followers learn of a commit only with each third AppendEntries, so some rounds make no progress."""

    appends = 0

    def on_append(self, sender, commit, **fields):
        self.appends = (self.appends + 1) % 3
        super().on_append(sender, commit=self.commit if self.appends else commit, **fields)


class StopsApplying(AppliesInTicks):
    def tick(self):
        super().tick()
        self.applied = min(self.applied, 3)


def ticking(kind=AppliesInTicks):
    def cluster(names):
        events = {"tick": kind.tick, "command": kind.propose}
        return ObjectSystem(names, lambda name, node: kind(name, names, node.send), kind.receive, events=events)

    return RaftAdapter(
        cluster,
        server=lambda s: small_raft.server(s) | {"applied": s.applied},
        events={"restart": None},
        without=["split_votes"],
    )


@pytest.fixture(scope="module")
def polling():
    raft = RaftAdapter(
        f"python {polling_raft.__file__} deque 800{{number}} {{peers:800{{number}} }}",
        command=lambda s, number: s.server.propose(number),
        server=lambda s: {name: getattr(s.server, name) for name in ("role", "term", "log", "commit")},
        events={"restart": None},
    )
    raft.validate()
    return raft


def spy(monkeypatch, kind, name):
    calls, method = [], getattr(kind, name)
    monkeypatch.setattr(kind, name, lambda *given: calls.append(None) or method(*given))
    return calls


def test_random_runs_try_background_timers_without_a_replay(monkeypatch):
    raft, strategy = ticking(), Unbounded(runs=10, workers=1, recovery=False)
    monkeypatch.setattr(
        "checker.raft.operations.timers._try_expiries", lambda *_: False
    )  # a plan's `expire` looks ahead
    check(raft, strategy=strategy)  # and so may the probes
    replays = spy(monkeypatch, _MomentSystem, "return_to")

    assert not check(raft, strategy=strategy).violations
    assert not replays


@pytest.mark.parametrize(("kind", "verdict"), [(AppliesInTicks, "pass"), (AppliesUncommitted, "fail")])
def test_polls_leave_the_verdict_as_it_is(kind, verdict):
    assert check(ticking(kind), strategy=Unbounded(runs=70, workers=1)).verdict == verdict


def test_idle_polls_do_not_hide_a_stuck_cluster():
    report = check(ticking(StopsApplying), strategy=Unbounded(runs=40, workers=1))

    assert [found.property for found in report.violations] == ["recovers"]


def test_an_idle_poll_keeps_its_time_and_is_not_repeated():
    raft = ticking()

    step = raft.step("s1", raft.initial("s1"), Local(PARTIAL_TIMER))

    assert (step.state.ticks, step.marks) == (1, (EVENT_IGNORED,))
    assert raft.step("s1", step.state, Local(PARTIAL_TIMER)) is None


def test_an_idle_poll_of_a_thread_is_no_work(polling):
    run = Run.of(polling)
    with closing(run.nodes):
        assert [run.fire(0, PARTIAL_TIMER), run.fire(0, PARTIAL_TIMER)] == [False, False]

    assert run.marks == [EVENT_IGNORED]


@pytest.mark.parametrize("budget", ["timeouts", "heartbeats"])
def test_no_poll_gets_around_a_bound(budget):
    run, guide = Run.of(ticking(), live=False), AdapterGuide(ticking())
    assert guide.forward_kind(run, 0, "timer") == PARTIAL_TIMER

    run.rules.allowed[budget] = 1

    assert guide.forward_kind(run, 0, "timer") == "timer"


def test_a_polling_thread_is_held_only_once_at_each_point(polling):
    start = polling.initial("s1")

    plain, *held = as_steps(polling.step("s1", start, Local("preemptible timeout")))

    points = [step.choice.rpartition(", ")[2] for step in held]
    assert (plain.state.role, holds_thread(plain.choice)) == ("candidate", False)
    assert all(map(holds_thread, points))
    assert len(points) == len({*points}) > 0
    assert polling.step("s1", start, Local("preemptible heartbeat")) is None


def test_saved_states_repeat_the_polls_and_holds_of_live_servers(polling, monkeypatch):
    run, saved = Run.of(polling), Run.of(polling, live=False)
    run.choice_rate, replays = 1, spy(monkeypatch, _MomentSystem, "return_to")
    with closing(run.nodes):
        list(walk(run, [*PREEMPTIBLE_EVENTS, PARTIAL_TIMER, "loop_turn"], 25))

    for move in run.moves:
        with PREEMPTION.only_if(holds_thread(move.choice)):
            assert repeat_move(saved, move._replace(seed=0))

    assert not replays
    assert any(move.kind in PREEMPTIBLE_EVENTS and holds_thread(move.choice) for move in run.moves)
    assert any(move.kind == PARTIAL_TIMER for move in run.moves)
    assert [move.choice for move in saved.moves] == [move.choice for move in run.moves]
    assert [one.view for one in saved.states] == [one.view for one in run.states]


@pytest.fixture(scope="module")
def on_asyncio():
    return runpy.run_path(f"{PROGRAMS}/raft_udp/adapter.py")["raft"]


@pytest.mark.parametrize(
    "name",
    ["needs_greetings", "grants_a_vote", "answers_at_once", "votes_at_once", "awaits_responses", "overlaps_commands"],
)
def test_a_probe_runs_live_and_agrees_with_saved_states(name, on_asyncio, monkeypatch):
    probe, stepper = getattr(trial, name), on_asyncio.stepper
    saved_steps = spy(monkeypatch, ObjectSystem, "step")

    live = on_asyncio.probes.shows(probe)

    assert not saved_steps
    monkeypatch.setattr(stepper, "make_live", None)
    with probing():
        assert probe(stepper) == live
    assert saved_steps


def test_the_variables_of_a_main_coroutine_are_searched_only_once(on_asyncio, monkeypatch):
    def views():
        run = Run.of(on_asyncio)
        with closing(run.nodes):
            searches.clear()
            return [[one.view for one in run.states] for _ in walk(run, ["timeout", "command"], 20)]

    on_asyncio.validate()
    searches = spy(monkeypatch, RunningProgram, "_find_names")
    remembered, count = views(), len(searches)
    monkeypatch.setattr(RunningProgram, "locals_with", lambda *_: {})

    assert views() == remembered
    assert count == 0 < len(searches)


def test_a_poll_can_hold_the_thread_that_applies_entries():
    raft = runpy.run_path(f"{PROGRAMS}/raft_apply_loop/glue.py")["raft"]
    with PREEMPTION.only_if(False):
        leader = first_leader(raft.stepper, ["timeout"]).server("s1")

    plain, *held = as_steps(raft.step("s1", leader, Local(PARTIAL_TIMER)))

    assert (leader.applied, plain.state.applied) == (0, 1)
    assert any("apply_loop is held" in step.choice and step.state.applied == 0 for step in held)
    assert not any(EVENT_IGNORED in step.marks for step in held)


def test_a_repeated_preemptible_event_does_not_replay_each_of_its_timers(polling, monkeypatch):
    with PREEMPTION.only_if(False):
        polling.step("s3", polling.initial("s3"), Local("preemptible timeout"))
        starts = spy(monkeypatch, NodeDriver, "begin")

        polling.step("s3", polling.initial("s3"), Local("preemptible timeout"))

    assert 2 * len(starts) < polling.probes.facts.timers_to_campaign


@pytest.mark.parametrize("is_restricted", [False, True])
def test_runs_that_may_take_only_whole_events_still_preempt_timers(is_restricted, monkeypatch):
    raft = runpy.run_path(f"{PROGRAMS}/raft_apply_loop/glue.py")["raft"].with_fixed_size()
    local = frozenset(product(["timeout", "heartbeat", "loop_turn"], raft.actors)) if is_restricted else None
    draws, wants_hold = [], _MomentSystem.wants_hold
    monkeypatch.setattr(_MomentSystem, "wants_hold", lambda *given: draws.append(wants_hold(*given)) or draws[-1])

    check(raft, allow=EventFilter(local=local), strategy=Unbounded(runs=15, workers=1, recovery=False))

    assert draws
    assert any(draws) == is_restricted


@pytest.fixture(scope="module")
def with_apply_task():
    return runpy.run_path(f"{PROGRAMS}/raft_apply_task/adapter.py")["raft"]


@pytest.mark.parametrize("seed", range(4))  # without clocks, and with each timed experiment
@pytest.mark.parametrize("kind", [AppliesInTicks, CommitsRarely, None])
def test_a_cluster_that_recovers_takes_no_replay(seed, kind, with_apply_task, monkeypatch):
    raft = ticking(kind) if kind else with_apply_task
    monkeypatch.setattr("checker.raft.simulation.recovery.RaftRecoveryCheck._return", lambda _: None)  # it may not poll

    def problem():
        run = Run.of(raft)
        run.fire(0, "timeout")
        run.settle(100)
        run.fire(0, "command")
        return AdapterGuide(raft).recovery_problem(run, FaultEnding(loses_messages=False, gone=None, seed=seed))

    problem()  # its probes may look ahead
    replays = spy(monkeypatch, _MomentSystem, "return_to")

    assert problem() is None
    assert not replays


def test_a_follower_applies_entries_although_the_inference_has_not_seen_that(with_apply_task):
    run = Run.of(with_apply_task)
    for kind in "timeout", "heartbeat":
        run.fire(0, kind)
        run.settle(100)

    run.fire(1, "timer")

    assert run.states[1].applied == 1
