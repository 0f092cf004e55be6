"""Each clause of the core has a scenario that fails a Raft which breaks that clause."""

from contextlib import suppress
from functools import partial

import pytest
from attrs import evolve

from benchmarks.killers.mutants import ALL_MUTANTS
from checker import RaftAdapter
from checker.raft.adapter.builtin import adapt
from checker.raft.simulation.plans.core import EXTENSIONS, FIGURE_2, core_plans
from examples import small_raft
from raftframe import Options
from tests.quality import storage_mutants
from tests.unit.checker.raft.simulation.core_runs import failures_of, violations_of

CLAUSES = {**FIGURE_2, **EXTENSIONS}
PLAIN = {"noop": False, "announce_commit": False}  # A no-op hides these bugs.
BREAKS = [  # Each row has a clause, a mutant that breaks it, and the options that it needs.
    ("one vote per term", "votes_for_everybody", {}),
    ("one vote per term", "forgets_vote_on_step_down", {}),
    ("a majority of votes", "counts_stale_votes", {}),
    ("a majority of votes", "counts_duplicate_votes", {}),
    ("a majority of votes", "rounds_the_majority_down", {}),
    ("persistent votes", "forgets_vote_on_restart", {}),
    ("persistent votes", "stores_a_vote_only_with_a_new_term", {}),
    ("matchIndex", "credits_its_whole_log", {}),
    ("matchIndex", "counts_stale_acknowledgements", {}),
    ("matchIndex", "keeps_match_indexes_across_terms", {}),
    ("commits by a majority", "commits_its_whole_log", {}),
    ("commits by a majority", "commits_commands_with_half", {}),
    ("commits in the current term", "commits_old_term_by_counting", PLAIN),
    ("the election restriction", "compares_log_length_only", {}),
    ("the election restriction", "compares_last_terms_only", {}),
    ("the consistency check", "skips_consistency_check", {}),
    ("the consistency check", "acknowledges_own_last_index", PLAIN),
    ("truncation only on a conflict", "truncates_committed_entries", {}),
    ("truncation only on a conflict", "truncates_always", {}),
    ("the persistent term", "forgets_term_on_restart", {}),
    ("the persistent log", "stops_writing_after_a_truncation", {}),
    ("the persistent log", "counts_own_entry_before_sync", {}),
    ("rejecting stale terms", "accepts_stale_appends", PLAIN),
    ("removing conflicts", "keeps_conflicting_entries", {}),
    ("a follower's commit index", "commits_unverified_entries", {}),
    ("applying in order", "applies_only_the_last", {}),
    ("responses to clients", "confirms_replaced_commands", {}),
    ("progress with a majority", "waits_for_every_known_follower", {}),
    ("progress with a majority", "waits_for_all_after_a_restart", {}),
    ("retrying AppendEntries", "sends_no_committed_entries", {}),
    ("retrying AppendEntries", "refuses_to_truncate", {}),
    ("adopting later terms", "ignores_the_term_of_answers", {}),
    ("conceding to a leader", "never_concedes", {}),
    ("repeated elections", "retries_in_the_same_term", {}),
    ("snapshots", "installs_every_snapshot", {"snapshots": True}),
    ("snapshots", "discards_a_longer_log", {"snapshots": True}),
    ("snapshots", "rejects_entries_below_its_snapshot", {"snapshots": True}),
    ("membership", "changes_without_barrier", {"membership": True}),
    ("membership", "keeps_a_truncated_configuration", {"membership": True}),
    ("membership", "retires_too_early", {"membership": True}),
    ("membership", "snapshots_with_uncommitted_members", {"membership": True, "snapshots": True}),
    ("membership", "ignores_the_members_of_a_snapshot", {"membership": True, "snapshots": True}),
    ("learners", "ignores_a_snapshot_that_omits_it", {"membership": True, "snapshots": True}),
    ("membership", "overlooks_an_inherited_change", {"membership": True}),
    ("membership", "commits_only_on_a_response", {"membership": True}),
    ("joint", "leaves_only_its_own_joint_configuration", {"membership": True}),
    ("joint", "commits_by_the_old_half", {"membership": True}),
    ("learners", "counts_learners", {"membership": True}),
    ("prevote", "pre_votes_for_any_log", {"prevote": True}),
    ("transfer", "never_hands_over", {"transfer": True}),
    ("reads", "reads_before_its_own_commit", {"linearizable_reads": True}),
    ("sessions", "knows_no_answers", {"sessions": True}),
]
VARIANTS = {
    "plain": Options(**PLAIN, batch=1),
    "slow disks": Options(async_storage=True, prevote=True, check_quorum=True, snapshots=True, transfer=True),
    "members": Options(membership=True, snapshots=True, prevote=True, linearizable_reads=True, sessions=True),
}


class IgnoresFailedWrites(small_raft.Server):
    def store(self, text):
        with suppress(OSError):
            super().store(text)


def test_every_clause_has_a_mutant():
    assert {clause for clause, _, _ in BREAKS} == {*CLAUSES} - {"writes that fail"}  # which has a test of its own


@pytest.mark.parametrize(("clause", "name", "options"), BREAKS, ids=[name for _, name, _ in BREAKS])
def test_the_scenarios_of_a_clause_fail_a_raft_that_breaks_it(clause, name, options):
    mutant = ALL_MUTANTS[name]
    options = evolve(mutant.options, **{"noop": True, "announce_commit": True, **options})

    violations = violations_of(adapt(options, mixin=mutant.rules), CLAUSES[clause].split())

    assert violations.keys() - {"no_handler_error"}


def test_the_core_fails_a_raft_whose_timer_ends_at_a_failed_write():
    plans = ["persistence/timer_outlives_a_failed_write"]
    correct, faulty = storage_mutants.loses_its_timer

    assert violations_of(correct, plans) == {}
    assert len(violations_of(faulty, plans)) == 1


def test_the_core_fails_a_raft_that_ignores_failed_writes():
    raft = RaftAdapter(partial(small_raft.cluster, program=IgnoresFailedWrites), server=small_raft.server)

    assert "promises_kept" in violations_of(raft, CLAUSES["writes that fail"].split())


@pytest.mark.parametrize("variant", VARIANTS)
def test_the_core_neither_fails_a_correct_raft_nor_warns(variant):
    failures = failures_of(adapt(VARIANTS[variant]), [plan.name for plan in core_plans(EXTENSIONS)])

    assert [(one.strategy, one.reason) for one in failures] == []
