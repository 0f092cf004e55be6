"""Calls, sessions, outsiders and the kinds of expiry, in scenarios, complete searches and sampled runs."""

from __future__ import annotations

import pytest
from attrs import evolve

from benchmarks.killers.mutants.snapshots import IgnoresASnapshotThatOmitsIt
from checker import AdapterError, Bounds, Local, RaftAdapter, Unbounded, check
from checker.model.system import as_steps
from checker.raft.adapter.builtin import adapt
from checker.raft.adapter.fault_free import first_leader
from checker.raft.adapter.tick_lengths import why_untimed
from checker.raft.mutants import find_mutant
from examples import small_raft
from raftframe import Configuration, Options
from raftframe.states.base_state import BaseState
from tests.unit.checker.raft.adapter import deployed_rafts as rafts
from tests.unit.checker.raft.adapter.suite_failures import failures_of
from tests.unit.checker.raft.adapter.unusual_rafts import LeadsAfterRestart
from tests.unit.checker.raft.adapter.unusual_rafts import adapt as adapt_class

MEMBERS = Options(membership=True, snapshots=True)
SESSIONS = Options(sessions=True, snapshots=True, linearizable_reads=True)


class RestartsAsItsOwnCluster(BaseState):
    """A server that is no member finds nobody in its log, and takes that for the first start of a new cluster."""

    def restore_configuration(self, state):
        state = super().restore_configuration(state)
        is_member = state.identity in state.configuration.members
        return state if is_member else evolve(state, configuration=Configuration((state.identity,)))


def built_in(options, bug):
    rules = find_mutant(bug).rules if isinstance(bug, str) else bug
    return lambda: (adapt(options), adapt(options, mixin=rules))


def small(wrap, sound, faulty):
    return lambda: (wrap(sound), wrap(faulty))


KILLED = {
    "calls/failed_call_is_no_vote": small(rafts.with_calls, rafts.Caller, rafts.TakesAFailureForAVote),
    "calls/failed_call_is_no_acknowledgement": small(
        rafts.with_calls, rafts.Caller, rafts.TakesAFailureForAnAcknowledgement
    ),
    "calls/leader_calls_again": small(rafts.with_calls, rafts.Caller, rafts.NeverCallsAgain),
    "calls/late_response_answers_no_later_call": small(rafts.with_calls, rafts.Caller, rafts.TakesAnyResponse),
    "sessions/next_leader_gets_the_command_again": small(
        rafts.with_sessions, rafts.Sessions, rafts.RemembersAsTheLeader
    ),
    "sessions/lost_command_comes_again": small(rafts.with_sessions, rafts.Sessions, rafts.RemembersWhatItHasLost),
    "sessions/confirmed_command_comes_again": built_in(SESSIONS, "knows_no_answers"),
    "sessions/open_command_comes_again": built_in(SESSIONS, "knows_no_answers"),
    "sessions/repeated_command_hides_no_later_one": built_in(SESSIONS, "leader_alone_remembers"),
    "sessions/sessions_survive_a_restart": built_in(SESSIONS, "leader_alone_remembers"),
    "sessions/snapshot_has_the_sessions": built_in(SESSIONS, "snapshots_without_sessions"),
    "sessions/sessions_survive_a_restart_from_a_snapshot": built_in(SESSIONS, "snapshots_without_sessions"),
    "sessions/follower_passes_commands_on": small(
        rafts.with_forwarding, rafts.Forwarder, rafts.ForwardsToItsFirstLeader
    ),
    "sessions/passed_command_meets_a_later_term": small(
        rafts.with_forwarding, rafts.Forwarder, rafts.ExecutesAForwardedCommandInAnyRole
    ),
    "joining/outsider_restarts": built_in(MEMBERS, RestartsAsItsOwnCluster),
    "joining/newcomer_restarts": built_in(MEMBERS, "forgets_the_configuration_on_restart"),
    "joining/newcomer_gets_a_snapshot": built_in(MEMBERS, IgnoresASnapshotThatOmitsIt),
    "joining/newcomer_votes_before_it_knows": built_in(MEMBERS, "refuses_to_vote_as_a_learner"),
    "joining/outsider_becomes_a_learner": built_in(MEMBERS, "counts_learners"),
    "elections/forgetting_the_leader_keeps_the_vote": small(
        rafts.with_leases, rafts.Leases, rafts.ForgetsItsVoteWithItsLeader
    ),
    "partitions/cut_off_leader_misses_its_quorum": small(
        rafts.with_leases, rafts.Leases, rafts.RemembersEverybodyItHasHeard
    ),
}


@pytest.mark.parametrize("name", KILLED)
def test_a_file_fails_on_its_bug_and_passes_without_it(result_of, name):
    sound, faulty = (result_of(raft, name) for raft in KILLED[name]())

    assert (sound.verdict, faulty.verdict) == ("pass", "fail")
    assert faulty.failures[0].check != "setup"


@pytest.mark.parametrize("name", ["calls", "sessions", "leases"])
def test_a_sound_raft_passes_the_whole_suite(run, name):
    assert failures_of(run(getattr(rafts, name))) == {}


class ChecksQuorumInTicks(rafts.Leases):
    age = 0

    def tick(self):
        super().tick()
        self.age += 1
        if self.role == "leader" and self.age % small_raft.ELECTION_TICKS == 0:
            self.expire_quorum()


class HasOneExpiry(rafts.Leases):
    def expire(self):
        return self.expire_quorum() if self.role == "leader" else self.expire_leader()


class ElapsesWithoutQuorumCheck(rafts.Leases):
    def elapse(self):
        self.tick()


@pytest.mark.parametrize(
    ("program", "events", "verdict"),
    [
        (rafts.Leases, ["expire_leader", "expire_quorum"], "skip"),
        (HasOneExpiry, ["expire"], "skip"),
        (ChecksQuorumInTicks, ["expire_leader", "expire_quorum"], "pass"),
        (rafts.RemembersEverybodyItHasHeard, ["expire_leader", "expire_quorum"], "fail"),
        (ElapsesWithoutQuorumCheck, ["expire_leader", "expire_quorum", "elapse"], "fail"),
    ],
)
def test_a_tick_is_no_clock_if_the_quorum_check_has_a_separate_timer(result_of, program, events, verdict):
    raft = rafts.adapt(program, *events, features=["check_quorum"])

    assert result_of(raft, "timing/isolated_leader_steps_down").verdict == verdict
    assert ("times out the quorum check" in (why_untimed(raft) or "")) == (verdict == "skip")


@pytest.mark.parametrize(
    ("pair", "servers", "bounds", "broken"),
    [
        (KILLED["calls/failed_call_is_no_vote"], 2, {"timeouts": 1, "fail_call": 1}, "majority_of_votes"),
        (KILLED["sessions/confirmed_command_comes_again"], 1, {"timeouts": 1, "commands": 2}, "applied_once"),
        (KILLED["elections/forgetting_the_leader_keeps_the_vote"], 2, {"timeouts": 1, "leases": 1}, "one_vote"),
    ],
    ids=["calls", "sessions", "expiry"],
)
def test_a_complete_search_finds_the_bug(pair, servers, bounds, broken):
    sized = (raft.with_servers(servers) for raft in pair())

    sound, faulty = (check(one, properties=[*one.properties, *one.rules], bounds=Bounds(bounds)) for one in sized)

    assert (sound.verdict, [one.property for one in faulty.violations]) == ("pass", [broken])


def test_a_complete_search_begins_with_the_outsiders_of_its_setting():
    rafts = (one.with_servers(2).with_settings({"outsiders": 1}) for one in KILLED["joining/outsider_restarts"]())

    sound, faulty = (
        check(one, properties=one.properties, bounds=Bounds({"timeouts": 2, "restarts": 1})) for one in rafts
    )

    assert (sound.verdict, faulty.verdict) == ("pass", "fail")


@pytest.mark.parametrize(
    ("name", "broken"),
    [
        ("calls/leader_calls_again", "recovers"),
        ("sessions/next_leader_gets_the_command_again", "applied_once"),
        ("elections/forgetting_the_leader_keeps_the_vote", "one_vote_per_term"),
        ("joining/outsider_restarts", None),
    ],
)
def test_sampled_runs_find_the_bug(name, broken):
    sound, faulty = (check(one, properties=one.properties, strategy=Unbounded(runs=150)) for one in KILLED[name]())

    assert (sound.verdict, faulty.verdict) == ("pass", "fail")
    assert broken in (None, faulty.violations[0].property)


def test_one_founder_is_left_whatever_the_setting():
    raft = adapt(MEMBERS).with_servers(2).with_settings({"outsiders": 2})

    assert [raft.initial(name).members for name in raft.actors] == [("s1",), ("s1",)]


def test_a_server_that_knows_no_members_is_outside_a_cluster_of_the_founders():
    def fields(one):
        return {**small_raft.server(one), "members": []}

    raft = RaftAdapter(
        lambda names, outsiders: small_raft.cluster(names), server=fields, settings={"outsiders": [0, 1]}
    )

    assert raft.with_settings({"outsiders": 1}).initial("s3").members == ("s1", "s2")


@pytest.mark.parametrize(("values", "way_out"), [([1, 2], r"write \[0, 1, 2\]"), ([0, 1, 2], "features=..membership")])
def test_a_setting_outsiders_that_cannot_work_is_refused(values, way_out):
    raft = RaftAdapter(
        lambda names, outsiders: small_raft.cluster(names), server=small_raft.server, settings={"outsiders": values}
    )

    with pytest.raises(AdapterError, match=way_out):
        raft.validate()


@pytest.mark.parametrize(("wrap", "is_given"), [(rafts.with_sessions, False), (rafts.with_forwarding, True)])
def test_a_follower_gets_commands_only_with_the_feature_forwarding(wrap, is_given):
    stepper = wrap(rafts.Forwarder).stepper
    follower = first_leader(stepper).server("s2")

    steps = stepper.step("s2", follower, Local("command", 0))

    assert [send.target for step in steps for send in step.sends] == ["s1"] * is_given


def test_forwarding_needs_sessions():
    with pytest.raises(AdapterError, match="write 'sessions' too"):
        rafts.with_sessions(rafts.Forwarder, ["forwarding"])


def test_sessions_need_the_field_executed():
    with pytest.raises(AdapterError, match="`executed` in server= is None"):
        rafts.adapt(rafts.Sessions, features=["sessions"]).validate()


def test_a_retry_needs_an_earlier_command():
    raft = rafts.sessions.with_servers(1)
    leader = raft.step("s1", raft.initial("s1"), Local("timeout")).state

    too_early, retried = (raft.step("s1", leader, Local("retry 2", number)) for number in (1, 7))

    assert (too_early, retried.state.view.executed) == (None, (5,))


def test_each_kind_of_expiry_reaches_only_its_role():
    raft = rafts.leases.with_servers(1)
    leader = raft.step("s1", raft.initial("s1"), Local("timeout")).state

    assert raft.step("s1", raft.initial("s1"), Local("expire_quorum")) is None
    assert raft.step("s1", leader, Local("expire_quorum")) is not None


def test_a_raft_whose_servers_never_return_adds_outsiders_in_their_place(result_of):
    with_outsiders = adapt(MEMBERS)
    stated = with_outsiders.arguments.stated
    arguments = {"server": stated.server, "message": stated.message, "reply": with_outsiders.arguments.reply}
    arguments |= {"features": ["membership"], "habits": ["no_return"]}
    rafts = (RaftAdapter(stated.system, **arguments, settings=one) for one in ({"outsiders": [0, 1, 2]}, None))

    assert [result_of(raft, "membership/added_server_can_lead").verdict for raft in rafts] == ["pass", "skip"]


class LosesItsLastEntryAndLeadsOn(LeadsAfterRestart):
    """A leader stores an entry only when it has appended the next one."""

    def save(self):
        log, self.log = self.log, self.log[:-1]
        super().save()
        self.log = log


def test_a_leader_that_leads_on_may_lose_an_entry_that_it_had_not_stored():
    raft = adapt_class(LosesItsLastEntryAndLeadsOn, habits=["leads_after_restart"], servers=1, trial=False)
    [rule] = [one for one in raft.properties if one.name == "leader_append_only"]
    leader = raft.step("s1", raft.step("s1", raft.initial("s1"), Local("timeout")).state, Local("command")).state

    restart = as_steps(raft.step("s1", leader, Local("restart")))[0]

    assert (len(leader.view.log), len(restart.state.view.log), restart.state.role) == (1, 0, "leader")
    assert rule.check("s1", leader, Local("restart"), restart) is None
