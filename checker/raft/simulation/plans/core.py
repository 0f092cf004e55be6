"""The core: the conformance scenarios with which every search of a Raft begins, chosen by the clauses of the paper.

Each clause has a scenario that fails a Raft which breaks it; `tests/quality/test_core.py` shows that. The plans serve
as an index of the suite, because they give the size and the requirements of a scenario without loading it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import chain, zip_longest
from typing import Final

from checker.raft.simulation.plans.plan import RunPlan, conformance_plans

FIGURE_2: Final[Mapping[str, str]] = {
    "one vote per term": """
        elections/one_vote_for_two_candidates elections/forgetting_the_leader_keeps_the_vote
        messages/conceding_keeps_the_vote elections/conceding_with_a_gap_keeps_the_vote""",
    "a majority of votes": """
        messages/slow_vote_of_an_earlier_term elections/refusals_are_no_votes calls/failed_call_is_no_vote
        elections/late_vote_after_a_later_heartbeat elections/two_servers_need_both_votes messages/duplicated_vote
        elections/two_of_five_are_not_enough""",
    "persistent votes": """
        persistence/vote_survives persistence/own_vote_survives persistence/crash_in_a_contested_vote
        persistence/restarted_voter_refuses_a_rival""",
    "matchIndex": """
        commit/old_acknowledgement_covers_no_new_entry calls/failed_call_is_no_acknowledgement
        calls/late_response_answers_no_later_call messages/duplicated_acknowledgement
        messages/slow_acknowledgement_of_an_earlier_term commit/second_leadership_starts_afresh
        messages/slow_acknowledgement_is_overtaken_by_votes""",
    "commits by a majority": "commit/commit_stops_at_the_majority commit/two_servers_need_both_logs",
    "commits in the current term": "commit/figure_8_under_each_setting",
    "the election restriction": """
        elections/longer_log_of_an_older_term_loses elections/shorter_log_of_the_same_term_loses""",
    "the consistency check": """
        commit/stale_tail_commits_nothing replication/no_entry_behind_a_gap replication/same_index_other_term""",
    "truncation only on a conflict": """
        messages/late_entries_remove_nothing messages/late_entries_before_the_commit
        calls/request_is_read_after_its_retry calls/late_request_before_the_commit""",
    "the persistent term": "persistence/term_survives",
    "the persistent log": """
        persistence/leader_has_stored_what_it_counts persistence/replaced_entries_stay_replaced
        persistence/crash_in_a_truncation persistence/crash_in_an_overlapping_truncation""",
    "writes that fail": """
        persistence/failed_write_in_an_append persistence/failed_write_in_a_vote
        persistence/records_after_a_torn_one_survive""",
    "rejecting stale terms": "messages/slow_entries_of_an_earlier_leader replication/stale_leader_is_refused",
    "removing conflicts": "replication/conflicting_entry_is_replaced",
    "a follower's commit index": """
        commit/heartbeat_commits_no_stale_entry commit/next_leader_commits_no_stale_entry messages/late_commit_index
        commit/short_batch_commits_no_stale_entry""",
    "applying in order": "commit/entries_committed_together",
    "responses to clients": """
        clients/replaced_command_is_not_confirmed clients/queued_command_meets_a_second_leadership
        clients/only_a_leader_takes_commands""",
    "progress with a majority": "commit/majority_commits persistence/majority_restarts_alone elections/single_server",
    "retrying AppendEntries": """
        persistence/follower_catches_up_after_a_crash replication/long_conflict_is_removed
        replication/new_leader_fills_a_gap""",
    "adopting later terms": "elections/leader_yields_to_a_later_response",
    "conceding to a leader": "elections/candidate_concedes",
    "repeated elections": """
        elections/everybody_stands persistence/timer_outlives_a_failed_write elections/heartbeat_restarts_the_timer
        elections/granted_vote_restarts_the_timer elections/rejected_entries_restart_the_timer
        elections/deposed_leader_campaigns_again""",
}
"""The scenarios of the conformance suite for each clause."""
EXTENSIONS: Final[Mapping[str, str]] = {
    "snapshots": """
        snapshots/compacted_voter snapshots/snapshot_has_the_term_of_its_entry snapshots/late_snapshot_below_a_snapshot
        snapshots/snapshot_overtakes_the_acknowledgements snapshots/entries_behind_a_conflicting_snapshot
        snapshots/installed_snapshot_survives snapshots/snapshot_replaces_a_conflict
        snapshots/follower_compacts_unacknowledged_entries snapshots/open_snapshot_meets_a_second_leadership
        snapshots/replaced_entries_outlast_no_compaction""",
    "membership": """
        membership/cut_off_leader_cannot_shrink membership/change_waits_for_an_entry_of_the_term
        membership/removed_server_does_not_count membership/undone_change_elects_nobody
        membership/leader_restarts_while_it_leaves membership/addition_ends_with_a_snapshot
        membership/addition_outlasts_a_restart membership/open_change_meets_a_second_leadership
        membership/open_change_stays_out_of_a_snapshot membership/snapshot_replaces_an_open_change
        membership/new_leader_inherits_an_open_change membership/removal_commits_what_waited""",
    "joint": """
        joint/new_voters_alone_commit_nothing joint/old_voters_alone_commit_nothing
        joint/next_leader_ends_the_change""",
    "learners": "learners/learner_does_not_count learners/snapshot_demotes_a_voter",
    "prevote": """
        prevote/prevotes_are_no_votes prevote/refusal_brings_a_later_term prevote/returning_server_does_not_disrupt""",
    "transfer": """
        transfer/transfer_to_a_follower transfer/open_transfer_meets_a_second_leadership
        transfer/transfer_ends_with_a_snapshot""",
    "reads": """
        reads/new_leader_reads_what_was_confirmed reads/slow_heartbeat_confirms_no_read
        reads/round_of_one_read_confirms_no_later_one reads/deposed_leader_serves_no_read
        reads/open_read_meets_a_second_leadership""",
    "sessions": "sessions/next_leader_gets_the_command_again",
}
"""The same for each feature that an adapter can declare."""


def core_plans(features: Collection[str]) -> list[RunPlan]:
    """Return the core for a Raft with *features*.

    The clauses take turns, so that each is tried soon. Three servers come first, since another size is slow to set up.
    """
    plans = {plan.name: plan for plan in conformance_plans()}
    clauses = (*FIGURE_2.values(), *(EXTENSIONS[one] for one in EXTENSIONS if one in features))
    names = filter(None, chain.from_iterable(zip_longest(*map(str.split, clauses))))
    return sorted((plans[name] for name in names), key=lambda plan: (plan.size != 3, plan.size))


def untried_clauses(lack: Callable[[RunPlan], str]) -> Iterator[tuple[str, str]]:
    """Yield each clause of Figure 2 that has no scenario that can run, with what its first one needs.

    *lack* returns what a scenario needs and does not get, or an empty string.
    """
    plans = {plan.name: plan for plan in core_plans(())}
    for clause, names in FIGURE_2.items():
        if all(lacking := [lack(plans[name]) for name in names.split()]):
            yield clause, lacking[0]
