"""A header that leaves out the project's code without saying so is an error. A flag that asks for that warns."""

import subprocess
import sys
from pathlib import Path

import pytest

from scenarios.editor.document import ScenarioDocument
from scenarios.runner.files import load_to_run

OWN = "checker.raft.adapter.builtin:raft"
RAFT, APP = f'system = "{OWN}"', 'app = "raftframe:RecordingApp"'
BUILT_IN = f"the built-in Raft would run, and not the project's {OWN}"


@pytest.fixture(autouse=True)
def in_project(call):
    configure(RAFT)


def configure(table):
    Path("pyproject.toml").write_text(f"[tool.raftframe]\n{table}\n")


def write(header, body="elect s1", name="a.scenario"):
    Path(name).write_text("\n".join(["scenario: a title", *filter(None, header.split("; ")), "", body, ""]))
    return name


@pytest.mark.parametrize(
    ("table", "header", "body", "expected"),
    [
        ("", "", "client c1 get x", []),
        ("", "format: 3", "client c1 get x", []),
        ("", "generated: a search", "elect s1", []),
        ("", "format: 3; app: bank", "elect s1", []),
        (RAFT, "", "elect s1", []),
        (RAFT, "format: 3", "elect s1", []),
        (RAFT, "app: bank", "elect s1", [BUILT_IN]),
        (RAFT, "format: 3; app: bank", "elect s1", [BUILT_IN]),
        (RAFT, "format: 3; generated: a search", "elect s1", []),
        (RAFT, "format: 3; app: bank; system: builtin", "elect s1", []),
        (RAFT, "format: 3; app: bank; system: raft", "elect s1", []),
        (
            f'{RAFT}\ninvariants = ["a.py:b"]',
            "format: 3; app: bank; system: raft",
            "elect s1",
            ["invariants would"],
        ),
        (APP, "format: 3; system: raft", "elect s1", ["RecordingApp would not be tested"]),
        (APP, "format: 3; app: bank", "elect s1", []),
    ],
)
def test_a_header_causes_these_errors(table, header, body, expected):
    configure(table)

    errors = [error.message for error in load_to_run(write(header, body)).errors]

    assert len(errors) == len(expected), errors
    assert all(part in error for part, error in zip(expected, errors, strict=True))


def test_the_way_out_runs_the_application_on_the_raft_of_the_project(call):
    code, output, errors = call("run", write("format: 3; app: bank; system: raft", "client c1 credit 3 => ok 3"))

    assert (code, errors) == (0, "") and f"system: {OWN}" in output


@pytest.mark.parametrize("path", ["a.scenario", "."])
@pytest.mark.parametrize("system", ["builtin", OWN])
def test_the_flag_system_says_which_raft_runs(call, path, system):
    write("format: 3; app: bank")

    assert call("run", path, "--system", system)[::2] == (0, "")


def test_a_file_outside_of_the_project_is_an_error(call, tmp_path_factory):
    file = write("format: 3", name=str(tmp_path_factory.mktemp("outside") / "a.scenario"))

    assert BUILT_IN in call("run", file)[2]


def test_the_conformance_suite_is_no_error(call):
    assert call("run", "portable/elections/refusals_are_no_votes")[::2] == (0, "")


@pytest.mark.parametrize(
    "command", ["run", "run --json", "run --format sarif", "replay", "show", "lint", "check --bound timeouts=0"]
)
def test_each_command_refuses_the_file(call, command):
    code, output, errors = call(*command.split(), write("app: bank"))

    assert code == 2 and BUILT_IN in output + errors


def test_check_refuses_an_option_of_the_built_in_raft(call):
    code, _, errors = call("check", "--option", "prevote=on", "--bound", "timeouts=1")

    assert (code, "--system builtin" in errors) == (2, True)


def test_check_warns_of_an_application(call):
    assert f"{OWN} is not checked" in call("check", "--app", "bank", "--bound", "timeouts=0")[2]


@pytest.mark.parametrize("flags", ["--app bank", "--mutant votes_for_everybody"])
def test_explore_warns_of_the_built_in_raft(call, flags, monkeypatch):
    monkeypatch.setattr("scenarios.explorer.server.ExplorerServer.serve_forever", lambda server: server.server_close())

    code, _, errors = call("explore", "--no-browser", *flags.split())

    assert code == 0 and f"{OWN} is not" in errors


def test_the_editor_shows_the_error():
    path = Path(write("app: bank"))

    (built_in,) = ScenarioDocument(path, path.read_text()).problems()

    assert BUILT_IN in built_in.text and built_in.is_error


def test_pytest_refuses_the_file():
    write("app: bank")

    done = subprocess.run([sys.executable, "-m", "pytest", "-q"], capture_output=True, text=True, check=False)

    assert done.returncode == 2 and BUILT_IN in done.stdout
