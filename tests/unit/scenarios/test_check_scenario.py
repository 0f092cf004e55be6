"""`check_scenario` runs a scenario that stands in a test."""

import pytest

from scenarios import check_scenario


def test_a_scenario_fails_by_its_line_and_names_no_command_for_a_file_that_does_not_exist():
    check_scenario("scenario: a\n\nelect s1\nexpect s1 is leader\n", beside=__file__)

    with pytest.raises(AssertionError, match="FAILED expect s2 is leader") as failure:
        check_scenario("scenario: a\n\nelect s1\nexpect s2 is leader\n", beside=__file__)

    assert "raftframe run" not in str(failure.value)


def test_a_scenario_with_a_mistake_does_not_pass():
    with pytest.raises(AssertionError, match="did you mean `elect`"):
        check_scenario("scenario: a\n\nelcet s1\n", beside=__file__)
