"""Traces of etcd's raft are behaviours of Raft, and a change in one is found at its line."""

from __future__ import annotations

import json
import os
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.raft.validation import etcd
from checker.raft.validation.etcd_lines import read_etcd_line
from checker.raft.validation.files import validate_files
from checker.raft.validation.results import LogFormatError, LogPlace
from tests.example_counts import examples
from tests.unit.checker.raft.validation.etcd_traces import BEGIN, Line, line, trace, vote

TRACE = Path(os.environ.get("RAFTFRAME_HISTORIES", "histories")) / "etcd-raft" / "example.ndjson"
FIELDS = ["name", "nid", "role", "log", "conf", "state", "state.term", "state.vote", "state.commit", "msg"]
FIELDS += [f"msg.{key}" for key in ("type", "from", "to", "term", "entries", "logTerm", "index", "commit", "reject")]
WORDS = st.sampled_from(["", "1", "4", "InitState", "BecomeCandidate", "SendSnapshot", "MsgSnap", "StateLeader"])
JSON = st.recursive(st.none() | st.booleans() | st.integers(-1, 5) | st.just(10**18) | WORDS, st.lists, max_leaves=3)


def found_in(events: list[Line]) -> tuple[int, str] | None:
    """Return the line and the text of the first deviation."""
    lines = (read_etcd_line(event, LogPlace("", number)) for number, event in enumerate(events, 1))
    found = etcd.validate(lines).deviation
    return None if found is None else (found.place.line, found.text)


def test_a_second_vote_is_found() -> None:
    """The server's own state need not show it."""
    assert found_in(trace(second=False)) is None
    assert found_in(trace(second=True)) == (15, "server 2 granted its vote to 3 in term 2; it had voted for 1")


def test_a_request_for_a_vote_may_be_ignored() -> None:
    """With its check of the quorum, a server that hears from a leader keeps its term, and does not answer."""
    events = trace(second=False)[:11]

    assert found_in([*events, line("Ready", 2, "F", 1, 0, 3, 3)]) is None
    assert found_in([*events, line("Ready", 2, "F", 1, 3, 3, 3)]) == (
        12,
        "server 2 has voted for 3; the protocol votes for nobody",
    )


def test_a_pre_candidate_counts_as_a_follower() -> None:
    """Pre-votes have no lines."""
    assert found_in([*trace(second=False), line("Ready", 3, "P", 2, 3, 3, 3)]) is None


def test_a_restart_finds_what_was_stored() -> None:
    """Server 2 has voted. If it was killed before it stored that, the vote has not left it."""
    voted = [*trace(second=False), vote("Ready", 2, 1)]
    counted = line("ReceiveRequestVoteResponse", 1, "C", 2, 1, 3, 3, type="MsgVoteResp", **{"from": "2", "to": "1"})

    def restart(term: int, vote_of: int) -> list[Line]:
        return [line("InitState", 2, "F", 0, 0, 0, 3), line("BecomeFollower", 2, "F", term, vote_of, 3, 3)]

    assert found_in([*voted, counted, *restart(2, 1), vote("Ready", 2, 1)]) is None
    assert found_in([*voted, *restart(1, 0)]) is None
    assert found_in([*voted, counted, *restart(1, 0)]) == (19, "server 2 restarted in term 1; it had stored term 2")
    assert found_in([*voted, *restart(2, 0)]) == (
        18,
        "server 2 restarted with a vote for nobody in term 2; it had voted for 1",
    )


def test_a_snapshot_brings_committed_entries() -> None:
    """Server 2 lacks entry 4. A snapshot may not have more than its sender has committed."""
    snapshot = {"type": "MsgSnap", "from": "1", "to": "2"}
    elected = line("ReceiveRequestVoteResponse", 1, "C", 2, 1, 3, 3, type="MsgVoteResp", **{"from": "2", "to": "1"})
    own = line("SendRequestVoteResponse", 1, "C", 2, 1, 3, 3, type="MsgVoteResp", **{"from": "1", "to": "1"})
    own_counted = {**own, "name": "ReceiveRequestVoteResponse"}
    leads = [*trace(second=False), own, own_counted, elected, line("BecomeLeader", 1, "L", 2, 1, 3, 3)]

    def sent(index: int) -> list[Line]:
        return [
            line("SendAppendEntriesRequest", 1, "L", 2, 1, 3, 3, entries=index, **snapshot),
            line("ReceiveAppendEntriesRequest", 2, "F", 2, 1, 3, 3, entries=index, **snapshot),
        ]

    assert found_in([*leads, *sent(3)]) is None
    assert found_in([*leads, *sent(4)]) == (
        20,
        "server 1 sent MsgSnap to 2 with entries up to 4; it has committed up to 3",
    )


def test_an_unsupported_line_is_named() -> None:
    """The message names the line."""
    with pytest.raises(LogFormatError, match="line 7: the event Party is not supported here"):
        found_in([*(line(*begin) for begin in BEGIN), line("Party", 1, "F", 1, 0, 3, 3)])
    with pytest.raises(LogFormatError, match="line 1: the first event of server 1 must be InitState"):
        found_in([line("Commit", 1, "F", 1, 0, 3, 3)])


def started(server: int, term: int, snapshot: int, commit: int, length: int) -> list[Line]:
    """Return the lines of a server that finds a snapshot and a state in its storage."""
    first = [line(name, server, "F", 0, 0, snapshot, length) for name in ("InitState", "ApplyConfChange")]
    return [*first, line("BecomeFollower", server, "F", term, 0, commit, length)]


def asking(length: int, *, granted: bool) -> list[Line]:
    """Return the lines in which server 1, with a log of *length* entries, asks server 2, which has 10^9 + 1."""
    asked = {"type": "MsgVote", "from": "1", "to": "2", "term": 8, "logTerm": 7, "index": length}
    answered = {"type": "MsgVoteResp", "from": "2", "to": "1", "term": 8, "reject": not granted}
    own = 10**9 + 1
    return [
        line("BecomeCandidate", 1, "C", 8, 1, length, length),
        line("SendRequestVoteRequest", 1, "C", 8, 1, length, length, **asked),
        line("ReceiveRequestVoteRequest", 2, "F", 7, 0, own, own, **asked),
        line("BecomeFollower", 2, "F", 8, 0, own, own),
        line("SendRequestVoteResponse", 2, "F", 8, 0, own, own, **answered),
    ]


def test_servers_that_start_from_snapshots_are_judged() -> None:
    begin = [*started(1, 7, 10**9, 10**9, 10**9), *started(2, 7, 10**9, 10**9 + 1, 10**9 + 1)]

    assert found_in([*begin, *asking(10**9, granted=False)]) is None
    assert found_in([*begin, *asking(10**9, granted=True)]) == (
        11,
        "server 2 granted its vote to 1 in term 8; its own log is newer",
    )


def test_a_difference_after_guessed_terms_is_no_verdict() -> None:
    begin = [*started(1, 7, 10**9, 10**9, 10**9), *started(2, 7, 10**9, 10**9 + 1, 10**9 + 1), *started(3, 7, 5, 5, 9)]

    with pytest.raises(LogFormatError, match=r"line 14 cannot be judged, .* uncommitted entries that server 3"):
        found_in([*begin, *asking(10**9, granted=True)])


def elected() -> list[Line]:
    """Return a trace after which server 1 leads term 2, and has appended its first entry."""
    counted = line("ReceiveRequestVoteResponse", 1, "C", 2, 1, 3, 3, type="MsgVoteResp", **{"from": "2", "to": "1"})
    own = line("SendRequestVoteResponse", 1, "C", 2, 1, 3, 3, type="MsgVoteResp", **{"from": "1", "to": "1"})
    leads = [line(name, 1, "L", 2, 1, 3, 3) for name in ("BecomeLeader", "Replicate")]
    return [*trace(second=False), own, {**own, "name": "ReceiveRequestVoteResponse"}, counted, *leads, stored(1, 4)]


def stored(server: int, index: int) -> Line:
    ends = {"from": str(server), "to": str(server)}
    role = "L" if server == 1 else "F"
    return line("SendAppendEntriesResponse", server, role, 2, 1, 3, index, type="MsgAppResp", index=index, **ends)


def test_only_a_leader_appends_the_entry_that_leaves_a_joint_configuration() -> None:
    assert found_in([*elected(), stored(1, 5)]) is None
    assert found_in([*elected(), stored(2, 4)]) == (
        22,
        "server 2 has a log that ends at 4; by the protocol it ends at 3",
    )


def test_a_follower_may_ignore_a_snapshot() -> None:
    """It does so if the snapshot does not list it as a member."""
    begin = [*started(1, 1, 9, 9, 9), *started(2, 0, 0, 0, 0)]
    snapshot = {"type": "MsgSnap", "from": "1", "to": "2", "entries": 9}
    votes = [{"type": "MsgVoteResp", "from": name, "to": "1"} for name in "13"]
    begin += [
        line("BecomeCandidate", 1, "C", 2, 1, 9, 9),
        line("SendRequestVoteResponse", 1, "C", 2, 1, 9, 9, **votes[0]),
    ]
    begin += [line("ReceiveRequestVoteResponse", 1, "C", 2, 1, 9, 9, **one) for one in votes]
    begin += [line("SendAppendEntriesRequest", 1, "L", 2, 1, 9, 9, **snapshot)]
    begin += [line("ReceiveAppendEntriesRequest", 2, "F", 0, 0, 0, 0, **snapshot)]

    def answer(has: int, says: int) -> Line:
        ends = {"from": "2", "to": "1"}
        return line("SendAppendEntriesResponse", 2, "F", 2, 0, has, has, type="MsgAppResp", index=says, **ends)

    assert found_in([*begin, answer(9, 9)]) is None
    assert found_in([*begin, answer(0, 0)]) is None
    assert found_in([*begin, answer(0, 9)]) == (
        13,
        "server 2 answered that it has the entries up to 9; the protocol answers that it has the entries up to 0",
    )


def write(file: Path, events: list[Line], other: str = "") -> Path:
    file.write_text("".join(f"{other}{json.dumps({'event': event})}\n" for event in events), encoding="utf-8")
    return file


@pytest.mark.parametrize("second", [False, True])
def test_each_server_may_have_a_file(tmp_path: Path, second: bool) -> None:
    events = trace(second=second)
    files = [write(tmp_path / name, [one for one in events if one["nid"] == name]) for name in "231"]

    found = validate_files(files).deviation

    assert (found and str(found.place)) == ("2:7" if second else None)


def test_a_file_that_ends_too_early_is_no_verdict(tmp_path: Path) -> None:
    events = trace(second=False)
    del events[7]
    files = [write(tmp_path / name, [one for one in events if one["nid"] == name]) for name in "123"]

    with pytest.raises(LogFormatError, match="server 1 has not sent this MsgVote up to 1:3, where its lines end"):
        validate_files(files)


def test_entries_of_a_missing_sender_are_known_only_after_one_of_its_term() -> None:
    def received(log_term: int) -> list[Line]:
        message = {"type": "MsgApp", "from": "1", "to": "2", "entries": 1, "index": 3, "logTerm": log_term}
        return [line(*BEGIN[1]), line(*BEGIN[4]), line("ReceiveAppendEntriesRequest", 2, "F", 1, 0, 3, 3, **message)]

    assert found_in(received(2)) is None
    with pytest.raises(LogFormatError, match="line 3: the terms of these entries are unknown"):
        found_in(received(1))


@pytest.mark.parametrize(
    "other", ['{"msg": "starting"}\n', '{"event": "put", "server": "a"}\n', "started\n", "DEBUG\t"]
)
def test_other_lines_of_the_logger_are_skipped(tmp_path: Path, other: str) -> None:
    validation = validate_files([write(tmp_path / "trace", trace(second=True), other)])

    assert (validation.events, validation.verdict) == (15, "fail")


@settings(max_examples=examples(600), derandomize=True, deadline=None)
@given(st.integers(0, 20), st.sampled_from(FIELDS), JSON)
def test_any_value_in_any_field_gives_a_verdict_or_names_a_line(number: int, path: str, value: object) -> None:
    events = json.loads(json.dumps(elected()))
    events[number].setdefault("msg", {})
    change(path, value)(events[number])

    try:
        found = found_in(events)
    except LogFormatError as error:
        assert str(error).startswith("line ")
    else:
        assert found is None or found[1].startswith("server ")


def change(path: str, value: object) -> Callable[[Line], None]:
    """Return a function that changes one field of a line."""
    *parents, key = path.split(".")

    def apply(event: Line) -> None:
        for parent in parents:
            event = event[parent]
        event[key] = value

    return apply


@pytest.mark.skipif(not TRACE.is_file(), reason="RAFTFRAME_HISTORIES names no folder with a trace of etcd's raft")
@pytest.mark.parametrize(
    ("number", "planted", "text"),
    [
        (0, None, ""),
        (139, change("state.vote", "3"), "server 5 granted its vote to 3 in term 2; it had voted for 2"),
        (319, change("state.commit", 9), "server 2 has committed up to 9; the protocol commits up to 7"),
        (610, change("state.term", 1), "server 3 decreased its term from 2 to 1"),
    ],
)
def test_a_change_in_a_real_trace_is_found(
    number: int, planted: Callable[[Line], None] | None, text: str, tmp_path: Path
) -> None:
    """The trace itself is a behaviour of Raft."""
    lines = [json.loads(line) for line in TRACE.read_text(encoding="utf-8").splitlines()]
    if planted is not None:
        planted(lines[number - 1]["event"])
    file = tmp_path / "trace.ndjson"
    file.write_text("".join(f"{json.dumps(line)}\n" for line in lines), encoding="utf-8")

    found = validate_files([file]).deviation

    assert (found and (found.place.line, found.text)) == (None if planted is None else (number, text))
