"""The disk of a Go node is damaged: writes are torn and shortened, starts are interrupted, and listings shuffled."""

from __future__ import annotations

from itertools import permutations

import pytest

from checker import Bounds, PipeSystem, Unbounded, build_program, check
from checker.model.faults.write_faults import CRASHED_IN_WRITE, NOT_ON_EXT4, WRITE_FAILED
from checker.model.system import ClientCommand
from checker.workloads import Service
from tests.rafts.tools import PROBE, last, steps

STORED = "create a; write a old; sync a; sync ."
FINISH, FAIL = "finish_write", "fail write"
TEAR, SHORTEN, SHUFFLE, REPEAT = "tear writes", "shorten failed writes", "shuffle listings", "repeat first start"
LONG = "x" * 1200


@pytest.fixture(scope="module")
def new_probe():
    program = build_program(PROBE / "files")
    return lambda *start, without=(): PipeSystem([program, *start], without=without)


@pytest.fixture(scope="module")
def probe(new_probe):
    return new_probe()


def do(script, client="c1"):
    return ClientCommand(client, script)


def states(system, *events, seeds=20, **settings):
    return [last(system, *events, seed=seed, **settings) for seed in range(seeds)]


def contents(system, *events, **settings):
    return {state["files"]["a"] for state in states(system, *events, **settings)}


@pytest.mark.parametrize("name", ["torn_writes", "partial_writes", "listing_order", "faults_in_starts", "late_writes"])
def test_without_removes_the_events_of_a_fault(name, probe, new_probe):
    systems = probe, new_probe(without=[name])

    assert [any(kind.budget == name for kind in system.local_kinds) for system in systems] == [True, False]


def test_a_recovery_check_takes_no_fault_for_a_timer(probe):
    assert set(Service(probe).timers) == {"fail_call", "resume"}


def test_a_report_lists_the_unchecked_faults_of_starts_once(probe):
    text = " ".join(str(check(probe, bounds=Bounds({"restart": 1}))).split())

    assert "faults_in_starts, late_writes" in text and "of start" not in text


# --- torn and partial writes ------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (f"write a {LONG}", {"old", "old" + "x" * 509, "old" + "x" * 1021}),
        (f"write a 1; write a {LONG[:600]}; overwrite a O", {"old", "old1" + "x" * 508}),
        (f"overwrite a {LONG}; sync a; overwrite a {'y' * 600}", {LONG, "y" * 512 + LONG[512:]}),
        (f"write a {LONG}; sync a", {"old" + LONG}),
        ("write a short", {"old"}),
    ],
    ids=["append", "in order", "overwrite", "synced", "one sector"],
)
def test_a_power_failure_tears_a_write_at_a_sector(script, expected, probe):
    assert contents(probe, TEAR, do(f"{STORED}; {script}"), "restart") == expected


def test_no_write_is_torn_without_the_event_or_by_a_crash_of_the_process(probe):
    events = do(f"{STORED}; write a {LONG}"), "restart"

    assert contents(probe, *events, seeds=5) == {"old"}
    assert contents(probe, TEAR, *events, seeds=5, unsynced_writes="kept") == {"old" + LONG}


def test_a_synchronous_write_can_be_torn_until_it_returns(probe):
    events = TEAR, do(f"create_synchronous a; sync .; write a {LONG}"), *[FINISH] * 3

    assert contents(probe, *events, "restart", slow_disk=True) == {"", LONG[:512], LONG[:1024]}
    assert contents(probe, *events, FINISH, "restart", seeds=5, slow_disk=True) == {LONG}


@pytest.mark.parametrize(("verb", "sizes"), [("append", {0, 512, 1024}), ("write", {0})])
def test_only_an_append_to_a_simulated_file_is_torn(verb, sizes, probe):
    found = states(probe, TEAR, do(f"{verb}_simulated simulated {LONG}"), "restart")

    assert {len(state["simulated"]) for state in found} == sizes


def test_the_numbered_losses_include_each_tear(probe):
    events = TEAR, do(f"{STORED}; write a {LONG}")

    taken = [steps(probe, *events, f"unsynced loss {number}", "restart")[-1] for number in range(1, 5)]

    assert [len(step.state["files"]["a"]) for step in taken] == [1203, 3, 512, 1024]
    assert taken[-1].marks == ("tears one of the writes to a",)
    assert steps(probe, *events, "unsynced loss 5")[-1] is None


def test_a_failed_append_stores_the_bytes_that_it_reports(probe):
    events = SHORTEN, do("create a; write_counted a new; write a !"), FINISH, FAIL, FINISH

    found = {(state["files"]["a"], *state["results"][1:3]) for state in states(probe, *events, slow_disk=True)}

    assert found == {("n!", "1", "failed write_counted"), ("ne!", "2", "failed write_counted")}
    assert contents(probe, *events[1:], seeds=5, slow_disk=True) == {"!"}


def test_a_failed_overwrite_stores_whole_sectors_and_does_not_sync_them(probe):
    events = SHORTEN, do(f"create a; write a {LONG}; sync a; overwrite a {'y' * 1000}"), *[FINISH] * 3, FAIL

    assert contents(probe, *events, slow_disk=True) == {LONG, "y" * 512 + LONG[512:]}
    assert contents(probe, *events, "restart", seeds=5, slow_disk=True) == {LONG}


# --- starts and handlers ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("verb", ["write", "write_in_goroutine"])
@pytest.mark.parametrize(("event", "before"), [(REPEAT, ""), ("restart", "12")])
def test_a_crash_follows_each_write_of_a_start(verb, event, before, new_probe):
    system, first = new_probe(f"open a; {verb} a 1; {verb} a 2"), 1 if before else 2  # the creation is a write

    taken = [
        steps(system, f"crash after write {number} of start", event, unsynced_writes="kept", slow_disk=True)[-1]
        for number in range(first, first + 3)
    ]

    assert [step.state["files"]["a"] for step in taken] == [before + "112", before + "1212", before + "12"]
    assert [CRASHED_IN_WRITE in step.marks for step in taken] == [True, True, False]
    assert system.not_explored() is None


@pytest.mark.parametrize(
    ("verb", "content", "restarts"),
    [("write", "1", False), ("write_or_exit", "112", True), ("write_in_goroutine", "112", True)],
)
def test_a_start_may_go_on_or_stop_after_a_failed_write(verb, content, restarts, new_probe):
    system = new_probe(f"open a; write a 1; {verb} a 2")

    step = steps(system, "fail write 2 of start", REPEAT, unsynced_writes="kept")[-1]

    assert (step.state["files"]["a"], CRASHED_IN_WRITE in step.marks) == (content, restarts)
    assert WRITE_FAILED in step.marks


@pytest.mark.parametrize(("without", "is_found"), [([], True), (["faults_in_starts"], False)])
def test_a_search_finds_a_start_that_cannot_follow_an_interrupted_one(without, is_found, new_probe):
    system = new_probe("mkdir d; create d/a; remove d", without=without).with_settings({"unsynced_writes": "kept"})

    report = check(system, strategy=Unbounded(seed=0, runs=500 if is_found else 10, workers=1))

    assert ("file exists" in " ".join(str(report).split())) == is_found


def test_faults_reach_the_simulated_files_of_a_start(new_probe):
    system = new_probe("append_simulated simulated x; sync_simulated simulated")

    assert [last(system, f"crash after write {n} of start", REPEAT)["simulated"] for n in (1, 2)] == ["x", "xx"]
    assert last(system, "fail write 1 of start", REPEAT)["results"][-1] == "failed sync_simulated"


def test_a_fault_reaches_the_late_writes_of_a_long_start(new_probe):
    system = new_probe("open a" + "; write a x" * 60)

    found = contents(system, "crash after a late write of start", REPEAT, unsynced_writes="kept")

    interrupted = {len(content) - 60 for content in found} - {0}
    assert 12 <= min(interrupted) < 24 < max(interrupted)


def test_the_writes_of_the_first_start_stay_whole(new_probe):
    system = new_probe(f"open a; sync .; write_or_exit a {LONG}")

    assert contents(system, TEAR, "restart", seeds=5) == {LONG}
    assert contents(system, SHORTEN, "fail write 2 of start", REPEAT, seeds=5, unsynced_writes="kept") == {LONG}


def test_a_first_start_is_not_repeated_once_others_can_know_of_it(new_probe):
    arm, sender = "crash after write 1 of start", new_probe("open a; send")

    assert steps(new_probe("open a"), do("sync a"), arm, REPEAT)[-1] is None
    assert steps(sender, arm, REPEAT)[-1] is None
    assert "both writes and sends in its first start" in sender.not_explored()


def test_a_crash_in_handle_runs_no_deferred_call(new_probe):
    system = new_probe()
    events = do(STORED), "crash after write 1 of handler", do("write a 1; write_and_defer a 2", "handle")

    step = steps(system, *events, unsynced_writes="kept")[-1]

    assert (step.state["files"]["a"], step.marks) == ("old1", ("write to a", CRASHED_IN_WRITE))
    assert system.not_explored() is None


def test_a_write_in_handle_fails_unless_the_disk_is_repaired(probe):
    arm, script = "fail write 2 of handler", do("write a 1; write a 2; write a 3", "handle")

    assert last(probe, arm, do(STORED), script)["files"] == {"a": "old13"}
    assert last(probe, arm, do(STORED), "repair disk", script)["files"] == {"a": "old123"}


# --- listings and ext4 ------------------------------------------------------------------------------------------------


def test_a_listing_is_sorted_or_has_any_order(probe):
    script = do("create b; create c; create a; list .")

    assert last(probe, script)["results"][-2] == "a b c"
    assert {state["results"][-2] for state in states(probe, SHUFFLE, script, seeds=40)} == {
        *map(" ".join, permutations("abc"))
    }


def test_a_listing_that_takes_several_calls_has_each_name_once(probe):
    names = [f"{number:0200}" for number in range(60)]

    state = last(probe, SHUFFLE, do("".join(f"create {name}; " for name in names) + "list ."))

    assert sorted(state["results"][-2].split()) == names


@pytest.mark.parametrize(
    ("script", "is_marked"),
    [
        ("rename a b", False),
        ("rename a b; sync b", True),
        ("create b; write a x; sync a", True),
        ("create b; sync a", False),
        ("rename a b; sync b; create c", False),
        ("rename a b; sync .", False),
    ],
)
def test_a_mark_says_that_ext4_would_have_kept_the_names(script, is_marked, probe):
    assert (NOT_ON_EXT4 in steps(probe, do(f"{STORED}; {script}"), "restart")[-1].marks) == is_marked


# --- faults of the medium ---------------------------------------------------------------------------------------------


def test_a_wiped_node_starts_on_an_empty_disk(probe):
    script = do(f"{STORED}; write_simulated simulated x; sync_simulated simulated")

    step = steps(probe, script, "wipe disk")[-1]

    assert (step.state["files"], step.state["simulated"], step.state["results"], step.disconnects) == ({}, "", [], True)


@pytest.mark.parametrize(
    "script", [f"{STORED}; overwrite a old", "write_simulated simulated old; sync_simulated simulated"]
)
def test_a_flipped_byte_survives_a_power_failure(script, probe):
    empty, _, *taken = steps(probe, "flip byte", do(script), "flip byte", "restart")

    cached, stored = (step.state["simulated"] or step.state["files"]["a"] for step in taken)
    assert empty is None and cached == stored
    assert sum(one != other for one, other in zip(stored, "old", strict=True)) == 1


def test_a_read_fails_once(probe):
    state = last(probe, do(STORED), "fail file read 2", do("read a; read a; read a"))

    assert state["results"][-3:] == ["read", "failed read", "read"]


def test_a_start_may_stop_after_a_failed_read(new_probe):
    step = steps(new_probe(f"{STORED}; read_or_panic a"), "fail file read 1", "restart")[-1]

    assert step.marks == ("a read of a failed", CRASHED_IN_WRITE)
