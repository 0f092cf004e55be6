"""Lanes share their round trips, unless one of them is urgent."""

import pytest

from checker.model.lanes import Lanes, ask, set_urgent


@pytest.mark.parametrize(
    ("urgent_steps", "expected"),
    [
        ((), ["ab", "ab", "ab"]),
        ((1,), ["ab", "b", "ab", "a"]),
        ((1, 2), ["ab", "b", "b", "a", "a"]),
    ],
)
def test_other_lanes_wait_until_an_urgent_one_relents_or_ends(urgent_steps, expected):
    round_trips = []

    def work(lane):
        for step in range(3):
            set_urgent(is_urgent=lane == 1 and step in urgent_steps)
            ask("program", lambda requests: round_trips.append("".join(requests)) or requests, "ab"[lane])
        return False

    lanes = Lanes(work, 2)
    for _ in range(8):
        lanes.advance()

    assert round_trips == expected
