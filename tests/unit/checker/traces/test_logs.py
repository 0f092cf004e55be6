"""Traces have the log of each server, and files of traces have only what changes in them."""

from __future__ import annotations

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.model.state_space import LocalEvent
from checker.model.system import ActorId, State
from checker.raft.builtin.system import RaftSystem
from checker.raft.logs import describe_log, describe_terms
from checker.traces.json_format import TraceFileError, from_json, to_json
from checker.traces.log_changes import LogChange
from checker.traces.replay import replay
from checker.traces.trace import ActorLog, LogEntry, StepKind, Trace, TraceStep
from raftframe import NOOP, Command, Configuration, Entry, Log, StandardStateMap
from raftframe.api.app import RecordingApp
from tests.example_counts import examples
from tests.unit.checker.toys import Counters
from tests.unit.scenarios.runner.support import run

A, B, C = Entry(1, NOOP), Entry(1, Command("c1", 1, "x")), Entry(2, NOOP)

ENTRIES = st.lists(st.builds(LogEntry, st.integers(1, 2), st.sampled_from("ab")), max_size=4).map(tuple)
LOGS = st.builds(ActorLog, ENTRIES, st.integers(0, 4), st.integers(0, 4), st.integers(0, 2))


@settings(max_examples=examples(200), deadline=None)
@given(LOGS, LOGS)
def test_a_change_leads_from_one_log_to_any_other(before: ActorLog, after: ActorLog) -> None:
    change = LogChange.between(before, after)

    assert change.fits(before)
    assert change.after(before) == after


def _growing(steps: int) -> Trace:
    """Return a trace in which each step appends an entry."""
    entries = tuple(LogEntry(1, f"credit {number} by c1") for number in range(steps))
    appends = [
        TraceStep(StepKind.LOCAL, "client", "s1", logs={"s1": ActorLog(entries[: number + 1])})
        for number in range(steps)
    ]
    return Trace("a long run", ("s1",), {}, tuple(appends), logs={"s1": ActorLog()})


def test_a_file_grows_with_what_is_appended() -> None:
    short, long = (to_json(_growing(steps)) for steps in (100, 1000))

    assert len(long) < 11 * len(short)
    assert from_json(long) == _growing(1000)


def test_a_long_log_has_a_short_text() -> None:
    assert describe_terms([1, 1, 2]) == "[1 1 2]"
    assert describe_terms([1] * 40 + [2]) == "[1×40 2]"


def test_entries_are_commands_for_people() -> None:
    commands = Command("c1", 1, "credit 5"), NOOP, Configuration(("s1", "s2"))
    log = Log(tuple(Entry(1, command) for command in commands))

    assert [entry.text for entry in describe_log(log, 0).entries] == ["credit 5 by c1", "no-op", "members [s1 s2]"]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (Log(), Log((A, B))),
        (Log((A, B)), Log((A, C, B))),
        (Log((A, B, C)), Log((B, C), 1, 1)),  # a snapshot of the beginning
        (Log((B, C), 1, 1), Log((C,), 4, 2)),  # a snapshot of everything, from the leader
        (Log((B,), 1, 1), Log((A, B))),  # another disk
    ],
)
def test_a_log_is_described_the_same_with_and_without_the_one_before(old: Log, new: Log) -> None:
    assert describe_log(new, 1, (old, describe_log(old, 0))) == describe_log(new, 1)


def test_scenarios_record_logs() -> None:
    steps = "elect s1\nclient c1 credit 5 to s1\nsettle\ncompact s1\n"
    trace = run(steps, header="servers: 3\nrequires: snapshots\n").trace
    assert trace is not None
    last = {actor: log for step in trace.steps for actor, log in step.logs.items()}

    assert trace.logs == dict.fromkeys(("s1", "s2", "s3"), ActorLog())
    assert last["s2"].entries[-1] == LogEntry(1, "credit 5 by c1")
    assert last["s1"].snapshot_index == last["s1"].commit > 0


def test_searches_record_logs() -> None:
    system = RaftSystem(StandardStateMap(RecordingApp()), servers=1)
    trace = replay(system, [LocalEvent("s1", "timeout"), LocalEvent("s1", "command")]).trace("a command")

    assert trace.logs == {"s1": ActorLog()}
    assert trace.steps[-1].logs == {"s1": ActorLog((LogEntry(1, "no-op"), LogEntry(1, "x by c1")), commit=2)}


class Unreadable(Counters):
    """A system whose logs cannot be described."""

    def log_of(self, actor: ActorId, state: State) -> ActorLog:
        """Raise an error."""
        raise ValueError("no log")


def test_a_trace_without_logs_is_worth_more_than_a_traceback() -> None:
    system = Unreadable()
    trace = replay(system, []).trace("nothing happens")

    assert trace.logs == {}


def test_wrong_logs_are_refused() -> None:
    document = json.loads(to_json(_growing(2)))
    document["steps"][1]["logs"]["s1"]["kept"] = 7

    with pytest.raises(
        TraceFileError, match=r"steps\[1\].logs.s1.kept: 7 does not fit the log before, which has 1 to 1"
    ):
        from_json(json.dumps(document))
