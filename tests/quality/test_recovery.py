"""Raft recovers from any faults, and the livelocks and deadlocks that shipped elsewhere are found."""

from __future__ import annotations

from itertools import permutations
from typing import Any

import pytest
from attrs import evolve

from checker.engine.watchdog import Limits
from checker.errors import UsageError
from checker.model.temporal import AlwaysEventually, EventuallyAlways
from checker.raft.builtin.recovery import (
    EQUAL_LOGS,
    LEADER,
    MAJORITY,
    RecoveryProperty,
    check_recovery,
    cluster_condition,
)
from checker.raft.builtin.synchronous import FinalNetwork, SynchronousRaft, isolating, leaders
from checker.raft.builtin.system import RaftSystem
from checker.raft.mutants import find_mutant
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingApp


def leads_again(server):
    leads = cluster_condition(
        f"{server} leads", lambda cluster: any(one.identity == server for one in leaders(cluster))
    )
    return AlwaysEventually(leads, name=f"{server}_leads_again")


PLAIN = Options(noop=False, announce_commit=False)
PREVOTE = evolve(PLAIN, prevote=True)
CHECKED = evolve(PLAIN, check_quorum=True)
BOTH = evolve(PLAIN, prevote=True, check_quorum=True)
THREE = ("s1", "s2", "s3")
FIVE = ("s1", "s2", "s3", "s4", "s5")


def _raft(options: Options, servers: int = 3) -> RaftSystem:
    return RaftSystem(StandardStateMap(RecordingApp(), options), servers=servers)


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(PLAIN, id="plain"),
        pytest.param(PREVOTE, id="prevote"),
        pytest.param(CHECKED, id="check_quorum"),
        pytest.param(BOTH, id="both"),
    ],
)
def test_a_leader_comes_after_any_storm(options: Options) -> None:
    """The servers that are left follow one leader in the end, whatever their states were."""
    report = check_recovery(SynchronousRaft(_raft(options), crashes=False))

    assert (report.verdict, report.not_covered) == ("pass", ())


ONE_LEADER = EventuallyAlways(
    cluster_condition("one server believes that it leads", lambda cluster: len(leaders(cluster)) == 1),
    name="one_leader",
)
SHIPPED: list[tuple[str, RecoveryProperty, dict[str, Any]]] = [
    ("refuses_shorter_logs", LEADER, {"log": 2}),  # A8
    ("grants_pre_votes_for_its_own_term", LEADER, {}),  # F1
    ("ignores_stale_pre_votes", LEADER, {"log": 1}),  # F2
    ("refuses_among_pre_candidates", LEADER, {}),  # F3
    ("ignores_stale_appends", LEADER, {}),  # F6
    ("sticks_to_no_leader", LEADER, {}),  # F7
    ("never_loses_quorum", ONE_LEADER, {"endings": [FinalNetwork(isolating("s1", THREE))]}),  # F9
    ("refuses_the_successor", leads_again("s2"), {}),  # F12
    ("begins_without_an_entry", EQUAL_LOGS, {"log": 1}),  # F14
    ("stands_without_its_term", LEADER, {"log": 1}),  # F15
    ("ignores_the_term_of_answers", LEADER, {}),  # A21
    ("stops_at_an_old_entry", EQUAL_LOGS, {"log": 2}),  # C3
    ("credits_the_last_follower", EQUAL_LOGS, {"log": 2}),  # C10
    ("waits_for_lost_probes", LEADER, {}),  # C15
    ("never_hands_over", leads_again("s2"), {}),
]


@pytest.mark.parametrize(("name", "wanted", "options"), SHIPPED, ids=[name for name, *_ in SHIPPED])
def test_livelocks_that_shipped_are_found(name: str, wanted: RecoveryProperty, options: dict[str, Any]) -> None:
    """Each search begins where the livelock was seen. With the correct rules, the cluster recovers."""
    mutant, options = find_mutant(name), {"endings": [FinalNetwork()], **options}
    spaces = [
        SynchronousRaft(raft, networks=(), crashes=False, start=mutant.start(raft), **options)
        for raft in (mutant.system(), mutant.system(mutated=False))
    ]

    wrong, right = (check_recovery(space, (wanted,)) for space in spaces)

    assert wrong.verdict == "fail"
    assert wrong.violations[0].trace.loop is not None
    assert right.verdict == "pass"


@pytest.mark.parametrize("name", ["ignores_stale_appends", "sticks_to_no_leader", "ignores_the_term_of_answers"])
def test_livelocks_are_found_from_a_new_cluster(name: str) -> None:
    raft = RaftSystem(find_mutant(name).states(RecordingApp(), CHECKED))
    networks = (frozenset[tuple[str, str]](), isolating("s3", THREE))

    report = check_recovery(SynchronousRaft(raft, networks=networks, crashes=False))

    assert report.verdict == "fail"


@pytest.mark.parametrize(("options", "verdict"), [(PLAIN, "fail"), (BOTH, "pass")])
def test_a_leader_lasts_though_some_reach_only_some(options: Options, verdict: str) -> None:
    """Of five servers, s4 and s5 reach one other each. Without pre-votes and the check of the quorum, they depose every
    leader (F8).
    """
    working = [{"s1", "s2"}, {"s1", "s3"}, {"s2", "s3"}, {"s4", "s2"}, {"s5", "s3"}]
    links = frozenset(pair for pair in permutations(FIVE, 2) if {*pair} not in working)
    space = SynchronousRaft(_raft(options, 5), networks=(), endings=[FinalNetwork(links)], crashes=False)

    assert check_recovery(space, (MAJORITY,)).verdict == verdict


def test_a_limit_is_no_silent_pass() -> None:
    assert check_recovery(SynchronousRaft(_raft(PREVOTE)), limits=Limits(states=20)).verdict == "unknown"


def test_states_that_would_grow_for_ever_are_refused() -> None:
    with pytest.raises(UsageError, match="without the option snapshots"):
        SynchronousRaft(_raft(Options(snapshots=True)))
