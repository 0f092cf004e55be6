"""A program ends in a node as it does in a process of its own: by itself, or after a real SIGTERM."""

import subprocess
import sys
import time
from pathlib import Path

import pytest

from checker import ObjectSystem
from checker.model.describing.logged_errors import LOGGED_ERRORS
from checker.runs.run import Run

from .world.comparing import cases_in, only_linux

pytestmark = only_linux

START = """
import asyncio, atexit, contextvars, os, queue, signal, socket, sys, threading, time, traceback
from concurrent.futures import ThreadPoolExecutor
from signal import SIGTERM
if os.path.exists("log"):
    earlier = open("log").read()
    threading.Event().wait()
def note(*texts): os.write(log, (" ".join(map(str, texts)) + "; ").encode())
def on(act): signal.signal(SIGTERM, lambda *_: (note("handler"), act()))
def ready(): os.write(1, b"ready")
def start(work, **named): threading.Thread(target=work, **named).start()
log, earlier, done = os.open("log", os.O_WRONLY | os.O_CREAT), None, threading.Event()
atexit.register(note, "atexit")
"""


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def real_log(has_signal):
    with subprocess.Popen([sys.executable, "-S", "main.py"], stdout=subprocess.PIPE) as process:
        try:
            if has_signal:
                process.stdout.read(1)
                while Path(f"/proc/{process.pid}/stat").read_text().rpartition(") ")[2][0] in "RD":
                    time.sleep(0.005)
                process.terminate()
            process.wait(60)
        finally:
            process.kill()
    return Path("log").read_text()


def simulated_log(has_signal):
    system = ObjectSystem(["a"], lambda _name, node: node.run_program("main.py", on_exit=print))
    run = Run.of(system, network="tcp")
    try:
        assert not has_signal or run.fire(0, "sigterm")
        run.settle(50, work=lambda: run.fire(0, "loop_turn") or run.fire(0, "timer"))
        if run.states[0].earlier is None:
            assert not has_signal and system._has_exited(run.states[0]) and run.fire(0, "restart")
        return run.states[0].earlier
    finally:
        run.nodes.close()


@pytest.mark.parametrize("text", [*cases_in("exits.txt")])
def test_a_program_leaves_the_log_that_it_leaves_in_python(text):
    Path("main.py").write_text(START + text)

    with LOGGED_ERRORS.ignored_if("1 / 0" in text):  # the exception of an exit function is a violation
        found = simulated_log("ready()" in text)

    assert found == real_log("ready()" in text)
