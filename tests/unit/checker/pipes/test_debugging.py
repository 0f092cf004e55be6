"""`replay` shows what a program prints in each step, waits for its debugger, and reports its stack."""

from __future__ import annotations

import ctypes
import json
import os
import signal
import sys
import threading
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker.model.describing.tracebacks import details_of
from checker.model.system import Local
from checker.pipes import PipeSystem
from checker.pipes.program import ProgramTimeoutError, failure_text
from scenarios.commands.replay import command

TALKER = [sys.executable, "-S", str(Path(__file__).with_name("talker.py"))]
PTRACE_SEIZE = 0x4206


@pytest.fixture
def replay(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def replay(*lines, flags=("--json",), timeout_s=10):
        system = f"from checker import PipeSystem\nit = PipeSystem({TALKER!r}, timeout_s={timeout_s})"
        Path("talking.py").write_text(system)
        Path("a.scenario").write_text("\n".join(["scenario: talk", "system: talking.py:it", *lines]))
        return CliRunner().invoke(command, ["a.scenario", *flags], input="\n")

    return replay


def printed(result):
    return [step.get("printed") for step in json.loads(result.stdout)["trace"]["steps"]]


def test_each_step_shows_its_own_lines_once(replay):
    result = replay("count a", "count b", "count a")

    assert printed(result) == [["count at 0"], ["count at 0"], ["count at 1"]]


def test_a_step_that_ends_the_program_shows_its_last_words(replay):
    assert printed(replay("count a", "die a")) == [["count at 0"], ["die at 1", "out of luck"]]


def test_a_shown_step_has_no_time_limit_unless_it_hangs_anyway(replay):
    assert printed(replay("nap a", "hang a", timeout_s=0.25)) == [["nap at 0", "awake"], ["hang at 1"]]


def test_pdb_waits_for_a_debugger_before_the_step_that_fails(replay):
    result = replay("count a", "fail b", flags=["--pdb"])

    assert result.stderr.count("is about to take the step of b. Attach your debugger") == 1
    assert "b raised ProgramError: no such key (talker.py:1 in get) on fail" in result.stdout
    assert '    main.go:7 in main\n    talker.py:1 in get: """A program that logs' in result.stdout


@pytest.mark.skipif(sys.platform != "linux", reason="it attaches as Linux does")
@pytest.mark.parametrize("is_attached", [True, False])
def test_a_pause_is_no_hang_while_a_debugger_is_attached(is_attached, time_out_only):
    time_out_only("count")
    system = PipeSystem(TALKER, timeout_s=0.2)
    state, pid = system.initial("a"), system._connection.program().pid
    libc = ctypes.CDLL(None)
    if is_attached and libc.ptrace(PTRACE_SEIZE, pid, None, None) != 0:
        pytest.skip("this machine allows no debugger")
    os.kill(pid, signal.SIGSTOP)
    threading.Timer(0.7 * is_attached, os.kill, [pid, signal.SIGKILL if is_attached else 0]).start()

    with pytest.raises(Exception, match="the program") as caught:
        system.step("a", state, Local("count"))

    assert isinstance(caught.value, ProgramTimeoutError) != is_attached


@pytest.mark.parametrize("stack", ["Traceback (most recent call last):\n  boom", "a.go:1 in f\nand more"])
def test_a_stack_of_another_form_is_quoted(stack):
    assert failure_text("oh", stack) == "oh | " + " | ".join(line.strip() for line in stack.splitlines())


def test_a_long_stack_keeps_both_ends():
    calls = details_of(failure_text("oh", "\n".join(f"a.go:{line} in f" for line in range(1, 101))))

    assert (len(calls), calls[1], calls[16], calls[-1]) == (32, "  a.go:100 in f", "  70 more", "  a.go:1 in f")
