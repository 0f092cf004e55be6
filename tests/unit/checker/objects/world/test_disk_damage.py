"""Damage to a disk: torn and partial writes, faults in starts and long steps, listings, media faults."""

import os
import sqlite3
import uuid
from contextlib import closing, suppress
from itertools import permutations
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Bounds, ObjectSystem, RaftAdapter, StepRule, Unbounded, check
from checker.model.caveats import split_caveats
from checker.model.faults.table import MEDIA_FAULTS, Draw, budgets_drawn
from checker.model.faults.write_faults import DISK_MODES, NOT_ON_EXT4
from checker.model.system import Local, as_steps
from checker.objects.world import disk
from checker.objects.world.filesystem import file_calls
from checker.objects.world.sqlite import vfs
from checker.runs.run import Run
from checker.simulation.hints import Hints
from checker.simulation.write_faults import WriteFaults
from checker.workloads import Service
from examples import small_raft
from scenarios.cli import raftframe
from scenarios.runner import run_file


class Process:
    def __init__(self, start):
        self.found = start()


def read_log():
    return Path("log").read_bytes()


def system_of(act=tuple, start=read_log, log=b"", **named):
    events = {"act": lambda _process: act()}
    return ObjectSystem(["a"], lambda *_: Process(start), events=events, files={"log": log}, **named)


def outcomes(system, *kinds):
    states = [system.initial("a")]
    for kind in kinds:
        steps = [step for state in states for step in as_steps(system.step("a", state, Local(kind)))]
        states = [step.state for step in steps]
    return steps


def found_after(system, *kinds):
    return {step.state.found for step in outcomes(system, *kinds)}


def write(data, mode="ab", name="log"):
    with Path(name).open(mode) as file:
        file.write(data)
        file.flush()


def sync(name="log"):
    os.fsync(descriptor := os.open(name, os.O_RDONLY))
    os.close(descriptor)


@pytest.mark.parametrize(("count", "kept"), [(1100, {0, 412, 924, 1100}), (412, {0, 412})])
def test_a_power_failure_tears_an_append_only_at_sectors(count, kept):
    system = system_of(lambda: write(b"n" * count), log=b"o" * 100)

    assert found_after(system, "tear writes", "act", "power_failure") == {b"o" * 100 + b"n" * size for size in kept}


def test_a_torn_overwrite_keeps_the_old_sectors_behind_the_tear():
    system = system_of(lambda: write(b"n" * 600, "r+b"), log=b"o" * 2000)

    found = found_after(system, "tear writes", "restart", "power_failure after write 1", "act")

    assert found == {(b"n" * size).ljust(2000, b"o") for size in (0, 512, 600)}


@pytest.mark.parametrize(("finish", "crash"), [(sync, "power_failure"), (tuple, "restart")])
def test_only_unsynced_data_tears_and_only_in_a_power_failure(finish, crash):
    system = system_of(lambda: (write(b"n" * 600), finish()))

    assert found_after(system, "tear writes", "act", crash) == {b"n" * 600}


def test_tears_never_give_a_step_too_many_outcomes():
    system = system_of(lambda: [write(b"n" * 9000, name=name) for name in "abc"])

    assert outcomes(system, "tear writes", "act", "power_failure")
    assert "too many unsynced files" in system.not_explored()


class Table:
    def __init__(self, mode):
        self.db = sqlite3.connect("db", isolation_level=None)
        self.db.executescript(f"pragma journal_mode={mode}; pragma synchronous=off; create table if not exists t(x)")

    def act(self):
        self.db.execute("insert into t values (?)", ["x" * 2000])


@pytest.mark.parametrize("mode", ["wal", "persist"])
def test_the_files_of_sqlite_do_not_tear(mode):
    system = ObjectSystem(["a"], lambda *_: Table(mode), events={"act": Table.act})

    choices = " ".join(step.choice for step in outcomes(system, "tear writes", "act", "power_failure"))

    assert "loses writes" in choices and "tears" not in choices


@pytest.mark.parametrize(
    "act",
    [
        lambda: write(b"abcdef"),
        lambda: write("abcdef", "a"),
        lambda: write("abcdef", "a+"),
        lambda: Path("log").write_text("abcdef"),
        lambda: os.write(os.open("log", os.O_WRONLY), b"abcdef"),
    ],
)
def test_a_failed_write_stores_a_part(act):
    assert found_after(system_of(act), "shorten failed writes", "fail write", "act", "restart") == {
        b"a",
        b"abc",
        b"abcde",
    }


def write_with_retries():
    rest, descriptor = b"abcdef", os.open("log", os.O_WRONLY)
    while rest:
        with suppress(OSError):
            rest = rest[os.write(descriptor, rest) :]


def test_code_that_writes_the_rest_again_stores_each_byte_once():
    system = system_of(write_with_retries)

    assert found_after(system, "shorten failed writes", "fail write", "act", "restart") == {b"abcdef"}


@pytest.mark.parametrize(("count", "kept"), [(8, 0), (600, 512)])
def test_a_failed_overwrite_never_splits_a_sector(count, kept):
    system = system_of(lambda: os.write(os.open("log", os.O_WRONLY), b"n" * count), log=b"o" * count)

    assert found_after(system, "shorten failed writes", "fail write", "act", "restart") == {
        (b"n" * kept).ljust(count, b"o")
    }


def write_twice():
    with Path("log").open("ab", buffering=0) as file:
        file.write(b"1")
        file.write(b"2")
    return read_log()


@pytest.mark.parametrize("fault", ["crash after write 1", "fail write 2"])
def test_a_fault_interrupts_the_first_start(fault):
    assert found_after(system_of(start=write_twice), fault, "repeat first start") == {b"112"}


@pytest.mark.parametrize("live", [False, True])
@pytest.mark.parametrize(("earlier", "is_possible"), [("tear writes", True), ("act", False), ("restart", False)])
def test_the_first_start_is_repeated_only_before_any_code_has_run(earlier, is_possible, live):
    run = Run.of(system_of(start=write_twice), live=live)

    with closing(run.nodes):
        assert run.fire(0, earlier) and run.fire(0, "crash after write 1")
        assert run.fire(0, "repeat first start") == is_possible


def stored_id():
    if not read_log():
        write(uuid.uuid4().bytes)
    return read_log()


def test_no_step_rule_compares_with_the_start_that_was_taken_back():
    rule = StepRule("same_id", lambda _, before, _event, step: None if before.found == step.state.found else "changed")

    report = check(
        system_of(start=stored_id), properties=[rule], bounds=Bounds({"faults_in_starts": 1, "failed_writes": 1})
    )

    assert (report.verdict, "repeat first start" in report.happened) == ("pass", True)


def listing():
    return tuple(path.name for path in Path().iterdir())


def test_a_shuffled_listing_has_every_unsorted_order_of_three_names():
    system = system_of(lambda: [Path(name).touch() for name in "ab"], listing)

    assert found_after(system, "shuffle listings", "act", "restart") == {*[*permutations(["a", "b", "log"])][1:]}


def test_a_shuffled_listing_of_many_names_has_each_once():
    system = system_of(lambda: [Path(name).touch() for name in "abcdef"], listing)

    assert [*map(sorted, found_after(system, "shuffle listings", "act", "restart"))] == [[*"abcdef", "log"]] * 5


def replace_log():
    write(b"new", name="next")
    sync("next")
    Path("next").replace("log")


@pytest.mark.parametrize(
    ("act", "is_marked"),
    [
        (replace_log, False),
        (lambda: (replace_log(), sync()), True),
        (lambda: (replace_log(), sync(), replace_log()), False),
        (lambda: (Path("log").unlink(), write(b"x", name="other"), sync("other")), True),
        (lambda: (replace_log(), sync(), Path("log").unlink()), False),
    ],
)
def test_a_loss_is_marked_only_if_ext4_would_have_kept_all_of_it(act, is_marked):
    steps = outcomes(system_of(act, tuple), "act", "power_failure")

    assert [step.choice for step in steps if NOT_ON_EXT4 in step.marks] == ["loses changes of folders"] * is_marked


def test_a_wiped_disk_has_only_the_given_files():
    system = system_of(lambda: (write(b"n"), sync()), log=b"o")

    assert found_after(system, "act", "wipe disk", "power_failure") == {b"o"}


def test_a_flipped_byte_is_on_the_disk():
    assert found_after(system_of(log=b"00"), "flip byte", "power_failure") == {b"10", b"01"}


def test_only_a_file_that_was_appended_to_is_a_log():
    system = system_of(lambda: (write(b"0"), write(b"0", "wb", "meta")))

    assert [step.choice for step in outcomes(system, "act", "flip log byte")] == ["byte 0 of log"]


def read_or_default():
    try:
        return Path("log").read_text()
    except OSError:
        return "default"


@pytest.mark.parametrize(("start", "found"), [(read_or_default, "default"), (read_log, b"o")])
def test_a_read_fails_in_a_restart_which_may_stop_at_it(start, found):
    assert found_after(system_of(start=start, log=b"o"), "fail file read 1", "restart") == {found}


def whole_records():
    assert len(read_log()) % 600 == 0


def both_writes():
    assert (read_log() or write_twice()) == b"12"


def sorted_names():
    assert list(listing()) == sorted(listing())


def intact_log():
    assert read_or_default() == "o"


def long_step():
    for _ in range(12):
        write(b"x", name="table")
    Path("log").write_text("o")
    sync()


def no_leftover():
    assert not (Path("next").exists() and Path("done").exists())


torn = system_of(lambda: write(b"n" * 600), whole_records, without=["partial_writes"])
partial = system_of(lambda: write(b"n" * 600), whole_records, without=["torn_writes"])
started = system_of(start=both_writes)
listed = system_of(lambda: Path("a").touch(), sorted_names)
late = system_of(long_step, intact_log, b"o")
intact = system_of(start=intact_log, log=b"o")
renamed = system_of(lambda: (replace_log(), write(b"x", name="done"), sync("done")), no_leftover)


@pytest.fixture
def search(tmp_path):
    words = ["check", f"--write={tmp_path}/found.scenario"]
    return lambda name, *flags: CliRunner().invoke(raftframe, [*words, f"--system={__name__}:{name}", *flags])


@pytest.mark.parametrize(
    ("name", "flags", "line"),
    [
        ("torn", [], "tear writes"),
        ("partial", [], "shorten failed writes"),
        ("started", [], "repeat first start"),
        ("listed", [], "restart|power_failure|crash"),
        ("late", [], "write 13|write 14"),
        ("intact", ["--with=flipped_bytes"], "flip byte"),
        ("intact", ["--with=failed_reads"], "fail file read 1"),
    ],
)
def test_random_runs_find_the_bug_and_its_scenario_repeats_it(name, flags, line, search, tmp_path):
    result = search(name, "--runs=500", *flags)

    assert result.exit_code == 1, result.output
    assert any(text in (tmp_path / "found.scenario").read_text() for text in line.split("|"))
    assert [one.ok for one in run_file(tmp_path / "found.scenario").instances] == [False]


@pytest.mark.parametrize(
    ("name", "flags", "said"),
    [("intact", [], "media faults"), ("torn", ["--without=torn_writes"], "tear writes")],
)
def test_a_pass_names_the_fault_that_was_off(name, flags, said, search):
    result = search(name, "--runs=40", *flags)

    assert (result.exit_code, said in result.output.partition("not checked:")[2]) == (0, True), result.output


def test_with_refuses_an_unknown_budget(search):
    assert "flipped_bytes" in str(search("intact", "--with=flipped_byte").exception)


def test_a_report_says_that_a_run_cannot_happen_on_ext4(search):
    assert "cannot happen on ext4" in search("renamed", "--bound=act=1", "--bound=power_failures=1").output


def drop_tail():
    os.truncate("log", len(read_log()) // 600 * 600)
    whole_records()
    return len(read_log())


def replace_with_both():
    if not read_log():
        write(b"12", "wb", "next")
        sync("next")
        Path("next").replace("log")
    both_writes()


def replace_after_long_step():
    for _ in range(12):
        write(b"x", name="table")
    write(b"o", "wb", "next")
    sync("next")
    Path("next").replace("log")


def compare_with_checksum():
    return read_log() if read_log() == b"o" else None


sized = system_of(lambda: write(b"n" * 1200), lambda: len(read_log()))
TWINS = {
    "torn_twin": system_of(lambda: write(b"n" * 1200), drop_tail),
    "started_twin": system_of(start=replace_with_both),
    "listed_twin": system_of(lambda: Path("a").touch(), lambda: sorted(listing())),
    "late_twin": system_of(replace_after_long_step, intact_log, b"o"),
    "intact_twin": system_of(start=compare_with_checksum, log=b"o"),
}
globals().update(TWINS)


@pytest.mark.parametrize("name", TWINS)
def test_random_runs_pass_the_correct_twin(name, search):
    media = ["--with=flipped_bytes", "--with=failed_reads", "--with=wiped_disks"] * (name == "intact_twin")

    result = search(name, "--runs=100", "--workers=1", *media)

    assert result.exit_code == 0, result.output


@pytest.mark.parametrize(
    ("first", "fault", "name", "size", "is_found"),
    [
        ("", "power_failure", "sized", 512, False),
        ("tear writes at a", "power_failure", "sized", 512, True),
        ("tear writes at a", "power_failure", "sized", 1024, True),
        ("tear writes at a", "power_failure", "torn_twin", 512, False),
        ("tear writes at a", "power_failure", "torn_twin", 600, True),
        ("", "fail", "sized", 600, False),
        ("shorten failed writes at a", "fail", "sized", 600, True),
        ("shorten failed writes at a", "fail", "sized", 1199, True),
        ("shorten failed writes at a", "fail", "torn_twin", 1199, False),
    ],
)
def test_a_sweep_tries_each_damage_after_its_event(first, fault, name, size, is_found, tmp_path):
    path = tmp_path / "a.scenario"
    lines = f"{first}\nsweep {fault} a\n  act a\nexpect a.found != {size}\n"
    path.write_text(f"scenario: s\nsystem: {__name__}:{name}\n\n{lines}")

    checks = [failure.check for one in run_file(path).instances for failure in one.failures]

    assert checks == ["expect"] * is_found


def test_runs_have_every_subset_of_the_modes():
    subsets, system = set(), system_of(without=["faults_in_starts"])
    for seed in range(200):
        run = Run.of(system, live=False)
        run.random.seed(seed)
        WriteFaults(Hints(system), run).begin_run()
        subsets.add(tuple(move.kind for move in run.moves))

    assert len(subsets) == 2 ** len(DISK_MODES)


DAMAGE_BUDGETS = {*MEDIA_FAULTS, *budgets_drawn(Draw.AT_START)}


def budgets_of(system):
    return DAMAGE_BUDGETS & {kind.budget for kind in system.local_kinds}


def rewrite_log():
    Path("log").write_text("o")
    sync()


def rewrite_in_restart():
    intact_log()
    if Path("a").exists():
        rewrite_log()


def append_and_note():
    write(b"n")
    write(b"n", name="note")
    sync("note")


def has_noted_records():
    assert not (Path("note").exists() and Path("note").read_bytes()) or read_log()


def touch():
    Path("a").touch()


ONLY_KILLS = {"failed_writes": 0, "power_failures": 0}
BUGS = {  # For each fault, a program that only it breaks, as long as the bounds keep similar faults away.
    "crash_points": (rewrite_log, intact_log, b"o", ONLY_KILLS),
    "disk_faults": (rewrite_log, intact_log, b"o", {"tears": 0}),
    "power_failures": (append_and_note, has_noted_records, b"", {}),
    "faults_in_restarts": (touch, rewrite_in_restart, b"o", {}),
    "faults_in_starts": (tuple, both_writes, b"", {"power_failures": 0}),
    "torn_writes": (lambda: write(b"n" * 600), whole_records, b"", {"partial_writes": 0}),
    "partial_writes": (lambda: write(b"n" * 600), whole_records, b"", {"torn_writes": 0}),
    "late_writes": (long_step, intact_log, b"o", {**ONLY_KILLS, "act": 1}),
    "listing_order": (touch, sorted_names, b"", {}),
}


@pytest.mark.parametrize("fault", BUGS)
def test_random_runs_find_the_bug_unless_its_fault_is_left_out(fault):
    *program, bounds = BUGS[fault]
    strategy = Unbounded(runs=40, shrink_time_s=0.01)

    reports = [
        check(system_of(*program, without=names), bounds=Bounds(bounds), strategy=strategy) for names in ([], [fault])
    ]

    assert [report.verdict for report in reports] == ["fail", "pass"]
    assert fault in reports[1].fault_model.partition("without:")[2]


def test_a_raft_has_all_faults_but_the_wipe():
    raft = RaftAdapter(small_raft.cluster, server=small_raft.server)

    assert budgets_of(raft) == DAMAGE_BUDGETS - {"wiped_disks"}


@pytest.mark.parametrize("kind", ["tear writes", "wipe disk", "crash after write 30"])
def test_a_service_takes_these_events_for_faults(kind):
    service = Service(system_of(), faults_at=[])

    assert (outcomes(service, kind), [*service.timers]) == ([], ["act"])


def make_folder():
    Path("data").mkdir()


def sync_database():
    with closing(sqlite3.connect("db")) as database, suppress(sqlite3.Error):
        database.execute("create table t (x)")


def fail_sync():
    write(b"new")
    with suppress(OSError):
        sync()


@pytest.mark.parametrize(
    ("gap", "act", "fault", "twin"),
    [
        (disk.HOLE_GAP, lambda: write(b"n" * 600), ("tear writes", "act", "power_failure"), lambda: write(b"n")),
        (disk.FOLDER_GAP, make_folder, ("act", "power_failure"), lambda: write(b"n")),
        (disk.FOLDER_GAP, lambda: [write(b"", name=name) for name in "ab"], ("act", "power_failure"), sync),
        (disk.EVICTION_GAP, fail_sync, ("fail write 2", "act", "restart"), sync),
        (file_calls.FOLDER_CRASH_GAP, make_folder, ("crash after write 1", "act"), sync),
        (vfs.FAULT_GAP, sync_database, ("fail write", "act"), tuple),
    ],
)
def test_a_limit_of_the_disk_causes_a_warning_only_if_a_run_meets_it(gap, act, fault, twin):
    meets, avoids = system_of(act), system_of(twin)

    outcomes(meets, *fault)
    outcomes(avoids, *fault)

    assert gap in split_caveats(meets.not_explored())
    assert gap not in split_caveats(avoids.not_explored())
