"""Time passes for code that only reads the clock."""

from __future__ import annotations

import asyncio
import time
from datetime import datetime, timedelta

import pytest

from checker import Bounds, ObjectSystem, check

SUSPECT_S = 5


class Deadline:
    def __init__(self):
        self.until, self.verdict = time.monotonic() + 5, ""

    def look(self):
        self.verdict = "late" if time.monotonic() > self.until else ""


class Window:
    """Says `late` only between two durations, one of them a global variable and the other an attribute."""

    def __init__(self):
        self.heard, self.dead_s, self.verdict = time.time(), 6, ""

    def look(self):
        self.verdict = "late" if SUSPECT_S < time.time() - self.heard < self.dead_s else ""


class Dates:
    def __init__(self):
        self.until, self.verdict = datetime.now() + timedelta(days=3), ""

    def look(self):
        self.verdict = "late" if datetime.now() > self.until else ""


class Nanoseconds:
    def __init__(self):
        self.begun, self.verdict = time.monotonic_ns(), ""

    def look(self):
        self.verdict = "late" if time.monotonic_ns() - self.begun > 10**10 else ""


class Sleeper:
    verdict = ""

    async def look(self):
        await asyncio.sleep(1)


def search(kind, **budgets):
    system = ObjectSystem(["it"], lambda _name, _node: kind(), events={"look": kind.look})
    return check(system, properties=[lambda nodes: not nodes["it"].verdict], bounds=Bounds({"look": 1, **budgets}))


@pytest.mark.parametrize("kind", [Deadline, Window, Dates, Nanoseconds])
def test_a_pass_without_time_says_so_and_a_jump_finds_the_expiry(kind):
    report = search(kind)

    assert report.verdict == "pass"
    assert "time_jumps=1" in report.not_explored
    assert search(kind, time_jumps=1).verdict == "fail"


def test_a_trace_names_the_length_of_the_jump():
    assert search(Window, time_jumps=1).violations[0].trace.schedule[0] == "time_jump it (5.001 s)"


def test_the_event_loop_reads_the_clock_without_a_warning():
    assert search(Sleeper).not_explored is None


class Poller(Dates):
    async def look(self):
        while not self.verdict:
            await asyncio.sleep(1)
            super().look()


def test_a_date_that_timers_leave_behind_is_named():
    assert "keeps a time as a date" in search(Poller).not_explored
