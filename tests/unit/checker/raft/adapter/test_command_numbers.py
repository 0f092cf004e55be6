"""The number of a command is read from its entry only if that is certain."""

import base64
import json
import pickle
import random
import uuid

import pytest

from checker.raft.adapter.commands import differ_only_in_number, number_pattern, numbers_in


@pytest.mark.parametrize(
    "command",
    [int, "set k1 {}".format, lambda number: {"id": number, "value": number}, lambda number: pickle.dumps([7, number])],
)
def test_a_number_is_read_in_any_form(command):
    assert numbers_in(command(12), number_pattern({0: command(0), 1: command(1)})) == (12,)


@pytest.mark.parametrize(
    "command",
    [
        lambda number, data: (str(uuid.UUID(bytes=data)), "put", number),
        lambda number, data: f"{data.hex()}-{number}",
        lambda number, data: f"{number}:{base64.urlsafe_b64encode(data).decode()}",
        lambda number, data: json.dumps({"sequence": data[0], "value": f"v{number:04}", "time": data[1] / 7}),
        lambda number, data: (data[0], number, data[1]),
        lambda number, data: (data[0], 100 + number),
    ],
)
def test_a_number_is_read_beside_random_parts(command):
    for seed in range(20):
        draw = random.Random(seed).randbytes
        pattern = number_pattern({number: command(number, draw(16)) for number in (0, 1, 251, 97)})

        assert [numbers_in(command(number, draw(16)), pattern) for number in (5, 100_000)] == [(5,), (100_000,)]


@pytest.mark.parametrize(
    ("first", "second"), [(1, 2), (b"\0", b"\1"), ("0 at 1.5", "1 at 2.5"), ("0 a", "1 b"), (0, 0)]
)
def test_commands_that_differ_in_another_way_need_further_samples(first, second):
    assert not differ_only_in_number(first, second)


def test_a_counter_is_not_taken_for_the_number():
    assert number_pattern({0: (0, "a"), 1: (1, "b"), 251: (2, "c"), 97: (3, "d")}) is None


@pytest.mark.parametrize(("command", "numbers"), [(None, ()), ("no-op", ()), ([3, 4], None), ("add s3", None)])
def test_an_entry_of_another_form_is_unreadable_if_it_has_a_digit(command, numbers):
    assert numbers_in(command, number_pattern({0: [0], 1: [1]})) == numbers
