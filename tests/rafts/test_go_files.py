"""The real files in the folder of a Go node have the disk faults of Python's simulated ones."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from checker import PipeSystem, UsageError, build_program
from checker.model.system import ClientCommand
from checker.pipes import ProgramError
from scenarios import check_scenario
from tests.rafts.tools import PROBE, last, steps

STORED = "create a; write a old; sync a; sync ."
FINISH, FAIL = "finish_write", "fail write"


def new_probe(without=()):
    return PipeSystem([build_program(PROBE / "files")], without=without)


def __getattr__(name):
    """Give scenarios their system, which is built only if one of them runs."""
    if name != "system":
        raise AttributeError(name)
    return globals().setdefault(name, new_probe())


@pytest.fixture(scope="module")
def probe():
    return new_probe()


def do(script):
    return ClientCommand("c1", script)


def after_restart(system, *events, **settings):
    return dict(last(system, *events, "restart", **settings)["files"])


# --- what a power failure leaves --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("script", "files"),
    [
        ("write a new", {"a": "old"}),
        ("write a new; sync a; write a er", {"a": "oldnew"}),
        ("write a new; sync_data a", {"a": "oldnew"}),
        ("write a new; sync .", {"a": "old"}),
        ("write a new; create b; sync_all", {"a": "oldnew", "b": ""}),
        ("write a new; create b; sync_all_by_unix", {"a": "oldnew", "b": ""}),
        ("write_from_stack a ne; sync a; write_from_stack a w!", {"a": "oldne"}),
        ("overwrite a n; overwrite a newer", {"a": "old"}),
        ("write_vector a ne", {"a": "old"}),
        ("create b; write b new; copy b a", {"a": "old"}),
        ("create b; write b new; copy b a; sync a", {"a": "new"}),
        ("create a", {"a": "old"}),
        ("truncate a 1; write_page a x", {"a": "old"}),
        ("truncate a 1; sync a", {"a": "o"}),
        ("allocate a 64000000; truncate a 1", {"a": "old"}),
        ("allocate a 5; sync a", {"a": "old\0\0"}),
        ("map a; truncate a 0; sync a", {"a": ""}),
        ("create b; write b new", {"a": "old"}),
        ("create b; write b new; sync .", {"a": "old", "b": ""}),
        ("create b; write b new; sync b", {"a": "old", "b": "new"}),
        ("create_synchronous b; write b new", {"a": "old", "b": "new"}),
        ("write_in_root b new; sync .", {"a": "old", "b": ""}),
        ("remove a", {"a": "old"}),
        ("remove a; sync .", {}),
        ("remove a; create a; write a new; sync a", {"a": "old"}),
        ("link a b", {"a": "old"}),
        ("link a b; sync .", {"a": "old", "b": "old"}),
        ("create b; write b new; sync b; rename b a", {"a": "old", "b": "new"}),
        ("create b; write b new; sync b; rename b a; sync .", {"a": "new"}),
        ("create b; write b new; rename b a; sync .", {"a": ""}),
        ("mkdir d; create d/b", {"a": "old"}),
        ("mkdir d; create d/b; sync d", {"a": "old", "d/b": ""}),
        ("mkdir d; rename a d/a; sync d", {"d/a": "old"}),
        ("mkdir d; rename a d/a; sync .", {"d/a": "old"}),
        ("mkdir d; rename a d/a; sync .; rename d e", {"d/a": "old"}),
        ("mkdir d; rename a d/a; sync .; rename d e; sync .", {"e/a": "old"}),
        ("mkdir d; rename a d/a; sync .; remove d; mkdir e; create e/b", {"d/a": "old"}),
    ],
)
def test_a_power_failure_undoes_what_was_not_synced(script, files, probe):
    assert after_restart(probe, do(STORED), do(script)) == files


@pytest.mark.parametrize(
    ("script", "content"),
    [
        ("write_page a x; append_synchronously a y", "old" + "\0" * 4093 + "xxxy"),
        ("write_page a x; write_with_sync_flag a y", "old" + "\0" * 4093 + "xxxy"),
        ("write_page a x; overwrite_synchronously a n", "nld" + "x" * 4093 + "\0\0\0"),
        ("write_page a x; append_synchronously a y; sync a", "old" + "x" * 4096 + "y"),
        ("write_page a x; sync a; append_synchronously a y", "old" + "x" * 4096 + "y"),
        ("write a x; append_synchronously a", "old"),
        ("write a x; append_synchronously a y; write a z", "oldxy"),
        ("overwrite a n; truncate a 1; allocate a 4096; append_synchronously a y", "o" + "\0" * 4095 + "y"),
    ],
    ids=range(8),
)
def test_a_synchronous_write_stores_only_its_own_pages_and_the_size(script, content, probe):
    assert after_restart(probe, do(STORED), do(script)) == {"a": content}


def test_the_files_that_come_back_have_faults_again(probe):
    first = do("mkdir d; create d/a; write d/a old; sync d/a; remove d")

    assert after_restart(probe, first, "restart", do("write d/a x; sync d/a; write d/a y")) == {"d/a": "oldx"}


def test_a_drawn_crash_keeps_any_prefix_of_the_writes_with_or_without_a_rename(probe):
    script = do(f"{STORED}; write a 1; write a 2; rename a b")

    seen = [after_restart(probe, script, unsynced_writes="drawn", seed=seed) for seed in range(150)]

    assert {item for files in seen for item in files.items()} == {(n, "old" + t) for n in "ab" for t in ("", "1", "12")}


def test_a_change_that_has_survived_the_process_is_still_unsynced(probe):
    events = do(f"{STORED}; write a new"), "restart"

    assert after_restart(probe, *events, unsynced_writes="kept") == {"a": "oldnew"}
    assert after_restart(probe, *events, "unsynced loss 2", unsynced_writes="kept") == {"a": "old"}


def test_the_numbered_losses_are_all_combinations(probe):
    script = do(f"{STORED}; write a new; rename a b; write_simulated simulated x")

    states = [last(probe, script, f"unsynced loss {number}", "restart") for number in range(1, 9)]

    assert len({(*state["files"].items(), state["simulated"]) for state in states}) == 8
    assert steps(probe, script, "unsynced loss 9")[-1] is None


def test_without_file_faults_nothing_is_lost_and_the_report_says_so():
    system = new_probe(without=["file_faults"])

    assert after_restart(system, do("create a; write a new"), slow_disk=True) == {"a": "new"}
    assert "do not leave out file_faults" in system.not_explored()


# --- crash points and failed writes -----------------------------------------------------------------------------------


def test_each_change_of_a_file_waits_for_a_slow_disk(probe):
    script = do("mkdir d; create a; write a x; truncate a 0; sync a; rename a b; remove b; sync .; remove d")

    taken = steps(probe, script, *[FINISH] * 7, slow_disk=True)

    assert [len(step.state["results"]) for step in taken] == [1, 2, 3, 4, 5, 6, 7, 9]


@pytest.mark.parametrize(
    ("line", "can_fail"),
    [("write a x", True), ("rename a b", True), ("sync a", True), ("sync .", True), ("remove a", False)],
)
def test_a_failed_operation_returns_eio_and_has_no_effect(line, can_fail, probe):
    state = last(probe, do(f"{STORED}; {line}"), *[FINISH] * 4, FAIL, slow_disk=True)

    assert (state["results"][-1].startswith("failed"), dict(state["files"])) == (can_fail, {"a": "old"})


@pytest.mark.parametrize(
    ("before", "after", "content"),
    [
        ("write a new", "sync a", "old"),
        ("write a new", "overwrite a O; sync a", "Oldnew"),
        ("write_page a x", "write a y; sync a", "old" + "\0" * 4093 + "xxxy"),
        ("map a; write a new", "sync a", "old"),
    ],
    ids=["retried", "written again", "hole", "mapped"],
)
def test_a_sync_after_a_failed_one_stores_only_rewritten_pages(before, after, content, probe):
    events = do(f"{STORED}; {before}; sync a; {after}"), *[FINISH] * 5, FAIL, FINISH, FINISH

    assert after_restart(probe, *events, slow_disk=True) == {"a": content}


@pytest.mark.parametrize(("after", "names"), [("sync .", {"a"}), ("rename b c; sync .", {"c"})])
def test_a_sync_of_a_folder_after_a_failed_one_stores_it_only_if_it_has_changed(after, names, probe):
    events = do(f"{STORED}; rename a b; sync .; {after}"), *[FINISH] * 5, FAIL, FINISH, FINISH

    assert after_restart(probe, *events, slow_disk=True).keys() == names


@pytest.mark.parametrize(
    ("append", "content"),
    [("append_simulated", "oldxy"), ("append_simulated_page", "old" + "\0" * 4093 + "xxxy")],
    ids=["same page", "hole"],
)
def test_an_append_after_a_failed_sync_of_a_simulated_file_stores_only_its_pages(append, content, probe):
    script = "; ".join(
        f"{verb} simulated {text}; sync_simulated simulated"
        for verb, text in [("append_simulated", "old"), (append, "x"), ("append_simulated", "y")]
    )

    assert last(probe, do(script), FINISH, FAIL, FINISH, "restart", slow_disk=True)["simulated"] == content


def test_a_sync_does_not_store_a_write_that_overtakes_it(probe):
    events = do(STORED), *[FINISH] * 4, do("write a new"), do("sync a"), FINISH, FINISH

    assert after_restart(probe, *events, slow_disk=True) == {"a": "old"}


def test_an_exit_after_a_failed_write_restarts_the_node(probe):
    step = steps(probe, do("create a; write_or_exit a x"), FINISH, FAIL, slow_disk=True)[-1]

    assert step.marks == ("write to a", "crashed_in_write", "undoes the creation of a")
    assert step.state["results"] == []


def test_a_crash_freezes_the_goroutines_that_wait_for_one_file(probe):
    events = do(STORED), *[FINISH] * 4, do("write a 1"), do("write a 2; remove a")

    assert last(probe, *events, *[FINISH] * 2, slow_disk=True)["files"] == {"a": "old12"}
    assert after_restart(probe, *events, "restart", slow_disk=True) == {"a": "old"}


def sweep(fault, script):
    body = f"client c1 {STORED} to a\nsweep {fault} a\n  client c1 {script} to a\nrestart a\n"
    header = f"scenario: a test\nformat: 3\nsystem: {__name__}:system\n"
    check_scenario(f'{header}{body}expect a.files["a"] == "old" or a.files["a"] == "new"', beside=__file__)


@pytest.mark.parametrize("fault", ["crash", "power_failure"])
def test_a_sweep_passes_an_atomic_replacement(fault):
    sweep(fault, "create b; write b new; sync b; rename b a; sync .")


def test_a_sweep_of_power_failures_finds_a_rename_before_the_sync():
    with pytest.raises(AssertionError, match=r"a loses power after write 3 \(loses writes to a\)"):
        sweep("power_failure", "create b; write b new; rename b a; sync a; sync .")


# --- traces -----------------------------------------------------------------------------------------------------------


def test_the_end_of_a_pending_write_names_the_operation_and_its_file(probe):
    script = do(
        "mkdir d; create a; write a x; truncate a 0; sync a; rename a d/b; link d/b c; remove c; sync d; sync ."
    )

    taken = steps(probe, script, *[FINISH] * 8, FAIL, slow_disk=True)

    assert [mark for step in taken for mark in step.marks] == [
        *("creation of a", "write to a", "truncation of a", "sync of a", "rename of a to d/b", "link of d/b to c"),
        *("removal of c", "sync of d/", "sync of ./"),
    ]


def test_a_mark_has_no_random_part_of_a_name(probe):
    taken = steps(probe, do("create tmp-2596996162; create 00000012"), FINISH, FINISH, slow_disk=True)

    assert [step.marks for step in taken[1:]] == [("creation of tmp-*",), ("creation of 00000012",)]


@pytest.mark.parametrize(
    ("script", "marks"),
    [
        ("write a new; sync a", ()),
        ("write a new", ("loses writes to a",)),
        ("create b; write b new", ("undoes the creation of b",)),
        ("create b; write b new; remove b", ()),
        ("remove a", ("undoes the removal of a",)),
        ("create b; sync b; rename b a", ("undoes the rename of b to a",)),
        ("create b; rename b a", ("undoes the replacement of a",)),
        ("write a new; mkdir d", ("loses writes to a", "undoes the creation of d")),
    ],
)
def test_a_restart_names_what_it_has_lost(script, marks, probe):
    events = do(STORED), do(script), "restart"

    assert steps(probe, *events)[-1].marks == marks
    assert steps(probe, *events, unsynced_writes="kept")[-1].marks == ()


def test_a_restart_tells_a_partial_loss_from_a_whole_one(probe):
    script = do(f"{STORED}; write a 1; write a 2")

    taken = [steps(probe, script, "restart", unsynced_writes="drawn", seed=seed)[-1] for seed in range(60)]

    assert {(step.state["files"]["a"], *step.marks) for step in taken} == {
        ("old", "loses writes to a"),
        ("old1", "loses the last writes to a"),
        ("old12",),
    }


def test_a_trace_shows_a_failed_write_and_the_restart_even_if_that_panics():
    header = f"scenario: a test\nformat: 3\nsystem: {__name__}:system\nsettings: slow_disk=true\n"
    script = "create on_start; write on_start bad; sync on_start; create b; write_or_exit b x"

    with pytest.raises(AssertionError, match="no such operation: bad") as failure:
        check_scenario(
            f"{header}client c1 {script} to a\n" + "finish_write a\n" * 4 + "fail write at a", beside=__file__
        )

    text = " ".join(str(failure.value).split())
    assert "will get an I/O error" not in text
    assert "write to b, crashed after a file operation, and restarted, undoes the creation of b" in text


# --- locks, mappings and warnings -------------------------------------------------------------------------------------


def test_a_goroutine_waits_for_a_lock_until_its_file_is_closed_or_the_node_crashes(probe):
    events = do("create a; sync a; lock_own a; lock a"), do("close a"), "restart", do("lock a")

    results = [step.state["results"][2:] or step.state["results"] for step in steps(probe, *events)]

    assert results == [["lock_own"], ["lock_own", "close", "lock"], [], ["lock"]]


def test_a_run_leaves_no_descriptor_and_no_mapping(probe):
    def resources_after_a_run():
        nodes = probe.live()
        for _ in range(2):
            nodes.begin(0)
            nodes.take([(0, "a", do(f"{STORED}; map a; remove a"), "")])
        process = Path("/proc", str(probe._connection.program().pid))
        found = len(os.listdir(process / "fd")), (process / "maps").read_text().count("/data/a")  # noqa: PTH208
        nodes.close()
        return found

    assert resources_after_a_run() == resources_after_a_run()


@pytest.mark.parametrize(
    ("event", "files", "warning"),
    [
        (do("create b; sync b"), {"a": "old", "b": ""}, "the new file b was synced, but not its folder"),
        (do("mkdir d; create d/b; sync d"), {"a": "old", "d/b": ""}, "the new folder d was used, but its parent"),
        (do("mkdir d7; create d7/b; sync d7/b"), {"a": "old", "d7/b": ""}, "the new folder d* was used"),
        (do("mkdir d; sync .; rename d e; create e/b; sync e"), {"a": "old", "e/b": ""}, "the new folder e was used"),
        (ClientCommand("handle", "write a new"), {"a": "old"}, "writes files in Handle"),
    ],
)
def test_a_warning_names_what_is_not_tried(event, files, warning):
    system = new_probe(without=["late_writes"])

    assert (after_restart(system, do(STORED)), system.not_explored()) == ({"a": "old"}, None)
    assert after_restart(system, do(STORED), event) == files
    assert warning in system.not_explored()


@pytest.mark.parametrize(
    ("script", "cause"),
    [("write_mapped a new", "a memory map"), ("write_raw a new", "RawSyscall"), ("write_raw b new", "RawSyscall")],
)
def test_a_write_that_no_crash_could_undo_is_refused(script, cause):
    with pytest.raises(UsageError, match=f"(?s){cause}.*test without file_faults"):
        after_restart(new_probe(), do(STORED), do(script))

    assert after_restart(new_probe(without=["file_faults"]), do(STORED), do(script)) != {"a": "old"}


@pytest.mark.parametrize(
    "script", ["mkdir d; create d/b; sync d/b; sync d; sync .", "mkdir d; create d/b", "create b; sync b; rename b a"]
)
def test_a_name_that_is_synced_or_lost_gets_no_warning(script):
    system = new_probe()

    after_restart(system, do(STORED), do(script))

    assert system.not_explored() is None


def test_the_warning_of_writes_in_the_start_names_a_file_and_a_way_out():
    system = new_probe(without=["faults_in_starts"])

    after_restart(system, do("create on_start; write on_start create,lock; sync on_start; sync ."))

    assert "while it starts (creation of lock)" in system.not_explored()
    assert "at the first request" in system.not_explored()


def test_a_panic_without_a_failed_write_is_a_finding(probe):
    with pytest.raises(ProgramError, match="panic: rename /node/a/data/a /node/a/data/b: no such file"):
        steps(probe, do("rename a b"))
