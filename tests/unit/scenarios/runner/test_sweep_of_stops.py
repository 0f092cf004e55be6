"""A sweep over the writes of a graceful stop, and of the start that follows it."""

import atexit
import signal
import sys
from pathlib import Path

import pytest

from checker import ObjectSystem
from scenarios.runner import run_file, sweep_points


class Store:
    """Shows the files of its start and of its stop that the last process has left."""

    def __init__(self):
        self.found = " ".join(name for name in ("one", "two", "start") if Path(name).exists())
        if self.found == "one two":
            Path("start").touch()
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        atexit.register(Path("two").touch)
        atexit.register(Path("one").touch)

    def work(self):
        Path("work").touch()


system = ObjectSystem(["a"], lambda *_: Store(), events={"work": Store.work})


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    take = sweep_points.SweepPoints.take

    def take_few(points, *given):
        point = take(points, *given)
        assert point < 20, "the sweep never ends"
        return point

    def run(lines, name="system"):
        Path("a.scenario").write_text(f"scenario: a test\nformat: 3\nsystem: {__name__}:{name}\n{lines}\n")
        result = run_file("a.scenario")
        assert not result.errors, result.errors
        return result.instances[0]

    monkeypatch.setattr(sweep_points.SweepPoints, "take", take_few)
    return run


@pytest.mark.parametrize("fault", ["crash", "power_failure", "fail"])
def test_a_sweep_ends_after_the_last_write_of_a_stop(run, fault):
    result = run(f"sweep {fault} a\n  sigterm a\n  elapse for 1s")

    assert not result.failures and not result.warnings


def test_a_sweep_reaches_the_start_after_a_stop(run):
    assert run("sweep crash a at 3\n  sigterm a\nexpect a is crashed").verdict.value == "pass"


def test_a_sweep_warns_of_steps_after_a_stop(run):
    (warning,) = run("sweep crash a\n  sigterm a\n  work a").warnings

    assert "the graceful stop of a has disarmed the sweep" in str(warning)


@pytest.mark.parametrize("between", ["", "elapse for 1s\nexpect a is crashed"])
def test_the_restart_after_a_sweep_is_the_first_start_since_the_crash(run, between):
    lines = f'sweep crash a at 2\n  sigterm a\n{between}\nrestart a\nexpect a.found == "one two"'

    assert run(f'{lines}\nrestart a\nexpect a.found == "one two start"').verdict.value == "pass"


def test_the_events_of_such_a_run_have_no_second_crash(run):
    result = run('sweep crash a at 2\n  sigterm a\nrestart a\nexpect a.found == ""')

    assert [event.verb for event in result.replayable_events] == ["event", "event"]


class Greeter(Store):
    def __init__(self, node):
        self.node, self.is_welcome = node, False
        node.send("b", "hello")

    def on_message(self, sender, message):
        self.is_welcome |= message == "welcome"
        if message == "hello":
            self.node.send(sender, "welcome")


greeters = ObjectSystem(["a", "b"], lambda _, node: Greeter(node), Greeter.on_message, events={"work": Store.work})


@pytest.mark.parametrize("between", ["", "settle"])
def test_a_node_gets_the_answer_to_the_messages_of_its_start(run, between):
    lines = f"settle\nsweep crash a\n  work a\n{between}\nrestart a\nsettle\nexpect a.is_welcome == true"

    assert not run(lines, "greeters").failures


LATE_HANDLER = """
import signal, sys
from checker import ObjectSystem

class Worker:
    def __init__(self, name, node):
        if name == "a":
            node.send("b", "hello")

    def on_message(self, sender, message):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())

system = ObjectSystem(["a", "b"], Worker, Worker.on_message)
"""


def test_a_line_sends_sigterm_to_a_handler_that_the_first_messages_have_set(call):
    Path("late_handler.py").write_text(LATE_HANDLER)
    Path("a.scenario").write_text("scenario: a stop\nformat: 3\n\nsettle\nsigterm b\n")

    assert call("run", "a.scenario", "--system", "late_handler.py:system")[0] == 0
