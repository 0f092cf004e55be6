"""A search with leases follows only the orders of timers that good clocks allow."""

from __future__ import annotations

import pytest
from attrs import evolve

from checker import Full, check
from checker.raft.builtin.client_history import linearizable
from checker.raft.builtin.lease_timers import with_current_leases
from checker.raft.builtin.spaces import Space
from checker.raft.builtin.system import Request
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingApp
from raftframe.effects import Timer

OPTIONS = Options(announce_commit=False, linearizable_reads=True, check_quorum=True, lease_reads=True)
LEASED = Space(
    options=OPTIONS,
    bounds={"timeouts": 1, "leases": 1, "commands": 2},
    requests=(Request("c1", "x", "x"), Request("c2", "read", "read")),
    prelude=(
        "timeout s1; RequestVote s1 s2; RequestVoteResponse s2 s1",
        "AppendEntries s1 s2; AppendEntriesResponse s2 s1",
        "heartbeat s1; AppendEntries s1 s2; AppendEntriesResponse s2 s1",
    ),
)
ONLY_S1_AND_S2 = [("s1", "s3")]


class ForgetsTheElectionTimer:
    """A message of the leader does not restart the election timer."""

    def on_append_entries(self, step, message):
        after = super().on_append_entries(step, message)
        return evolve(after, timers=tuple(one for one in after.timers if one.timer is not Timer.ELECTION))


def search(mixin=None, *, start=None):
    system = LEASED.cluster(StandardStateMap(RecordingApp(), OPTIONS, mixin=mixin))
    initial = LEASED.start(system) if start is None else start(LEASED.start(system))
    return check(
        system,
        properties=[linearizable(system)],
        bounds=LEASED.bound,
        initial=initial,
        blocked=ONLY_S1_AND_S2,
        strategy=Full(),
    )


def test_correct_leases_pass() -> None:
    report = search()

    assert report.verdict == "pass"
    assert report.marks["read_in_lease"]


def test_a_timer_that_the_rules_do_not_restart_may_fire_during_a_lease() -> None:
    assert [one.property for one in search(ForgetsTheElectionTimer).violations] == ["linearizable"]


@pytest.mark.parametrize(("knows_the_answers", "verdict"), [(True, "pass"), (False, "fail")])
def test_a_search_can_begin_during_a_lease(knows_the_answers: bool, verdict: str) -> None:
    events = LEASED.prelude_events(LEASED.cluster())
    sent = [event.message for event in events if hasattr(event, "message")] if knows_the_answers else []

    def without_memory(state):
        memory = with_current_leases(linearizable(LEASED.cluster()).initial, state.states, sent)
        return evolve(state, monitors=(("linearizable", memory),))

    assert search(start=without_memory).verdict == verdict
