"""Tells raftframe's own modules from a user's by their paths.

A name is not enough: pytest's import mode `importlib` calls a user's file `checker/shop.py` the module `checker.shop`.
`package_of` runs inside simulated steps, so it never touches the file system.
"""

from __future__ import annotations

import os
import sys
import sysconfig
from functools import cache
from pathlib import Path
from typing import Final, Literal, TypeAlias

Origin: TypeAlias = Literal["standard", "shipped", "foreign"]
"""Whose code a module is: that of the standard library or attrs, that of raftframe, or anyone else's."""

ROOT: Final = Path(__file__).resolve().parents[3]
PACKAGES: Final = ("raftframe", "checker", "scenarios", "bank_app")
_LINKS: Final = [Path(entry).absolute() for entry in sys.path if entry and os.path.realpath(entry) == str(ROOT)]
_ROOTS: Final = ROOT, Path(__file__).parents[3], *_LINKS


def shipped_folders(*names: str) -> tuple[str, ...]:
    """Return each path by which code can name these folders of raftframe. A symbolic link may lead to them."""
    return tuple(sorted({f"{root / name}{os.sep}" for root in _ROOTS for name in names}))


_FOLDERS: Final = {package: shipped_folders(package) for package in PACKAGES}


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


def origin_of(module: object) -> Origin:
    """Return whose code the module with this name is. A module of the user may have the name of one of ours."""
    name = str(module)
    package, file = top_level(name), file_of_module(name)
    if package in PACKAGES and isinstance(file, str):
        return "shipped" if package_of(name) else "foreign"
    if package in ("attr", "attrs") or name.startswith("namedtuple_"):
        return "standard"
    if package in sys.stdlib_module_names:
        return "standard" if not isinstance(file, str) or _is_in_standard_library(file) else "foreign"
    return "foreign"


@cache
def _is_in_standard_library(file: str) -> bool:
    return Path(file).resolve().is_relative_to(Path(sysconfig.get_path("stdlib")).resolve())
