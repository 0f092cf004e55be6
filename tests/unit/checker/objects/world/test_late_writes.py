"""Searches and scenarios warn of the disk faults that they leave out."""

import os
import time
from contextlib import suppress
from pathlib import Path

import pytest

from checker import Bounds, ObjectSystem, check
from checker.model.faults.write_faults import LATE_CRASH_GAP, LATE_FAILURE_GAP
from checker.objects.world.write_faults import FIRST_START_GAP, SECOND_FAILURE_GAP
from scenarios.runner import run_file


class Log:
    def __init__(self, records):
        self.records, self.file = records, os.open("log", os.O_WRONLY | os.O_CREAT)

    def append(self):
        for _ in range(self.records):
            os.write(self.file, b"r")


class RetryingLog:
    def __init__(self, name, node):
        Path("log").write_text("")

    def append(self):
        for _ in range(2):
            with suppress(OSError):
                Path("log").write_text("r")
                return


@pytest.mark.parametrize(("failures", "gap"), [(1, None), (2, SECOND_FAILURE_GAP)])
def test_a_pass_says_that_a_retry_in_the_same_step_never_fails(failures, gap):
    retrying = ObjectSystem(["a"], RetryingLog, events={"append": RetryingLog.append})

    report = check(retrying, bounds=Bounds({"append": 1, "failed_writes": failures}))

    assert (report.verdict, report.not_explored) == ("pass", gap)


def test_a_pass_without_faults_in_starts_says_that_the_first_start_writes():
    spared = ObjectSystem(["a"], lambda *_: Log(1), events={"append": Log.append}, without=["faults_in_starts"])

    report = check(spared, bounds=Bounds({"append": 1, "tears": 1}))

    assert (report.verdict, report.not_explored) == ("pass", FIRST_START_GAP)


system = ObjectSystem(["a"], lambda name, node: Log(1), events={"append": Log.append})


@pytest.mark.parametrize(
    ("budget", "records", "gap"),
    [
        ("tears", 12, None),
        ("tears", 13, LATE_CRASH_GAP),
        ("failed_writes", 7, None),
        ("failed_writes", 9, LATE_FAILURE_GAP),
        ("restarts", 13, None),
    ],
)
def test_a_pass_names_the_writes_that_it_left_out(budget, records, gap):
    system = ObjectSystem(["a"], lambda name, node: Log(records), events={"append": Log.append})

    report = check(system, bounds=Bounds({"append": 1, budget: 1}))

    assert (report.verdict, report.not_explored) == ("pass", gap)


def test_late_rewrites_of_a_whole_file_count_too():
    def rewrite(_log):
        for _ in range(7):
            Path("log").write_text("r")

    system = ObjectSystem(["a"], lambda name, node: Log(0), events={"rewrite": rewrite})

    assert check(system, bounds=Bounds({"rewrite": 1, "tears": 1})).not_explored == LATE_CRASH_GAP


class Stamps:
    def __init__(self, *_):
        self.ages = None
        Path("old").write_text("1")
        Path("folder").mkdir()
        Path("set").touch()
        os.utime("set", (0, time.time() - 100))

    def look(self):
        time.sleep(60)
        Path("folder/new").write_text("1")
        time.sleep(1)
        Path("old").rename("moved")
        self.ages = [round(time.time() - os.path.getmtime(name)) for name in ("moved", "folder", "folder/new", "set")]  # noqa: PTH204  # it is tested


stamping = ObjectSystem(["a"], Stamps, events={"look": Stamps.look})


def test_a_file_has_the_time_of_its_last_change(tmp_path):
    path = tmp_path / "a.scenario"
    path.write_text(f"scenario: times\nsystem: {__name__}:stamping\n\nlook a\nexpect a.ages == [61, 1, 1, 161]\n")

    (result,) = run_file(path).instances

    assert result.ok, result.report()
