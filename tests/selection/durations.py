"""Reads and records `durations.json`, which has the CPU seconds of each test, by its file."""

import json
import os
import time
from contextlib import suppress
from functools import cache
from pathlib import Path

import pytest

from .tiers import function_of

DURATIONS = Path(__file__).with_name("durations.json")
NOISE = 1.5  # A record changes only by more than this factor, or else each recording would move tests between tiers.
LEAST_S = 0.01
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def read_durations(path=DURATIONS):
    """Return the seconds of each recorded test, by its id."""
    files = json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}
    return {f"{file}::{name}": seconds for file, tests in files.items() for name, seconds in tests.items()}


def write_durations(durations, path=DURATIONS):
    files = {}
    for nodeid, seconds in sorted(durations.items()):
        file, _, name = nodeid.partition("::")
        files.setdefault(file, {})[name] = max(LEAST_S, float(f"{round(seconds, 2):.2g}"))
    path.write_text(json.dumps(files, indent=0) + "\n", encoding="utf-8")


def cpu_seconds():
    """Return the CPU time of this process and its descendants. Some of those outlive a test, as a browser does."""
    times = os.times()
    return time.process_time() + times.children_user + times.children_system + _seconds_below(os.getpid())


def _seconds_below(pid):
    seconds = 0.0
    for task in Path(f"/proc/{pid}/task").glob("*"):
        with suppress(OSError):  # the thread or the child has ended
            for child in (task / "children").read_text().split():
                fields = Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()
                seconds += sum(map(int, fields[11:15])) / _TICKS_PER_S + _seconds_below(child)  # utime to cstime
    return seconds


@cache
def _read(path):
    return path.read_bytes()


class Recorder:
    """A plugin that stores the durations of the tests that pass, and forgets those of deleted tests."""

    def __init__(self, root, path=DURATIONS):
        self.root, self.path, self.measured, self.failed, self.begin_s = root, path, {}, set(), 0.0

    def pytest_runtest_logstart(self):
        self.begin_s = cpu_seconds()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, call):
        report = yield
        if call.when == "teardown":
            report.cpu_s = cpu_seconds() - self.begin_s  # xdist sends it from the worker
        return report

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self.failed.add(report.nodeid)
        if report.when == "teardown" and report.nodeid not in self.failed:
            self.measured[report.nodeid] = max(LEAST_S, report.cpu_s)

    def pytest_sessionfinish(self, session):
        if hasattr(session.config, "workerinput"):
            return
        option, arguments = session.config.option, "".join(session.config.args)
        is_partial = option.markexpr or option.keyword or "[" in arguments or session.exitstatus != pytest.ExitCode.OK
        whole = set() if is_partial else {*map(function_of, self.measured)}  # all cases of these functions have run
        durations = {
            nodeid: seconds
            for nodeid, seconds in read_durations(self.path).items()
            if nodeid in self.measured or (function_of(nodeid) not in whole and self._exists(nodeid))
        }
        for nodeid, seconds in self.measured.items():
            if not seconds / NOISE <= durations.get(nodeid, 0) <= seconds * NOISE:
                durations[nodeid] = seconds
        write_durations(durations, self.path)

    def _exists(self, nodeid):
        file, *names = nodeid.partition("[")[0].split("::")
        path = self.root / file
        return path.exists() and (path.suffix != ".py" or names[-1].encode() in _read(path))
