"""After Ctrl-C, a command prints what it has done so far. `test_lifetimes.py` sends real signals."""

from __future__ import annotations

import json
import pkgutil
import signal
import subprocess
import sys
from contextlib import suppress

import pytest

from checker import ObjectSystem
from scenarios.commands.processes.signals import ended_by_ctrl_c, sigterm_as_ctrl_c
from tests.unit.checker.raft.validation.etcd_traces import trace

PASSING = "scenario: one\nservers:   3\n\nelect s1\nexpect s1 is leader\n"


@pytest.fixture
def press(monkeypatch, tmp_path):
    """Return a function that lets Ctrl-C come when the function *name* is called after *calls* earlier calls."""
    monkeypatch.chdir(tmp_path)
    for name in "abc":
        (tmp_path / f"{name}.scenario").write_text(PASSING)

    def press(name, calls):
        original, made = pkgutil.resolve_name(name), []

        def pressed(*given, **named):
            made.append(name)
            if len(made) > calls:
                raise KeyboardInterrupt
            return original(*given, **named)

        monkeypatch.setattr(name, pressed)

    return press


def test_run_does_not_pass_if_ctrl_c_comes_between_two_instances(press, call):
    press("scenarios.runner.files.execute_instance", 2)

    code, output, _ = call("run", ".", "--json")

    assert (code, json.loads(output)["passed"], json.loads(output)["interrupted"]) == (130, 2, True)


def test_fmt_names_the_files_that_it_has_changed(press, call):
    press("scenarios.language.formatter.format_text", 1)

    assert call("fmt", ".")[:2] == (130, "changed a.scenario\n")


def test_lint_counts_the_files_that_it_has_read(press, call):
    press("scenarios.runner.setting_up.header_errors", 2)

    assert call("lint", ".")[:2] == (130, "2 files, 0 errors, 0 warnings\n")


def test_validate_says_how_far_it_has_come(press, call, tmp_path):
    (tmp_path / "log.ndjson").write_text("".join(json.dumps({"event": line}) + "\n" for line in trace(second=False)))
    press("checker.raft.validation.etcd._Trace.repeat", 7)

    code, output, _ = call("validate", "log.ndjson")

    assert (code, output) == (130, "unknown: interrupted; no deviation in the first 7 events\n")


@pytest.mark.parametrize(
    ("name", "said"),
    [("judge", "unknown: interrupted before a verdict"), ("FailedHistory.explain", "not linearizable, but interr")],
)
def test_linearize_keeps_a_verdict_that_it_has(name, said, press, call, tmp_path):
    (tmp_path / "calls.edn").write_text(
        "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n"
        "{:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value 2}\n"
    )
    press(f"checker.linearizability.judge.{name}", 0)

    code, output, _ = call("linearize", "calls.edn")

    assert code == 130
    assert output.startswith(said)


def test_sigterm_in_the_step_of_a_node_is_no_finding(capfd):
    system = ObjectSystem(["it"], lambda _name, _node: [], events={"go": list.clear})
    with sigterm_as_ctrl_c(), ended_by_ctrl_c() as is_pressed:
        handler = signal.getsignal(signal.SIGTERM)
        try:
            system.read(system.initial("it"), lambda _: handler(signal.SIGTERM, None))
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)

    assert is_pressed()
    assert capfd.readouterr().err


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_node_cannot_catch_the_interrupt(number):
    def swallow(_):
        with suppress(BaseException):  # as a thread pool does
            handler(number, None)

    system = ObjectSystem(["it"], lambda _name, _node: [], events={"go": list.clear})
    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores it
    try:
        with pytest.raises(KeyboardInterrupt), sigterm_as_ctrl_c():
            handler = signal.getsignal(number)  # inside a node, that function is simulated
            system.read(system.initial("it"), swallow)
    finally:
        signal.signal(signal.SIGINT, before)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


STUBBORN = """
import contextlib, os, signal, time
from scenarios.commands.processes import signals, workers

def job(_):
    with contextlib.suppress(KeyboardInterrupt):
        os.kill(parent, signal.SIGTERM)
        time.sleep(600)
    time.sleep(600)

signals.GRACE_S, signals.ECHO_S, parent = 0.1, 0.01, os.getpid()
with signals.sigterm_as_ctrl_c():
"""


@pytest.mark.parametrize("line", ["job(0)", "[*workers.run_in_workers(job, [0], 1, lambda *_: 0)]"])
def test_sigterm_ends_a_command_that_does_not_stop_in_order(line):
    ended = subprocess.run([sys.executable, "-c", f"{STUBBORN}    {line}"], capture_output=True, timeout=120)

    assert ended.returncode in (-signal.SIGTERM, -signal.SIGINT)


def test_an_interrupted_scenario_is_not_replayed_for_its_page(press, call, tmp_path):
    (tmp_path / "a.scenario").write_text(f"system: examples.small_raft:raft\n{PASSING}exchange\n")
    press("checker.raft.operations.control.RaftControl.beat", 0)

    code, _, _ = call("run", "a.scenario")

    assert code == 130
    assert "self.votes" not in (tmp_path / "reports/a.html").read_text()


LATE_SIGNAL = """\
import contextlib, signal
from checker.engine import garbage
from scenarios import cli

@contextlib.contextmanager
def collects_for_long():
    garbage.relaxed_gc = original
    yield
    signal.raise_signal(signal.SIGINT)

signal.signal(signal.SIGINT, signal.default_int_handler)
original, garbage.relaxed_gc = garbage.relaxed_gc, collects_for_long
cli.main(owns_process=True)
"""


@pytest.mark.parametrize("command", ["check --bound timeouts=1", "run a.scenario", "replay a.scenario"])
def test_ctrl_c_after_the_report_keeps_the_exit_code(command, tmp_path):
    (tmp_path / "a.scenario").write_text(PASSING)

    words = [sys.executable, "-c", LATE_SIGNAL, *command.split()]
    ended = subprocess.run(words, cwd=tmp_path, capture_output=True, timeout=120)

    assert ended.returncode == 0, ended
