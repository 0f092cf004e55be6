"""The number of a command is read from its entry only if that is certain."""

import pickle

import pytest

from checker.raft.adapter.commands import number_pattern, numbers_in


@pytest.mark.parametrize(
    "command",
    [int, "set k1 {}".format, lambda number: {"id": number, "value": number}, lambda number: pickle.dumps([7, number])],
)
def test_a_number_is_read_in_any_form(command):
    assert numbers_in(command(12), number_pattern(command(0), command(1))) == (12,)


@pytest.mark.parametrize(
    ("first", "second"), [(1, 2), (b"\0", b"\1"), ("0 at 1.5", "1 at 2.5"), ("0 a", "1 b"), (0, 0)]
)
def test_commands_that_differ_in_another_way_have_no_pattern(first, second):
    assert number_pattern(first, second) == ""


@pytest.mark.parametrize(("command", "numbers"), [(None, ()), ("no-op", ()), ([3, 4], None), ("add s3", None)])
def test_an_entry_of_another_form_is_unreadable_if_it_has_a_digit(command, numbers):
    assert numbers_in(command, number_pattern([0], [1])) == numbers
