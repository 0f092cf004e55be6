"""A state map keeps fields of its own, and sees failed writes."""

from __future__ import annotations

import pytest

from raftframe import DurableState, Role, recover
from raftframe.api.storage import StorageError
from raftframe.effects import StartTimer, Sync, Timer, WriteOwnFields, WriteTermAndVote
from raftframe.events import WriteFailed
from raftframe.own_fields import ServerField
from raftframe.states.pending_step import PendingStep
from tests.unit.raftframe.states.support import (
    ELECTION_TIMEOUT,
    follower,
    leader,
    request_vote,
    servers,
    states_of,
    take,
)

TIMEOUTS = ServerField("timeouts", 0)
REQUESTS = ServerField("requests", 0, stored=True)
FAILURE = WriteFailed((WriteTermAndVote(2, "s1"),), "the disk is full")


class Counting:
    def on_election_timeout(self, step):
        return super().on_election_timeout(TIMEOUTS.set(step, TIMEOUTS.of(step.state) + 1))

    def on_request_vote(self, step, message):
        return super().on_request_vote(REQUESTS.set(step, REQUESTS.of(step.state) + 1), message)

    def on_write_failed(self, step, event):
        return TIMEOUTS.set(step, -len(event.writes))


COUNTING = states_of(mixin=Counting)


def test_a_restart_resets_volatile_fields_and_keeps_stored_ones():
    state = take(take(follower(), ELECTION_TIMEOUT, COUNTING).state, request_vote(term=3), COUNTING).state

    restarted = recover("s1", servers(), state.durable, COUNTING)

    assert [(TIMEOUTS.of(one), REQUESTS.of(one)) for one in (state, restarted)] == [(1, 1), (0, 1)]


def test_a_stored_field_is_synced_before_the_response_leaves():
    step = take(follower(voted_for="s3"), request_vote(), COUNTING)

    assert step.effects[:2] == (WriteOwnFields((("requests", 1),)), Sync())


def test_a_field_with_its_default_leaves_no_trace_in_the_state():
    step = REQUESTS.set(REQUESTS.set(PendingStep(follower(term=0)), 5), 0)

    assert step.state.durable == DurableState()


def test_a_mutable_value_is_refused():
    with pytest.raises(TypeError, match=r"timeouts cannot hold \{1\}, which is mutable: use a tuple"):
        TIMEOUTS.set(PendingStep(follower()), {1})


def test_a_failed_write_ends_a_server_with_the_standard_rules():
    with pytest.raises(StorageError, match="the disk is full"):
        take(leader(), FAILURE)


def test_an_override_sees_the_failed_writes_and_goes_on():
    step = take(follower(), FAILURE, COUNTING)

    assert (step.state.role, TIMEOUTS.of(step.state)) == (Role.FOLLOWER, -1)
    assert step.effects == (StartTimer(Timer.ELECTION),)
