"""A failure says that a restart takes no time, if the code reads the wall clock and that has stood still."""

import time
from pathlib import Path

import pytest

from checker import Bounds, ObjectSystem, check


class Stamper:
    def __init__(self, clock):
        self.stamp = str(clock())
        self.is_new = not Path(self.stamp).exists()
        Path(self.stamp).touch()


def is_new(nodes):
    return nodes["a"].is_new


@pytest.mark.parametrize(("clock", "has_hint"), [(lambda: time.time(), True), (int, False)])
def test_a_failure_after_a_restart_names_the_clock_that_stood_still(clock, has_hint):
    system = ObjectSystem(["a"], lambda *_: Stamper(clock), edition="0.9")

    report = check(system, properties=[is_new], bounds=Bounds({"restarts": 1}))

    assert (report.verdict, "a restart takes no time" in " ".join(str(report).split())) == ("fail", has_hint)


def test_a_sleep_in_make_lets_a_restart_take_time():
    system = ObjectSystem(["a"], lambda *_: time.sleep(0.001) or Stamper(time.time), edition="0.9")

    assert check(system, properties=[is_new], bounds=Bounds({"restarts": 1})).verdict == "pass"
