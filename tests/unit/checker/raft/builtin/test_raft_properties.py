"""Raft's invariants on states made by hand."""

from __future__ import annotations

import random

import pytest

from checker.model.system import ActorId
from checker.raft.builtin import properties
from checker.raft.builtin.properties import Committed, match_index_is_true
from checker.raft.builtin.system import RaftServer, ServerDisk
from checker.raft.properties import log_matching
from raftframe import NOOP, Configuration, DurableState, Entry, Log, ServerState
from raftframe.server_state import FollowerData, LeaderData, Progress

TERM = 3


def log(*terms: int, base: tuple[int, int] = (0, 0)) -> Log:
    """The log with entries of these *terms*, behind a snapshot that ends at *base*: index and term."""
    return Log(tuple(Entry(term, NOOP) for term in terms), *base)


def cluster(leader: Log, follower: Log, match_index: int = 0) -> dict[ActorId, RaftServer]:
    """A leader that believes *match_index* of its one follower."""
    data = LeaderData((Progress("s2", match_index + 1, match_index),)), FollowerData("s1")
    servers: dict[ActorId, RaftServer] = {}
    for name, kept, role in zip(("s1", "s2"), (leader, follower), data, strict=True):
        stored = DurableState(term=TERM, voted_for="s1", log=kept)
        servers[name] = RaftServer(
            ServerState(name, Configuration(("s1", "s2")), stored, role, ()), ServerDisk(stored, stored)
        )
    return servers


@pytest.mark.parametrize(
    ("one", "other", "reason"),
    [
        (log(1, 1, base=(1, 2)), log(1, 1, 1), "term 2 and an entry of term 1 at index 1"),
        (log(1, 1, 1), log(1, 1, base=(1, 2)), "term 1 and an entry of term 2 at index 1"),
        (log(2, base=(2, 1)), log(2, base=(2, 2)), "term 1 and an entry of term 2 at index 2"),
        (log(3, base=(2, 1)), log(2, 2, 3), "term 1 and an entry of term 2 at index 2"),
        (log(1, 1, base=(1, 1)), log(1, 1, 1), None),
        (log(2, base=(1, 2)), log(1, 1), None),  # they agree on no entry
        (log(base=(1, 2)), log(1), None),
        (log(1, base=(4, 2)), log(1, 1), None),  # nothing of the one can be compared with the other
    ],
)
def test_log_matching_compares_the_last_term_of_a_snapshot(one: Log, other: Log, reason: str | None) -> None:
    """The entries that a snapshot covers are gone, but it tells the term of the last one."""
    views = {actor: log_matching.view(actor, state) for actor, state in cluster(one, other).items()}

    found = log_matching.check(views, None)

    assert found == reason or (reason is not None and reason in str(found))


@pytest.mark.parametrize(
    ("leader", "follower", "match_index", "holds"),
    [
        (log(2, base=(1, 2)), log(1, 1), 1, False),
        (log(2, 2), log(base=(1, 1)), 1, False),
        (log(base=(1, 2)), log(base=(1, 1)), 1, False),
        (log(2, base=(1, 2)), log(2, base=(1, 1)), 2, False),
        (log(2, 2), log(1, base=(1, 2)), 2, False),
        (log(2, 2, 2), log(base=(1, 2)), 2, False),
        (log(2, 2), log(base=(1, 2)), 1, True),
        (log(2, 2), log(2, base=(1, 2)), 2, True),
        (log(2, base=(3, 2)), log(1, 2), 2, True),  # index 2 is in the leader's snapshot
    ],
)
def test_a_match_index_is_compared_with_the_last_term_of_a_snapshot(
    leader: Log, follower: Log, match_index: int, *, holds: bool
) -> None:
    """The leader's match index is compared as far as snapshots allow."""
    servers = cluster(leader, follower, match_index)
    views = {actor: match_index_is_true.view(actor, state) for actor, state in servers.items()}

    found = match_index_is_true.check(views, None)

    assert (found is None) is holds, found


def _some_log(chance: random.Random) -> Log:
    whole = log(*sorted(chance.choices((1, 1, 1, 2), k=chance.randrange(6))))
    return whole.behind(chance.randint(0, whole.last_index)) if chance.random() < 0.4 else whole


def _reasons(seed: int) -> tuple[object, ...]:
    chance = random.Random(seed)
    known, logs = _some_log(chance), {name: _some_log(chance) for name in ("s1", "s2", "s3")}
    voters = [Configuration(tuple(sorted(chance.sample(sorted(logs), chance.randint(1, 3))))) for _ in known]
    committed = Committed(known, known.terms, tuple(voters))
    return (
        properties.commit_on_majority.check(logs, committed),
        properties.leader_completeness.check({"s1": (TERM, logs["s1"])}, committed),
        log_matching.check(logs, None),
    )


def test_skipping_the_equal_beginning_of_logs_changes_no_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    skipping = [_reasons(seed) for seed in range(2000)]
    for module in ("checker.raft.properties", "checker.raft.builtin.properties"):
        monkeypatch.setattr(f"{module}.equal_up_to", lambda one, other: 0)

    assert skipping == [_reasons(seed) for seed in range(2000)]
    assert {reason is None for reasons in skipping for reason in reasons[:1]} == {True, False}
