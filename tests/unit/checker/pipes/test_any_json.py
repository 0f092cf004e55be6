"""No legal JSON from a program ends in an internal error, in any output format."""

import io
import json
import os
import re
import sys
import tempfile
from contextlib import chdir, nullcontext
from pathlib import Path
from types import SimpleNamespace
from unittest import mock
from xml.etree import ElementTree

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.pipes.protocol import MAX_DEPTH, FormatError, decode
from scenarios.cli import main
from scenarios.commands.output import guarded
from tests.example_counts import examples

SIGNS = [*"[]{}\"\\'\n\r\0\x1b\x85\u2028\ud800\udcff😀 a#$%&<|`.=()", "::error::", "##[", "</script>", "[/b]", "]]>"]
NUMBERS = ["0", "-0.0", "1.5", "1e999", "-1e999", "1e-999", str(2**64), "9" * 400]
STRINGS = st.lists(st.sampled_from(SIGNS), max_size=4).map("".join).map(json.dumps)
KEYS = STRINGS | st.sampled_from(["type", "kind", "text", "role", "term", "log", "commit", "self"]).map(json.dumps)
# Values are JSON source, since Python has no value that is written as 1e999.
VALUES = st.recursive(
    STRINGS | st.sampled_from([*NUMBERS, "null", "true"]),
    lambda inner: (
        st.lists(inner, max_size=3).map(lambda items: f"[{','.join(items)}]")
        | st.dictionaries(KEYS, inner, max_size=3).map(lambda fields: f"{{{','.join(map(':'.join, fields.items()))}}}")
    ),
    max_leaves=6,
)
ALL_SIGNS = json.dumps("".join(SIGNS))
LEVELS = MAX_DEPTH - 4  # a message has four levels around it
EXTREMES = {
    "signs": f"{{{ALL_SIGNS}: {ALL_SIGNS}}}",
    "numbers": f"[{','.join(NUMBERS)}]",
    "arrays": '["]",' * LEVELS + "1" + "]" * LEVELS,
    "objects": '{"k":' * LEVELS + "1" + "}" * LEVELS,
    "digits": "9" * 5000,
}
SYSTEM = """
from checker import PipeSystem
system = PipeSystem(["program"])
def holds(nodes):
    return getattr(nodes["b"], "contents", nodes["b"]) != {"done": 1}
"""
SCENARIO = "scenario: any JSON\nsystem: own.py:system\ninvariant: own.py:holds\n\ngo a\nsettle\n"
CHECK = "check --system own.py:system --invariant own.py:holds"
COMMANDS = [
    f"{CHECK} --bound go=1 --format github --trace run.json --html run.html --write found.scenario",
    f"{CHECK} --runs 5 --workers 1 --json --write test_found.py",
    f"{CHECK} --bound go=1 --format sarif",
    *(f"{CHECK} --bound go=1 --graph graph.{suffix}" for suffix in ("html", "svg", "graphml", "dot", "json")),
    *(f"show run.json --format {form} -o shown" for form in ("text", "html", "mermaid", "json")),
    "run a.scenario --format github --html index.html --write written",
    "run a.scenario --format sarif",
    "run a.scenario --json --record-failures known.json",
    "run a.scenario --known-failures known.json -v",
    "run found.scenario",
    "replay a.scenario",
    "replay a.scenario --json",
]


def program_with(answer):
    """Return a fake `Program` in which the node a gives *answer* to the event `go`."""
    answers = {None: "{}", "start": '{"state": {"done": 0}}', "go": answer, "message": '{"state": {"done": 1}}'}

    def ask(line, _timeouts):
        return f"[{','.join(answers[request.get('event', {}).get('name')] for request in json.loads(line))}]".encode()

    handshake = b'{"version": 2, "nodes": ["a", "b"], "events": [{"name": "go"}]}'
    return SimpleNamespace(
        first_line=handshake, ask=ask, owner=os.getpid(), close=mock.Mock(), capturing=lambda: nullcontext([])
    )


def run_commands(answer, commands):
    """Return the exit codes of *commands*, after checking that none has crashed or printed a broken document."""
    fake = mock.patch("checker.pipes.connection.Program", lambda *_: program_with(answer))
    with fake, tempfile.TemporaryDirectory() as folder, chdir(folder):
        Path("own.py").write_text(SYSTEM)
        Path("a.scenario").write_text(SCENARIO)
        return [run_command(command) for command in commands]


def run_command(command):
    stdout, stderr = io.StringIO(), io.StringIO()
    with (
        mock.patch.multiple(sys, argv=["raftframe", *command.split()], stdout=guarded(stdout), stderr=stderr),
        mock.patch.dict(os.environ, GITHUB_STEP_SUMMARY="summary.md"),
        pytest.raises(SystemExit) as ended,
    ):
        main()
    output = stdout.getvalue()
    assert ended.value.code in (0, 1, 2, 3), stderr.getvalue()[-2000:]
    assert not re.search("RecursionError|UnicodeEncodeError|codec can't|please report", output + stderr.getvalue()), (
        command
    )
    assert not re.search(r"(?m)^\s*::error::|^(?!::).*##\[", output) or "github" not in command
    if output and ("--json" in command or "sarif" in command):
        json.loads(output, parse_constant=pytest.fail)
    if command.endswith((".svg", ".graphml")) and ended.value.code != 2:
        ElementTree.parse(command.split()[-1])
    for test in Path().glob("test_*.py"):
        compile(test.read_bytes(), test, "exec")
    return ended.value.code


def answer_with(value, mark=ALL_SIGNS):
    send = f'{{"to": "b", "message": {value}}}'
    return f'{{"state": {value}, "sends": [{send}], "outputs": [{value}], "marks": [{mark}]}}'


HARD_ANSWERS = {
    **{name: answer_with(value) for name, value in EXTREMES.items()},
    "error": f'{{"error": {ALL_SIGNS}, "stack": {ALL_SIGNS}}}',
    "surrogate": r'{"state": {}, "outputs": "\ud800"}',
    "text": r'{"state": {}, "sends": [{"to": "b", "message": {}, "text": "\u0000\ud800\uffff"}]}',
    "target": '{"state": {}, "sends": [{"to": "nobody", "message": 1}]}',
}


@pytest.mark.parametrize("name", HARD_ANSWERS)
def test_a_hard_answer_is_reported_in_every_format(name):
    expected = [int(not command.startswith("show") and "known.json" not in command) for command in COMMANDS]

    assert run_commands(HARD_ANSWERS[name], COMMANDS) == expected


FIELDS = ["state", "changes", "sends", "marks", "outputs", "details", "disconnects", "impossible", "error", "stack"]
ANSWERS = st.one_of(
    st.builds(answer_with, VALUES, STRINGS),
    st.builds('{{"state": {{"x": {}}}, "sends": [{{"to": {}, "message": 1}}]}}'.format, VALUES, VALUES),
    st.builds('{{"state": {{}}, "sends": [{{"to": "b", "message": {}, "text": {}}}]}}'.format, VALUES, STRINGS),
    st.builds('{{"state": {{}}, "{}": {}}}'.format, st.sampled_from(FIELDS), VALUES),
)


@settings(max_examples=examples(40))
@given(ANSWERS, st.lists(st.sampled_from(COMMANDS[1:]), min_size=2, max_size=2))
def test_no_answer_ends_in_an_internal_error(answer, commands):
    assert run_commands(answer, [COMMANDS[0], *commands])[0] in (0, 1, 2)


@settings(max_examples=examples(200))
@given(*[st.text('[]{}"\\a', max_size=3).map(json.dumps)] * 2, st.sampled_from([1, MAX_DEPTH, MAX_DEPTH + 1, 600]))
def test_strings_do_not_change_the_depth_of_a_line(before, after, depth):
    line = f"[{before}," * depth + "1" + f",{after}]" * depth

    with pytest.raises(FormatError, match="levels") if depth > MAX_DEPTH else nullcontext():
        assert decode(line.encode(), list) == json.loads(line)
