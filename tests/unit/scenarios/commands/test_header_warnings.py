"""A scenario or a flag that tests something else than the user may expect causes one warning, and fails nothing."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from scenarios.editor.document import ScenarioDocument
from scenarios.runner.files import load_to_run

OWN = "checker.raft.adapter.builtin:raft"
RAFT, APP = f'system = "{OWN}"', 'app = "raftframe:RecordingApp"'
BUILT_IN = f"the built-in Raft runs, and the project's {OWN} is not tested"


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
        (RAFT, "format: 3; generated: a search", "elect s1", [BUILT_IN]),
        (RAFT, "format: 3; app: bank; system: builtin", "elect s1", []),
        (RAFT, "format: 3; app: bank; system: raft", "elect s1", []),
        (f'{RAFT}\ninvariants = ["a.py:b"]', "format: 3; app: bank; system: raft", "elect s1", ["invariants are not"]),
        (APP, "format: 3; system: raft", "elect s1", ["RecordingApp is not tested"]),
        (APP, "format: 3; app: bank", "elect s1", []),
    ],
)
def test_a_header_causes_these_warnings(table, header, body, expected):
    configure(table)

    (instance,) = load_to_run(write(header, body)).instances

    assert len(instance.header_warnings) == len(expected), instance.header_warnings
    assert all(part in warning for part, warning in zip(expected, instance.header_warnings, strict=True))


def test_the_way_out_runs_the_application_on_the_raft_of_the_project(call):
    code, output, errors = call("run", write("format: 3; app: bank; system: raft", "client c1 credit 3 => ok 3"))

    assert (code, errors) == (0, "") and f"system: {OWN}" in output


def test_the_flag_builtin_needs_no_warning(call):
    assert call("run", write("format: 3; app: bank"), "--system", "builtin")[::2] == (0, "")


def test_a_file_outside_of_the_project_causes_a_warning(call, tmp_path_factory):
    file = write("format: 3", name=str(tmp_path_factory.mktemp("outside") / "a.scenario"))

    assert BUILT_IN in call("run", file)[2]


def test_the_conformance_suite_causes_no_warning(call):
    assert call("run", "portable/elections/refusals_are_no_votes")[::2] == (0, "")


@pytest.mark.parametrize(
    "command", ["run", "run --json", "run --format sarif", "replay", "show", "lint", "check --bound timeouts=0"]
)
def test_each_command_warns_and_passes(call, command):
    code, _, errors = call(*command.split(), write("app: bank"))

    assert code == 0 and errors.count(BUILT_IN) == 1


@pytest.mark.parametrize("command", ["run", "lint"])
def test_a_suite_gets_each_warning_once(call, command):
    for name in "abc":
        write("app: bank; param: who = s1, s2", "elect $who", f"{name}.scenario")

    _, output, errors = call(command, ".", "--json")

    assert json.loads(output)["header_warnings"] == errors.splitlines()
    assert [line.partition(": warning: ")[0] for line in errors.splitlines()] == ["a.scenario and 2 more"]


def test_check_warns_of_an_application(call):
    assert f"{OWN} is not checked" in call("check", "--app", "bank", "--bound", "timeouts=0")[2]


@pytest.mark.parametrize("flags", ["--app bank", "--mutant votes_for_everybody", "a.scenario"])
def test_explore_warns_of_the_built_in_raft(call, flags, monkeypatch):
    monkeypatch.setattr("scenarios.explorer.server.ExplorerServer.serve_forever", lambda server: server.server_close())
    write("format: 3; app: bank")

    code, _, errors = call("explore", "--no-browser", *flags.split())

    assert code == 0 and f"{OWN} is not" in errors


def test_the_editor_shows_the_warnings():
    path = Path(write("app: bank"))

    (built_in,) = ScenarioDocument(path, path.read_text()).problems()

    assert BUILT_IN in built_in.text and not built_in.is_error


@pytest.mark.parametrize("options", [[], ["-n", "1"]], ids=["alone", "xdist"])
def test_pytest_warns_once_and_passes_if_warnings_are_errors(options):
    for name in "ab":
        write("app: bank", name=f"{name}.scenario")

    command = [sys.executable, "-m", "pytest", "-q", "-W", "error", "--junitxml=j.xml", *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout
    assert done.stdout.count(BUILT_IN) == 1
    assert "a.scenario and 1 more: warning" in done.stdout
