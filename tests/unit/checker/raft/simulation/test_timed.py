"""The runs of a Raft that only the clock drives."""

from contextlib import closing

import pytest

from checker import RaftAdapter, Unbounded, check
from checker.raft.adapter import builtin
from checker.raft.simulation.portfolio import RaftPortfolio
from checker.raft.simulation.timed import TimedRaftStrategy
from checker.raft.view import view_of
from checker.simulation.portfolio import TIMED, Recipe
from checker.simulation.variants import Variation
from examples import small_raft
from tests.differential.sampling import new_run, open_variant


class VotesForAnyLog(small_raft.Server):
    def is_up_to_date(self, index, log_term):
        return True


def timed_runs(raft, count):
    with closing(open_variant(raft, raft.properties)) as variant:
        for seed in range(count):
            run = new_run(variant, seed)
            TimedRaftStrategy(variant.guide, run).take_phases(12)
            yield run


@pytest.mark.parametrize("raft", [small_raft.raft, builtin.raft])
def test_lasting_faults_replace_leaders_in_timed_runs(raft):
    terms = {view.term for run in timed_runs(raft, 8) for view in map(view_of, run.states) if view.role == "leader"}

    assert max(terms) > 1


def test_no_event_but_the_clock_fires_a_timer():
    kinds = {move.kind for run in timed_runs(small_raft.raft, 4) for move in run.moves}

    assert {"elapse", "command"} <= kinds
    assert kinds.isdisjoint({"timeout", "heartbeat", "expire", "timer"})


def test_a_counterexample_has_one_move_for_each_row_of_ticks(monkeypatch):
    raft = RaftAdapter(lambda names: small_raft.cluster(names, VotesForAnyLog), server=small_raft.server)
    monkeypatch.setattr(RaftPortfolio, "next", lambda *_, **__: Recipe(TIMED, Variation(), TimedRaftStrategy))

    (found,) = check(raft, properties=raft.properties, strategy=Unbounded(runs=40, recovery=False)).violations

    names = [step.name for step in found.trace.steps]
    assert not [name for name in names if "elapse" in name or "tick" in name], names
    assert len(names) <= 12
