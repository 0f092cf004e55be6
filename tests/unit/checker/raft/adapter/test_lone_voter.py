"""Only a step with room for two membership changes excuses a commit by the leader alone."""

from types import SimpleNamespace

import pytest

from checker.raft.adapter.properties import may_have_voted_alone


@pytest.mark.parametrize(
    ("members", "appended", "commit", "expected"),
    [("ab", 2, 2, True), ("ab", 1, 2, False), ("ab", 2, 1, False), ("abc", 2, 2, False), ("", 2, 2, False)],
)
def test_a_leader_may_have_been_the_only_voter(members, appended, commit, expected):
    def leader(last_index, commit):
        log = SimpleNamespace(last_index=last_index)
        return SimpleNamespace(role="leader", members=tuple(members), log=log, commit=commit)

    assert may_have_voted_alone("a", leader(1, 0), leader(1 + appended, commit)) == expected
