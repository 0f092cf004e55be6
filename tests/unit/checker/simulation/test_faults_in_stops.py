"""Random runs aim faults at the writes of a graceful stop, also if that takes several steps."""

from pathlib import Path

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.workloads import Service

PROGRAM = """
import os, signal, sys, time
def save(name):
    os.close(os.open(name, os.O_CREAT))
    os.sync()
def stop(*_):
    for _ in range(6):
        time.sleep(1)
    for name in {order!r}:
        save(name)
    sys.exit()
assert os.path.exists("data") or not os.path.exists("clean")
signal.signal(signal.SIGTERM, stop)
signal.pause()
"""


@pytest.mark.parametrize(("order", "verdict"), [(["clean", "data"], "fail"), (["data", "clean"], "pass")])
def test_random_runs_crash_a_node_between_the_writes_of_its_stop(tmp_path, monkeypatch, order, verdict):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    Path("main.py").write_text(PROGRAM.format(order=order))
    system = ObjectSystem(["a"], lambda _name, node: node.run_program("main.py"))

    report = check(Service(system), strategy=Unbounded(runs=40, workers=1))

    assert report.verdict == verdict
