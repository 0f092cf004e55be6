"""Decides which files `use` may load, and which files are scenarios.

A scenario can come from a stranger, for instance in a pull request, and errors quote source lines. To leak no other
file, errors quote only files with a scenario header, and `use` loads only scenario files of the same project.
"""

from __future__ import annotations

import re
from pathlib import Path

from checker.model.support.decoding import preview_of
from checker.model.support.own_code import ROOT

SUFFIX = ".scenario"
MARKERS = ("pyproject.toml", ".git")
LIBRARY = ROOT / "scenarios/library"
_MOST_HEADER_BYTES = 1 << 20
_OWN_HEADER = re.compile(r"^\ufeff?[ \t\xa0]*(scenario|servers)[ \t\xa0]*:", re.MULTILINE)

NO_SCENARIO = "this is not a scenario: the header line `scenario: TITLE` is missing"


def is_scenario(text: str) -> bool:
    """Check whether *text* has one of the two header lines without which no scenario can run, or is empty."""
    return _OWN_HEADER.search(text.replace("\r", "\n")) is not None or not text.strip()


def is_of_another_tool(path: Path) -> bool:
    """Check whether the file *path* has none of our header lines. An empty or unreadable one counts as ours."""
    try:
        if not path.is_file():
            return False
        with path.open("rb") as file:
            start = file.read(_MOST_HEADER_BYTES)
    except OSError:
        return False
    return not is_scenario(preview_of(start))


def is_shipped(path: str) -> bool:
    """Check whether the scenario *path* belongs to raftframe's library, which has the conformance suite."""
    return LIBRARY in Path(path).resolve().parents


def split_instance_id(text: str) -> tuple[str, str | None]:
    """Return the file and the binding of `file.scenario[N=3]`, or None without one. A folder may have brackets too."""
    at = text.find(f"{SUFFIX}[") + len(SUFFIX) if f"{SUFFIX}[" in text else text.rfind("[")
    is_bound = text.endswith("]") and at > 0 and "=" in text[at:]
    return (text[:at], text[at + 1 : -1]) if is_bound else (text, None)


def project_of(path: Path) -> Path:
    """Return the project of the file *path*: the nearest folder above it that has a pyproject.toml or a .git.

    Without any, that is the current folder if the file is below it, else the file's own.
    """
    folders = path.resolve().parents
    if LIBRARY in folders and not (LIBRARY.parents[1] / MARKERS[0]).exists():
        return LIBRARY  # it is installed, wherever that is
    marked = next((folder for folder in folders if any((folder / name).exists() for name in MARKERS)), None)
    if marked is not None:
        return marked
    here = Path.cwd()
    return here if here in folders and here.parent != here else folders[0]


def resolved(path: Path) -> Path:
    """Return where *path* leads. A link that leads to itself stays as it is: reading it will fail."""
    try:
        return path.resolve()
    except (OSError, RuntimeError):
        return path


def relative_if_inside(path: Path, folder: Path) -> Path:
    """Return *path* relative to *folder* if it is below it, and else unchanged."""
    return path.relative_to(folder) if path.is_relative_to(folder) else path


def problem_with_use(path: Path, project: Path) -> tuple[str, str] | None:
    """Return why no scenario of *project* may use the file *path*, and the way out; None if it may."""
    place = resolved(path)
    if not place.is_relative_to(project):
        return f"`{path.as_posix()}` is outside the project", f"use files below {project.as_posix()}"
    if place.suffix != SUFFIX:
        return f"`{path.as_posix()}` is not a scenario file", f"its name must end in {SUFFIX}"
    return None
