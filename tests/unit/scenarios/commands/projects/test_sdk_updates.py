"""`init` updates the SDK that it has copied into a project."""

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from scenarios.cli import raftframe
from scenarios.commands import init
from scenarios.commands.projects.installation import wheel_name
from scenarios.commands.projects.scaffold import COPIES, DIGESTS, LIBRARY, library_files, with_digests

WORKFLOW = Path(".github/workflows/raftframe.yml")
OLD_WHEEL = "raftframe-0.5.0-py3-none-any.whl"
EDITED = Path(LIBRARY, "node.go")


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(init, "wheel", lambda: b"new")
    monkeypatch.setattr(init, "source_url", lambda: None)


def run_init(language="go"):
    result = CliRunner().invoke(raftframe, ["init", "--for", "raft", "--language", language], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.output


def write_older_project(language="go"):
    """Write a project whose SDK differs in each file, and has one more."""
    older = {name: f"{text}\n" for name, text in library_files(language).items()} | {f"{LIBRARY}/gone.txt": ""}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(init, "library_files", lambda _: older)
        patch.setattr(init, "wheel_name", lambda: OLD_WHEEL)
        run_init(language)
    WORKFLOW.write_text(WORKFLOW.read_text() + "# my step\n")


def contents(folder="."):
    return {str(path.relative_to(folder)): path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def own_files():
    return {name: data for name, data in contents().items() if not name.startswith((LIBRARY, ".git"))}


def has_todays_sdk(language="go"):
    present = {f"{LIBRARY}/{name}": data.decode() for name, data in contents(LIBRARY).items()}
    return present == with_digests(library_files(language))


@pytest.mark.parametrize("language", ["go", "rust", "java"])
def test_the_sdk_and_the_wheel_are_replaced_and_nothing_else_changes(language):
    write_older_project(language)
    before, workflow = own_files(), WORKFLOW.read_text()

    first, second = run_init(language), run_init(language)

    assert has_todays_sdk(language) and not Path(f"{LIBRARY}.old").exists()
    assert contents(COPIES) == {wheel_name(): b"new"}
    assert (own_files(), WORKFLOW.read_text()) == (before, workflow.replace(OLD_WHEEL, wheel_name()))
    assert f"removed {COPIES}/{OLD_WHEEL}" in first and "wrote" not in second


@pytest.mark.parametrize("file", [EDITED, Path(LIBRARY, "mine.go")])
def test_an_edited_sdk_stays_whole(file):
    write_older_project()
    file.write_text("// mine\n")
    before = contents()

    output = run_init()

    assert contents() == before
    assert f"warning: {LIBRARY} is not updated, because {file} " in output


def test_the_line_ends_of_windows_are_no_edit():
    write_older_project()
    EDITED.write_bytes(EDITED.read_bytes().replace(b"\n", b"\r\n"))

    run_init()

    assert has_todays_sdk()


@pytest.mark.parametrize("digests", [None, "<<<<<<<", "[]", '{"files": 1}'])
def test_an_sdk_without_digests_is_moved_aside_whole(digests):
    write_older_project()
    Path(DIGESTS).unlink() if digests is None else Path(DIGESTS).write_text(digests)
    Path(LIBRARY, ".notes").write_text("mine")
    Path(f"{LIBRARY}.old").write_text("taken")
    before = contents(LIBRARY)

    output = run_init()

    assert has_todays_sdk() and wheel_name() in WORKFLOW.read_text()
    assert (contents(f"{LIBRARY}.old2"), Path(f"{LIBRARY}.old").read_text()) == (before, "taken")
    assert f"warning: {LIBRARY} is moved to {LIBRARY}.old2, because" in output


def test_todays_sdk_without_digests_only_gets_them():
    run_init()
    before = contents()
    Path(DIGESTS).unlink()

    run_init()

    assert contents() == before


def test_a_workflow_that_installs_from_elsewhere_gets_a_warning():
    write_older_project()
    WORKFLOW.write_text(workflow := re.sub(r"\S+\.whl", "-r requirements.txt", WORKFLOW.read_text()))

    output = run_init()

    assert (WORKFLOW.read_text(), f"let {WORKFLOW} install this raftframe" in output) == (workflow, True)
