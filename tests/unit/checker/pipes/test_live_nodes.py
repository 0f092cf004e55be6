"""A program of version 2 keeps its nodes, and serves forward runs and `System.step` alike."""

from __future__ import annotations

import gc
import json
import pickle
import sys
from pathlib import Path

import pytest

from checker import Bounds, check
from checker.errors import UsageError
from checker.model.describing.tracebacks import explain
from checker.model.lanes import Lanes, ask, shared_nodes
from checker.model.preemption import PREEMPTION
from checker.model.system import Deliver, Local
from checker.pipes import PipeSystem, ProgramError, connection, live
from tests.unit.checker.pipes.walks import compare_runs

HEARING = Deliver("b", {"numbers": [7]})


@pytest.fixture
def lines(tmp_path):
    return tmp_path / "lines"


def _gossip(lines, *words, **options):
    return PipeSystem([sys.executable, "-S", Path(__file__).with_name("gossip.py"), lines, *words], **options)


def _begun(system, runs):
    nodes = system.live()
    for run in range(runs):
        nodes.begin(run)
    return nodes


def _take(nodes, *events):
    """Give the node a of each run one of *events*."""
    return nodes.take([(run, "a", event, "") for run, event in enumerate(events)])


def _requests(lines):
    return [json.loads(line) for line in lines.read_text().splitlines()]


def _living(lines):
    requests = [request for line in _requests(lines) for request in line]
    return {one["id"] for one in requests} - {one["id"] for one in requests if one.get("drop")}


@pytest.mark.parametrize("values", [{}, {"greets": True, "most": 1, "seed": 5}])
def test_live_nodes_answer_like_stepped_ones(values, lines):
    system = _gossip(lines, nodes=["x", "y", "z"]).with_settings(values)

    seen = compare_runs(system, runs=6, events=40)

    assert seen.keys() >= {"tell", "forget", "tick", "message", "impossible", *["start"] * bool(values)}


def test_many_runs_share_a_line_with_one_event_each(lines):
    nodes = _begun(_gossip(lines), 3)

    for _ in range(2):
        _take(nodes, Local("tick"), Local("tell", 4), HEARING)

    first, second = _requests(lines)[3:]
    assert first == second
    assert [request["event"]["name"] for request in first] == ["tick", "tell", "message"]


def test_all_sizes_and_settings_of_a_program_share_a_line(lines):
    lines.touch()  # a file in the command that changes is a new program
    two, three = (_gossip(lines, nodes=list(names)) for names in ("ab", "abc"))
    every, steps = [shared_nodes(one) for one in (two, three, three.with_settings({"greets": True}))], {}

    def tell(number):
        every[number].begin(0)
        (steps[number],) = _take(every[number], Local("tell"))
        return False

    lanes = Lanes(tell, 3)
    lanes.advance()
    lanes.advance()

    assert [len(steps[number].sends) for number in range(3)] == [1, 2, 4]
    assert len(_requests(lines)[-1]) == 3


def test_a_new_system_with_the_same_nodes_starts_the_program_again(lines):
    first, second = (_gossip(lines, nodes=["a"]) for _ in range(2))

    assert first.live().line is not second.live().line


def test_a_field_that_has_not_changed_keeps_its_identity(lines):
    nodes = _begun(_gossip(lines), 1)

    (before,), (after,) = _take(nodes, HEARING), _take(nodes, Deliver("a", {"numbers": []}))

    assert (before.state["last"], after.state["last"]) == ("b", "a")
    assert after.state["heard"] is before.state["heard"]


def test_the_nodes_of_a_run_that_has_ended_are_dropped(lines):
    system = _gossip(lines)
    _begun(system, 4).close()

    nodes = system.live()
    for _ in range(3):
        nodes.begin(0)

    assert len(_living(lines)) == 2


def test_an_error_ends_only_its_run_and_shows_its_stack(lines):
    failure, step = _take(_begun(_gossip(lines), 2), Local("fail"), HEARING)

    assert str(failure) == "no such key (store.go:40 in get)"
    assert explain(failure)[1:] == ("  main.go:7 in main", "  store.go:40 in get")
    assert step.state["heard"] == [7]


@pytest.mark.parametrize(("event", "reason"), [("die", "exit code 1: out of luck"), ("hang", "not printed a line")])
def test_a_program_that_fails_in_a_shared_line_ends_only_the_guilty_run(event, reason, lines, time_out_only):
    time_out_only("hang")
    nodes = _begun(_gossip(lines, timeout_s=0.5 if event == "hang" else 600), 3)
    _take(nodes, HEARING, HEARING, HEARING)

    before, failure, after = _take(nodes, HEARING, Local(event), HEARING)

    assert isinstance(failure, ProgramError)
    assert reason in str(failure)
    assert before.state["heard"] == after.state["heard"] == [7, 7]
    assert _take(nodes, HEARING)[0].state["heard"] == [7, 7, 7]


def test_a_node_with_too_many_events_is_lost_with_its_program(lines, monkeypatch):
    monkeypatch.setattr(live, "MAX_REMEMBERED", 2)
    system = _gossip(lines)
    nodes = _begun(system, 1)
    _take(nodes, HEARING)
    _take(nodes, HEARING)

    system.close()

    assert "is not made again" in str(_take(nodes, HEARING)[0])


def test_steps_that_go_forward_send_one_event_each(lines):
    system = _gossip(lines, "partial")
    state = system.initial("a")

    for _ in range(300):
        state = system.step("a", state, Local("tick")).state

    assert [len(line) for line in _requests(lines)] == [1] * 301


def test_a_step_that_goes_back_repeats_the_history_in_one_line(lines):
    system = _gossip(lines)
    state = system.step("a", system.initial("a"), Local("tick")).state
    system.step("a", state, Local("tick"))

    system.step("a", state, Local("forget"))

    repeated = [(request["event"]["name"], "quiet" in request) for request in _requests(lines)[-1]]
    assert repeated == [("start", True), ("tick", True), ("forget", False)]


def test_a_complete_search_keeps_few_nodes_in_the_program(lines, monkeypatch):
    monkeypatch.setattr(connection, "MAX_RESTING_NODES", 4)

    report = check(_gossip(lines), bounds=Bounds({"tell": 2, "tick": 1, "forget": 1}))

    assert report.verdict == "pass"
    assert len(_living(lines)) <= 5


def test_details_tell_states_apart_and_their_lack_is_noticed(lines):
    def nobody_is_late(nodes):
        return not any(node["is_late"] for node in nodes.values())

    detailed, forgetful = (
        check(_gossip(lines, *words), properties=[nobody_is_late], bounds=Bounds({"tick": 3})).violations[0]
        for words in ([], ["forgetful"])
    )

    assert (detailed.property, len(detailed.schedule)) == ("nobody_is_late", 3)
    assert forgetful.reason.endswith("after start, tick, tick; but on tick, state.is_late is false, then true")


def test_all_settings_share_one_program_and_reach_its_nodes(lines):
    system = _gossip(lines)
    other = system.with_settings({"most": 1, "seed": 3})

    seeds = {state["seed"] for one in (system, other) for state in one.live().begin(0).values()}

    assert system.settings == {"greets": (False, True), "most": (3, 1), "seed": range(100)}
    assert len(seeds) == len(_living(lines)) == 4
    assert _requests(lines)[-1][0]["event"]["settings"] == {"greets": False, "most": 1}
    assert other.with_settings({"greets": False}).settings == {"greets": (False,), "most": (1,), "seed": (3,)}
    assert (system.with_settings({}), other.with_settings({})) == (system, other)


@pytest.mark.parametrize(
    ("values", "reason"),
    [({"greet": True}, "no setting 'greet'; did you mean 'greets'"), ({"most": 2}, r"is 2; .* announces \(3, 1\)")],
)
def test_an_unknown_setting_is_refused(values, reason, lines):
    with pytest.raises(UsageError, match=reason):
        _gossip(lines).with_settings(values)


def test_a_state_travels_with_its_settings_its_nodes_and_its_history(lines):
    system = _gossip(lines, nodes=["x", "y"]).with_settings({"greets": True})
    first = state = system.initial("x")
    for _ in range(2):
        state = system.step("x", state, Local("tick")).state
    packed = pickle.dumps((first, state))
    del system, first, state
    gc.collect()

    first, state = pickle.loads(packed)

    assert state.system.step("x", state, Local("tick")).state["is_late"]
    assert [send.target for send in first.system.step("x", first, Local("start")).sends] == ["y"]


def test_a_system_that_has_forgotten_its_states_searches_the_same_space(lines):
    system = _gossip(lines)
    bounds = Bounds({system.local_kinds[0].budget: 1})
    first = check(system, bounds=bounds)

    system.forget_states()

    assert system.states() == []
    assert check(system, bounds=bounds).states == first.states > 1


def _talker(field):
    return PipeSystem([sys.executable, "-S", Path(__file__).with_name("talker.py"), field])


def test_an_event_is_impossible_while_the_field_of_its_condition_is_empty():
    system = _talker("count")  # the program itself would take the event
    nodes, first = shared_nodes(system), system.initial("a")
    nodes.begin(0)

    live_steps = [nodes.take([(0, "a", Local(kind), "")])[0] for kind in ("undo", "count", "undo")]

    assert [step and step.state["count"] for step in live_steps] == [None, 1, 2]
    assert system.step("a", first, Local("undo")) is None
    assert system.step("a", system.step("a", first, Local("count")).state, Local("undo")).state["count"] == 2


def test_a_condition_on_a_missing_field_is_refused():
    with pytest.raises(ProgramError, match='an event has "if": "cuont", but the state has no such field'):
        _talker("cuont").initial("a")


@pytest.mark.parametrize("rounds", [1, 2])
def test_a_lane_turns_preemption_off_only_for_itself(rounds):
    seen = []

    def work(_number):
        seen.append(PREEMPTION.is_on)
        with PREEMPTION.only_if(False):
            ask("line", list, None)
            seen.append(PREEMPTION.is_on)
        return False

    lanes = Lanes(work, 2)
    for _ in range(rounds):
        lanes.advance()
    lanes.close()

    assert (PREEMPTION.is_on, seen) == (True, [True, True, False, False][: 2 * rounds])


def test_preemption_is_on_again_after_contexts_that_end_in_the_wrong_order():
    outer, inner = PREEMPTION.only_if(False), PREEMPTION.only_if(False)
    outer.__enter__()
    inner.__enter__()

    outer.__exit__(None, None, None)
    between = PREEMPTION.is_on
    inner.__exit__(None, None, None)

    assert (between, PREEMPTION.is_on) == (False, True)


def test_closing_ends_the_lanes_that_an_exception_has_left_waiting():
    ended = []

    def work(number):
        try:
            ask("line", list, None)
            raise KeyError(number)
        finally:
            ended.append(number)

    lanes = Lanes(work, 3)
    lanes.advance()
    with pytest.raises(KeyError) as _kept_traceback:
        lanes.advance()
    lanes.close()

    assert ended == [0, 1, 2]
