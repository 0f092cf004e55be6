"""A restart takes time, so ids from a fine clock do not repeat after it."""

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


@pytest.mark.parametrize("clock", [lambda: time.time_ns(), lambda: int(time.time() * 1000), lambda: time.monotonic()])
@pytest.mark.parametrize("bounds", [{"restarts": 3}, {"tears": 2, "ticks": 2}], ids=str)
def test_each_process_reads_a_later_time(clock, bounds):
    events = {"ticks": lambda _stamper: Path("log").write_text("x")}
    system = ObjectSystem(["a"], lambda *_: Stamper(clock), events=events)

    assert check(system, properties=[is_new], bounds=Bounds({"ticks": 0} | bounds)).verdict == "pass"


def test_ids_in_whole_seconds_still_collide():
    system = ObjectSystem(["a"], lambda *_: Stamper(lambda: int(time.time())))

    report = check(system, properties=[is_new], bounds=Bounds({"restarts": 1}))

    assert report.verdict == "fail"
