"""A method that looks like a rule and overrides none is refused."""

import pytest

from bank_app.app import BankingApp
from raftframe import StandardStateMap
from raftframe.states import FollowerState


def method(self, *arguments):
    return True


def as_mixin(members):
    return StandardStateMap(BankingApp(), mixin=type("Mine", (), members))


def as_base_of_a_mixin(members):
    return StandardStateMap(BankingApp(), mixin=type("Child", (type("Mine", (), members),), {}))


def as_follower(members):
    return type("Map", (StandardStateMap,), {"follower_state": type("Mine", (FollowerState,), members)})(BankingApp())


def as_map(members):
    return type("Mine", (StandardStateMap,), members)(BankingApp())


@pytest.mark.parametrize(
    ("build", "name", "hint"),
    [
        (as_mixin, "may_vote_fro", "may_vote_for"),
        (as_mixin, "mayVoteFor", "may_vote_for"),
        (as_base_of_a_mixin, "on_electd", "on_elected"),
        (as_follower, "merge_entrys", "merge_entries"),
        (as_follower, "on_elected", "to override it in a subclass of LeaderState"),
        (as_mixin, "become_leader", "to override it in a subclass of StandardStateMap"),
        (as_map, "become_leadr", "become_leader"),
        (as_map, "follower_states", "follower_state"),
    ],
)
def test_a_near_miss_names_the_rule(build, name, hint):
    with pytest.raises(TypeError, match=f"Mine.{name} overrides no rule.*did you mean {hint}\\?"):
        build({name: method})


def test_a_call_of_super_does_not_make_a_misspelled_rule_a_helper():
    class Mine:
        def may_vote_fro(self, state, candidate):
            return super().may_vote_fro(state, candidate)

    with pytest.raises(TypeError, match="may_vote_for"):
        StandardStateMap(BankingApp(), mixin=Mine)


def test_rules_helpers_and_unlike_names_are_accepted():
    class Mine:
        def may_vote_for(self, state, candidate):
            return any(self.may_vote_for_all(one) for one in (candidate,))

        may_vote_for_all = on_elected = describe_colours = method

    assert StandardStateMap(BankingApp(), mixin=Mine).app is not None
