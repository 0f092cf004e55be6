"""Every command takes the steps of a user's node through a `Run`, or through the exhaustive search."""

import sys
from collections import Counter
from pathlib import Path

import pytest
from click.testing import CliRunner
from greenlet import getcurrent

from checker.model.system import Local
from checker.objects.steps.driver import NodeDriver
from examples import small_raft
from scenarios.cli import raftframe

EXECUTORS = {"Run", "StateSpace", "Tables"}
MEASUREMENTS_OF_A_TIMER = {"_first_campaign", "check_countdown"}
NODES = """
from checker import RaftAdapter
from examples import primary_backup, small_raft

raft = RaftAdapter(small_raft.cluster, server=small_raft.server)
looks_ahead = RaftAdapter(small_raft.cluster, server=small_raft.server)
service = primary_backup.fixed


def start(name, names, node):
    return small_raft.Server(name, names, node.send)
"""
RAFT = "elect s2\nclient c1 write to s2 => ok\nexpect not s1 takes commands\ncrash s2\neventually one leader\n"
LINES = {"raft": RAFT, "looks_ahead": RAFT, "service": "client c1 put k 1 to a => ok\ntick b\nrecovers\n"}


def callers():
    """Return the names of the classes and functions on the stack, also in the greenlets that have started this one."""
    names, frame, greenlet = [], sys._getframe(), getcurrent()
    while frame is not None:
        names += frame.f_code.co_qualname.split(".")
        frame = frame.f_back
        if frame is None and (greenlet := greenlet.parent) is not None:
            frame = greenlet.gr_frame
    return names


@pytest.fixture
def steps(monkeypatch):
    """Count the steps of nodes: as `allowed`, or else by their callers."""
    counts, handle = Counter(), NodeDriver.handle

    def counted(*arguments, **keywords):
        names = callers()
        counts["allowed" if (EXECUTORS | MEASUREMENTS_OF_A_TIMER) & {*names} else " < ".join(names[:60])] += 1
        return handle(*arguments, **keywords)

    monkeypatch.setattr(NodeDriver, "handle", counted)
    return counts


@pytest.mark.parametrize(
    "command",
    [
        *(f"run {system}.scenario --workers 1" for system in LINES),
        *(f"check {system}.scenario --runs 3 --workers 1" for system in ("raft", "service")),
        *(f"check --system one_executor.py:{system} --runs 3 --workers 1" for system in ("raft", "service")),
        "draft one_executor.py:start",
    ],
)
def test_a_command_takes_no_step_outside_a_run(command, steps, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("one_executor.py").write_text(NODES)
    for system, lines in LINES.items():
        Path(f"{system}.scenario").write_text(f"scenario: x\nsystem: one_executor.py:{system}\n\n{lines}")

    result = CliRunner().invoke(raftframe, command.split(), catch_exceptions=False)

    is_unknown = "--system one_executor.py:raft" in command  # Three runs do not finish the core, which a pass needs.
    assert result.exit_code == (3 if is_unknown else 0), result.output
    assert list(steps) == ["allowed"]


def test_a_direct_step_is_noticed(steps):
    system = small_raft.cluster(("s1", "s2", "s3"))

    system.step("s1", system.initial("s1"), Local("tick"))

    assert steps
    assert "allowed" not in steps
