"""Tells the installed code from the user's own, and from data. Steps may read the installation: it does not change."""

from __future__ import annotations

import os
import sys
from functools import cache
from pathlib import Path
from typing import Any, Final

from checker.model.step_runner import NOT_USER_CODE
from checker.objects.ground.redirects import outside

_PACKAGE_FOLDERS: Final = tuple(f"{os.sep}{name}{os.sep}" for name in ("site-packages", "dist-packages"))
_SYSTEM_DATA: Final = ("/usr/share/", "/usr/lib/", "/etc/ssl/", "/etc/pki/", "/etc/localtime", "/etc/mime.types")


@cache
def is_user_file(file: str | None) -> bool:
    """Check whether a file of source code belongs neither to Python, nor to a library, nor to raftframe."""
    if file is None or any(folder in file for folder in _PACKAGE_FOLDERS):
        return False
    return file in ("<string>", "<stdin>") or not file.startswith(NOT_USER_CODE)


@cache
def is_library_file(file: str) -> bool:
    """Check whether the user cannot edit *file*: it is no user's file, or an installer has copied it from an index.

    Outside of `site-packages`, as after `pip install --target`, such a copy is still a user's file for each other
    purpose. Each node has its own global variables of it. A project from a folder or URL has a `direct_url.json`.
    """
    with outside():
        return not is_user_file(file) or any(
            f"\n{Path(file).relative_to(folder).as_posix()},".encode() in b"\n" + record.read_bytes()
            for folder in Path(file).parents
            for record in folder.glob("*.dist-info/RECORD")
            if not record.with_name("direct_url.json").exists()
        )


def is_installed(path: Any) -> bool:
    """Check whether *path* is part of Python or of a library, data of the operating system, or a loaded module."""
    name = os.path.normpath(os.fsdecode(path))
    if name.startswith(_SYSTEM_DATA) or any(folder in name + os.sep for folder in _PACKAGE_FOLDERS):
        return True
    if os.path.isabs(name) and (name + os.sep).startswith(NOT_USER_CODE):  # noqa: PTH117  # each access to a file comes here
        return True
    return name.endswith(".py") and any(getattr(one, "__file__", None) == name for one in list(sys.modules.values()))
