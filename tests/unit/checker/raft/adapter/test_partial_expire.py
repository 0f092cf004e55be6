"""A random run lets a follower forget its leader without looking ahead."""

import subprocess
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from benchmarks.corpus.catalog import PROGRAMS, CorpusProgram
from checker import RaftAdapter, Unbounded, check
from checker.raft.adapter.live import _MomentSystem
from checker.raft.features import PARTIAL_EXPIRE
from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.run import Run
from examples import small_raft


class Sticky(small_raft.Server):
    """It ignores candidates for `lease` ticks after a heartbeat. A leader steps down after a long silence."""

    lease, has_leader, silence = 3, False, 0

    def receive(self, sender, message):
        self.has_leader |= message["type"] == "append"
        self.silence = 0
        sticks = self.role == "follower" and self.has_leader and self.ticks < self.lease
        if message["type"] != "request_vote" or not sticks:
            super().receive(sender, message)

    def tick(self):
        self.silence += self.role == "leader"
        if self.silence > 2 * small_raft.ELECTION_TICKS:
            self.role, self.silence = "follower", 0
        super().tick()


class NeverForgets(Sticky):
    lease = 99


class ForgetsItsVote(Sticky):
    def tick(self):
        super().tick()
        if self.role == "follower" and self.ticks == self.lease:
            self.vote = None


def adapt(program):
    cluster, features = partial(small_raft.cluster, program=program), ["check_quorum"]
    return RaftAdapter(cluster, server=small_raft.server, features=features, servers=3)


@pytest.mark.parametrize(("program", "ticks"), [(Sticky, 3), (NeverForgets, small_raft.ELECTION_TICKS - 1)])
def test_the_probe_finds_the_ticks_of_the_lease_and_stays_below_the_timeout(program, ticks):
    assert adapt(program).probes.facts.timers_to_forget == ticks


@pytest.mark.parametrize("live", [True, False])
def test_a_follower_expires_once_after_each_heartbeat(live):
    run, results = Run.of(adapt(Sticky), live=live), []
    with closing(run.nodes):
        for event in "timeout", "heartbeat":
            run.fire(0, event)
            run.settle(100)
            results += [run.fire(1, PARTIAL_EXPIRE), run.fire(1, PARTIAL_EXPIRE), run.states[1].ticks]

    assert results == [True, False, 3] * 2


@pytest.mark.parametrize("looks_ahead", [False, True])
@pytest.mark.usefixtures("no_core")
def test_random_runs_never_return_to_an_earlier_state(looks_ahead, monkeypatch):
    raft, returns, return_to = adapt(Sticky), [], _MomentSystem.return_to
    check(raft, strategy=Unbounded(runs=15, workers=1, recovery=False))  # its probes may look ahead
    monkeypatch.setattr(_MomentSystem, "return_to", lambda *given: returns.append(return_to(*given)))
    if looks_ahead:
        monkeypatch.setattr(AdapterGuide, "forward_kind", lambda _guide, _run, _actor, name: name)

    report = check(raft, strategy=Unbounded(runs=15, workers=1, recovery=False))

    assert (report.violations, report.sampling.runs) == ((), 15)
    assert bool(returns) == looks_ahead


@pytest.mark.usefixtures("no_core")
def test_a_bug_at_the_end_of_the_lease_is_found_and_reported_with_expire():
    raft = adapt(ForgetsItsVote)

    report = check(raft, properties=raft.rules, strategy=Unbounded(runs=100, workers=1, recovery=False))

    assert report.violations[0].property == "one_vote"
    assert report.violations[0].schedule[-1].kind == "expire"


@pytest.mark.always
def test_a_learner_forgets_its_leader_before_an_election(tmp_path):
    folder = CorpusProgram.read(PROGRAMS / "raft_sqlite_learners").copy_to(tmp_path / "raft", None)
    scenario = "portable/learners/learner_that_missed_its_promotion_votes"
    command = [Path(sys.executable).with_name("raftframe"), "run", scenario, "--system=adapter.py:raft"]

    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout
