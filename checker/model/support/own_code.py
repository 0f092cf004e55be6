"""Tells raftframe's own modules from a user's by their paths.

A name is not enough: pytest's import mode `importlib` calls a user's file `checker/shop.py` the module `checker.shop`.
`package_of` runs inside simulated steps, so it never touches the file system.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[3]
PACKAGES: Final = ("raftframe", "checker", "scenarios", "bank_app")
_LINKS: Final = [Path(entry).absolute() for entry in sys.path if entry and os.path.realpath(entry) == str(ROOT)]
_FOLDERS: Final = {
    package: tuple({f"{root / package}{os.sep}" for root in (ROOT, Path(__file__).parents[3], *_LINKS)})
    for package in PACKAGES
}


def top_level(module: object) -> str:
    """Return the first part of the dotted name *module*."""
    return str(module).partition(".")[0]


def file_of_module(name: str) -> str | None:
    """Return the file of the module *name*, or None if it is not imported or has no file."""
    return getattr(sys.modules.get(name), "__file__", None)


def package_of(module: object) -> str:
    """Return the top-level package of the named *module*, or an empty text if it only has the name of one of ours."""
    package = str(module).partition(".")[0]
    if package not in _FOLDERS:
        return package
    file = file_of_module(str(module))
    return package if not isinstance(file, str) or file.startswith(_FOLDERS[package]) else ""
