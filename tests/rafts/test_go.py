"""The library for Go passes the transcripts, and runs goroutines in drawn orders that their seeds repeat."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from checker import PipeSystem, Unbounded, build_program, check
from checker.errors import UsageError
from checker.model.describing.tracebacks import explain
from checker.model.system import MESSAGE_DISCARDED, Bounds, Deliver, Local
from checker.pipes import ProgramError
from checker.traces.hangs import waiting_lines
from tests.contract.pipes import TRANSCRIPTS, first_difference
from tests.rafts.tools import PROBE, last, steps

SDK = Path(__file__).parents[2] / "sdk" / "go"


@pytest.fixture(scope="module")
def probe():
    return PipeSystem([build_program(PROBE)])


def response_to(system, step):
    (served,) = steps(system, Deliver("a", step.sends[0].message), actor="b")
    return Deliver("b", served.sends[0].message)


def search(system, event, invariant, **settings):
    others = Bounds({kind.budget: 0 for kind in system.local_kinds if kind.budget not in (event, None)})
    strategy = Unbounded(seed=0, runs=100, workers=1)
    return check(system.with_settings(settings), properties=[invariant], bounds=others, strategy=strategy)


def no_lost_update(nodes):
    return all(node["count"] == node["done"] and not node["halves"] for node in nodes.values())


def test_the_transcripts_pass(tmp_path):
    subprocess.run(
        ["go", "build", "-buildvcs=false", "-o", tmp_path / "tally", "./internal/tally"], cwd=SDK, check=True
    )

    assert [first_difference([str(tmp_path / "tally")], file) for file in TRANSCRIPTS] == [None] * len(TRANSCRIPTS)


def test_a_build_without_the_overlay_says_what_is_missing(tmp_path):
    subprocess.run(["go", "build", "-buildvcs=false", "-o", tmp_path / "plain", "."], cwd=PROBE, check=True)

    with pytest.raises(UsageError, match="build this program with: go build -overlay"):
        PipeSystem([tmp_path / "plain"])


# --- the order of goroutines ------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("event", "order", "verdict"),
    [
        ("race", "fixed", "pass"),
        ("race", "drawn", "fail"),
        ("add", "drawn", "pass"),
        ("add", "paused", "fail"),
        ("add_well", "paused", "pass"),
    ],
)
def test_a_lost_update_is_found_by_the_order_that_allows_it(event, order, verdict, probe):
    assert search(probe, event, no_lost_update, order=order).verdict == verdict


def test_some_drawn_orders_lock_two_mutexes_crosswise(probe):
    assert {last(probe, "cross", order="drawn", seed=seed)["done"] for seed in range(60)} == {0, 2}


@pytest.mark.parametrize("order", ["fixed", "drawn", "paused"])
def test_a_seed_has_one_order_in_every_process_whatever_ran_before(order):
    def orders(seeds):
        system = PipeSystem([build_program(PROBE)])
        return {seed: last(system, *["shuffle", "resume"] * 3, order=order, seed=seed).text for seed in seeds}

    first = orders(range(20))

    assert all(first[seed] == orders([seed])[seed] for seed in range(1, 8))
    assert first == orders(reversed(range(20)))
    assert len(set(first.values())) == 20


def test_an_impossible_event_changes_no_later_order(probe):
    nodes = probe.with_settings({"order": "drawn"}).live()
    states = []
    for run, events in enumerate([["shuffle"] * 2, ["shuffle", "fail_call", "resume", "finish_write", "shuffle"]]):
        nodes.begin(run)
        states += [[nodes.take([(run, "a", Local(event), "")])[0] for event in events][-1].state]

    assert states[0] == states[1]


def test_time_passes_only_in_the_events_that_let_it(probe):
    assert [step.marks for step in steps(probe, "sleep", "print", "wait", "wait")] == [(), (), (), ("woke",)]


def test_loops_that_wait_for_timers_end_with_their_run():
    nodes, counts = PipeSystem([build_program(PROBE)]).live(), []
    for _ in range(5):
        nodes.begin(0)
        counts += [[nodes.take([(0, "a", Local(event), "")]) for event in ("loop", "census")][-1][0].state["count"]]

    assert len(set(counts)) == 1


# --- the disk ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("events", "is_slow", "left"),
    [
        ("append", False, ""),
        ("append sync append", False, "x"),
        ("append sync remove", False, "x"),
        ("append sync remove sync", False, ""),
        ("append sync restart append", False, "x"),
        ("append sync", True, ""),
        ("append sync append finish_write", True, "x"),
        ("append sync append sync finish_write", True, "x"),
        ("append sync restart finish_write", True, ""),
    ],
)
def test_a_crash_leaves_what_was_synced(events, is_slow, left, probe):
    assert last(probe, *events.split(), "restart", slow_disk=is_slow)["log"] == left


def test_a_sync_that_ends_late_brings_nothing_older_back(probe):
    events = ["append", "sync", "append", "sync", "finish_write", "finish_write", "restart"]

    assert {last(probe, *events, slow_disk=True, order="drawn", seed=seed)["log"] for seed in range(12)} == {"xx"}


def test_other_events_come_while_a_goroutine_waits_for_the_disk(probe):
    sync, race, finish, again = steps(probe, "sync", "race", "finish_write", "finish_write", slow_disk=True)

    assert (sync.outputs, race.state["done"], finish.outputs, again) == ((), 2, ("synced",), None)


def test_a_handler_that_waits_for_a_writer_is_an_error_and_no_hang(probe):
    with pytest.raises(ProgramError, match="Handle or Show waits for another goroutine"):
        steps(probe, "sync_locked", "lock", slow_disk=True)


# --- calls ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("event", "result"), [("call", "hello <nil>"), ("refuse", " refused")])
def test_a_response_is_taken_once(event, result, probe):
    response = response_to(probe, *steps(probe, event))

    assert [step.outputs for step in steps(probe, event, response, response)] == [(), (result,), ()]


@pytest.mark.parametrize(("end", "outputs"), [("fail_call", (" no response in time",)), ("restart", ())])
def test_a_late_response_fits_no_later_call(end, outputs, probe):
    response = response_to(probe, *steps(probe, "call"))

    _, ended, _, late = steps(probe, "call", end, "call", response)

    assert (ended.outputs, late.outputs, late.state["open_calls"]) == (outputs, (), 1)


@pytest.mark.parametrize("ends", [[], ["fail_call"], ["restart"]])
def test_a_response_is_marked_as_discarded_unless_its_call_is_open(ends, probe):
    response = response_to(probe, *steps(probe, "call"))

    *_, first, copy = steps(probe, "call", *ends, response, response)

    assert (first.marks, copy.marks) == ((MESSAGE_DISCARDED,) * len(ends), (MESSAGE_DISCARDED,))


# --- panics -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("event", "index"), [("panic", 7), ("panic_timer", 8), ("panic_handler", 9)])
def test_a_panic_has_only_the_calls_of_the_service_and_ends_only_its_node(event, index, probe):
    program = probe._connection.program()

    with pytest.raises(ProgramError, match=rf"panic: .* out of range \[{index}\] .*\(main.go:\d+ in main") as caught:
        steps(probe, event)

    calls = explain(caught.value)[1:]
    assert len(calls) >= 2 and all(call.startswith("  main.go:") for call in calls)
    assert calls[-1].endswith("return p.order[at] }")
    assert probe._connection.program() is program


def test_a_recovered_panic_is_no_failure(probe):
    assert steps(probe, "recover")[0].outputs == (True,)


def test_a_blocked_goroutine_has_its_line(probe):
    def one_is_idle(nodes):
        return not all(node["open_calls"] for node in nodes.values())

    trace = check(probe, properties=[one_is_idle], bounds=Bounds({"call": 2})).violations[0].trace

    assert [(line.function, line.text, nodes) for line, nodes in waiting_lines(trace).items()] == [
        ("main.(*probe).call", 'err := p.node.Call("b", method, "hello", &reply)', ["a", "b"])
    ]
