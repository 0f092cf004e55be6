"""Nodes in other programs are explored like any others, and a program that misbehaves is named with its line."""

from __future__ import annotations

import fcntl
import pickle
import sys
from collections.abc import Mapping
from pathlib import Path
from textwrap import dedent
from typing import Any

import pytest

from checker import Bounds, Report, check
from checker.errors import UsageError
from checker.model.system import Local
from checker.pipes import PipeSystem, ProgramError

from .token_program import TOKENS, source_of

ANNOUNCEMENT = '{"version": 2, "nodes": ["a", "b"], "events": [{"name": "go", "numbered": true}]}'


def _program(folder: Path, text: str) -> list[str | Path]:
    path = folder / "node.py"
    path.write_text(dedent(text), encoding="utf-8")
    return [sys.executable, path]


def _answering(folder: Path, answer: str) -> PipeSystem:
    """Return a system whose program runs the statement *answer* for each line with the event `go`.

    `reply` prints its argument as the answer to that event, and answers the other requests of the line too.
    """
    program = f"""
        import json, os, sys, time
        def reply(text, before="", after=""):
            is_go = [request.get("event", {{}}).get("name") == "go" for request in json.loads(line)]
            answers = [text if one else '{{"state": {{}}}}' for one in is_go]
            print(before + "[" + ",".join(answers) + "]" + after)
        print('{ANNOUNCEMENT}', flush=True)
        for count, line in enumerate(sys.stdin):
            if '"go"' in line:
                {answer}
            else:
                reply("")
            sys.stdout.flush()
    """
    return PipeSystem(_program(folder, program), timeout_s=0.5 if "sleep" in answer else 600)


def one_token(nodes: Mapping[Any, Any]) -> bool:
    return sum(node["token"] for node in nodes.values()) <= 1


def _check_tokens(system: PipeSystem, **budgets: int) -> Report:
    return check(system, properties=[one_token], bounds=Bounds(budgets))


def test_a_violation_is_found_in_another_program(tmp_path: Path) -> None:
    tokens = PipeSystem(_program(tmp_path, TOKENS))

    assert _check_tokens(tokens, ask=2).verdict == "pass"
    (failure,) = _check_tokens(tokens, ask=2, duplicates=1).violations
    assert failure.property == "one_token"
    assert failure.trace.steps[-1].marks == ("got the token",)
    assert failure.trace.before["a"] == {"asked": "0", "token": "True"}


def test_a_node_learns_that_a_connection_was_lost(tmp_path: Path) -> None:
    tokens = PipeSystem(_program(tmp_path, TOKENS))

    report = check(tokens, properties=[one_token], bounds=Bounds({"ask": 1, "disconnects": 1}), network="tcp")

    assert report.verdict == "pass"
    assert {"lost a", "lost b"} <= set(report.marks)


def test_a_state_that_lacks_something_is_noticed(tmp_path: Path) -> None:
    """The program counts in a variable that its states do not show. The third `go` differs from those before."""
    program = source_of('def react(events): return {"state": {"done": len(events) > 3}}', numbered=True)

    report = check(PipeSystem(_program(tmp_path, program)), bounds=Bounds({"go": 3}))

    (failure,) = report.violations
    assert failure.property == "deterministic_step"
    assert failure.trace.steps
    assert failure.reason == (
        'the state of a lacks something: it is {"done":false} both after start, and after start, go, go; '
        "but on go, state.done is false, then true"
    )


def test_partial_states_are_told_apart_by_their_histories(tmp_path: Path) -> None:
    """The same program announces that its states lack something. The search reaches its third `go`."""
    program = source_of('def react(events): return {"state": {"done": len(events) > 3}}', partial=True)

    def nobody_is_done(nodes: Mapping[str, Any]) -> bool:
        return not any(node["done"] for node in nodes.values())

    report = check(PipeSystem(_program(tmp_path, program)), properties=[nobody_is_done], bounds=Bounds({"go": 3}))

    (failure,) = report.violations
    assert (failure.property, len(failure.schedule)) == ("nobody_is_done", 3)


def test_an_event_that_only_seems_to_change_nothing_is_noticed(tmp_path: Path) -> None:
    """The program goes nowhere after it was stopped, but its states do not show that. All steps are known by then."""
    react = """
        def react(events):
            names = [event["name"] for event in events]
            return {"state": {"gone": "go" in names and "stop" not in names}}
    """
    program = source_of(react, "a", ("go", "stop"))

    report = check(PipeSystem(_program(tmp_path, program)), bounds=Bounds({"go": 1, "stop": 1}))

    assert report.violations[0].reason == (
        'the state of a lacks something: it is {"gone":false} both after start, and after start, stop; '
        "but on go, state.gone is true, then false"
    )


def test_a_program_that_keeps_something_between_requests_is_noticed(tmp_path: Path) -> None:
    react = """
        seen = set()
        def react(events):
            seen.add(events[-1]["name"])
            return {"state": {"gone": events[-1]["name"] == "go" and "stop" not in seen}}
    """
    program = source_of(react, "a", ("go", "stop"))

    report = check(PipeSystem(_program(tmp_path, program)), bounds=Bounds({"go": 1, "stop": 1}))

    assert "a handles go differently the second time" in report.violations[0].reason


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        ("print('hello')", "the program printed hello, which is not a JSON array"),
        ("reply('{}')", "the program printed {}, which is not a valid response: it lacks 'state'"),
        ("""reply('{"state": 1, "send": []}')""", "an answer has no field 'send'; did you mean 'sends'?"),
        ("""reply('{"error": "the disk is full"}')""", "the disk is full"),
        ("print('{}\\n{}')", "the program printed several lines at once"),
        ("sys.exit('no such key')", "the program ended with exit code 1: no such key"),
        ("time.sleep(60)", "the program has not printed a line for 0.5 s"),
        ("""reply('{"state": %d}' % count)""", "a handles go differently the second time"),
    ],
)
def test_a_program_that_misbehaves_is_a_finding(answer: str, reason: str, tmp_path: Path, time_out_only) -> None:
    time_out_only("go")

    report = check(_answering(tmp_path, answer), bounds=Bounds({"go": 1}))

    assert report.verdict == "fail"
    assert reason in report.violations[0].reason


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        ("print('ready')", "prints ready; its first line must announce its nodes"),
        ("""print('{"nodes": ["a"], "replay": true}')""", 'it lacks "version": 2; `raftframe help pipes` describes'),
        ("raise ValueError('no port')", "does not start: the program ended with exit code 1: .*ValueError: no port"),
    ],
)
def test_a_program_that_announces_nothing_is_refused(program: str, reason: str, tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=reason):
        PipeSystem(_program(tmp_path, program))


def test_a_program_below_a_shell_is_ended(tmp_path: Path) -> None:
    """The program keeps a lock as long as it lives. It does not answer, and the shell waits for it."""
    lock = tmp_path / "lock"
    program = f"""
        import fcntl, time
        file = open({str(lock)!r}, "w")
        fcntl.flock(file, fcntl.LOCK_EX)
        print('{ANNOUNCEMENT}', flush=True)
        time.sleep(120)
        open({str(tmp_path / "survived")!r}, "w")
    """
    python, path = _program(tmp_path, program)
    system = PipeSystem(["sh", "-c", '"$0" "$1"; exit 3', python, path], timeout_s=0.5)
    with pytest.raises(ProgramError, match=r"has not printed a line for 0\.5 s"):
        system.initial("a")

    with lock.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
    assert not (tmp_path / "survived").exists()


def test_a_missing_program_is_refused() -> None:
    with pytest.raises(UsageError, match=r"no_such_program does not start: .*No such file"):
        PipeSystem(["no_such_program"])


def test_states_travel_to_other_processes(tmp_path: Path) -> None:
    """In the same process, a state is itself again. So it is in another one, where states of one system share it."""
    tokens = PipeSystem(_program(tmp_path, TOKENS))
    state = tokens.initial("a")
    packed = pickle.dumps((tokens, state))

    assert pickle.loads(packed) == (tokens, state)
    del tokens, state
    system, state = pickle.loads(packed)
    assert system.initial("a") is state


GREETING = source_of("""
    def react(events):
        name = events[-1]["name"]
        sends = [{"to": "b", "message": name}] if events[0]["node"] == "a" and name != "message" else []
        return {"state": {"heard": name == "message"}, "sends": sends}
""")


def test_the_messages_of_a_start_leave_once_with_the_first_step(tmp_path):
    system = PipeSystem(_program(tmp_path, GREETING))
    first = system.initial("a")

    alone, joined = (system.step("a", first, Local(kind)) for kind in ("start", "go"))

    assert [[send.message for send in step.sends] for step in (alone, joined)] == [["start"], ["start", "go"]]
    assert system.step("a", alone.state, Local("start")) is None
    assert system.step("b", system.initial("b"), Local("start")) is None


def test_a_search_delivers_the_messages_of_a_start(tmp_path):
    report = check(PipeSystem(_program(tmp_path, GREETING)), bounds=Bounds(), goal=lambda nodes: nodes["b"]["heard"])

    assert len(report.reached.schedule) == 2


@pytest.mark.parametrize(
    "answer",
    [
        r"""reply('{"state": 1}', "\n", "\r\n")""",
        """reply(json.dumps({"state": 1, "sends": [{"to": "a", "message": chr(0xD800)}]}))""",
        """reply('{"state": %s}' % ("[" * 198 + "]" * 198))""",
    ],
    ids=["blank lines", "half a surrogate pair", "the greatest depth"],
)
def test_an_odd_but_valid_answer_is_searched_and_shown(answer, tmp_path):
    system, bounds = _answering(tmp_path, answer), Bounds({"go": 1})

    assert check(system, bounds=bounds).verdict == "pass"
    assert "go a" in str(check(system, goal=lambda nodes: nodes["a"].contents != {}, bounds=bounds))


def test_a_line_beyond_the_limit_is_refused_before_its_end(tmp_path, monkeypatch):
    monkeypatch.setattr("checker.pipes.program.MAX_LINE_BYTES", 1 << 20)
    system = _answering(tmp_path, "print('.' * (2 << 20), end='')")

    with pytest.raises(ProgramError, match="a line of more than 1 MiB, the limit"):
        system.step("a", system.initial("a"), Local("go"))
