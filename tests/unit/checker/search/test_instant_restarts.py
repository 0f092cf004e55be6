"""A restart takes time with edition 0.9. Without that, a failure says so if the wall clock has stood still."""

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
    system = ObjectSystem(["a"], lambda *_: Stamper(clock), edition="0.8")

    report = check(system, properties=[is_new], bounds=Bounds({"restarts": 1}))

    assert (report.verdict, "a restart takes no time" in " ".join(str(report).split())) == ("fail", has_hint)


def test_a_sleep_in_make_lets_a_restart_take_time():
    system = ObjectSystem(["a"], lambda *_: time.sleep(0.001) or Stamper(time.time), edition="0.8")

    assert check(system, properties=[is_new], bounds=Bounds({"restarts": 1})).verdict == "pass"


@pytest.mark.parametrize("clock", [lambda: time.time_ns(), lambda: int(time.time() * 1000), lambda: time.monotonic()])
@pytest.mark.parametrize("bounds", [{"restarts": 3}, {"tears": 2, "ticks": 2}], ids=str)
def test_each_process_of_edition_0_9_reads_a_later_time(clock, bounds):
    events = {"ticks": lambda _stamper: Path("log").write_text("x")}
    system = ObjectSystem(["a"], lambda *_: Stamper(clock), events=events, edition="0.9")

    assert check(system, properties=[is_new], bounds=Bounds({"ticks": 0} | bounds)).verdict == "pass"


def test_ids_in_whole_seconds_still_collide_and_get_no_hint():
    system = ObjectSystem(["a"], lambda *_: Stamper(lambda: int(time.time())), edition="0.9")

    report = check(system, properties=[is_new], bounds=Bounds({"restarts": 1}))

    assert (report.verdict, "takes no time" in " ".join(str(report).split())) == ("fail", False)
