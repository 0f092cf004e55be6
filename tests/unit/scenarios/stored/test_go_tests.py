"""The descriptions that copies of the Go SDK send."""

import pytest

from scenarios.stored.go_tests import convert_description


@pytest.mark.parametrize("names", [None, ["torn_writes"]])
def test_the_opt_out_of_an_old_sdk_is_left_out(names):
    assert convert_description({"edition": "0.8", "opt_out": names, "raft": None})["without"] == names


def test_an_old_sdk_keeps_only_the_features_that_are_parts_of_raft():
    raft = {"features": ["prevote", "guarded_commands", "forward_only", "clock", "prevot"], "habits": ["calls"]}

    assert convert_description({"raft": raft})["raft"] == {"features": ["prevote", "prevot"], "habits": ["calls"]}


def test_todays_sdk_keeps_a_wrong_feature_for_its_error():
    described = {"without": None, "raft": {"features": ["clock"]}}

    assert convert_description(described) == described
