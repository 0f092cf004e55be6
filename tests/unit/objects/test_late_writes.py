"""A search says so if a step has more writes than it can aim a fault at."""

import os

import pytest

from checker import Bounds, ObjectSystem, check
from checker.objects.world.write_faults import LATE_CRASH_GAP, LATE_FAILURE_GAP


class Log:
    def __init__(self, records):
        self.records, self.file = records, os.open("log", os.O_WRONLY | os.O_CREAT)

    def append(self):
        for _ in range(self.records):
            os.write(self.file, b"r")


@pytest.mark.extended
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
    system = ObjectSystem(["a"], lambda name, node: Log(records), events={"append": Log.append}, disk_faults=True)

    report = check(system, bounds=Bounds({"append": 1, budget: 1}))

    assert (report.verdict, report.not_explored) == ("pass", gap)
