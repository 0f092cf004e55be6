"""Nothing overtakes or repeats a large message that waits for the pacer."""

from __future__ import annotations

from collections import deque

import pytest
from attrs import evolve

from raftframe import Command, Configuration, Entry
from raftframe.comms import pacing
from raftframe.messages import AppendEntries, InstallSnapshot

from .acquaintance import acquainted

LARGE = AppendEntries("s1", "s2", 2, 4, 1, (Entry(2, Command("c", 1, "x" * 10_000)),), 3)
HEARTBEAT = AppendEntries("s1", "s2", 2, 5, 2, (), 4, read_round=7)
PART = InstallSnapshot("s1", "s2", 2, 4, 1, Configuration(("s1", "s2")), 0, 0, b"x" * 10_000, False)


@pytest.fixture(autouse=True)
def _narrow_window(monkeypatch):
    monkeypatch.setattr(pacing, "WINDOW_BYTES", 2_000)


def arrivals(*messages):
    """Send *messages* before any acknowledgement comes back, and return the messages that arrive, in order."""
    sender, receiver = acquainted()
    datagrams = deque(datagram for message in messages for datagram in sender.outgoing(message).datagrams)
    arrived = []
    while datagrams:
        result = receiver.incoming(datagrams.popleft())
        arrived += [result.message] if result.message else []
        datagrams.extend(sender.incoming(result.reply).fragments if result.reply else ())
    return arrived


def test_a_heartbeat_passes_with_the_entry_before_the_waiting_ones():
    assert arrivals(LARGE, HEARTBEAT) == [evolve(HEARTBEAT, previous_index=4, previous_term=1), LARGE]


def test_a_small_message_with_further_entries_waits_its_turn():
    following = evolve(HEARTBEAT, entries=(Entry(2, Command("c", 2, "y")),))

    assert arrivals(LARGE, following) == [LARGE, following]


def test_a_repetition_of_waiting_entries_becomes_a_heartbeat():
    assert arrivals(LARGE, LARGE) == [evolve(LARGE, entries=()), LARGE]


def test_a_repetition_of_a_waiting_part_of_a_snapshot_is_left_out():
    assert arrivals(PART, evolve(PART, read_round=1)) == [PART]


def test_a_heartbeat_of_a_later_term_is_unchanged():
    assert arrivals(LARGE, evolve(HEARTBEAT, term=3)) == [evolve(HEARTBEAT, term=3), LARGE]
