"""Requests and faults go with all that they have caused, and the other messages keep their delays."""

from pathlib import Path
from random import Random

import pytest

from checker import Bounds, EventKind, Invariant, ObjectSystem, Send, Step
from checker.engine.watchdog import never_stop
from checker.model.environment import Timeout
from checker.model.state_space import StateSpace
from checker.model.system import Local
from checker.runs.rescheduling import Rescheduler, RunSchedule
from checker.runs.run import Found, MoveCounts
from checker.simulation.shrink import PendingFailure, Shrinker
from checker.simulation.variants import Mode, SimulationConfig, Variants
from checker.traces.replay import Properties


def shrinker_of(system, is_broken, play, network="unordered"):
    """Return the shrinker of the run in which *play* makes the actor `a` broken."""
    properties = Properties.by_shape([Invariant("up", lambda states, _: "down" if is_broken(states["a"]) else None)])
    bounds = Bounds({kind.budget: 1_000 for kind in system.local_kinds if kind.budget})
    config = SimulationConfig(space=StateSpace(system=system, bounds=bounds, network=network), properties=properties)
    variants = Variants(config, may_be_live=False)
    with pytest.raises(Found) as failure:
        play(variants.given.new_run(Mode.FAST, 0, Random(0), (), MoveCounts()))
    return Shrinker(PendingFailure(variant=variants.given).with_violation(failure.value), variants, never_stop)


def kinds_after_removing_events(shrinker):
    shrinker._event_shrinker(never_stop).remove_events()
    return [move.kind for move in shrinker._best]


class Queue:
    """Each request passes through b and wakes the next one. A `timeout` is fatal while a `write` is on its way."""

    actors = "a", "b"
    local_kinds = tuple(EventKind(name, name) for name in ("read", "write", "timeout"))

    def initial(self, actor):
        return ()

    def step(self, actor, queue, event):
        if actor == "b":
            return None if isinstance(event, Local) else Step(queue, (Send("a", f"done {event.message}"),))
        if event == Local("timeout"):
            return Step((*queue, "late") if queue[:1] == ("write",) else queue)
        if isinstance(event, Local):
            return Step((*queue, event.kind), () if queue else (Send("b", f"{event.kind} {event.number}"),))
        if "late" in queue:
            return Step(("broken",))
        return Step(queue[1:], tuple(Send("b", f"{kind} {len(queue)}") for kind in queue[1:2]))


def queued_write(run):
    for kind in *["read"] * 30, "write":
        run.fire(0, kind)
    run.settle(60)
    run.fire(0, "timeout")
    run.settle(2)


def test_a_request_keeps_its_delay_when_those_ahead_of_it_go():
    shrinker = shrinker_of(Queue(), lambda queue: "broken" in queue, queued_write)

    assert kinds_after_removing_events(shrinker) == ["write", "timeout", "", ""]


def test_a_schedule_without_edits_repeats_its_moves():
    shrinker = shrinker_of(Queue(), lambda queue: "broken" in queue, queued_write)
    first = Rescheduler(RunSchedule(shrinker.pending.moves, ()), 100)
    recorded = first.result(shrinker._attempt(first).moves)

    assert shrinker._attempt(Rescheduler(recorded, 100)) == (shrinker.pending.moves, True)


def test_a_long_run_loses_its_needless_events_in_few_moves():
    def play(run):
        for kind in *["timeout"] * 700, "write", *["timeout"] * 300:
            run.fire(0, kind)

    shrinker = shrinker_of(Queue(), lambda queue: queue.count("late") == 3, play)

    assert kinds_after_removing_events(shrinker) == ["write", *["timeout"] * 3]
    assert shrinker.moves < 5 * len(shrinker.pending.moves)


class Timeouts:
    """`timer` ends the oldest request. `stop` is fatal if only a `write` is open."""

    actors = ("a",)
    local_kinds = tuple(EventKind(name, name) for name in ("read", "write", "timer", "stop"))

    def initial(self, actor):
        return ()

    def timeouts(self, requests):
        return [Timeout(0, "timer") for _ in requests]

    def step(self, actor, requests, event):
        if event.kind == "stop":
            return Step(("broken",) if requests == ("write",) else requests)
        if event.kind == "timer":
            return Step(requests[1:]) if requests else None
        return Step((*requests, event.kind))


def test_a_request_goes_with_its_timer():
    def play(run):
        for kind in "read", "write", "timer", "stop":
            run.fire(0, kind)

    shrinker = shrinker_of(Timeouts(), lambda requests: "broken" in requests, play)
    shrinker._variant.rules._timers_of = Timeouts().timeouts  # Only raftframe's own systems can offer that.

    assert kinds_after_removing_events(shrinker) == ["write", "stop"]


class Counter:
    """A crash directly after `save` has emptied the file leaves it empty."""

    def __init__(self):
        self.is_lost = Path("count").exists() and not Path("count").read_text()

    def save(self):
        Path("count").write_text("1")


@pytest.mark.parametrize("saves", [2, 6, 20])
def test_a_fault_moves_to_an_earlier_write_when_other_writes_go(saves):
    def play(run):
        run.fire(0, f"crash after write {2 * saves - 1}")
        for _ in range(saves):
            run.fire(0, "save")

    system = ObjectSystem(["a"], lambda *_: Counter(), events={"save": Counter.save})
    shrinker = shrinker_of(system, lambda counter: counter.is_lost, play)

    assert kinds_after_removing_events(shrinker) == ["crash after write 1", "save"]


def test_a_run_that_fails_in_its_initial_state_has_an_empty_schedule():
    rescheduler = Rescheduler(RunSchedule([], work=()), 0)

    assert rescheduler.result([]) == RunSchedule([], work=(), names=set(), faults=[])


def test_a_failure_with_recent_causes_loses_its_long_past_in_less_than_one_replay():
    def play(run):
        for _ in range(100):
            run.fire(0, "read")
            run.fire(0, "timeout")
            run.settle(10)
        run.fire(0, "write")
        run.fire(0, "timeout")
        run.settle(2)

    shrinker = shrinker_of(Queue(), lambda queue: "broken" in queue, play)

    shrinker._event_shrinker(lambda: shrinker.moves > 1.1 * len(shrinker.pending.moves)).remove_events()

    assert [move.kind for move in shrinker._best] == ["write", "timeout", "", ""]


def test_a_delivery_is_not_followed_by_work_that_the_recorded_run_has_never_done():
    shrinker = shrinker_of(Queue(), lambda queue: "broken" in queue, queued_write)
    requests = [move for move in shrinker.pending.moves if move.kind == "write"]

    taken = shrinker._attempt(Rescheduler(RunSchedule(requests, ["timeout"], waiting={-1: ()}), 100)).moves

    assert [move.kind for move in taken] == ["write", "", ""]
