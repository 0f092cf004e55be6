"""`check` saves a failing run before it shrinks it, and takes the file back if the failure was false."""

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker import Bounds, EventKind, Invariant, Limits, Step, Unbounded, check
from checker.errors import CannotCheckError, ForcedStop, UsageError
from checker.model.late_threads import GRANTS_VARIABLE, REQUESTS, grants
from checker.simulation.sampler import Sampler
from checker.traces.replay import replay_in_space
from tests.unit.scenarios.commands.check.round_trips import adapted, in_folder, relay

SYSTEM = """
import os, signal, time
from checker import EventKind, Step
from checker.search import confirm
from checker.simulation import sampler, shrink

if os.environ.get("STUCK"):  # Each worker imports this file.
    shrink.Shrinker.finding = lambda *_: time.sleep(600)
if os.environ.get("ONLY_WORKER") == str(os.getppid()):
    sampler.Sampler.sample = lambda *_: time.sleep(0.05)
if os.environ.get("CTRL_C"):
    confirm.replay_in_space = lambda *_, **__: os.kill(os.getpid(), signal.SIGINT) or time.sleep(600)

class Counters:
    actors, local_kinds = ("a", "b"), (EventKind("add", "add"), EventKind("wait", "wait"))
    def initial(self, actor):
        return 0
    def step(self, actor, count, event):
        return Step(count + (event.kind == "add"))

class Tuned(Counters):
    def __init__(self, strides=(0, 1)):
        self.settings = {"stride": strides}
    def with_settings(self, values):
        return Tuned((values["stride"],))
    def step(self, actor, count, event):
        return Step(count + self.settings["stride"][0] * (event.kind == "add"))

def is_low(counts):
    return counts["a"] < 6 or "IS_MENDED" in os.environ
"""
CHECK = ("check", "--system", "own.py:Counters", "--invariant", "own.py:is_low")
RAFTFRAME = Path(sys.executable).with_name("raftframe")


@pytest.fixture(autouse=True)
def _system(tmp_path):
    (tmp_path / "own.py").write_text(SYSTEM)


def stop_while_shrinking(folder, number, *flags, check=CHECK, **variables):
    """Send the signal *number* once a line names the file. Return that line, the exit code and the output."""
    options = {"cwd": folder, "env": os.environ | {"STUCK": "yes", **variables}, "text": True}
    command = [RAFTFRAME, *check, "--limit", "time=600", *flags]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options) as process:
        line = next(line for line in process.stderr if ".scenario" in line or "shrinking the run" in line)
        process.send_signal(number)
        output, _ = process.communicate(timeout=300)
    return line, process.returncode, output


@pytest.mark.parametrize(
    ("flags", "file"),
    [
        ((), "reports/is_low.scenario"),
        (("--write", "a.scenario"), "a.scenario"),
        (("--keep-going",), "reports/is_low_return_counts_a_6_or_is_mended_in_os_environ.scenario"),
    ],
)
def test_a_kill_leaves_a_file_that_fails(flags, file, call, tmp_path):
    line, code, _ = stop_while_shrinking(tmp_path, signal.SIGKILL, "--workers", "1", *flags)

    assert code == -signal.SIGKILL
    assert "is_low" in line
    assert file in line
    assert call("run", file)[0] == 1


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
def test_a_draft_names_the_settings_of_its_run(number, call, tmp_path):
    check = "check", "--system", "own.py:Tuned", "--invariant", "own.py:is_low"

    stop_while_shrinking(tmp_path, number, "--workers", "1", check=check)

    assert "settings: stride=1" in Path("reports/is_low.scenario").read_text()
    assert call("run", "reports/is_low.scenario")[0] == 1


def test_a_worker_sends_its_draft_while_it_shrinks(call, tmp_path):
    line, _, _ = stop_while_shrinking(tmp_path, signal.SIGKILL, "--workers", "2", ONLY_WORKER=str(os.getpid()))

    assert "reports/is_low.scenario" in line
    assert call("run", "reports/is_low.scenario")[0] == 1


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupt_reports_the_draft(number, call, tmp_path):
    _, code, output = stop_while_shrinking(tmp_path, number, "--workers", "1")

    assert code == 1
    assert output.startswith("is_low violated after step") and "<- violation" in output
    assert "\nfail: found is_low, but stopped before its run was confirmed" in output
    assert "raftframe replay reports/is_low.scenario" in output
    assert call("run", "reports/is_low.scenario")[0] == 1


def test_the_draft_changes_nothing_in_the_final_result(call, monkeypatch):
    def result():
        code, output, _ = call(*CHECK, "--runs", "50", "--write", "a.scenario", "--json")
        return code, json.loads(output)["violations"], Path("a.scenario").read_text()

    with_draft = result()
    monkeypatch.setattr("scenarios.commands.check.progress.PartialResults.on_draft", None)

    assert result() == with_draft
    assert with_draft[1][0]["steps"] == 6


def test_a_later_error_leaves_the_saved_run(call, monkeypatch):
    def refuse(*_):
        assert "expect is_low" in Path("a.scenario").read_text()
        raise UsageError("the system is invalid")

    monkeypatch.setattr("checker.explore.with_scope", refuse)

    code, _, errors = call(*CHECK, "--runs", "50", "--write", "a.scenario")

    assert code == 2
    assert "kept: a.scenario" in errors
    assert call("run", "a.scenario")[0] == 1


def restart_in_confirmation(monkeypatch, then):
    """Let the first confirmation request a restart, as a step that differs does, and call *then*."""

    def request(*given, **named):
        if "own:library" in grants():
            return replay_in_space(*given, **named)
        REQUESTS.add("own:library")
        then()
        raise CannotCheckError("state has escaped")

    monkeypatch.setenv(GRANTS_VARIABLE, "")
    monkeypatch.setattr("checker.search.confirm.replay_in_space", request)


@pytest.mark.parametrize("flags", [(), ("--json",)])
@pytest.mark.parametrize("second_search", ["runs out of time", "finds nothing", "finds it"])
def test_a_finding_outlasts_a_restart(second_search, flags, call, monkeypatch):
    def stop(*_, **__):
        raise ForcedStop

    def change_search():
        if second_search == "runs out of time":
            monkeypatch.setattr("scenarios.commands.check.searching.check", stop)
        elif second_search == "finds nothing":
            monkeypatch.setattr("checker.simulation.triage.Triage.add", lambda *_: None)

    restart_in_confirmation(monkeypatch, change_search)

    code, output, errors = call(*CHECK, "--runs", "50", "--workers", "1", *flags)

    assert (code, "is_low" in output, "withdrawn" in errors) == (1, True, False)
    assert flags or call("run", "reports/is_low.scenario")[0] == 1
    assert second_search == "runs out of time" or not [*Path().glob("reports/*earlier*")]  # a forced stop deletes none


THREE_BUGS = """
from checker import EventKind, Step

class Errors:
    actors, local_kinds = ("a",), tuple(EventKind(kind, kind) for kind in ("look", "share", "add"))
    def initial(self, actor):
        return 0
    def step(self, actor, count, event):
        return {}[0] if event.kind == "look" else 1 / 0 if event.kind == "share" else Step(count + 1)

def is_even(counts):
    return counts["a"] % 2 == 0
"""


@pytest.mark.parametrize(
    ("flags", "files"),
    [((), "reports/*.scenario"), (("--write", "a.scenario"), "a*.scenario"), (("--keep-going",), "reports/*.scenario")],
)
@pytest.mark.parametrize("later", ["ZeroDivisionError", "is_even"])
def test_a_finding_keeps_a_file_if_the_search_after_a_restart_reports_another_one(
    later, flags, files, call, monkeypatch
):
    def search_only(kind):
        def search(**named):
            return check(
                **named | {"bounds": Bounds({other: 0 for other in ("look", "share", "add") if other != kind})}
            )

        monkeypatch.setattr("scenarios.commands.check.searching.check", search)

    Path("errors.py").write_text(THREE_BUGS)
    search_only("look")
    restart_in_confirmation(monkeypatch, lambda: search_only("add" if later == "is_even" else "share"))

    system = "--system", "errors.py:Errors", "--invariant", "errors.py:is_even"
    code, output, errors = call("check", *system, "--runs", "50", "--workers", "1", *flags)

    replays = {str(path): call("run", str(path))[1] for path in Path().glob(files)}
    first = [path for path, text in replays.items() if "KeyError" in text]
    assert (code, "KeyError" in output, later in output, "withdrawn" in errors) == (1, True, True, False)
    assert (len(replays), len(first), any(later in text for text in replays.values())) == (2, 1, True)
    assert f"kept: {first[0]}" in errors or first[0] in output


@pytest.mark.parametrize("before", [None, "my notes\n"])
def test_a_failure_that_a_restart_removes_is_withdrawn(before, call, monkeypatch):
    restart_in_confirmation(monkeypatch, lambda: monkeypatch.setenv("IS_MENDED", "yes"))
    if before:
        Path("a.scenario").write_text(before)

    code, _, errors = call(*CHECK, "--runs", "50", "--workers", "1", "--write", "a.scenario")

    assert (code, "withdrawn: a.scenario" in errors) == (0, True)
    assert (Path("a.scenario").read_text() if Path("a.scenario").exists() else None) == before


@pytest.mark.parametrize("search", [("--runs", "50"), ("--bound", "add=6")])
def test_an_interrupted_replay_for_the_file_leaves_the_draft(search, call, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr("scenarios.runner.dialect.Dialect.new_cluster", interrupt)
        code, output, _ = call(*CHECK, *search, "--write", "a.scenario", "--json")

    assert (code, json.loads(output)["files"]) == (1, {"scenario": "a.scenario"})
    assert Path("a.scenario").read_text().count("try add a") == 6
    assert call("run", "a.scenario")[0] == 1


@pytest.mark.parametrize(
    ("flags", "file"),
    [(("--runs", "50"), "reports/is_low.scenario"), (("--bound", "add=6", "--write", "a.scenario"), "a.scenario")],
)
def test_a_file_that_fails_its_test_leaves_the_draft_and_a_warning(flags, file, call, monkeypatch):
    def execute_instance(*_):
        return SimpleNamespace(failures=(), verdict="pass"), None

    with monkeypatch.context() as patch:
        patch.setattr("scenarios.runner.counterexamples.counterexample.execute_instance", execute_instance)
        code, output, errors = call(*CHECK, *flags)

    assert (code, f"raftframe replay {file}" in output) == (1, True)
    assert f"{file} has the steps of the run, but may not show its failure: the written scenario should" in errors
    assert "withdrawn" not in errors
    assert call("run", file)[0] == 1


def interrupt_confirmation(call, monkeypatch, *words):
    def interrupt(*_, **__):
        raise ForcedStop

    with monkeypatch.context() as patch:
        patch.setattr("checker.search.confirm.replay_in_space", interrupt)
        return call(*words)


TWO_KINDS = {"routes": {"go": [("a", "ping"), ("a", "pong")]}, "is_numbered": True}


@pytest.mark.parametrize(
    "case",
    [
        relay("plain", "unordered", "invariant", ("restart", "many"), search="exhaustive", **TWO_KINDS),
        relay("asyncio", "tcp", "exception", ("disconnect", "any"), search="exhaustive"),
        relay("class", "fifo", "invariant", ("twice",), search="exhaustive", workload="counter"),
        adapted("votes twice", "unordered", 0, True)._replace(flags=("--system=program.py:raft", "--bound=timeouts=2")),
    ],
    ids=["plain", "asyncio", "service", "raft"],
)
def test_an_exhaustive_search_that_is_stopped_in_its_confirmation_leaves_a_draft(case, call, monkeypatch, tmp_path):
    with in_folder(tmp_path / "buggy", case.buggy):
        code, output, _ = interrupt_confirmation(call, monkeypatch, "check", *case.flags, "--write=found.scenario")
        replayed, steps, _ = call("replay", "found.scenario")
    with in_folder(tmp_path / "fixed", case.fixed, like=tmp_path / "buggy"):
        assert call("run", "found.scenario")[0] == 0

    assert (code, replayed, "had no effect" in steps, "diverges" in steps) == (1, 1, False, False)
    assert " -> " in output.partition("<- violation")[0]
    assert "but stopped before its run was confirmed" in output and "raftframe replay found.scenario" in output


def test_a_real_interrupt_in_the_confirmation_of_an_exhaustive_search_leaves_a_draft(call, tmp_path):
    check = *CHECK, "--bound", "add=6", "--bound", "wait=1"
    options = {"cwd": tmp_path, "env": os.environ | {"CTRL_C": "yes"}, "text": True, "capture_output": True}

    done = subprocess.run([RAFTFRAME, *check], check=False, timeout=300, **options)

    assert (done.returncode, "raftframe replay reports/is_low.scenario" in done.stdout) == (1, True)
    assert call("run", "reports/is_low.scenario")[0] == 1


@pytest.fixture
def only_slices(monkeypatch):
    """Leave the violation to an exhaustive search beside the random runs."""
    monkeypatch.setattr(Sampler, "sample", lambda *_: None)
    monkeypatch.setattr(Sampler, "has_more_to_see", False)


@pytest.mark.usefixtures("only_slices")
def test_a_slice_that_is_stopped_in_its_confirmation_leaves_a_draft(call, monkeypatch):
    Path("own.py").write_text(SYSTEM.replace('EventKind("wait", "wait")', ""))

    def interrupt(*_, **__):
        signal.raise_signal(signal.SIGINT)
        raise ForcedStop

    with monkeypatch.context() as patch:
        patch.setattr("checker.search.confirm.replay_in_space", interrupt)
        patch.setattr("checker.explore.without_bounds", lambda *_, **__: Bounds({"add": 6}))
        code, output, _ = call(*CHECK, "--workers", "1")

    assert (code, "raftframe replay reports/is_low.scenario" in output) == (1, True)
    assert call("run", "reports/is_low.scenario")[0] == 1


class SlowInReplays:
    actors, local_kinds, pause_s = ("a",), (EventKind("add", "add"),), 0

    def initial(self, _actor):
        return 0

    def step(self, _actor, count, _event):
        time.sleep(SlowInReplays.pause_s)
        return Step(count + 1)


@pytest.mark.usefixtures("only_slices")
def test_the_time_limit_does_not_end_the_confirmation_of_a_slice(monkeypatch):
    def replay_late(*given, **named):
        monkeypatch.setattr(SlowInReplays, "pause_s", 0.2)
        return replay_in_space(*given, **named)

    monkeypatch.setattr("checker.search.confirm.replay_in_space", replay_late)

    report = check(
        SlowInReplays(),
        properties=[Invariant("is_low", lambda counts: "too high" if counts["a"] > 1 else None)],
        bounds=Bounds({"add": 2, "duplicates": 0}),
        strategy=Unbounded(),
        limits=Limits(time_s=600),
        clock=lambda: time.monotonic() + 10_000 * SlowInReplays.pause_s,
    )

    assert [found.property for found in report.violations] == ["is_low"]


@pytest.mark.parametrize("flags", [(), ("--keep-going",), ("--fairness", "add=weak")])
def test_a_liveness_failure_that_is_stopped_in_its_confirmation_leaves_a_draft(flags, call, monkeypatch):
    def interrupt(*_, **__):
        raise ForcedStop

    Path("own.py").write_text(f"{SYSTEM}\ndef is_high(counts):\n    return counts['a'] > 2\n")
    words = "--system=own.py:Counters", "--eventually=own.py:is_high", "--bound=add=2", "--write=a.scenario"
    with monkeypatch.context() as patch:
        patch.setattr("checker.search.liveness.replay_in_space", interrupt)
        code, output, _ = call("check", *words, *flags)

    assert (code, "raftframe replay a.scenario" in output) == (1, True)
    assert call("run", "a.scenario")[0] == 1


@pytest.mark.parametrize("limit", [3, 25])
def test_a_run_whose_shrunk_form_is_not_confirmed_may_have_needless_steps(limit, call, monkeypatch):
    Path("own.py").write_text(SYSTEM.replace("< 6", f"< {limit}"))
    monkeypatch.setattr("checker.simulation.shrink.Shrinker._confirm", lambda _: None)

    code, output, _ = call(*CHECK, "--runs", "200", "--workers", "1")

    assert (code, "limit of attempts" in output) == (1, False)
    assert "no shorter run was confirmed, so some steps may be needless; check FILE --shrink-time N" in output
    assert call("run", "reports/is_low.scenario")[0] == 1


def test_a_known_failure_gets_no_draft(call):
    call(*CHECK, "--runs", "20", "--record-failures", "known.json", "--json")

    code, _, errors = call(*CHECK, "--runs", "20", "--known-failures", "known.json")

    assert (code, errors) == (0, "")
    assert not Path("reports").exists()
