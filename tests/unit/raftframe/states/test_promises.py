"""A server keeps what it has promised through restarts, late responses and reused names."""

from __future__ import annotations

import io
import pickle

import pytest
from attrs import evolve

from checker.stored.checkpoints import CheckpointUnpickler
from raftframe import Configuration, DurableState, Options, Role, recover
from raftframe.effects import StartTimer, Timer
from raftframe.messages import AppendEntriesResponse, InstallSnapshotResponse
from raftframe.protocol import first_timers
from raftframe.server_state import Progress

from .support import (
    ELECTION_TIMEOUT,
    HEARTBEAT_TIMEOUT,
    LEASE_TIMEOUT,
    MEMBERSHIP,
    PLAIN,
    change,
    follower,
    heard,
    leader,
    pre_vote,
    pre_voted,
    read_from,
    request_vote,
    servers,
    states_of,
    take,
    vote,
)

LEASE_OPTIONS = evolve(PLAIN, check_quorum=True, linearizable_reads=True, lease_reads=True, prevote=True)
LEASES = states_of(LEASE_OPTIONS)
RESTARTED = recover("s1", servers(), DurableState(term=1), LEASES)
LATE_RESPONSES = [
    pre_voted("s3", term=2, granted=False),
    vote("s3", term=2, granted=False),
    AppendEntriesResponse("s3", "s1", 2, False, 0),
    InstallSnapshotResponse("s3", "s1", 2, False, 0),
    read_from(0, "s3", term=2, success=False),
]


@pytest.mark.parametrize("state", [follower(leader="s2"), RESTARTED], ids=["following", "restarted"])
@pytest.mark.parametrize("response", LATE_RESPONSES, ids=lambda response: type(response).__name__)
def test_a_follower_that_may_back_a_lease_ignores_responses_of_later_terms(state, response):
    assert take(state, response, LEASES).state == state


@pytest.mark.parametrize("response", LATE_RESPONSES, ids=lambda response: type(response).__name__)
def test_a_leader_with_a_lease_takes_the_term_of_a_response(response):
    assert take(leader(), response, LEASES).state.term == 2


def test_a_restarted_server_refuses_votes_and_pre_votes_until_its_lease_timeout():
    waited = take(RESTARTED, LEASE_TIMEOUT, LEASES).state

    marks = [
        [take(state, asked, LEASES).marks[-1] for asked in (pre_vote(), request_vote(term=2))]
        for state in (RESTARTED, waited)
    ]

    assert marks == [["stuck_to_leader", "stuck_to_leader"], ["granted_prevote", "granted_vote"]]
    assert StartTimer(Timer.LEASE) in first_timers(RESTARTED)


def test_the_election_timeout_of_a_restarted_learner_ends_its_wait():
    learner = recover("s1", Configuration(("s2",), learners=("s1",)), DurableState(term=1), LEASES)

    waited = take(learner, ELECTION_TIMEOUT, LEASES).state

    assert "granted_vote" in take(waited, request_vote(term=2), LEASES).marks


@pytest.mark.parametrize(("term", "options"), [(0, LEASE_OPTIONS), (1, Options(check_quorum=True))])
def test_a_new_server_and_one_without_leases_vote_at_once(term, options):
    state = recover("s1", servers(), DurableState(term=term), states_of(options))

    assert "granted_vote" in take(state, request_vote(term=2), states_of(options)).marks
    assert first_timers(state) == (StartTimer(Timer.ELECTION),)


def test_a_learner_does_not_campaign_without_the_option_membership():
    learner = recover("s1", Configuration(("s2",), learners=("s1",)), DurableState(), states_of())

    assert take(learner, ELECTION_TIMEOUT).state.role is Role.FOLLOWER


def added_again(state, states):
    """Return the leader *state*, which has committed entry 1, after it has removed s3 and added it again."""
    state = take(state, change(remove="s3"), states).state
    state = take(state, heard(0, index=2), states).state
    return take(state, change(add="s3"), states).state


def test_a_response_from_before_the_removal_does_not_count_for_the_new_member():
    state = added_again(leader(1, commit=1), MEMBERSHIP)

    old, new = (take(state, heard(number, index=1, source="s3"), MEMBERSHIP).state for number in (0, 1))

    assert (old.data.of("s3").match_index, new.data.of("s3").match_index) == (0, 1)


def test_an_answer_from_before_the_removal_backs_no_lease():
    states = states_of(evolve(LEASE_OPTIONS, membership=True))
    state = take(leader(1, commit=1), HEARTBEAT_TIMEOUT, states).state
    state = take(state, heard(1, index=1, source="s3"), states).state

    after = take(added_again(state, states), heard(1, index=1, source="s3"), states).state

    assert states.leader.has_lease(state)
    assert not states.leader.has_lease(after)


def test_a_pickle_without_the_later_fields_opens_with_their_defaults(monkeypatch):
    progress = Progress("s2", 3, 1)
    monkeypatch.setattr(Progress, "__getstate__", lambda _: {"server": "s2", "next_index": 3, "match_index": 1})

    assert CheckpointUnpickler(io.BytesIO(pickle.dumps(progress))).load() == progress
