"""`sweep` tries a fault at each write of a block, and random simulation aims at the same points."""

import os
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import ObjectSystem
from checker.model.faults.without import not_tried
from checker.raft.adapter.builtin import adapt
from examples import small_raft
from raftframe import Options
from raftframe.states import BaseState
from scenarios.cli import raftframe
from scenarios.runner import run_file
from tests.unit.checker.raft.adapter import deployed_rafts
from tests.unit.scenarios.runner.journals import PendingJournal


class Journal:
    """Appends one letter in each write. `found` is what its start has read."""

    def __init__(self, _name, node):
        self.node, self.file = node, os.open("journal", os.O_CREAT | os.O_APPEND | os.O_WRONLY)
        self.found, self.errors = Path("journal").read_text(), 0

    def write(self):
        try:
            os.write(self.file, b"a")
            self.node.send("bob", "early")
            os.write(self.file, b"b")
            self.node.send("bob", "late")
        finally:
            os.write(self.file, b"c")

    def retry(self):
        try:
            os.write(self.file, b"a")
        except OSError:
            self.errors += 1
            os.write(self.file, b"a")


class AsyncJournal(Journal):
    async def write(self):
        super().write()


class Database:
    def __init__(self, _name, _node):
        with closing(sqlite3.connect("db")) as database:
            database.execute("create table if not exists letters (letter)")
            self.found = "".join(row[0] for row in database.execute("select * from letters"))

    def write(self):
        with closing(sqlite3.connect("db", isolation_level=None)) as database:
            for letter in "abc":
                database.execute("insert into letters values (?)", letter)


def system_of(program, **arguments):
    events = {name: getattr(program, name) for name in ("write", "retry") if hasattr(program, name)}
    return ObjectSystem(["ann", "bob"], program, lambda *_: None, events=events, **arguments)


class StopsOnAFailedWrite(BaseState):
    def on_write_failed(self, step, event):
        return super().on_write_failed(step.store(), event)


files, coroutines, database = map(system_of, (Journal, AsyncJournal, Database))
spared = system_of(Journal, without=["crash_points", "disk_faults"])
pending = PendingJournal()
stopping = adapt(Options(async_storage=True), mixin=StopsOnAFailedWrite)


def is_never_torn(nodes):
    return not nodes["ann"].found.endswith("b")


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(text, system="files"):
        header = f"system: {__name__}:{system}\n" if system else "servers: 3\n"
        Path("a.scenario").write_text(f"scenario: a test\n{header}{text}\n")
        result = run_file("a.scenario")
        return result.errors[0].message if result.errors else result.instances[0]

    return run


def sweeps_of(result):
    return [note.partition(" (")[0] for note in result.failures[0].diagnostic.notes if note.startswith("sweep")]


@pytest.mark.parametrize("found", ["a", "ab", "abc"])
@pytest.mark.parametrize(
    "system",
    ["pending", "files", "coroutines", "database"],
)
def test_a_failure_names_its_crash_point(run, system, found):
    result = run(f'sweep crash ann\n  write ann\nrestart ann\nexpect ann.found != "{found}"', system)

    assert sweeps_of(result) == [f"sweep: ann crashes after write {len(found)}"]


@pytest.mark.parametrize(("point", "verdict"), [(1, "pass"), (2, "fail"), (3, "pass"), (4, "unknown")])
def test_at_selects_one_point(run, point, verdict):
    text = f'sweep crash ann at {point}\n  write ann\nrestart ann\nexpect ann.found != "ab"'

    assert run(text, "pending").verdict == verdict


def test_two_sweeps_try_every_pair_of_points(run):
    result = run("sweep crash ann\n  write ann\nrestart ann\n" * 2 + 'expect ann.found != "abcab"', "pending")

    assert sweeps_of(result) == ["sweep: ann crashes after write 3", "sweep: ann crashes after write 2"]


def test_a_sweep_without_a_write_is_not_exercised(run):
    result = run('sweep crash bob\n  write ann\nexpect ann.found == "x"', "pending")

    assert result.reason == "not exercised: line 3: the block shows no write at bob"


def test_a_known_bug_need_show_at_only_one_point(run):
    text = "known-bug: line 7; it is torn\nsweep crash ann\n  write ann\nrestart ann\nexpect ann.found != "

    assert [run(f'{text}"{found}"', "pending").verdict for found in ("ab", "x")] == ["known-bug", "fail"]


@pytest.mark.parametrize("system", ["pending", "files"])
def test_a_failed_write_stores_nothing(run, system):
    result = run('sweep fail ann\n  write ann\nrestart ann\nexpect ann.found != "ac"', system)

    assert sweeps_of(result) == ["sweep: write 2 of ann fails"]


@pytest.mark.parametrize(
    ("system", "text"),
    [
        ("files", "sweep crash ann at 2\n  write ann\nexpect count(early) == 1 and count(late) == 0"),
        ("files", "sweep fail ann\n  retry ann\nexpect ann.errors == 1"),
        ("coroutines", "sweep fail ann\n  write ann\nexpect mark crashed_in_write"),
        ("database", "sweep fail ann at 1\n  write ann\nexpect mark crashed_in_write"),
        ("stopping", "elect s1\ndisk s1 hold\nclient c1 write to s1\ndisk s1 fail\nexpect s1 is follower"),
        ("", "sweep crash s2\n  elect s1\nrestart s2\nexpect s2.term == 1"),
        ("", "sweep fail s2 at 1\n  elect s1\nexpect s2.term == 0"),
    ],
)
def test_the_fault_has_its_documented_effect(run, system, text):
    result = run(text, system)

    assert result.verdict == "pass", result.failure_texts()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("sweep crush ann\n  write ann", "unknown fault `crush`"),
        ("sweep crash ann", "`sweep` needs a block"),
        ("sweep crash ann\n  sweep fail bob\n    write ann", "this block cannot contain `sweep`"),
    ],
)
def test_a_malformed_sweep_is_an_error(run, text, message):
    assert run(text, "pending") == message


@pytest.mark.parametrize(("system", "code"), [("spared", 0), ("files", 1), ("pending", 1)])
def test_a_search_crashes_within_a_step_unless_disk_faults_are_left_out(run, system, code):
    names = ["--system", f"{__name__}:{system}", "--invariant", f"{__name__}:is_never_torn"]

    result = CliRunner().invoke(raftframe, ["check", *names, "--runs", "99", "--workers", "1", "--write", "b.scenario"])

    assert result.exit_code == code, result.output
    assert code == 0 or run_file("b.scenario").instances[0].cause.check == "is_never_torn"


@pytest.mark.parametrize("system", ["files", "pending"])
def test_a_search_continues_from_each_crash_point(run, system):
    search = 'explore\n  vary write, restart\n  limit depth 2\n  never ann.found == "ab"\n  on violation write "found/"'

    result = run(f"sweep crash ann\n  write ann\nrestart ann\n{search}", system)

    assert sweeps_of(result) == ["sweep: ann crashes after write 2"]
    assert run_file(next(Path("found").glob("*.scenario"))).exit_code == 1


def test_a_system_with_its_own_restart_gets_no_disk_faults():
    system = ObjectSystem(["ann"], Journal, events={"restart": Journal.write})

    assert "crash_points" in not_tried(system) and "tears" not in {kind.budget for kind in system.local_kinds}


def test_an_adapter_has_each_fault_that_it_does_not_leave_out():
    on = deployed_rafts.adapt(small_raft.Server)
    off = deployed_rafts.adapt(small_raft.Server, without=["crash_points", "disk_faults", "any_role"])
    budgets = {"tears", "failed_writes", "misdirected"}

    assert budgets <= {kind.budget for kind in on.local_kinds} - {kind.budget for kind in off.local_kinds}
