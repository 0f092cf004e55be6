"""The files about timers, settings and pairs of features each fail on a bug, and pass without it."""

from __future__ import annotations

from functools import partial

import pytest
from attrs import evolve

from benchmarks.killers.mutants.elections import NeverAbortsATransfer, TransfersToALearner
from benchmarks.killers.mutants.membership import RemovedServerDisrupts
from benchmarks.killers.mutants.reads import PreCandidateReadsLocally
from benchmarks.killers.mutants.snapshots import IgnoresASnapshotThatOmitsIt
from checker import ObjectSystem, RaftAdapter
from checker.model.system import Local
from checker.raft.adapter.builtin import adapt
from checker.raft.adapter.ticks import Ticker
from checker.raft.mutants import find_mutant
from examples import small_raft
from raftframe import Options
from scenarios.raft.adapter.portable import FOLDER
from tests.quality.small_mutants import KeepsItsTimerRunning, TakesCommandsInAnyRole
from tests.unit.checker.raft.adapter import timed_rafts, unusual_rafts

KILLED = {
    "reads/round_of_one_read_confirms_no_later_one": "counts_earlier_rounds",
    "reads/leader_deposed_by_a_follower": "reads_at_any_follower",
    "reads/follower_reads_behind_a_snapshot": "answers_before_it_is_applied",
    "reads/read_after_a_transfer": "keeps_its_lease_in_a_transfer",
    "reads/removed_server_confirms_no_read": "reads_without_a_quorum",
    "reads/learner_confirms_no_read": "reads_without_a_quorum",
    "reads/precandidate_serves_no_old_data": PreCandidateReadsLocally,
    "snapshots/deposed_leader_has_compacted": "snapshots_what_is_not_applied",
    "membership/added_again_behind_a_snapshot": IgnoresASnapshotThatOmitsIt,
    "membership/change_behind_a_snapshot_survives": "takes_the_members_of_its_snapshot",
    "membership/open_change_stays_out_of_a_snapshot": "snapshots_with_uncommitted_members",
    "membership/leader_restarts_while_it_leaves": "retires_too_early",
    "membership/removed_server_does_not_disrupt": RemovedServerDisrupts,
    "learners/learner_gets_a_snapshot": "sends_entries_it_has_no_more",
    "learners/learner_does_not_disrupt": "campaigns_as_a_learner",
    "learners/learner_that_missed_its_promotion_votes": "refuses_to_vote_as_a_learner",
    "transfer/deposed_during_a_transfer": "keeps_its_transfer_flag",
    "transfer/successor_crashes": NeverAbortsATransfer,
    "transfer/successor_needs_a_snapshot": "sends_entries_it_has_no_more",
    "transfer/transfer_to_a_learner": TransfersToALearner,
    "transfer/transfer_to_an_added_server": "never_hands_over",
    "prevote/precandidates_elect_one_of_them": "refuses_among_pre_candidates",
}


@pytest.mark.parametrize("name", KILLED)
def test_a_file_about_two_features_fails_on_a_mutant(result_of, name):
    mutant = find_mutant(KILLED[name]) if isinstance(KILLED[name], str) else None
    needs = (FOLDER / f"{name}.scenario").read_text(encoding="utf-8").partition("requires:")[2].partition("\n")[0]
    wanted = {option: True for option in ("snapshots", "transfer", "membership", "prevote") if option in needs}
    wanted |= {"linearizable_reads": True} if "reads" in needs else {}
    options = evolve(mutant.options if mutant else Options(), **wanted)

    correct = result_of(adapt(options), name)
    mutated = result_of(adapt(options, mixin=mutant.rules if mutant else KILLED[name]), name)

    assert (correct.verdict, mutated.verdict) == ("pass", "fail")
    assert mutated.failures[0].check != "setup"


class RaisesUnlessItLeads(small_raft.Server):
    def propose(self, command):
        if self.role != "leader":
            raise RuntimeError("not the leader")
        super().propose(command)


def test_a_follower_that_never_restarts_its_timer_fails(result_of):
    name = "elections/heartbeat_restarts_the_timer"

    correct, wrong = (result_of(raft, name) for raft in (small_raft.raft, unusual_rafts.adapt(KeepsItsTimerRunning)))

    assert (correct.verdict, wrong.verdict) == ("pass", "fail")
    assert "the election timer of s2 was not reset" in repr(wrong.failures[0].diagnostic)


@pytest.mark.parametrize("style", timed_rafts.STYLES)
def test_a_follower_that_never_restarts_its_timer_fails_with_any_kind_of_timer(result_of, style):
    rafts = (timed_rafts.adapt(style, restarts=restarts) for restarts in (True, False))

    correct, wrong = (result_of(raft, "elections/heartbeat_restarts_the_timer") for raft in rafts)

    assert (correct.verdict, wrong.verdict) == ("pass", "fail")
    assert "the election timer of s2 was not reset" in repr(wrong.failures[0].diagnostic)


def test_a_tick_fires_a_timer_that_it_misses_only_by_rounding():
    stepper = timed_rafts.adapt("call_later", restarts=True).stepper
    state = stepper.initial("s2").state
    _, timeout_s = Ticker(stepper, "timer").timed("s2", state, "timer")

    step = Ticker(stepper, "timer", timeout_s - 5e-7).step("s2", state, Local("timer"))

    assert stepper.campaigns(state, step)


def test_a_follower_that_stands_with_its_first_tick_fails_if_the_timeout_has_an_event_of_its_own(result_of):
    def time_out(server):
        server.ticks = small_raft.ELECTION_TICKS
        server.tick()

    def cluster(tick, names):
        events = {"tick": tick, "timeout": time_out, "heartbeat": time_out, "command": small_raft.Server.propose}
        return ObjectSystem(
            names,
            lambda name, node: small_raft.Server(name, names, node.send),
            small_raft.Server.receive,
            events=events,
        )

    rafts = (
        RaftAdapter(partial(cluster, tick), server=small_raft.server) for tick in (small_raft.Server.tick, time_out)
    )

    verdicts = [result_of(raft, "elections/heartbeat_restarts_the_timer").verdict for raft in rafts]
    assert verdicts == ["pass", "fail"]


def test_the_file_about_the_timer_is_skipped_if_one_event_is_a_whole_timeout(result_of):
    assert result_of(adapt(), "elections/heartbeat_restarts_the_timer").reason.startswith("requires ticks")


@pytest.mark.parametrize(
    ("program", "habits", "verdict"),
    [
        (RaisesUnlessItLeads, [], "pass"),
        (TakesCommandsInAnyRole, [], "fail"),
        (TakesCommandsInAnyRole, ["unguarded_commands"], "skip"),
    ],
)
def test_a_follower_may_refuse_a_command_in_any_way_but_not_append_it(result_of, program, habits, verdict):
    raft = unusual_rafts.adapt(program, habits=habits)

    assert result_of(raft, "clients/only_a_leader_takes_commands").verdict == verdict


class SendsNothingBeyondItsLimit(small_raft.Server):
    limit = 100

    def entries_behind(self, index):
        entries = super().entries_behind(index)
        return entries if len(entries) <= self.limit else []


class SendsNothingBeyondTwo(SendsNothingBeyondItsLimit):
    limit = 2


@pytest.mark.parametrize(("limits", "verdict"), [([100], "pass"), ([100, 2], "fail")])
def test_a_file_for_each_setting_names_the_value_with_which_it_fails(result_of, limits, verdict):
    programs = {100: SendsNothingBeyondItsLimit, 2: SendsNothingBeyondTwo}
    raft = RaftAdapter(
        lambda names, limit: small_raft.cluster(names, programs[limit]),
        server=small_raft.server,
        settings={"limit": limits},
    )

    result = result_of(raft, "replication/backlog_under_each_setting")

    assert (result.verdict, "--setting limit=2" in repr(result.failures)) == (verdict, verdict == "fail")
