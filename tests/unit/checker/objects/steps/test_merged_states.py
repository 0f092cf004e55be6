"""A scenario continues from the first of all states that differ only in ignored attributes; its clocks are exact."""

import asyncio
import time
from pathlib import Path

import pytest

from checker import Bounds, ObjectSystem, check
from checker.objects.steps.clock_keys import MERGED_TIMES_GAP
from checker.workloads import Service
from scenarios.runner import run_file


class Cache:
    def __init__(self):
        self.hits = 0


class Server:
    def __init__(self, _name, _node):
        self.hits, self.cache, self.totals, self.__calls = 0, Cache(), {"hits": 0}, 0

    def get(self):
        self.hits += 1
        self.cache.hits += 1

    @property
    def load(self):
        return self.hits


class Limiter:
    def __init__(self, _name, _node):
        self.hits, self.__calls, self.seen, self.is_full = 0, 0, [], False

    def get(self):
        self.hits = self.hits + 1
        self.__calls += 1
        self.seen.append(self.hits)
        print(self.seen)
        hits = self.hits
        if hits > 5 or self.__calls > 5:
            self.is_full = True


class Cron:
    def __init__(self, _name, _node):
        self.done, self.started = False, time.time()

    def get(self):
        time.sleep(1)
        self.done |= int(time.time()) % 10 == 9


class ForgetfulCron(Cron):
    def __init__(self, _name, _node):
        self.done = False


class RoundingCron(Cron):
    def __init__(self, _name, _node):
        self.done, self.started = False, int(time.time())


def ignoring(*names, make=Server):
    return ObjectSystem(["a"], make=make, events={"get": make.get}, unbounded=["get"], ignore=names)


def few_hits(states):
    return states["a"].hits < 99


def no_totals(states):
    return states["a"].totals["hits"] == 0


anywhere, in_cache, private = ignoring("hits"), ignoring("Cache.hits"), ignoring("_Server__calls")
read, unread, service, cron = ignoring("hits"), ignoring("hits"), Service(ignoring("hits")), ignoring(make=Cron)
forgetful, rounding = ignoring(make=ForgetfulCron), ignoring(make=RoundingCron)
limiter = ignoring("hits", "_Limiter__calls", "seen", make=Limiter)


@pytest.fixture
def run(tmp_path, monkeypatch):
    def run(system, line):
        Path("a.scenario").write_text(f"scenario: a test\nsystem: {__name__}:{system}\n{line}\nrepeat 10\n  get a\n")
        return run_file("a.scenario").instances[0]

    monkeypatch.chdir(tmp_path)
    return run


@pytest.mark.parametrize(
    ("system", "line", "names"),
    [
        ("anywhere", "never a.hits > 5", ["hits"]),
        ("anywhere", "never a.load > 5", ["hits"]),
        ("anywhere", "never all.cache.hits > 5", ["hits"]),
        ("anywhere", 'never a.totals["hits"] < a.hits', ["hits"]),
        ("anywhere", "never a.totals.hits > 5", []),
        ("in_cache", "never a.cache.hits > 99", ["hits"]),
        ("in_cache", "never a.hits > 99", []),
        ("in_cache", f"invariant: {__name__}:few_hits", []),
        ("private", "never a.__calls > 5", ["__calls"]),
        ("service", "never a.hits > 5", ["hits"]),
        ("read", f"invariant: {__name__}:few_hits", ["hits"]),
        ("unread", f"invariant: {__name__}:no_totals", []),
    ],
)
def test_a_scenario_has_no_verdict_if_it_reads_an_ignored_attribute(run, system, line, names):
    result = run(system, line)

    assert result.verdict.value == ("unknown" if names else "pass")
    assert result.reason.split("`")[1:2] == names


def test_scenarios_and_searches_warn_if_a_handler_reads_an_ignored_attribute(run):
    of_scenario = [warning.message for warning in run("limiter", "never a.is_full == true").warnings]
    of_search = check(limiter, bounds=Bounds()).not_explored.splitlines()

    for warnings in of_scenario, of_search:
        assert [text.split("`")[1] for text in warnings if "Limiter.get reads" in text] == ["_Limiter__calls", "hits"]


def test_a_search_with_endless_sleeps_ends_and_warns():
    assert MERGED_TIMES_GAP in check(ignoring(make=ForgetfulCron), bounds=Bounds()).not_explored


@pytest.mark.parametrize("system", ["forgetful", "rounding", "cron"])
def test_the_clock_keeps_running_in_a_scenario(run, system):
    assert run(system, "never a.done == true").verdict.value == "fail"


class Alarm:
    def __init__(self, reads_clock):
        self.reads_clock = reads_clock
        self.ring()

    def ring(self):
        asyncio.get_running_loop().call_later(1, self.ring)
        if self.reads_clock:
            asyncio.get_running_loop().time()


@pytest.mark.parametrize("reads_clock", [False, True])
def test_call_later_alone_causes_no_warning_about_the_clock(reads_clock):
    async def make(_name, _node):
        return Alarm(reads_clock)

    system = ObjectSystem(["a"], make)
    gaps = check(system, bounds=Bounds()).not_explored or ""

    assert ("reads the clock" in gaps, MERGED_TIMES_GAP in gaps) == (reads_clock, reads_clock)
    assert system.runner.driver.has_read_clock
