"""`init` updates the SDK in a project of a release. `tests/rafts/test_releases.py` builds such projects."""

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from scenarios.cli import raftframe
from scenarios.commands import init
from scenarios.commands.projects.installation import wheel_name
from scenarios.commands.projects.scaffold import COPIES, LIBRARY, RELEASED_FILES, library_files

from .released_sdks import digests_of_releases
from .support import project_of

WORKFLOW = Path(".github/workflows/raftframe.yml")
OLD_WHEEL = "raftframe-0.5.0-py3-none-any.whl"


@pytest.fixture
def enter_project(tmp_path, monkeypatch):
    def enter(release, language):
        monkeypatch.chdir(project_of(release, language, tmp_path))
        monkeypatch.setattr(init, "wheel", lambda: b"new")
        # The old code has named its wheel after the installed version.
        Path(COPIES, wheel_name()).rename(Path(COPIES, OLD_WHEEL))
        WORKFLOW.write_text(WORKFLOW.read_text().replace(wheel_name(), OLD_WHEEL) + "# my step\n")

    return enter


def run_init(language):
    return CliRunner().invoke(raftframe, ["init", "--for", "raft", "--language", language], catch_exceptions=False)


def contents(folder="."):
    return {str(path): path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def own_files():
    return {name: data for name, data in contents().items() if not name.startswith((LIBRARY, ".git"))}


def test_the_sdk_of_every_release_is_recognised():
    assert RELEASED_FILES.read_text(encoding="utf-8") == digests_of_releases()


@pytest.mark.parametrize(
    ("release", "language"), [("0.4.0", "go"), ("0.4.0", "java"), ("0.5.0", "rust"), ("0.7.0", "java")]
)
def test_the_sdk_and_the_wheel_are_replaced_and_nothing_else_changes(release, language, enter_project):
    enter_project(release, language)
    before, workflow = own_files(), WORKFLOW.read_text()

    first, second = run_init(language), run_init(language)

    assert contents(LIBRARY) == {name: text.encode() for name, text in library_files(language).items()}
    assert contents(COPIES) == {f"{COPIES}/{wheel_name()}": b"new"}
    assert (own_files(), WORKFLOW.read_text()) == (before, workflow.replace(OLD_WHEEL, wheel_name()))
    assert f"removed {COPIES}/{OLD_WHEEL}" in first.output and "wrote" not in second.output


def test_an_edited_sdk_stays_whole(enter_project):
    enter_project("0.5.0", "go")
    edited = Path(LIBRARY, "node.go")
    edited.write_text(edited.read_text() + "// mine\n")
    before = contents(LIBRARY), contents(".github")

    output = run_init("go").output

    assert (contents(LIBRARY), contents(".github")) == before
    assert f"warning: {LIBRARY} is not updated, because {edited} " in output


def test_a_workflow_that_installs_from_elsewhere_gets_a_warning(enter_project):
    enter_project("0.5.0", "go")
    WORKFLOW.write_text(workflow := re.sub(r"\S+\.whl", "-r requirements.txt", WORKFLOW.read_text()))

    output = run_init("go").output

    assert (WORKFLOW.read_text(), f"let {WORKFLOW} install this raftframe" in output) == (workflow, True)
