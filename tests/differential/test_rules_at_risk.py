"""The filter that random simulation puts before the rules of Figure 2 lets every violation through."""

from contextlib import suppress

import pytest

from checker import find_mutant
from checker.raft.adapter.builtin import adapt
from checker.runs.run import Found
from tests.differential.sampling import new_run, open_variant

BUGS = {
    "votes_for_everybody": "one_vote",
    "ignores_candidate_log": "election_restriction",
    "claims_a_newer_log": "election_restriction",
    "counts_refusals": "majority_of_votes",
    "skips_consistency_check": "consistency_check",
    "truncates_always": "truncation",
    "commit_index_goes_back": "follower_commit",
    "commits_alone": "leader_commit",
}


@pytest.mark.parametrize(("bug", "name"), BUGS.items())
def test_each_broken_rule_is_at_risk(bug, name):
    raft = adapt(find_mutant(bug).options, mixin=find_mutant(bug).rules)
    variant, broken = open_variant(raft), []
    rules = [rule for rule in raft.rules if rule.name not in raft.rules_about_crashes]

    def compare(actor, before, event, step):
        names = {rule.name for rule in rules if rule.check(raft.actors[actor], before, event, step)}
        assert names <= {*variant.guide.warnings_at_risk(before, event, step)}
        broken.extend(names)

    for seed in range(200):
        run = new_run(variant, seed)
        run.on_step = compare
        with suppress(Found):
            variant.guide.strategy(run).take_phases(16)
        if broken.count(name) >= 3:
            break
    assert name in broken
