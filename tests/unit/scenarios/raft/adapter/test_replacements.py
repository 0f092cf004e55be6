"""`run` and `lint` report a line that an adapted Raft would not take as it says."""

import json
from pathlib import Path

import pytest

ADAPTER = "checker.raft.adapter.builtin:raft"
SMALL_RAFT = "examples.small_raft:raft"


def write_scenario(lines, header=f"system: {ADAPTER}"):
    Path("a.scenario").write_text(f"scenario: a\n{header}\n\nelect s1\n{lines}\n")


@pytest.mark.parametrize("command", ["run", "lint", "replay"])
@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ("try client c1 raed to s1", "unknown operation `raed`"),
        ("client c1 READ => ok", "unknown operation `READ`"),
        ("explore\n  vary client read k", "unknown operation `read k`"),
        ("explore\n  vary timeout s2\n  limit terms 1", "ignores the limit on terms"),
    ],
)
def test_a_line_that_an_adapter_would_replace_is_an_error(call, command, lines, problem):
    write_scenario(lines, header="")

    code, output, errors = call(command, "a.scenario", "--system", ADAPTER)

    assert code == 2 and problem in " ".join((output + errors).split()), output + errors


@pytest.mark.parametrize("command", ["run", "lint", "replay"])
def test_a_search_that_cannot_repeat_a_command_is_not_exercised(call, command):
    write_scenario("explore\n  vary client again x", header="")

    code, output, _ = call(command, "a.scenario", "--system", ADAPTER)

    assert code == (1 if command == "lint" else 3) and "this sends a new write" in " ".join(output.split()), output


@pytest.mark.parametrize("command", ["run", "lint"])
def test_the_commands_of_an_adapter_get_no_warning(call, command):
    write_scenario("client c1 write as x => ok\nclient c1 again x\nclient c2 append\nclient c3 read => ok")

    code, output, _ = call(command, "a.scenario")

    assert code == 0 and "warning:" not in output, output


@pytest.mark.parametrize(("constructor", "code"), [("checker.RaftAdapter", 2), ("ObjectSystem", 0)])
def test_lint_recognises_the_adapter_of_the_project_without_an_import(call, constructor, code):
    Path("pyproject.toml").write_text("[tool.raftframe]\nsystem = 'mine.py:raft'")
    Path("mine.py").write_text(f"raise RuntimeError\nraft = {constructor}(cluster)\n")
    write_scenario("client c1 raed k to s1", header="")

    assert call("lint", "a.scenario")[0] == code


@pytest.mark.parametrize(
    ("line", "path", "code", "text"),
    [
        ("client c1 query", "a.scenario", 2, "unknown operation `query`"),
        ("wipe s2", "a.scenario", 2, "a.scenario:5:1: error"),
        ("wipe s2", ".", 1, "`run` would skip this file: line 5"),
    ],
)
def test_lint_checks_a_file_against_the_named_system(call, line, path, code, text):
    write_scenario(line, header="")

    result = call("lint", path, "--system", SMALL_RAFT)

    assert result[0] == code and text in result[1], result
    assert call("lint", path)[0] == 0


@pytest.mark.parametrize(
    ("second", "count"), [("put x 2 to s1", 1), ("put x 2", 1), ("put x 1 to s1", 0), ("put x 2 to s2", 0)]
)
def test_a_search_warns_of_a_second_write_for_one_server(call, second, count):
    lines = f"explore\n  vary client c1 put x 1 to s1\n  vary client c1 {second}\n  limit depth 1"
    write_scenario(lines, header=f"format: 3\nsystem: {SMALL_RAFT}")

    (result,) = json.loads(call("run", "a.scenario", "--json")[1])["results"][0]["instances"]

    assert sum("`put x 2`" in " ".join(warning.split()) for warning in result["warnings"]) == count
