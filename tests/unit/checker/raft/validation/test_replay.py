"""Logs of our own servers are behaviours of Raft, and a change in one is found at its line."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from attrs import evolve
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.errors import CheckerError
from checker.raft.stored.revisions import states_of_revision
from checker.raft.validation.files import validate_files
from checker.raft.validation.results import LogFormatError
from raftframe import Configuration, Options, StandardStateMap, protocol
from raftframe.api.app import RecordingApp
from raftframe.batches import CompletedStep
from raftframe.clusters.pausing import PausingCluster
from raftframe.effects import Timer
from raftframe.entries import FirstCommand
from raftframe.event_log import EventLog, from_plain, to_plain
from raftframe.events import ClientRequest, ElectionTimeout, MessageReceived, Reconfigure, TakeSnapshot
from raftframe.membership import Change, ChangeStyle
from raftframe.messages import RequestVote
from raftframe.server import Timing
from raftframe.server_state import LeaderData, Progress, ServerState
from tests.example_counts import examples

PATIENCE_S = 20.0
Line = dict[str, Any]  # JSON


@pytest.fixture(scope="module")
def logs(tmp_path_factory: pytest.TempPathFactory) -> list[Path]:
    """The logs of three servers that elect s1, take snapshots, lose s1, and get it back."""
    folder = tmp_path_factory.mktemp("events")
    states = StandardStateMap(RecordingApp(), Options(sessions=True, snapshot_every=5, snapshot_keeps=2))
    timing = Timing(election_timeout_s=(PATIENCE_S, PATIENCE_S), heartbeat_s=0.05)
    with PausingCluster(3, states, timing=timing, event_logs=folder) as cluster:
        cluster.start_all()
        lead(cluster, "s1", range(1, 21))
        cluster.wait_until(lambda: cluster.state("s2").commit_index >= 21, timeout_s=PATIENCE_S)  # or it cannot win
        cluster.crash("s1")
        lead(cluster, "s2", range(21, 31))
        cluster.restart("s1")
        cluster.wait_until(lambda: cluster.state("s1").commit_index >= 30, timeout_s=PATIENCE_S)
    return sorted(folder.iterdir())


def lead(cluster: PausingCluster, server: str, serials: range) -> None:
    """Make *server* the leader, and let a client send commands to it."""
    cluster.server(server).fire(Timer.ELECTION)
    cluster.wait_until(lambda: cluster.leader() == server, timeout_s=PATIENCE_S)
    for serial in serials:
        cluster.submit(server, f"{serial}", client="c", serial=serial).result(PATIENCE_S)


def changed(logs: list[Path], folder: Path, where: Callable[[Line], bool], change: Callable[[Line], object]) -> str:
    """Change the first line of s1 where it is possible, and return what is found instead of `FILE:LINE`."""
    lines = [json.loads(text) for text in logs[0].read_text(encoding="utf-8").splitlines()]
    number = next(number for number, line in enumerate(lines) if where(line))
    change(lines[number])
    file = folder / logs[0].name
    file.write_text("".join(f"{json.dumps(line)}\n" for line in lines), encoding="utf-8")
    found = validate_files([file, *logs[1:]]).deviation
    assert found is not None and str(found.place) == f"s1.jsonl:{number + 1}"
    return found.text


def test_a_cluster_with_a_crash_and_snapshots_behaves(logs: list[Path]) -> None:
    """The files may be in any order, and a server may be missing."""
    whole = validate_files(logs)

    assert whole.deviation is None and whole.servers == ("s1", "s2", "s3")
    assert validate_files(logs[::-1]).deviation is None
    assert validate_files(logs[1:]).deviation is None
    assert "snapshot_index" in logs[0].read_text(encoding="utf-8")


def test_files_may_have_the_same_name(logs: list[Path], tmp_path: Path) -> None:
    """Each file has a folder of its own. A file that is given twice is read once."""
    copies = [tmp_path / log.stem / "events.jsonl" for log in logs]
    for log, copy in zip(logs, copies, strict=True):
        copy.parent.mkdir()
        copy.write_bytes(log.read_bytes())

    assert validate_files([*copies, copies[0]]) == validate_files(logs)


def test_a_clock_may_be_set_back(logs: list[Path], tmp_path: Path) -> None:
    """The lines of a server stay in their order."""
    lines = [json.loads(text) for text in logs[0].read_text(encoding="utf-8").splitlines()]
    for line in lines[len(lines) // 2 :]:
        line["time"] -= 3600
    file = tmp_path / "s1.jsonl"
    file.write_text("".join(f"{json.dumps(line)}\n" for line in lines), encoding="utf-8")

    assert validate_files([file, *logs[1:]]).deviation is None


def test_a_changed_line_is_named(logs: list[Path], tmp_path: Path) -> None:
    """The changes are a commit index that jumps, a term that falls, and another vote."""

    def is_late(line: Line) -> bool:
        return bool(line.get("state", {}).get("commit_index", 0) >= 10)

    assert "has committed up to 99; " in changed(
        logs, tmp_path, is_late, lambda line: line["state"].update(commit_index=99)
    )
    assert "decreased its term from" in changed(logs, tmp_path, is_late, lambda line: line["state"].update(term=0))
    assert "granted its vote to s9 in term" in changed(
        logs, tmp_path, is_late, lambda line: line["state"].update(voted_for="s9")
    )


def test_a_message_that_nobody_sent_is_named(logs: list[Path], tmp_path: Path) -> None:
    """The deviation is in the line that received it, although other servers wait for this one."""

    def is_response(line: Line) -> bool:
        return bool(line.get("event", {}).get("message", {}).get("index", 0) >= 10)

    text = changed(logs, tmp_path, is_response, lambda line: line["event"]["message"].update(read_round=77))

    assert "s1 received AppendEntriesResponse of term" in text and text.endswith("had not sent")


def test_a_restart_that_lost_something_is_named(logs: list[Path], tmp_path: Path) -> None:
    """The server that was the leader comes back without its disk."""

    def is_restart(line: Line) -> bool:
        return bool(line.get("start", {}).get("stored", {}).get("term"))

    text = changed(logs, tmp_path, is_restart, lambda line: line["start"].pop("stored"))

    assert text == "s1 restarted in term 0; it had stored term 1"


def test_a_server_can_continue_from_any_state(tmp_path: Path) -> None:
    """A test makes s1 the leader of term 7. Its heartbeat reaches the others."""
    states = StandardStateMap(RecordingApp())
    timing = Timing(election_timeout_s=(PATIENCE_S, PATIENCE_S), heartbeat_s=0.05)
    with PausingCluster(3, states, timing=timing, event_logs=tmp_path) as cluster:
        cluster.start("s1", paused=True)
        state = cluster.state("s1")
        progress = tuple(Progress(name, next_index=1, match_index=0) for name in ("s2", "s3"))
        durable = evolve(state.durable, term=7, voted_for="s1")
        cluster.set_state("s1", evolve(state, durable=durable, data=LeaderData(progress)))
        cluster.start("s2")
        cluster.resume("s1")
        cluster.wait_until(lambda: cluster.state("s2").leader == "s1", timeout_s=PATIENCE_S)

    assert '"given"' in (tmp_path / "s1.jsonl").read_text(encoding="utf-8")
    assert validate_files(sorted(tmp_path.iterdir())).deviation is None


class Generous:
    """Votes for every candidate."""

    def may_vote_for(self, state: ServerState, candidate: str) -> bool:
        return True


def test_a_server_with_a_planted_bug_is_found(tmp_path: Path) -> None:
    """It grants two votes in one term, and its own log says so."""
    states = StandardStateMap(RecordingApp(), mixin=Generous)
    state = protocol.start("s2", Configuration(("s1", "s2", "s3")), states)
    log = EventLog(tmp_path / "s2.jsonl", states.options)
    log.start(state)
    for candidate in ("s1", "s3"):
        event = MessageReceived(RequestVote(candidate, "s2", 4, 0, 0))
        step = protocol.step(state, event, states)
        log.write([CompletedStep(state, event, step)])
        state = step.state
    log.close()

    found = validate_files([tmp_path / "s2.jsonl"]).deviation

    assert found is not None and found.place.line == 3
    assert found.text == "s2 granted its vote to s3 in term 4; it had voted for s1"


def test_events_are_read_as_they_were_written() -> None:
    """Some events contain objects of other classes."""
    event = Reconfigure("c", 1, Change(voters=("s4",)), ChangeStyle.DIRECT)

    assert from_plain(json.loads(json.dumps(to_plain(event)))) == event


def test_a_line_that_is_not_utf_8_is_named(tmp_path: Path) -> None:
    """A damaged disk leaves such lines."""
    file = tmp_path / "log.jsonl"
    file.write_bytes(b'{"server": "s\xff"}\n')

    with pytest.raises(CheckerError, match="not UTF-8 text: line 1 has the byte 0xff"):
        validate_files([file])


def start(server: str, *voters: str) -> str:
    """Return the first line of *server*."""
    return json.dumps({"server": server, "start": {"configuration": {"type": "Configuration", "voters": voters}}})


def event(kind: str, state: Line | None = None, **fields: object) -> str:
    """Return a line of s1 with an event."""
    return json.dumps({"server": "s1", "event": {"type": kind, **fields}, "state": state or {}})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("no", "line 1: invalid JSON"),
        ("3", "line 1: a line is one JSON object"),
        ('{"event": {}}', "line 1: the key 'server' is missing"),
        ('{"server": "s1", "event": {"type": "Party"}}', "line 1: no event, message or part of a state has the type"),
        ('{"server": "s1", "event": {"type": "ElectionTimeout"}}', "line 1: the first line of s1 must be its start"),
        ('{"server": "s1", "event": {"type": "ElectionTimeout"}, "stat": {}}', "no key 'stat'; did you mean 'state'"),
        ('{"server": "s1", "event": {"type": "ElectionTimeout"}, "state": {"trem": 1}}', "did you mean 'term'"),
        ('{"server": "s1", "event": {"type": "ElectionTimeout"}, "state": {"term": "1"}}', "term cannot be '1'"),
        ('{"server": "s1", "start": {}}', "line 1: the key 'configuration' is missing"),
        ('{"server": "s1", "start": {"configuration": ["s1"]}}', r"\['s1'\] is not a valid Configuration"),
        (start("s4", "s1"), "line 1: s4 is not one of the servers s1"),
        (event("MessageReceived", message=1), "line 1: message cannot be 1"),
        (event("ClientRequest", command=["c1", 1]), r"line 1: a command is \[client, serial, bytes\], not"),
        (event("ClientRequest", command=["c1", [1], 0]), r"line 1: serial cannot be"),
        (event("ClientRequests", command=["c1", 1, -1]), r"line 1: a command is \[client, serial, bytes\], not"),
    ],
)
def test_a_line_that_cannot_be_read_is_named(text: str, message: str, tmp_path: Path) -> None:
    """The message has the reason."""
    file = tmp_path / "log.jsonl"
    file.write_text(text, encoding="utf-8")

    with pytest.raises(LogFormatError, match=message):
        validate_files([file])


def test_enormous_numbers_take_no_memory(tmp_path: Path) -> None:
    """Only the size of a command is in the log. Parts of a snapshot are counted up to a limit."""
    file = tmp_path / "log.jsonl"
    lines = [start("s1", "s1"), event("ElectionTimeout"), event("ClientRequest", command=["c1", 1, 10**15])]
    file.write_text("\n".join(lines), encoding="utf-8")

    assert validate_files([file]).verdict == "pass"
    file.write_text("\n".join([*lines, event("TakeSnapshot", {"snapshot_parts": 10**15})]), encoding="utf-8")
    with pytest.raises(LogFormatError, match="line 4: snapshot_parts cannot be 1000000000000000; at most"):
        validate_files([file])


def without(logs: list[Path], folder: Path, first: int, count: int = 1) -> list[Path]:
    """Remove *count* lines of s1 from line *first* on."""
    lines = logs[0].read_text(encoding="utf-8").splitlines(keepends=True)
    file = folder / logs[0].name
    file.write_text("".join([*lines[: first - 1], *lines[first - 1 + count :]]), encoding="utf-8")
    return [file, *logs[1:]]


def test_a_lost_line_is_named_and_explained(logs: list[Path], tmp_path: Path) -> None:
    """The events after it are checked, from the states that unseen events lead to."""
    numbers = [json.loads(text)["number"] for text in logs[0].read_text(encoding="utf-8").splitlines()]

    assert numbers == [*range(1, len(numbers) + 1)]
    for line in (2, 3, *range(4, len(numbers), 37)):
        found = validate_files(without(logs, tmp_path, line))
        (gap,) = found.missing
        assert (found.verdict, str(gap.place), gap.count) == ("pass", f"s1.jsonl:{line}", 1)


def test_lines_that_are_lost_at_the_start_are_no_deviation(logs: list[Path], tmp_path: Path) -> None:
    """The other servers have received messages of the lost events, so none of theirs may be judged before."""
    with pytest.raises(LogFormatError, match=r"s1\.jsonl:1: the first line of s1 must be its start"):
        validate_files(without(logs, tmp_path, 1, 2))


def test_many_lost_lines_leave_events_unchecked(logs: list[Path], tmp_path: Path) -> None:
    """A term that falls is still found, since no unseen event explains it."""
    files = without(logs, tmp_path, 2, 40)

    found = validate_files(files)
    assert found.verdict == "unknown" and found.missing[0].unchecked > 0
    lines = files[0].read_text(encoding="utf-8").splitlines()
    files[0].write_text("\n".join([*lines[:5], lines[5].replace('"term": 1', '"term": 0')]), encoding="utf-8")
    found = validate_files(files)
    assert found.deviation is not None
    assert found.deviation.text == "s1 decreased its term from 1 to 0"


def test_a_log_may_end_early(logs: list[Path], tmp_path: Path) -> None:
    """It was copied while the cluster was running. Others have received messages that the log does not have."""
    assert validate_files(without(logs, tmp_path, 30, 1000)).verdict == "pass"


def test_a_line_that_is_there_twice_is_named(logs: list[Path], tmp_path: Path) -> None:
    """Its event would be repeated."""
    lines = logs[0].read_text(encoding="utf-8").splitlines()
    (tmp_path / "s1.jsonl").write_text("\n".join([*lines[:9], *lines[8:]]), encoding="utf-8")

    with pytest.raises(
        LogFormatError, match=r"s1\.jsonl:10: s1 has number 9 after 9: the lines of a server must be in"
    ):
        validate_files([tmp_path / "s1.jsonl", *logs[1:]])


START = '{"server": "s2", "start": {"configuration": {"type": "Configuration", "voters": ["s1", "s2", "s3"]}}}\n'
TIMEOUT = '{"server": "s2", "event": {"type": "ElectionTimeout"}, "state": {"role": "candidate", "voted_for": "s2"}}\n'


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ('"candidate"', '"Candidate"', "line 2: there is no role 'Candidate'; did you mean 'candidate'"),
        ('"s2"}}', '""}}', "line 2: voted_for cannot be empty"),
        ('"candidate"', "[" * 5_000, "line 2: brackets are nested more than 100 deep"),
    ],
    ids=["role", "vote", "nesting"],
)
def test_a_state_that_no_server_can_have_is_no_deviation(tmp_path: Path, old: str, new: str, problem: str) -> None:
    (tmp_path / "log").write_text(START + TIMEOUT.replace(old, new), encoding="utf-16")

    with pytest.raises(LogFormatError, match=problem):
        validate_files([tmp_path / "log"])


@settings(max_examples=examples(1_000), derandomize=True, deadline=None)
@given(place=st.integers(0, 210), length=st.integers(0, 12), damage=st.text('{}[]",:1s \n', max_size=4))
def test_a_damaged_log_is_judged_or_refused_with_a_line(
    tmp_path_factory: pytest.TempPathFactory, place: int, length: int, damage: str
) -> None:
    file, text = tmp_path_factory.getbasetemp() / "damaged", START + TIMEOUT
    file.write_text(text[:place] + damage + text[place + length :], encoding="utf-8")

    try:
        assert validate_files([file]).events == 2
    except CheckerError as error:
        assert str(error).startswith("line ")


@pytest.mark.parametrize(("revision", "last_index"), [(1, 4), (2, 4), (3, 3)])
def test_a_logged_late_first_command_is_appended_only_before_revision_3(revision: int, last_index: int) -> None:
    states = states_of_revision(revision, RecordingApp(), Options(sessions=True, most_sessions=1, snapshots=True))
    state = protocol.start("s1", Configuration(["s1"]), states)
    first, other = (from_plain(to_plain(ClientRequest(FirstCommand(client, 1, "x", since=1)))) for client in "ab")

    for taken in (ElectionTimeout(), first, other, TakeSnapshot(), first):
        state = protocol.step(state, taken, states).state

    assert state.log.last_index == last_index
