"""Each bug of PySyncObj 0.3.17 is found with a shortest trace. The README of the example explains them."""

from __future__ import annotations

import pytest

from checker import Bounds, Reduced, check
from checker.model.determinism.second_process import SWITCH
from checker.model.state_space import EventFilter

pytest.importorskip("pysyncobj", reason="pip install pysyncobj==0.3.17")

from examples.pysyncobj.store import committed_entries_are_on_a_majority, servers_keep_the_same_values, stores
from examples.pysyncobj.variants import committed_entries_are_applied, journals, large_commands, members, snapshots


def test_a_committed_entry_is_lost_if_batches_arrive_twice() -> None:
    report = check(
        stores,
        properties=[committed_entries_are_on_a_majority],
        bounds=Bounds({"timeout": 1, "heartbeat": 4, "command": 2, "disconnects": 1}),
        network="tcp",
    )

    (violation,) = report.violations
    assert violation.reason == "s1 has committed entry 4, which only s1 has"
    assert len(violation.schedule) == 21


def test_a_journal_without_a_dump_file_is_not_applied_after_compaction() -> None:
    bounds = Bounds({"timeout": 1, "command": 2, "compact": 1, "restarts": 1})

    (violation,) = check(journals, properties=[committed_entries_are_applied], bounds=bounds).violations

    assert violation.reason == "s1 has committed 4 entries, and applied 1"
    assert len(violation.schedule) == 5


def test_a_large_command_is_read_before_it_is_complete() -> None:
    bounds = Bounds({"timeout": 1, "command": 1, "heartbeat": 1})

    (violation,) = check(large_commands, bounds=bounds, network="fifo").violations

    assert violation.property == "no_handler_error"
    assert "s2 raised EOFError" in violation.reason


def test_a_snapshot_of_several_members_does_not_depend_on_the_hash_seed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SWITCH, raising=False)
    allow = EventFilter(local=[("timeout", "s1"), ("compact", "s1"), ("command", "s1")])
    bounds = Bounds({"timeout": 1, "command": 1, "compact": 1})

    report = check(snapshots, bounds=bounds, network="fifo", allow=allow)

    assert report.verdict == "pass", report.violations
    assert report.steps_compared


def test_two_members_are_removed_at_once() -> None:
    events = [("timeout", "s1"), ("timeout", "s2"), ("remove", "s1"), ("command", "s1"), ("command", "s2")]
    report = check(
        members,
        properties=[servers_keep_the_same_values],
        bounds=Bounds({"timeout": 2, "command": 2, "remove": 2, "heartbeat": 2}),
        network="fifo",
        strategy=Reduced(()),
        blocked=[("s1", "s3"), ("s3", "s1")],
        allow=EventFilter(local=[*events, ("heartbeat", "s1"), ("heartbeat", "s2")]),
    )

    (violation,) = report.violations
    assert violation.reason == "value 0 is v0 at s1 and v1 at s2"
    assert len(violation.schedule) == 18


def test_the_first_part_of_a_snapshot_commits_entries_of_an_old_leader() -> None:
    events = [("timeout", "s1"), ("timeout", "s3"), ("compact", "s1"), ("command", "s1"), ("command", "s3")]
    report = check(
        snapshots,
        properties=[servers_keep_the_same_values],
        bounds=Bounds({"timeout": 2, "command": 2, "compact": 1, "heartbeat": 2, "disconnects": 1}),
        network="tcp",
        strategy=Reduced(()),
        blocked=[("s2", "s3"), ("s3", "s2")],
        allow=EventFilter(local=[*events, ("heartbeat", "s1")]),
    )

    (violation,) = report.violations
    assert violation.reason == "value 0 is v0 at s1 and v1 at s3"
    assert len(violation.schedule) == 21
