"""Reads `packages.toml`, and installs the releases that it names into a cache."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from attrs import Factory, frozen

GLUE: Final = Path(__file__).resolve().with_name("glue")


@frozen
class PackageCase:
    """A table of `packages.toml`, whose keys README.md explains."""

    name: str
    reference: str
    check: str
    buggy: str | None = None
    bug: str | None = None
    blind: bool = False
    dependencies: Sequence[str] = ()
    true_bugs: Mapping[str, str] = Factory(dict)


def read_cases() -> dict[str, PackageCase]:
    """Return the cases by name. Raise TypeError for a missing or unknown key."""
    tables = tomllib.loads(GLUE.with_name("packages.toml").read_text(encoding="utf-8"))
    return {name: PackageCase(name, **table) for name, table in tables.items()}


def install(requirements: Sequence[str]) -> Path:
    """Return a cached folder with exactly these *requirements*. Raise CalledProcessError if pip fails."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "raftframe" / "packages"
    digest = hashlib.sha256(repr((sys.implementation.cache_tag, *requirements)).encode()).hexdigest()
    # raftframe tells a library from the user's code by the name `site-packages`.
    folder = cache / digest[:16] / "site-packages"
    if folder.exists():
        return folder
    folder.parent.mkdir(parents=True, exist_ok=True)
    pins = dict.fromkeys(("PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT"), GLUE.with_name("build_tools.txt").as_uri())
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-deps"]
    pip.append("--ignore-requires-python")  # Some pinned releases rule out each Python that is newer than they are.
    with tempfile.TemporaryDirectory(dir=folder.parent) as temporary:
        draft = Path(temporary, folder.name)
        subprocess.run([*pip, "--no-compile", "--target", draft, *requirements], env=os.environ | pins, check=True)
        try:
            draft.rename(folder)
        except OSError:
            if not folder.exists():  # Otherwise another process has installed the same releases.
                raise
    return folder
