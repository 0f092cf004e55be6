"""A scenario from a stranger reads no other files than scenarios of its project, and nothing else is ever quoted."""

from __future__ import annotations

from pathlib import Path

import pytest

from scenarios.language.diagnostics import render_all
from scenarios.language.formatter import format_text
from scenarios.language.loader import load

SECRET = "AKIA-very-secret: 1\nscenarios: none\n"
LIBRARY = "scenario: shared\n\ndefine campaign $who\n  timeout $who\n"


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A project beside a secret, with a library and a link that leads out."""
    (tmp_path / "secret").write_text(SECRET, encoding="utf-8")
    (tmp_path / "outside.scenario").write_text(LIBRARY, encoding="utf-8")
    folder = tmp_path / "project"
    (folder / "tests").mkdir(parents=True)
    (folder / "pyproject.toml").touch()
    (folder / "shared.scenario").write_text(LIBRARY, encoding="utf-8")
    (folder / "notes.txt").write_text(SECRET, encoding="utf-8")
    (folder / "notes.scenario").write_text(SECRET, encoding="utf-8")
    (folder / "link.scenario").symlink_to(tmp_path / "secret")
    monkeypatch.chdir(folder)
    return folder


def said(name: str) -> str:
    """Return what is said about a scenario that uses the file *name*."""
    text = f'scenario: some\nservers: 3\n\nuse "{name}"\ncall campaign s1\n'
    Path("tests/some.scenario").write_text(text, encoding="utf-8")
    return render_all(load("tests/some.scenario").diagnostics)


def test_scenarios_of_the_project_can_be_used() -> None:
    """Also those in a folder above the file's own."""
    assert said("../shared.scenario") == ""


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("/etc/passwd", "is outside the project"),
        ("../../secret", "is outside the project"),
        ("../../outside.scenario", "is outside the project"),
        ("../link.scenario", "is outside the project"),
        ("../notes.txt", "is not a scenario file"),
        ("../notes.scenario", "this is not a scenario"),
    ],
)
def test_no_other_file_is_read(name: str, reason: str) -> None:
    """The error says why, and shows nothing of the file."""
    text = said(name)

    assert "some.scenario:4:" in text and reason in text
    assert "AKIA" not in text and "root:" not in text


def test_without_a_project_file_the_current_folder_is_the_project(project: Path) -> None:
    """A file that lies elsewhere has its own folder only."""
    (project / "pyproject.toml").unlink()
    assert said("../shared.scenario") == ""

    stray = project.parent / "stray"
    stray.mkdir()
    (stray / "some.scenario").write_text('scenario: some\nservers: 3\n\nuse "../outside.scenario"\n', encoding="utf-8")
    assert "outside the project" in render_all(load(stray / "some.scenario").diagnostics)


def test_a_file_that_is_no_scenario_is_not_quoted() -> None:
    """Not even if somebody asks for it by name, or a link of a fitting name leads there; nor is it formatted."""
    for name in ("notes.txt", "link.scenario"):
        (found,) = load(name).diagnostics
        assert "AKIA" not in str(found)
    assert format_text(SECRET).text == SECRET
    assert "AKIA" not in render_all(format_text(SECRET).diagnostics)
