"""Only a step with room for two membership changes excuses a commit by the leader alone."""

from types import SimpleNamespace

import pytest

from checker.raft.adapter.properties import may_have_voted_alone


def leader(members, last_index, commit):
    log = SimpleNamespace(last_index=last_index)
    return SimpleNamespace(role="leader", members=tuple(members), log=log, commit=commit)


@pytest.mark.parametrize(
    ("members", "appended", "commit", "expected"),
    [("ab", 2, 2, True), ("ab", 1, 2, False), ("ab", 2, 1, False), ("abc", 2, 2, False), ("", 2, 2, False)],
)
def test_a_leader_may_have_been_the_only_voter(members, appended, commit, expected):
    assert may_have_voted_alone("a", leader(members, 1, 0), leader(members, 1 + appended, commit)) == expected


@pytest.mark.parametrize(
    ("members", "appended", "commit", "expected"),
    [("acd", 3, 3, True), ("acd", 2, 3, False), ("acd", 3, 2, False), ("acd", 3, 4, False), ("acde", 4, 4, False)],
)
def test_the_only_voter_may_have_begun_a_second_addition(members, appended, commit, expected):
    assert may_have_voted_alone("a", leader("ab", 1, 0), leader(members, 1 + appended, commit)) == expected
