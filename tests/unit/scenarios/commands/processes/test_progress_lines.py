"""Without a terminal, a command says every ten seconds what it is doing."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from checker.model.support.activity import ACTIVITY
from scenarios.commands.processes import progress_lines
from scenarios.commands.processes.progress_lines import SWITCH, print_lines

ROOT = Path(__file__).parents[5]
# Ten seconds pass whenever the activity changes, and at no other time.
FAKE_CLOCK = """
import queue, types
import raftframe_entry
from checker.model.support.activity import ACTIVITY, Activity
from scenarios.commands.processes import progress_lines

ticks, sleeps, threads = queue.SimpleQueue(), queue.SimpleQueue(), []
start, task = progress_lines._thread.start_new_thread, Activity.task

def start_and_wait(*arguments):
    threads.append(start(*arguments))
    sleeps.get()

def tick():
    if threads:
        ticks.put(None)
        sleeps.get()

class TickingActivity(Activity):
    def __setattr__(self, name, value):
        super().__setattr__(name, value)
        tick()

    @progress_lines.contextmanager
    def task(self, text):
        with task(self, text):
            tick()
            yield

ACTIVITY.__class__ = TickingActivity
progress_lines._thread = types.SimpleNamespace(start_new_thread=start_and_wait)
progress_lines.time = types.SimpleNamespace(monotonic=lambda: 0, sleep=lambda _: (sleeps.put(None), ticks.get()))
raftframe_entry.main()
"""


def run(*words, folder=ROOT, switch=""):
    command = [sys.executable, "-c", FAKE_CLOCK, *words]
    return subprocess.run(command, cwd=folder, env=os.environ | {SWITCH: switch}, capture_output=True, text=True)


def test_a_line_follows_each_ten_seconds(capfd, monkeypatch):
    monkeypatch.setattr(ACTIVITY, "status", "searching")
    slept = []

    with ACTIVITY.task("shrinking"):
        print_lines(lambda: sum(slept) > 25, lambda: 100 + sum(slept), slept.append)

    assert capfd.readouterr() == ("", "progress after 10 s: shrinking\nprogress after 20 s: shrinking\n")
    assert ACTIVITY.text == "searching"


@pytest.mark.parametrize(
    ("command", "is_terminal", "switch", "threads"),
    [("check", False, "", 1), ("check", True, "", 0), ("check", False, "off", 0), ("lsp", False, "", 0)],
)
def test_only_a_batch_command_without_a_terminal_prints(command, is_terminal, switch, threads, monkeypatch):
    started = []
    monkeypatch.setenv(SWITCH, switch)
    monkeypatch.setattr(os, "isatty", lambda _descriptor: is_terminal)
    monkeypatch.setattr(progress_lines._thread, "start_new_thread", lambda _function, given: started.append(given[0]))

    with progress_lines.progress_lines(command):
        assert [is_over() for is_over in started] == [False] * threads

    assert all(is_over() for is_over in started)


def test_check_names_each_stage_and_keeps_its_json_clean():
    done = run("check", "--system", "examples/small_raft.py:careless", "--runs", "400", "--workers", "1", "--json")

    assert json.loads(done.stdout)["verdict"] == "fail"
    for stage in ("validating the adapter, check 1 of", "searching", "shrinking a failing run", "writing the report"):
        assert f"progress after 0 s: {stage}" in done.stderr


def test_draft_prints_progress(tmp_path):
    (tmp_path / "adapter.py").write_text("def start(name, names, node):\n    return object()\n")

    assert "progress after 0 s: drafting the adapter\n" in run("draft", "adapter.py:start", folder=tmp_path).stderr


def test_run_counts_its_files_unless_the_lines_are_off(tmp_path):
    (tmp_path / "a.scenario").write_text("scenario: a\nservers: 3\n\nelect s1\n")

    shown, silent = (run("run", "a.scenario", folder=tmp_path, switch=switch) for switch in ("", "off"))

    assert "progress after 0 s: running scenarios, 1 of 1 files done\n" in shown.stderr
    assert "progress" not in shown.stdout + silent.stderr
