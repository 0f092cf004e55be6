"""A service on hashicorp/raft fails for its own bugs, and not for those of the library."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from scenarios import check_scenario, gotest
from tests.rafts.go_testing import go_test

SERVICE = Path(__file__).with_name("hashicorp_service")

FIRST_WRITE = """
timeout s1
settle
client c1 put x 1 to s1 => ok
"""
S2_TAKES_OVER = """
expire s3
timeout s2
settle s2 s3
client c1 put x 2 to s2 => ok
"""
SLOW_HEARTBEAT = f"""{FIRST_WRITE}
hold any s3 -> s1 as slow
heartbeat s1
settle
hold any s1 -> s3
cut s1 | s2
{S2_TAKES_OVER}
client c2 get x to s1
settle
release slow
settle
expect s1.role == "Leader" and linearizable
heal
release all
recovers
"""
READ_DURING_ANOTHER = f"""{FIRST_WRITE}
hold any s3 -> s1 as slow
cut s1 | s2
client c3 get x to s1
settle
hold any s1 -> s3
{S2_TAKES_OVER}
client c2 get x to s1
settle
release slow
settle
expect linearizable
"""
READ_AT_A_NEW_LEADER = f"""{FIRST_WRITE}
restart s2
isolate s1
hold AppendEntries
expire s3
timeout s2
settle
client c2 get x to s2
settle
expect s2.role == "Leader" and linearizable
"""
READ_AT_A_DEPOSED_LEADER = f"""{FIRST_WRITE}
isolate s1
{S2_TAKES_OVER}
client c2 get x to s1
settle
repeat 12
  elapse s1
settle
expect linearizable
"""
SNAPSHOT_FOR_S3 = """
compact s1
settle
heal
repeat 4
  heartbeat s1
  settle
"""
SNAPSHOTS = f"""{FIRST_WRITE}
isolate s3
client c1 put y 2 to s1 => ok
client c1 put y 3 to s1 => ok
{SNAPSHOT_FOR_S3}
expect s3.snapshot[0] > 0
client c1 put x 4 to s1 => ok
restart s1
restart s2
recovers
"""


@pytest.fixture(autouse=True)
def _in_the_package(monkeypatch):
    monkeypatch.chdir(SERVICE)


def check(trait, body, settings="patience=3"):
    header = f"scenario: a test\nsystem: scenarios.gotest:TestService__{trait}\nsettings: {settings}\n"
    check_scenario(header + body, beside=__file__)


def check_on_slow_disks(trait, body):
    """Check a scenario in which `sync` finishes all writes and delivers all messages."""
    lines = ["repeat 12", "  try finish_write s1", "  try finish_write s2", "  try finish_write s3", "  settle"]
    body = re.sub(r"(?m)^( *)sync$", lambda found: "\n".join(found[1] + line for line in lines), body)
    check(trait, body, "patience=3, slow_disk=true")


READS = {
    "slow heartbeat": SLOW_HEARTBEAT,
    "during another": READ_DURING_ANOTHER,
    "new leader": READ_AT_A_NEW_LEADER,
    "deposed leader": READ_AT_A_DEPOSED_LEADER,
}


@pytest.mark.parametrize("read", READS)
def test_a_correct_read_passes(read):
    check("correct", READS[read])


@pytest.mark.parametrize(
    ("trait", "read"),
    [
        ("no_verification", "slow heartbeat"),
        ("shared_verification", "during another"),
        ("no_barrier", "new leader"),
        ("ignored_verification", "deposed leader"),
        ("ignored_loss", "deposed leader"),
    ],
)
def test_a_stale_read_of_the_service_fails(trait, read):
    with pytest.raises(AssertionError, match=r"FAILED.*linearizable|linearizable violated"):
        check(trait, READS[read])


@pytest.mark.parametrize(
    ("trait", "code", "text"),
    [
        ("correct", 0, "VerifyLeader had succeeded, but no majority"),
        ("no_barrier", 1, "linearizable violated"),
        ("shared_verification", 1, "linearizable violated"),
        ("ignored_loss", 1, "linearizable violated"),
    ],
)
def test_a_search_fails_only_for_a_stale_read_of_the_service(trait, code, text):
    assert text in " ".join(go_test(SERVICE, f"TestService/{trait}", code=code).split())


def test_a_read_that_the_library_confirms_too_early_succeeds_at_the_next_heartbeat():
    body = """
hold any s3 -> s1 as slow
cut s1 | s2
heartbeat s1
settle
hold any s1 -> s3 as fresh
client c2 get x to s1
settle
release slow
settle
expect count(reply s1 -> c2) == 0
release fresh
await c2 => ok 1
"""
    check("correct", FIRST_WRITE + body)


def test_a_torn_vote_goes_to_no_candidate_with_an_older_log():
    body = """
timeout s1
sync
isolate s2
restart s1
restart s3
timeout s3
sync
heal
isolate s1
client c1 put x 1 to s3
repeat 4
  heartbeat s3
  sync
await c1 => ok
restart all
timeout s3
repeat 3
  finish_write s3
deliver RequestVote s3 -> s2
repeat 2
  finish_write s2
restart s2
heal
isolate s3
timeout s1
sync
expect s1.term == 4 and s2.term == 4 and s1.role == "Candidate"
"""
    check_on_slow_disks("no_prevote", body)


LAGGING_S3 = """
timeout s1
sync
isolate s3
client c1 put x 1 to s1
sync
compact s1
sync
heal
hold InstallSnapshot as snapshot
repeat 4
  heartbeat s1
  settle
"""


def test_a_monotonic_log_continues_after_a_crash_in_an_installation():
    body = """
release snapshot
settle
repeat 2
  finish_write s3
restart s3
expect s3.snapshot[0] == 4
client c1 put x 2 to s1
sync
repeat 5
  heartbeat s1
  sync
expect s3.applied == 5
"""
    check_on_slow_disks("monotonic", LAGGING_S3 + body)


def test_a_snapshot_that_becomes_late_behind_a_slow_write_is_dropped():
    body = """
duplicate InstallSnapshot
release snapshot
deliver InstallSnapshot
hold InstallSnapshot
sync
hold AppendEntries s1 -> s3 as entries
client c1 put x 2 to s1
sync
drop AppendEntries s1 -> s3
release entries
hold any s1 -> s3
repeat 4
  heartbeat s1
  settle
release all
deliver AppendEntries s1 -> s3 commit=5
deliver InstallSnapshot
sync
expect s3.applied == 5
"""
    check_on_slow_disks("correct", LAGGING_S3 + body)


def test_the_append_after_a_truncation_does_not_fail():
    body = """
timeout s1
sync
isolate s1
client c1 put x 1 to s1
sync
restart s1
expire s3
timeout s2
sync
heal
repeat 4
  heartbeat s2
  settle
finish_write s1
settle
repeat 3
  heartbeat s2
  settle
finish_write s1
expect s1.pending_writes == 1
try event "fail write" s1
sync
expect s1.log == s2.log and s1.applied == 5
"""
    check_on_slow_disks("correct", body)


@pytest.mark.parametrize("trait", ["correct", "monotonic"])
def test_a_follower_whose_log_conflicts_with_a_snapshot_catches_up(trait):
    body = f"""
timeout s3
settle
isolate s3
client c1 put y 7 to s3
client c2 put y 8 to s3
client c3 put y 9 to s3
settle
restart s3
expire s2
timeout s1
settle
{SNAPSHOT_FOR_S3}
client c1 put x 1 to s1 => ok
heartbeat s1
settle
expect s3.snapshot[0] == 5 and s3.applied == 6
"""
    check(trait, body)


def test_a_follower_takes_the_entry_after_an_installed_snapshot_again():
    body = f"""{FIRST_WRITE}
isolate s3
client c1 put x 2 to s1 => ok
{SNAPSHOT_FOR_S3}
hold AppendEntriesResponse s3 -> s1
client c1 put x 3 to s1 => ok
settle
drop AppendEntriesResponse s3 -> s1
release all
cut s1 | s2
repeat 4
  heartbeat s1
  settle
client c1 put x 4 to s1 => ok
"""
    check("correct", body)


def test_a_transfer_of_an_earlier_term_blocks_no_command():
    body = f"""{FIRST_WRITE}
hold AppendEntries s1 -> s2
client c1 put x 2 to s1 => ok
repeat 2
  client c2 get y to s1
  settle
  repeat 8
    elapse s1
    settle
isolate s1
expire s2
timeout s3
settle
heal
release all
settle
expect s1.role == "Follower"
repeat 4
  heartbeat s3
  settle
restart s2
restart s3
timeout s1
settle
client c1 put x 3 to s1 => ok
"""
    check("transfers", body)


@pytest.mark.parametrize("trait", ["correct", "batches", "durable", "checkpoints", "selected_response", "monotonic"])
def test_equal_replicas_pass(trait):
    check(trait, SNAPSHOTS)


# s3 gets the entries 5 to 7 together, and saves itself after entry 6.
RESTARTS_AFTER_A_CHECKPOINT = f"""{FIRST_WRITE}
isolate s3
client c1 put x 2 to s1 => ok
client c1 put y 3 to s1 => ok
client c1 put x 4 to s1 => ok
heal
repeat 2
  repeat 4
    heartbeat s1
    settle
  expect s3.applied == 7
  restart s3
"""


@pytest.mark.parametrize("trait", ["checkpoints", "checkpoints_in_batches"])
def test_a_replica_may_skip_the_entries_of_its_checkpoint(trait):
    check(trait, RESTARTS_AFTER_A_CHECKPOINT)


@pytest.mark.parametrize("bug", ["without_index", "with_a_later_index", "lose_a_key", "in_batches_lose_a_key"])
def test_a_wrong_checkpoint_fails(bug):
    with pytest.raises(AssertionError, match=r"(?s)replicas_match.*the state after entry"):
        check(f"checkpoints_{bug}", RESTARTS_AFTER_A_CHECKPOINT)


@pytest.mark.parametrize(
    ("trait", "message"),
    [
        (
            "empty_snapshot",
            r'the state after entry 6 is {"x": "1", "y": "3"} at s1 \(Apply\), but {} at s3 \(Restore\)',
        ),
        ("own_state", "the state after entry 4 is .*s1.* but .*s2"),
        ("own_response", r'the response to entry 4 is \[\]any\(\["1", \S+ServerID\("s1"\)\]\) at s1'),
        ("own_type", r'the response to entry 4 is encoding/json.Number\("1"\) at s1.* but "1" at s2'),
        ("batches_own_response", "the response to entry 4"),
    ],
)
def test_different_replicas_fail(trait, message):
    with pytest.raises(AssertionError, match=f"(?s)replicas_match.*{message}"):
        check(trait, SNAPSHOTS)


def test_the_responses_of_an_application_are_compared():
    text = """scenario: one command
system: scenarios.gotest:TestApplication

elect s1
expect replicas_match
client c1 write to s1 as x => ok
eventually all has applied x
"""

    with pytest.raises(AssertionError, match=r"(?s)replicas_match.*the response to entry 3"):
        check_scenario(text, beside=__file__)


def test_compare_needs_a_state():
    with pytest.raises(AssertionError, match="give a Machine with a State"):
        check("no_state", "timeout s1")


@pytest.mark.parametrize(("trait", "warns"), [("uncompared", True), ("correct", False)])
def test_a_report_says_if_replicas_are_not_compared(trait, warns):
    system = getattr(gotest, f"TestService__{trait}")

    assert ("call Node.Compare" in (system.not_explored() or "")) == warns
    assert ("replicas_match" in [one.name for one in system.properties]) != warns


def test_a_number_of_the_service_is_no_term():
    check("correct", "timeout s1\nsettle\nexpect s1.term == 2")
