"""A size, a setting or a `without` is a changed record, and each record has one adapter."""

import pickle
from itertools import permutations

import pytest

from checker import RaftAdapter
from checker.model.faults.without import left_out
from examples import small_raft

raft = RaftAdapter(
    lambda names, batch: small_raft.cluster(names),
    server=small_raft.server,
    settings={"batch": [1, 2]},
)
CHANGES = (
    lambda one: one.with_servers(5),
    lambda one: one.with_settings({"batch": 2}),
    lambda one: one.with_settings({"without": "promises"}),
    lambda one: one.with_settings({"without": "availability"}),
)


def changed(changes):
    result = raft
    for change in changes:
        result = change(result)
    return result


def test_each_order_of_changes_gives_the_same_adapter():
    (variant,) = {changed(order) for order in permutations(CHANGES)}

    assert (len(variant.actors), variant.arguments.chosen_settings) == (5, {"batch": 2})
    assert left_out(variant) - left_out(raft) == {"promises", "availability"}


def test_a_change_that_is_undone_gives_the_first_adapter():
    assert raft.with_arguments(changed(CHANGES[:2]).arguments.with_servers(3).without_settings("batch")) is raft


@pytest.mark.parametrize("count", range(len(CHANGES) + 1))
def test_a_variant_is_unpickled_as_itself(count):
    variant = changed(CHANGES[:count])

    assert pickle.loads(pickle.dumps(variant)) is variant


def test_a_variant_with_a_fixed_size_is_unpickled_as_itself():
    variant = changed(CHANGES[1:]).with_fixed_size()

    assert (variant.sizes, pickle.loads(pickle.dumps(variant))) == ((), variant)
