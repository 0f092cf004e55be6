"""`raftframe run --workers` prints and writes what a run in one process does."""

import json
import os
import re
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from checker.model.determinism.second_process import SWITCH
from checker.objects.audit import fresh
from scenarios.commands.processes import workers
from scenarios.commands.processes.workers import run_in_workers, worker_count

ROOT = Path(__file__).parents[5]
SYSTEM = """
import enum, os, signal, time
from checker import EventKind, Step

PARENT = os.getpid()
Mark = enum.StrEnum("Mark", ["moved"])

class Counter:
    actors = ("a",)
    local_kinds = tuple(EventKind(name, name) for name in ("go", "fail", "die", "leave", "hang", "interrupt"))

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        print(event.kind, "in", state)
        match event.kind:
            case "fail":
                raise ValueError("no")
            case "die":
                os.kill(os.getpid(), signal.SIGKILL)
            case "leave":
                os._exit(0)
            case "interrupt":
                os.kill(PARENT, signal.SIGINT)
        while event.kind in ("hang", "interrupt"):
            time.sleep(0.01)
        return Step(state + 1, marks=(Mark.moved,))

system = Counter()
"""
PROGRAM = """
import json, sys
print('{"version": 2, "nodes": ["a"], "events": [{"name": "go"}, {"name": "fail"}]}', flush=True)
for line in sys.stdin:
    answers = [{"error": "no"} if "'fail'" in str(one) else {"state": {"x": 1}} for one in json.loads(line)]
    print(json.dumps(answers), flush=True)
"""
PIPE = "import sys, checker\nsystem = checker.PipeSystem([sys.executable, '-S', 'node.py'], timeout_s=300)"


def write_suite(*events, system=SYSTEM):
    Path("own.py").write_text(system)
    for number, event in enumerate(events):
        Path(f"{number}.scenario").write_text(f"scenario: a case\nsystem: own.py:system\n\ngo a\n{event} a\n")


def without_times(text):
    return re.sub(r'in [\d.]+ s|"seconds": [\d.]+', "", text)


def run_both_ways(call, *words):
    """Assert that 1 and 3 workers give the same exit code, output and files. Return those."""
    outcomes = []
    for count in "31":
        code, output, errors = call("run", *words, "--workers", count, "--reports", "out", "--html", "out/index.html")
        files = {path.name: without_times(path.read_text()) for path in Path("out").rglob("*.*")}
        shutil.rmtree("out", ignore_errors=True)
        outcomes.append((code, without_times(output), errors, files))
    assert outcomes[0] == outcomes[1]
    return outcomes[0]


def instances_in(output):
    return [instance for file in json.loads(output)["results"] for instance in file["instances"]]


@pytest.mark.parametrize("form", ["text", "json", "github", "sarif"])
def test_workers_change_no_report(call, form):
    write_suite("go", "fail", "go", "fail", "go")

    code, output, errors, files = run_both_ways(call, ".", "-v", "--format", form, "--write", "out")

    assert code == 1
    assert "go in 0" in output + errors
    assert {"1.html", "3_no_handler_error.scenario"} <= files.keys()


def test_workers_record_the_same_failures_of_a_program(call):
    write_suite("go", "fail", "go", "fail", system=PIPE)
    Path("node.py").write_text(PROGRAM)

    code, _, _, files = run_both_ways(call, ".", "--record-failures", "out/known.json")

    assert code == 0
    assert list(json.loads(files["known.json"])["failures"]) == ["1.scenario", "3.scenario"]


@pytest.mark.parametrize(
    "words",
    [
        ("--system", f"{ROOT}/examples/small_raft.py:careless", "--write", "out"),
        ("--system", f"{ROOT}/examples/threaded_raft.py:raft", "--json"),
    ],
    ids=["class", "threads"],
)
def test_workers_change_no_report_of_the_conformance_suite(call, words, monkeypatch):
    monkeypatch.delenv(SWITCH)
    names = ["elections/first_election", "elections/split_vote", "elections/missing_entry_loses"]

    code, output, _, _ = run_both_ways(call, *(f"portable/{name}" for name in names), "-v", *words)

    assert code in (0, 1)
    assert "split_vote" in output


@pytest.mark.parametrize("mode", ["threads", "udp"])
def test_workers_run_real_servers(call, mode):
    for name in "ab":
        Path(f"{name}.scenario").write_text("scenario: a case\nservers: 3\n\nelect s1\nexpect s1 is leader\n")

    assert call("run", "a.scenario", "--mode", mode)[0] == 0  # the workers inherit what this leaves behind
    assert "2 passed" in run_both_ways(call, ".", "--mode", mode)[1]


def test_a_dead_worker_loses_only_its_file(call):
    write_suite("die", "leave", "go", "go")

    code, output, _ = call("run", ".", "--workers", "2", "--json")

    killed, exited, *others = instances_in(output)
    assert (code, [other["verdict"] for other in others]) == (3, ["pass", "pass"])
    assert "died of signal 9" in killed["reason"]
    assert "exited with code 0" in exited["reason"]


def test_ctrl_c_keeps_the_results_so_far(call, monkeypatch):
    monkeypatch.setattr("scenarios.commands.processes.signals.CTRL_C_S", 600)  # no worker is killed for being slow
    write_suite("hang", "go", "interrupt", "go")

    code, output, _ = call("run", ".", "--workers", "2", "--json")

    *_, passed, interrupted = instances_in(output)
    assert (code, passed["id"], passed["verdict"]) == (130, "1.scenario", "pass")
    assert (interrupted["id"], interrupted["reason"]) == ("2.scenario", "interrupted in line 5")


def test_ctrl_c_while_the_files_load_prints_an_empty_report(call):
    write_suite("go", system=f"{SYSTEM}raise KeyboardInterrupt")

    code, output, _ = call("run", ".", "--json")

    assert (code, json.loads(output)["interrupted"], instances_in(output)) == (130, True, [])


def test_hanging_workers_end_with_a_killed_parent(call):
    write_suite("hang", "interrupt", system=SYSTEM.replace("SIGINT", "SIGKILL"))
    command = [sys.executable, "-c", "import raftframe_entry; raftframe_entry.main()", "run", ".", "--workers", "2"]

    done = subprocess.run(command, capture_output=True, check=False)  # it waits until no worker holds the pipes

    assert done.returncode == -9


def test_an_error_ends_the_run_after_the_earlier_files(call, monkeypatch):
    write_suite("go", "go", "hang")
    differences = {"1.scenario": "a difference"}
    monkeypatch.setattr("scenarios.runner.files.differs_when_repeated", lambda case, **_: differences.get(case.id))

    code, output, errors = call("run", ".", "--workers", "3", "--check-determinism", "-v")

    assert code == 2
    assert "PASS      0.scenario" in output
    assert "1.scenario runs differently the second time" in errors


def test_results_come_in_order_if_a_later_job_ends_first():
    reader, writer = os.pipe()
    jobs = [lambda: os.read(reader, 1), lambda: "second", lambda: os.write(writer, b"x")]

    with os.fdopen(reader), os.fdopen(writer, "w"):
        assert list(run_in_workers(lambda job: [job()], jobs, 2, pytest.fail)) == [b"x", "second", 1]


def test_an_internal_error_keeps_its_traceback():
    with pytest.raises(RuntimeError, match=r"(?s)test_workers.py.*ZeroDivisionError"):
        list(run_in_workers(lambda job: [1 / job], [1, 0], 2, pytest.fail))


def test_workers_replay_steps_in_the_fresh_process_of_their_parent(monkeypatch):
    monkeypatch.delenv(SWITCH)
    state = ["fresh"]
    process = fresh.start(lambda job: (job, *state))
    state[0] = "used"

    answers = [*run_in_workers(lambda job: [process.ask(job)], range(4), 2, pytest.fail), process.ask(4)]
    process.end()

    assert answers == [(job, "fresh") for job in range(5)]


@pytest.fixture
def eight_cores(monkeypatch):
    monkeypatch.setattr(workers, "usable_cores", lambda: 8)
    monkeypatch.setattr(threading, "active_count", lambda: 1)


@pytest.mark.parametrize(("files", "requested", "count"), [(31, None, 1), (32, None, 2), (600, None, 8), (3, 9, 3)])
def test_only_a_large_suite_gets_workers_by_default(eight_cores, monkeypatch, files, requested, count):
    monkeypatch.setattr(workers, "_is_traced", lambda: False)

    assert worker_count(files, requested) == count


@pytest.mark.parametrize(("module", "name"), [(sys, "gettrace"), (sys, "getprofile"), (threading, "active_count")])
def test_a_debugger_coverage_or_a_thread_keeps_the_run_in_one_process(eight_cores, monkeypatch, module, name):
    monkeypatch.setattr(module, name, lambda: 2)

    assert worker_count(600, None) == 1
