"""Crashes, power failures and failing writes reach the start-up code of a node."""

from pathlib import Path

import pytest

from checker.objects.world.write_faults import FIRST_START_GAP, RESTART_GAP
from scenarios.runner import run_file
from tests.unit.conftest import call as call
from tests.unit.scenarios.commands.check.round_trips import TEMPLATES, Case, check_round_trip

STORE = """
import os
from pathlib import Path
from checker import ObjectSystem

def in_place(text):
    Path("log").write_text(text)

def unsynced(text):
    Path("next").write_text(text)
    os.replace("next", "log")

def atomically(text):
    with open("next", "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    os.replace("next", "log")

def after_a_torn_save(text):
    if Path("saving").exists():
        in_place(text)

class Store:
    def recover(self):
        self.found = Path("log").read_text()
        {rewrite}(self.found)
        os.sync()
        return self

    def save(self):
        Path("saving").touch()
        Path("saving").unlink()
{make}
system = ObjectSystem(
    ["a"], make, events=dict(save=Store.save), files=dict(log="entry"), without={without}
)

def holds(nodes):
    return nodes["a"].found == "entry"
"""
MAKES = {
    "plain": """
def make(name, node):
    return Store().recover()
""",
    "asyncio": """
import asyncio
async def make(name, node):
    await asyncio.sleep(0)
    return await asyncio.to_thread(Store().recover)
""",
    "threads": """
import threading
def make(name, node):
    store = Store()
    thread = threading.Thread(target=store.recover)
    thread.start()
    thread.join()
    return store
""",
}


def program(rewrite, runtime="plain", *, is_on=True):
    return STORE.format(rewrite=rewrite, make=MAKES[runtime], without=[] if is_on else ["faults_in_restarts"])


def search(call, text, bounds):
    Path("program.py").write_text(text)
    code, out, errors = call("check", *FLAGS, *(f"--bound={bound}" for bound in bounds.split()))
    return code, " ".join((out + errors).split())


FLAGS = "--system=program.py:system", "--invariant=program.py:holds", "--workers=1"


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(text, lines, header="system: program.py:system"):
        Path("program.py").write_text(text)
        Path("a.scenario").write_text(f"scenario: a test\n{header}\n\n{lines}\n")
        result = run_file("a.scenario")
        assert not result.errors, result.errors
        return result.instances[0]

    return run


@pytest.mark.parametrize(
    ("rewrite", "bounds", "code"),
    [
        ("in_place", "restarts=1 tears=1", 1),
        ("in_place", "restarts=1 failed_writes=1", 1),
        ("unsynced", "restarts=1 tears=1", 0),
        ("unsynced", "power_failures=1 tears=1", 1),
        ("atomically", "save=1 power_failures=1 tears=1", 0),
        ("after_a_torn_save", "save=1 tears=2", 1),
    ],
)
def test_a_search_reaches_the_writes_of_a_restart(call, rewrite, bounds, code):
    found, out = search(call, program(rewrite), bounds)

    assert found == code and RESTART_GAP not in out and "no_handler_error violated" not in out, out


@pytest.mark.parametrize(("rewrite", "warns"), [("in_place", True), ("len", False)])
def test_without_these_faults_a_pass_warns_if_a_restart_writes(call, rewrite, warns):
    code, out = search(call, program(rewrite, is_on=False).replace("os.sync()", ""), "restarts=1 tears=1")

    assert (code, RESTART_GAP in out) == (0, warns)


def test_a_finding_of_random_simulation_is_saved_and_fails_until_the_fix(call, tmp_path):
    check_round_trip(call, tmp_path, Case(program("in_place"), program("atomically"), (*FLAGS, "--runs=100")))


@pytest.mark.parametrize("runtime", MAKES)
@pytest.mark.parametrize("fault", ["crash", "power_failure", "fail"])
@pytest.mark.parametrize(("rewrite", "verdict"), [("in_place", "fail"), ("atomically", "pass")])
def test_a_sweep_reaches_the_writes_of_a_restart(run, runtime, fault, rewrite, verdict):
    result = run(program(rewrite, runtime), f'sweep {fault} a\n  restart a\nrestart a\nexpect a.found == "entry"')

    assert result.verdict.value == verdict and all(failure.check == "expect" for failure in result.failures)


@pytest.mark.parametrize(("is_on", "found"), [(True, ""), (False, "entry")])
def test_an_armed_fault_fires_in_a_restart_unless_that_is_left_out(run, is_on, found):
    lines = f'crash after write 1 at a\nrestart a\nexpect a.found == "{found}"'

    assert run(program("in_place", is_on=is_on), lines).ok


@pytest.mark.parametrize(
    ("is_on", "lines", "hint"),
    [
        (False, "sweep crash a\n  restart a", "`faults_in_restarts`"),
        (True, "sweep crash a at 9\n  restart a\n  save a", "has disarmed the sweep"),
        (True, "fail write at a\nsweep crash a\n  restart a", "an earlier line still waits"),
    ],
)
def test_a_sweep_that_would_miss_writes_is_a_mistake(run, is_on, lines, hint):
    assert hint in run(program("atomically", is_on=is_on), lines).cause.violation.reason


@pytest.mark.parametrize("block", ["crash s2", "crash s2\n  restart s2"])
@pytest.mark.parametrize(
    ("change", "verdict"), [("file.write_bytes(file.read_bytes())", "fail"), ("os.fsync(os.open(file, 0))", "pass")]
)
def test_a_sweep_reaches_the_restart_of_an_adapted_raft(run, block, change, verdict):
    raft, adapter = ((TEMPLATES / f"{name}.py.template").read_text() for name in ("my_raft", "adapter"))
    start = f"""
import os, pathlib
def start(*arguments):
    for file in sorted(pathlib.Path().iterdir()):
        {change}
    return Server(*arguments)
"""
    text = raft + start + adapter.replace("from my_raft import", "#").replace(": Server(", ": start(")
    lines = f"elect s1\nsettle\nsweep crash s2\n  {block}\nrestart s2\nexpect s2.term == s1.term"

    assert run(text, lines, "system: program.py:raft\nservers: 3").verdict.value == verdict


def test_a_bound_on_disk_faults_says_that_they_are_left_out(call):
    code, out = search(call, program("len").replace("without=[]", 'without=["crash_points", "disk_faults"]'), "tears=1")

    assert code == 2 and "must not name crash_points" in out and "terms" not in out


@pytest.mark.parametrize(
    ("rewrite", "bounds", "warns"),
    [("atomically", "tears=1", True), ("atomically", "save=1", False), ("len", "tears=1", False)],
)
def test_a_pass_without_faults_in_starts_warns_if_the_first_start_writes(call, rewrite, bounds, warns):
    text = program(rewrite).replace("without=[]", 'without=["faults_in_starts"]')

    code, out = search(call, text.replace("os.sync()", ""), bounds)

    assert (code, FIRST_START_GAP in " ".join(out.split())) == (0, warns)
