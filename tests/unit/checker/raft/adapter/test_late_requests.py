"""With the fault `late_requests`, a server can read a request after its retry on a new connection."""

import asyncio
import json
from itertools import takewhile

import pytest

from checker import Deliver, Local
from checker.model.preemption import HELD_DATA, LOOP_TURN, PREEMPTION
from checker.model.system import as_steps
from checker.raft.simulation.adapted import AdapterGuide
from checker.raft.simulation.plans.plan import conformance_plans
from checker.raft.simulation.plans.runner import PlanRunner
from checker.runs.run import Found
from examples import small_raft
from tests.differential.sampling import new_run, open_variant
from tests.unit.checker.raft.adapter import socket_rafts
from tests.unit.checker.raft.adapter.late_rafts import OnStreams, ReadsLines, adapt, on_http, on_streams, on_threads

FILES = "calls/request_is_read_after_its_retry", "calls/late_request_before_the_commit"
each_file = pytest.mark.parametrize("name", FILES)
each_pair = pytest.mark.parametrize("pair", [on_streams, on_threads, on_http], ids=["streams", "threads", "http"])


def first_request(raft):
    """Return the arguments of the step in which s2 gets a request on its only connection."""
    with PREEMPTION.only_if(False):
        connects = as_steps(raft.step("s1", raft.initial("s1"), Local("timeout")))[0]
        accepts = as_steps(raft.step("s2", raft.initial("s2"), Deliver("s1", connects.sends[0].message)))[0]
        asks = as_steps(raft.step("s1", connects.state, Deliver("s2", accepts.sends[0].message)))[0]
    return "s2", accepts.state, Deliver("s1", asks.sends[0].message)


def outcomes_of(raft, *arrival):
    return {step.choice: step for step in as_steps(raft.step(*arrival))}


def violation_by_plan(raft, name):
    (plan,) = (plan for plan in conformance_plans() if plan.name == name)
    raft = raft.with_servers(plan.size)
    variant = open_variant(raft, raft.properties, raft.network)
    try:
        PlanRunner(variant.guide, new_run(variant, 0), plan=plan, is_randomized=False).take_phases(len(plan.steps))
    except Found as found:
        return found.name
    finally:
        variant.close()
    return None


@pytest.mark.parametrize("pair", [on_streams, on_threads], ids=["streams", "threads"])
def test_a_request_on_the_only_connection_is_read_by_a_later_turn(pair):
    held = outcomes_of(pair[0], *first_request(pair[0]))[HELD_DATA]

    turn = as_steps(pair[0].step("s2", held.state, Local(LOOP_TURN)))[0]

    assert (held.state.view.term, turn.state.view.term) == (0, 1)


@pytest.mark.parametrize("program", [OnStreams, ReadsLines])
def test_without_the_fault_neither_steps_nor_plans_leave_it_unread(program):
    raft = adapt(program, without=["late_requests"])

    assert HELD_DATA not in outcomes_of(raft, *first_request(raft))
    assert not AdapterGuide(raft).meets(["late_requests"])


def test_the_plans_are_offered_only_to_a_raft_with_streams():
    assert [AdapterGuide(raft).meets(["late_requests"]) for raft in (on_streams[0], small_raft.raft)] == [True, False]


def test_a_step_without_holds_does_not_compute_the_late_read():
    arrival = first_request(on_streams[0])

    with PREEMPTION.only_if(False):
        assert HELD_DATA not in outcomes_of(on_streams[0], *arrival)


@each_pair
@each_file
def test_the_file_fails_only_on_a_follower_that_truncates(result_of, pair, name):
    assert [result_of(raft, name).verdict for raft in pair] == ["pass", "fail"]


@each_pair
@each_file
def test_the_plan_violates_a_property_only_with_a_follower_that_truncates(pair, name):
    violated = "promises_kept" if name.endswith("before_the_commit") else "commit_on_majority"

    assert [violation_by_plan(raft, name) for raft in pair] == [None, violated]


@each_file
def test_no_request_overtakes_another_on_one_connection(result_of, name):
    result = result_of(adapt(socket_rafts.KeepsConnections), name)

    assert (result.verdict, "a request that it had not read" in result.unmet_premise.reason) == ("skip", True)


def test_a_random_run_leaves_requests_unread():
    raft = adapt(OnStreams)
    variant = open_variant(raft, raft.properties, raft.network)
    try:
        run = new_run(variant, 0)
        strategy, run.choice_rate = variant.guide.strategy(run), 1.0

        strategy.take_phases(sum(strategy.sample_fault_phases()))
    finally:
        variant.close()

    assert HELD_DATA in [move.choice for move in run.moves]


class HandlesInAThread(OnStreams):
    async def read(self, reader, writer):
        line = await reader.readline()
        await asyncio.to_thread(self.receive, *json.loads(line))
        writer.close()


def test_the_seed_pauses_no_handler_of_a_retry(result_of):
    result = result_of(adapt(HandlesInAThread), FILES[0])

    names = [step.name for step in result.trace.steps if step.actor == "s2"]
    later = names[[HELD_DATA in name for name in names].index(True) + 1 :]
    assert result.verdict == "pass"
    assert {*takewhile(lambda name: not name.startswith(LOOP_TURN), later)} == {"deliver"}
