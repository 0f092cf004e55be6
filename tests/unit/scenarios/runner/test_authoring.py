"""Scenarios of a new user: her sentence, her commands, conditions on her application, files from her editor."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from raftframe.api.app import Applied
from scenarios.language.formatter import format_text
from scenarios.language.loader import load
from scenarios.raft.reader import written_command
from scenarios.runner import Verdict, run_file, run_loaded
from tests.unit.conftest import call  # noqa: F401  # a fixture

from .support import fails, passes


class Echo:
    def initial_state(self):
        return ()

    def problem_with(self, command):
        return None

    def apply(self, commands, command):
        return Applied((*commands, command), command)


class Shelf:
    def __init__(self, free=2, stock=None):
        self.free, self.stock = free, stock or {}


class Inventory(Echo):
    def initial_state(self):
        return Shelf()

    def apply(self, shelf, command):
        _, item, count = command.split()
        return Applied(Shelf(shelf.free - int(count), {**shelf.stock, item: int(count)}), "ok")


ECHO = f"app: {__name__}:Echo\n"
INVENTORY = f"app: {__name__}:Inventory\n"


def sent(result):
    return [
        entry.text.removesuffix(" by c1")
        for step in result.trace.steps
        for log in step.logs.values()
        for entry in log.entries
    ][-1]


def test_the_users_sentence_needs_only_a_title():
    result = passes("elect\npause on AppendEntries\ncrash leader\nresume\neventually one leader", header="")

    names = [step.name for step in result.trace.steps]
    assert names[: names.index("crash") + 3][-6:] == ["pause s1", "pause s2", "pause s3", "crash", "resume", "resume"]
    assert not result.warnings


def test_pause_on_runs_until_the_message_waits():
    passes(
        "elect\npause on AppendEntriesResponse to leader\n"
        "expect all is paused and count(AppendEntriesResponse handled) == 0"
    )
    fails("elect\npause on TimeoutNow", "action", "no message `TimeoutNow` was sent")


def test_elect_chooses_a_server_that_can_win():
    passes("elect\nclient c1 write\nsettle s1 s3\ncrash s1\nelect\nexpect s3 is leader")
    passes("isolate s1\nelect\nexpect s2 is leader")


COMMANDS = [
    "put 007",
    "put 5m",
    "SET x -1",
    "reserve A 1",
    "put user:1 5",
    '{"op": "put", "v": [1, 2]}',
    "x=1",
    "put leader none",
    "move 5 to bob",
    "put (a",
    "it's é",
]


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_reaches_the_application_unchanged(command):
    text = f"scenario: a\n{ECHO}param: cmd = {command}\n\nelect\nclient c1 {command} => ok {command}\n"
    text += "client c1 $cmd to s1\n"

    (result,) = run_loaded(load(text=text)).instances

    assert result.verdict is Verdict.PASS, result.failures
    assert sent(result) == command
    assert format_text(text).text == text


PIECES = st.sampled_from(
    [*"ab1 \"'\\$#,()[]{}\t\n=>é", " to s1", " as x", "again ", "$servers", "s1.term", " => ok", " at ", "\\u{a}"]
)


@settings(max_examples=60, derandomize=True, deadline=None)
@given(st.lists(PIECES, max_size=6).map("".join))
def test_every_text_can_be_written_as_a_command(command):
    text = f"scenario: a\n{ECHO}\nelect\nclient c1 {written_command(command)} to s1\n"

    (result,) = run_loaded(load(text=format_text(text).text)).instances

    assert sent(result) == command


def test_variables_and_strings_in_a_command_keep_their_meaning():
    assert sent(passes('elect\nlet n = 7\nclient c1 put key$n "a  b" s1.term', header=ECHO)) == "put key7 a  b 1"


def test_conditions_read_the_application():
    steps = "elect\nclient c1 reserve A 1 => ok\neventually all.applied == 2\n"

    passes(f'{steps}expect s1.state.free == 1 and s2.state.stock["A"] == 1 and s1.state == s3.state', header=INVENTORY)
    passes(f"{steps}crash s3\nexpect all.state.free >= 0 and s1.state.stock contains A", header=INVENTORY)
    fails(f'{steps}expect s1.state.stock["B"] == 1', "expect", 'without "B"', header=INVENTORY)
    fails(f"{steps}expect s1.state.fre == 1", "action", "did you mean 'free'", header=INVENTORY)


def test_a_server_that_is_down_hides_no_violation():
    fails(
        "crash s1\nelect\nalways all.state.free >= 0\nclient c1 reserve A 3 => ok",
        "always",
        "s2.state.free is -1",
        header=INVENTORY,
    )


TIDY = 'scenario: a\n\nrepeat 2\n  # twice\n  repeat 1\n    timeout s1\n  note "C:\\new"\nexpect s1.term == 2\n'
SAVED = {
    "byte order mark": ("\ufeff" + TIDY).encode(),
    "CRLF": TIDY.replace("\n", "\r\n").encode(),
    "CR": TIDY.replace("\n", "\r").encode(),
    "tabs": TIDY.replace("  ", "\t").encode(),
    "four spaces": TIDY.replace("  ", "    ").encode(),
    "no-break spaces": TIDY.replace("t s1", "t\xa0s1").encode(),
    "UTF-16": TIDY.replace("\n", "\r\n").encode("utf-16"),
}


@pytest.mark.parametrize("saved", SAVED)
def test_a_file_from_an_editor_runs_and_fmt_mends_it(call, tmp_path, saved):  # noqa: F811
    path = tmp_path / "a.scenario"
    path.write_bytes(SAVED[saved])

    (result,) = run_file(path).instances

    assert result.verdict is Verdict.PASS
    assert result.trace.steps[-1].name == "C:\\new"
    assert call("fmt", "a.scenario")[0] == 0
    assert path.read_bytes() == TIDY.encode()


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("elect, pause on AppendEntries", "write each statement on a line of its own"),
        ("elect s1; crash s1", "write each statement on a line of its own"),
        ("elect n1", "did you mean `s1`?"),
        ("deliver RequestVote s1 → s2", "write `->`"),
        ("pause before handling AppendEntries", "write: pause s1 before handling AppendEntries"),
    ],
)
def test_a_hint_says_what_to_write(line, hint):
    assert hint in [error.label for error in load(text=f"scenario: a\n\n{line}\n").errors]


def test_a_trace_shows_an_answer_as_a_scenario_writes_it():
    result = passes("elect s1\nsettle\nclient c1 credit 10 to s2 => any\nsettle\nclient c2 credit 10 to s1 => ok 10")

    outputs = [output for step in result.log_steps for output in step.outputs]
    assert outputs == ["c1#1 redirected s1", "c2#1 ok 10"]
