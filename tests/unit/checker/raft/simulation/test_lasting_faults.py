"""A majority must make progress while the faults of the other servers last."""

from contextlib import closing

import pytest

from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from scenarios.runner import run_file
from tests.unit.checker.raft.adapter import slow_rafts as rafts

SEEDS = range(12)


class NeedsEveryFollower(rafts.Server):
    def advance_commit(self):
        if min(self.match.values()) > self.commit:
            super().advance_commit()


class NeverGivesUpATransfer(rafts.Server):
    blocked_term = 0

    def transfer(self, position):
        self.blocked_term = self.term
        super().transfer(position)

    def propose(self, command):
        if self.blocked_term != self.term:
            super().propose(command)


def adapt(program, *features, without=()):
    return rafts.adapt(program, features, without, trial=False)


correct, needs_every_follower = adapt(rafts.Server), adapt(NeedsEveryFollower)


def problems(raft, seeds=SEEDS):
    """Return the unmet demands beside a faulty minority, each with whether it only warns, and the measured times."""
    found, times = set(), set()
    for seed in seeds:
        run = Run.of(raft)
        with closing(run.nodes):
            run.fire(0, "timeout")
            run.settle(100)
            stuck = AdapterGuide(raft).recovery_problem(run, FaultEnding(True, None, seed, keeps_faults=True))
        found |= {(stuck.demand, stuck.is_excused)} if stuck else set()
        times |= {name for name, _ in run.counts.times}
    return found, times


def test_a_raft_without_pre_vote_is_timed_and_meets_no_disruptive_server():
    assert problems(correct) == (set(), {"election", "repair", "step_down", "transfer"})


@pytest.mark.parametrize(
    ("program", "demand", "is_warning"),
    [
        (NeedsEveryFollower, "command", False),
        (NeverGivesUpATransfer, "command", False),
        (rafts.NeverStepsDown, "step_down", False),
        (rafts.StepsDownLate, "timely step_down", True),
    ],
)
def test_a_seeded_bug_misses_its_demand(program, demand, is_warning):
    assert (demand, is_warning) in problems(adapt(program))[0]


def test_a_raft_that_claims_pre_vote_is_blamed_for_a_disruptive_server():
    assert ("stable leader", False) in problems(adapt(rafts.Server, "prevote"))[0]


@pytest.mark.parametrize(("without", "found"), [([], {("command", False)}), (["lasting_faults"], set())])
def test_a_raft_that_needs_every_follower_neither_fails_nor_warns_without_the_demand(without, found):
    assert problems(adapt(NeedsEveryFollower, without=without), [0])[0] == found


@pytest.mark.parametrize(("system", "is_correct"), [("correct", True), ("needs_every_follower", False)])
def test_a_scenario_repeats_the_check(tmp_path, system, is_correct):
    path = tmp_path / "lasting.scenario"
    path.write_text(f"scenario: lasting\nsystem: {__name__}:{system}\n\nelect s1\nrecovers keeping faults\n")

    assert run_file(path).ok == is_correct
