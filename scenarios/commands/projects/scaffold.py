"""The parts that all projects of `raftframe init` have: templates, the library of a language, and a workflow."""

from __future__ import annotations

import hashlib
import importlib.metadata
import itertools
import json
import os
import re
from pathlib import Path
from typing import Final

from checker.errors import UsageError
from checker.model.support.own_code import ROOT
from checker.pipes.libraries import sdk_folder
from scenarios.commands.projects.installation import source_files

TEMPLATES: Final = ROOT / "scenarios/templates"
SUFFIX: Final = ".template"  # so that no tool takes a template for code or for a scenario
COPIES: Final = ".github/raftframe"  # of the wheel; the usual .gitignore of Python would hide a folder `wheels`
LIBRARY: Final = "raftframe_sdk"
DIGESTS: Final = f"{LIBRARY}/digests.json"  # of the other files there, as `init` has written them
_NESTED: Final = ("simtest", "raftframe_simtest")  # the second is for a project that has a simtest of its own
_NO_PART_OF_A_LIBRARY: Final = re.compile(r"(lab|internal/tally|tests|examples|src/test)/.*|.*_test\.go")


def templates(name: str) -> dict[str, str]:
    """Return the texts in a folder of `TEMPLATES` by the names that they get."""
    return {
        file.removesuffix(SUFFIX).replace("gitignore", ".gitignore"): path.read_text(encoding="utf-8")
        for file, path in source_files(TEMPLATES / name)
        if file.endswith(SUFFIX)
    }


def library_files(language: str) -> dict[str, str]:
    """Return the texts of the SDK for *language* by the names that they get."""
    return {
        f"{LIBRARY}/{name}": path.read_text(encoding="utf-8")
        for name, path in source_files(sdk_folder() / language)
        if not _NO_PART_OF_A_LIBRARY.fullmatch(name)
    }


def is_in_library(name: str) -> bool:
    """Check whether the file *name* of a project belongs to its copy of the SDK."""
    return name.startswith(f"{LIBRARY}/")


def digest_of(content: bytes | Path) -> str:
    """Return the digest of a file's content or a link's target. Git may have changed the line ends."""
    return hashlib.sha256(bytes(content).replace(b"\r\n", b"\n")).hexdigest()[:16]


def with_digests(files: dict[str, str]) -> dict[str, str]:
    """Return the *files* of an SDK, and the file by which a later release can tell whether they have edits."""
    digests = {name: digest_of(text.encode()) for name, text in files.items()}
    record = {"release": importlib.metadata.version("raftframe"), "files": digests}
    return files | {DIGESTS: f"{json.dumps(record, indent=1)}\n"}


def recorded_digests(folder: Path) -> dict[str, str] | None:
    """Return the digests that the SDK in *folder* came with, or None if they are missing or damaged."""
    try:
        return dict(json.loads((folder / DIGESTS).read_bytes())["files"])
    except (FileNotFoundError, ValueError, KeyError, TypeError):
        return None


def differing_files(folder: Path, wanted: dict[str, str]) -> dict[str, str]:
    """Return the digest of each file of the SDK in *folder* that differs from *wanted*."""
    files = source_files(folder / LIBRARY) if (folder / LIBRARY).is_dir() else ()
    present = {f"{LIBRARY}/{part}": digest_of(path.read_bytes()) for part, path in files}
    return {name: one for name, one in present.items() if name not in wanted or one != digest_of(wanted[name].encode())}


def move_library_aside(folder: Path) -> Path:
    """Give the SDK in *folder* a name that nothing has, and return its new path."""
    places = (folder / f"{LIBRARY}.old{number if number > 1 else ''}" for number in itertools.count(1))
    return (folder / LIBRARY).rename(next(place for place in places if not os.path.lexists(place)))


def nested_folder(project: Path, marker: str) -> Path:
    """Return the subfolder for raftframe's tests: the one that has the file *marker*, or else a new one."""
    free = (project / name for name in _NESTED if not os.path.lexists(project / name))
    marked = (folder for folder in sorted(project.glob("*")) if os.path.lexists(folder / marker))
    if folder := next(marked, None) or next(free, None):
        return folder
    raise UsageError(f"{' and '.join(_NESTED)} exist in {project}, and have no {marker}; rename one of them")


def repository_root(folder: Path) -> Path:
    """Return the root of the Git repository that has the absolute *folder*, or else that folder."""
    return next((above for above in (folder, *folder.parents) if (above / ".git").exists()), folder)


def place_workflow(text: str, project: Path, root: Path) -> tuple[str, str]:
    """Return the path from *project* and the text of a workflow whose steps run there.

    GitHub reads workflows only at the *root* of a repository, so that of a subfolder is named after the subfolder.
    """
    if project == root:
        return ".github/workflows/raftframe.yml", text
    folder = project.relative_to(root).as_posix()
    name = "raftframe-" + re.sub(r"[^\w.]", "-", folder)
    defaults = f"    defaults:\n      run:\n        working-directory: {json.dumps(folder, ensure_ascii=False)}\n"
    text = text.replace("name: raftframe\n", f"name: {name}\n").replace("    steps:\n", f"{defaults}    steps:\n")
    reports = json.dumps(f"{folder}/reports", ensure_ascii=False)  # an action ignores the working directory
    path = os.path.relpath(root / ".github" / "workflows" / f"{name}.yml", project)
    return path, text.replace("path: reports\n", f"path: {reports}\n")
