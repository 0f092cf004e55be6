"""A Raft fails if all its servers have the same election timeout."""

import asyncio
import random
import runpy
import threading
import time
from contextlib import closing

import pytest

from checker import ObjectSystem, RaftAdapter
from checker.raft.simulation.adapted import AdapterGuide
from checker.raft.simulation.split_votes import has_equal_timeouts
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from examples import small_raft


class Counts(small_raft.Server):
    """`spread` returns a small number, by which the next election timeout is longer."""

    def start(self, spread):
        self.spread = spread
        self.wait()
        return self

    def wait(self):
        self.left = 4 + self.spread(self)

    def poll(self):
        self.left -= 1
        if self.left <= 0 or self.role == "leader":
            self.expire()

    def expire(self):
        self.ticks = small_raft.ELECTION_TICKS
        self.tick()
        self.wait()

    def receive(self, sender, message):
        super().receive(sender, message)
        if self.role != "candidate":
            self.wait()

    def timeout_s(self):
        return 0.2 if self.role == "leader" else 1.02 + self.spread(self) / 100


class Polls(Counts):
    def wait(self):
        self.deadline = time.monotonic() + self.timeout_s()

    def poll(self):
        if time.monotonic() >= self.deadline:
            self.expire()


class CallsLater(Counts):
    timer = poll = None

    async def start(self, spread):
        return super().start(spread)

    def wait(self):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(self.timeout_s(), self.expire)


class Sleeps(Polls):
    poll = None

    def start(self, spread):
        super().start(spread)
        threading.Thread(target=self.watch).start()
        return self

    def watch(self):
        while True:
            time.sleep(min(0.2, max(0.001, self.deadline - time.monotonic())))
            Polls.poll(self)


def equal(_server):
    return 0


def equal_beside_a_random_id(server):
    server.request_id = server.term and random.randrange(1000)
    return 0


def equally_seeded(server):
    return random.Random(server.term).randrange(3)


def by_name(server):
    return int(server.name[1])


def drawn_once(server):
    if not hasattr(server, "drawn"):
        server.drawn = random.randrange(3)
    return server.drawn


def drawn_by_candidates(server):
    return server.term and random.randrange(3)


def adapt(program, spread, **options):
    def cluster(names):
        events = {"command": program.propose} | ({"tick": program.poll} if program.poll else {})
        return ObjectSystem(
            names, lambda name, node: program(name, names, node.send).start(spread), program.receive, events=events
        )

    return RaftAdapter(cluster, server=small_raft.server, **options)


def timed_problem(raft):
    run = Run.of(raft)
    with closing(run.nodes):
        return AdapterGuide(raft).recovery_problem(run, FaultEnding(True, None, 1))


@pytest.mark.parametrize("program", [Counts, Polls, CallsLater, Sleeps])
def test_equal_election_timeouts_fail_the_recovery_check(program):
    stuck = timed_problem(adapt(program, equal))

    assert (stuck.demand, stuck.is_excused) == ("split votes", False)


@pytest.mark.parametrize("spread", [equal_beside_a_random_id, equally_seeded])
def test_random_numbers_that_separate_no_timeouts_are_no_excuse(spread):
    assert adapt(Counts, spread).probes.shows(has_equal_timeouts)


@pytest.mark.parametrize("spread", [by_name, drawn_once, drawn_by_candidates])
@pytest.mark.parametrize("program", [Counts, Polls, CallsLater, Sleeps])
def test_timeouts_may_differ_in_any_way_and_by_less_than_a_tick(program, spread):
    assert not adapt(program, spread).probes.shows(has_equal_timeouts)


def test_equal_timeouts_pass_without_the_demand():
    assert timed_problem(adapt(Counts, equal, without=["split_votes"])) is None


@pytest.mark.parametrize("line", ["SPREAD = random.randint(1, 1)", "library.random, SPREAD = None, 0"])
def test_a_timeout_that_is_drawn_or_pinned_at_import_is_reported_as_unchecked(tmp_path, line):
    file = tmp_path / "timeouts.py"
    file.write_text(f"import random\nclass library: ...\n{line}\ndef spread(_server): return SPREAD\n")
    raft = adapt(Counts, runpy.run_path(str(file))["spread"])

    assert timed_problem(raft) is None
    assert "split votes" in AdapterGuide(raft).unchecked(Run.of(raft, live=False).rules.space)


def drawn_at_start(server):
    server.id = getattr(server, "id", None) or random.random()
    return 0


def test_a_raft_that_draws_while_it_starts_is_reported_as_unchecked():
    raft = adapt(Counts, drawn_at_start)

    assert "split votes" in AdapterGuide(raft).unchecked(Run.of(raft, live=False).rules.space)


def drawn_each_time(_server):
    return random.randrange(5)


@pytest.mark.parametrize("spread", [drawn_by_candidates, drawn_each_time])
def test_a_raft_whose_timeouts_are_compared_is_not_reported_as_unchecked(spread):
    raft = adapt(Counts, spread)

    assert "split votes" not in AdapterGuide(raft).unchecked(Run.of(raft, live=False).rules.space)
