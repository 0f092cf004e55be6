"""Fits the crate of `raftframe init --language rust` into an existing Cargo project, whose files never change."""

from __future__ import annotations

import json
import os
import tomllib
from pathlib import Path
from typing import Any, Final

from checker.errors import UsageError
from checker.model.support.decoding import decode_text
from scenarios.commands.projects.scaffold import LIBRARY

MANIFEST: Final = "Cargo.toml"
_OWN_WORKSPACE: Final = f"""
# This crate is no member of the workspace around it. If you add it to the members, delete this table.
[workspace]
exclude = ["{LIBRARY}"]
"""


def fit_manifest(text: str, folder: Path, project: Path) -> str:
    """Return the manifest *text* for a crate in *folder*. If that lies in the user's *project*, it depends on it."""
    if folder != project:
        text = text.replace('name = "my_raft"', f'name = "{folder.name}"')  # the user's package may have that name
        own = read_manifest(project)
        has_library = "package" in own and ("lib" in own or (project / "src" / "lib.rs").exists())
        advice = '# Add the package that you test, which needs a src/lib.rs: NAME = { path = "../FOLDER" }'
        line = f'{json.dumps(own["package"].get("name"))} = {{ path = ".." }}' if has_library else advice
        text = text.replace("[dependencies]\n", f"[dependencies]\n{line}\n")
    # Cargo rejects a crate below a workspace that does not list it, unless the crate is a workspace itself. But such a
    # crate breaks the user's own build if a pattern like "crates/*" does list it.
    return text + _OWN_WORKSPACE * (is_member(folder) is False)


def is_member(folder: Path) -> bool | None:
    """Check whether the workspace around *folder* lists it. Return None if there is no workspace that concerns it."""
    for above in folder.parents:
        workspace, relative = read_manifest(above).get("workspace"), folder.relative_to(above)
        if workspace is not None and not any(map(relative.is_relative_to, workspace.get("exclude", ()))):
            patterns = [Path(os.path.normpath(member)) for member in workspace.get("members", ())]
            return any(len(one.parts) == len(relative.parts) and relative.match(str(one)) for one in patterns)
    return None


def read_manifest(folder: Path) -> dict[str, Any]:
    """Return the manifest in *folder*, which is empty if there is none. Raise UsageError if it is damaged."""
    file = folder / MANIFEST
    try:
        return tomllib.loads(decode_text(file.read_bytes(), file)) if file.is_file() else {}
    except (OSError, ValueError) as error:
        raise UsageError(f"{file} cannot be read ({error}); fix it, and run this again") from error
