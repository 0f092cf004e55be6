"""The simulated world is alike in Python, Go, Rust and Java.

Each language has one ticket office in `world/`. A row seeds a bug in it, which sells a ticket twice.
"""

import re
import socket
from functools import cache
from pathlib import Path

import pytest

from checker import Bounds, PipeSystem, Unbounded, build_program, check
from checker.errors import UsageError
from checker.model.determinism.second_process import SWITCH
from checker.model.faults.write_faults import CRASH, CRASHED_IN_WRITE, arming_kind
from checker.model.system import Deliver, Local
from checker.model.system_info import describe_crashes, describe_fault_model
from checker.objects.ground.values import freeze
from tests.rafts.world import shop

WORLD = Path(__file__).with_name("world")
SOURCES = {"go": "main.go", "rust": "src/main.rs", "java": "src/main/java/world/Main.java"}
CRASHES = ("restarts", "power_failures")
FAULTS = {  # the budgets that each row needs; all others are 0, so that no other fault explains a finding
    "check_then_act": (),
    "lost_write": CRASHES,
    "surviving_write": ("restarts", arming_kind(CRASH, 1).budget),
    "failing_write": (*CRASHES, "failed_writes"),
    "clock_over_sleep": ("tick",),
    "clock_over_restart": (*CRASHES, "tick"),
    "iteration_order": CRASHES,
    "late_response": ("tick",),
    "refused_connection": ("failed_calls", "open"),
    "real_file": (),
    "real_socket": (),
}
VARIANTS = {
    "explicit_lock": (),
    "blocking_lock": (),
    "atomics": (),
    "identity_hashes": CRASHES,
    "fail_stop": (*CRASHES, "failed_writes"),
    "second_sync": (*CRASHES, "failed_writes"),
    "global_vote": CRASHES,
    "global_counter": CRASHES,
}
REAL_CALLS = {  # a part of the line that a refusal must name
    "real_file": "WORLD_FILE",
    "real_socket": "127.0.0.1",
    "real_http": "WORLD_URL",
    "real_process": "process::Command",
    "real_sleep": "thread::sleep",
    "real_thread": "thread::spawn",
    "blocking_task": "spawn_blocking",
}
SELL = Deliver("ann", freeze({"call": "0.1", "method": "sell", "args": 0}, lambda part: part))
REAL_RESULTS = {  # in every other row, a search finds the bug
    "real_file": {"python": "simulated", "go": "refused", "rust": "refused", "java": "refused"},
    "real_socket": {"python": "simulated", "go": "refused", "rust": "refused", "java": "refused"},
}
CELLS = [(name, row, REAL_RESULTS.get(row, {}).get(name, "found")) for name in ("python", *SOURCES) for row in FAULTS]


@pytest.fixture(scope="module", autouse=True)
def real_file(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch, socket.create_server(("127.0.0.1", 0)) as server:
        path = tmp_path_factory.mktemp("world") / "real"
        patch.setenv("WORLD_FILE", str(path))
        patch.setenv("WORLD_URL", f"http://127.0.0.1:{server.getsockname()[1]}")
        yield path
    shared_program.cache_clear()


def new_program(name, mode="plain", without=()):
    return PipeSystem([build_program(WORLD / name), mode, *(FAULTS | VARIANTS | REAL_CALLS)], without=without)


shared_program = cache(new_program)


def system_of(name, row, *, is_fixed=False):
    if name != "python":
        program = new_program(name) if row in REAL_CALLS else shared_program(name)
        return program.with_settings({"row": row, "fixed": is_fixed})
    if row == "iteration_order":
        return shop.sorted_seats if is_fixed else shop.unsorted_seats
    return shop.system_of(row, is_fixed)


def tickets_of(nodes):
    return nodes["ann"].tickets if hasattr(nodes["ann"], "tickets") else nodes["ann"]["tickets"]


def unique_tickets(nodes):
    return len(tickets_of(nodes)) == len(set(tickets_of(nodes)))


def rising_tickets(nodes):
    return list(tickets_of(nodes)) == sorted(set(tickets_of(nodes)))


def sells_twice(nodes):
    return len(tickets_of(nodes)) > 1


def search(system, row, runs, **question):
    budgets = sorted({"disconnects", *(kind.budget for kind in system.local_kinds if kind.budget)})
    allowed = ("buy", *(FAULTS | VARIANTS).get(row, ()))
    is_program, few = isinstance(system, PipeSystem), {"buy": 3 if row == "surviving_write" else 2, "tick": 2}
    # The other rows are cheaper in an exhaustive search.
    is_sampled = row != "clock_over_restart" if is_program else row in (*shop.WITH_SOCKETS, *shop.WITH_THREADS)
    bounds = {name: (8 if is_program and is_sampled else few.get(name, 1)) * (name in allowed) for name in budgets}
    if is_sampled:
        question["strategy"] = Unbounded(seed=0, runs=runs, workers=1)
    # Python's monotonic clock goes back at a reboot, but never to the same reading.
    invariant = rising_tickets if row == "clock_over_restart" and not is_program else unique_tickets
    return check(system, properties=[invariant], network="tcp", bounds=Bounds(bounds), **question)


def result_of_bug(name, row):
    # In Go, about one run in 20,000 shows `surviving_write`: it needs three particular choices of the disk at a crash.
    report = search(system_of(name, row), row, 40_000)
    if report.verdict != "fail":
        return "missed"
    (violation,), twin = report.violations, system_of(name, row, is_fixed=True)
    assert violation.property.endswith("_tickets"), report
    if name != "python":  # the twin meets the settings that expose the bug
        found_with = violation.space.system.settings
        twin = twin.with_settings({key: found_with[key][0] for key in ("order", "slow_disk", "unsynced_writes")})
    passed = search(twin, row, 40, sometimes=[sells_twice])
    assert passed.verdict == "pass" and not passed.unmet_sometimes, passed
    return "found"


def result_of_real_call(name, row, real_file):
    real_file.unlink(missing_ok=True)
    try:
        report = search(system_of(name, row), row, 100, goal=lambda nodes: len(tickets_of(nodes)) > 0)
    except UsageError as error:
        assert line_of(name, row) in str(error) and not real_file.exists()
        return "refused"
    assert report.reached and not report.violations
    return "simulated" if name == "python" and not real_file.exists() else "missed"


def line_of(name, row):
    source = WORLD / name / SOURCES[name]
    (number,) = [number for number, line in enumerate(source.read_text().splitlines(), 1) if REAL_CALLS[row] in line]
    return f"({source.name}:{number} in "


@pytest.mark.filterwarnings("ignore::checker.errors.EmptyPassWarning")
@pytest.mark.parametrize(
    ("name", "row", "expected"),
    [
        *CELLS,
        ("java", "explicit_lock", "found"),
        ("java", "atomics", "found"),
        ("java", "identity_hashes", "found"),
        ("go", "real_http", "refused"),
        ("rust", "real_process", "refused"),
        ("rust", "real_sleep", "refused"),
        ("rust", "real_thread", "refused"),
        ("rust", "blocking_task", "refused"),
    ],
)
def test_a_cell_has_its_documented_result(name, row, expected, real_file, monkeypatch):
    if row in ("iteration_order", "identity_hashes"):
        monkeypatch.delenv(SWITCH)  # another process must take the same steps

    assert (result_of_real_call(name, row, real_file) if row in REAL_CALLS else result_of_bug(name, row)) == expected


@pytest.mark.filterwarnings("ignore::checker.errors.EmptyPassWarning")
@pytest.mark.parametrize("name", ["rust"])
def test_check_then_act_without_an_await_is_a_warning_or_a_refusal_with_its_line(name):
    lines = (WORLD / name / SOURCES[name]).read_text().splitlines()
    number = next(number for number, line in enumerate(lines, 1) if "lock().unwrap()" in line)

    report = search(system_of(name, "blocking_lock"), "blocking_lock", 4)

    assert any(warning.endswith(f"(src/main.rs:{number})") for warning in report.warnings), report
    with pytest.raises(UsageError, match=rf"use tokio::sync \(src/main.rs:{number}\)"):
        build_program(WORLD / name, strict=True)


@pytest.mark.filterwarnings("ignore::checker.errors.EmptyPassWarning")
@pytest.mark.parametrize("name", SOURCES)
def test_a_vote_in_a_global_is_refused_and_harmless_globals_are_not(name, monkeypatch):
    monkeypatch.delenv(SWITCH)
    program = new_program(name)

    assert search(program.with_settings({"row": "global_vote", "fixed": True}), "global_vote", 40).verdict == "pass"
    with pytest.raises(UsageError, match=r"state that outlives a node.* office handles start, claim"):
        search(program.with_settings({"row": "global_vote", "fixed": False}), "global_vote", 40)


@pytest.mark.parametrize("name", SOURCES)
def test_a_counter_in_a_global_is_not_deterministic(name):
    report = search(system_of(name, "global_counter"), "global_counter", 40)

    assert [violation.property for violation in report.violations] == ["deterministic_step"]


@pytest.mark.parametrize(("name", "words"), [("go", "atomic"), ("rust", "without an await"), ("java", "lock-order")])
def test_the_fault_model_names_the_races_that_are_not_simulated(name, words):
    assert words in describe_fault_model(shared_program(name), "tcp")


# --- the disks of the SDKs --------------------------------------------------------------------------------------------


def during_a_write(program, event, **settings):
    system = program.with_settings({"row": "failing_write", "fixed": True, "slow_disk": True} | settings)
    return system.step("office", system.step("office", system.initial("office"), SELL).state, Local(event))


@pytest.mark.parametrize("name", SOURCES)
@pytest.mark.parametrize(("mode", "stored"), [("lost", {0}), ("kept", {1}), ("drawn", {0, 1})])
def test_the_setting_decides_whether_a_pending_write_survives(name, mode, stored):
    steps = [during_a_write(shared_program(name), "restart", unsynced_writes=mode, seed=seed) for seed in range(16)]

    assert {step.state["stored"] for step in steps} == stored
    assert not any(step.sends for step in steps)


@pytest.mark.parametrize("name", SOURCES)
def test_a_failed_write_reaches_its_writer_as_an_error(name):
    step = during_a_write(shared_program(name), "fail write")

    assert step.sends[0].message["error"] and not step.disconnects and step.state["pending_writes"] == 0


@pytest.mark.parametrize("name", ["java"])
def test_a_task_that_a_failed_write_ends_marks_its_step(name):
    step = during_a_write(shared_program(name), "fail write")

    assert step.marks[0].startswith("a thread or task raised CompletionException at Main.java:")


@pytest.mark.parametrize("name", SOURCES)
def test_a_service_that_stops_at_a_failed_write_restarts(name):
    step = during_a_write(shared_program(name), "fail write", row="fail_stop")

    assert CRASHED_IN_WRITE in step.marks and step.disconnects
    assert (step.sends, step.state["stored"]) == ((), 0)


@pytest.mark.parametrize("name", SOURCES)
def test_without_disk_faults_no_write_fails_or_survives(name):
    program = new_program(name, without=["disk_faults"])

    assert {during_a_write(program, "restart", seed=seed).state["stored"] for seed in range(16)} == {0}
    assert "fail write" not in [kind.name for kind in program.local_kinds]
    assert "loses or keeps" not in describe_crashes(program)
    assert "loses or keeps" in describe_crashes(shared_program(name))


@pytest.mark.parametrize("name", SOURCES)
@pytest.mark.parametrize(("mode", "without"), [("plain", []), ("faults", []), ("faults", ["disk_faults"])])
def test_disk_faults_are_on_by_default_and_if_the_program_asks(name, mode, without):
    program = new_program(name, mode, without)

    assert [kind.name for kind in program.local_kinds].count("fail write") == 1


@pytest.mark.parametrize("name", ["go"])  # a failed write of the other SDKs is undone, so they have no second sync
@pytest.mark.parametrize(
    ("mode", "is_left_out", "writes_again", "stored"),
    [("plain", False, False, 0), ("plain", False, True, 1), ("plain", True, False, 1), ("lossy", True, False, 0)],
)
def test_a_second_sync_stores_nothing_after_a_failed_one(name, mode, is_left_out, writes_again, stored):
    program = new_program(name, mode, ["failed_sync_loses_data"] if is_left_out else [])
    keeps_data = is_left_out and mode == "plain"
    system = program.with_settings({"row": "second_sync", "fixed": writes_again, "slow_disk": True})
    failed = system.step("office", system.step("office", system.initial("office"), SELL).state, Local("fail write"))

    synced = system.step("office", failed.state, Local("finish_write"))

    assert not synced.sends[0].message.get("error")
    assert system.step("office", synced.state, Local("restart")).state["stored"] == stored
    assert ("a failed sync loses no data" in describe_crashes(system)) == keeps_data
    assert bool(re.search(r"after a failed sync.*\(main.go:", system.not_explored() or "")) == keeps_data
