"""Finds the tables `[tool.raftframe]` of a project. `scenarios/language/settings.py` validates their keys."""

from __future__ import annotations

import os
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from checker.errors import UsageError

MOST_BYTES: Final = 16 << 20
FILES: Final = ("raftframe.toml", "pyproject.toml")
"""The files that can have the table. If both have a key, the last one wins."""


def project_tables(folder: Path, key: str = "") -> dict[Path, dict[str, Any]]:
    """Return the tables of the nearest project in or above *folder*, by their file. *key* is that of `read_table`."""
    folder = folder.resolve()
    for root in (folder, *folder.parents):
        files = [root / name for name in FILES if os.path.isfile(root / name)]  # noqa: PTH113  # It never raises.
        tables = {file: table for file in files if (table := read_table(file, key)) is not None}
        if tables or root / "pyproject.toml" in files:
            break
    return tables


def read_table(file: Path, key: str = "") -> dict[str, Any] | None:
    """Return the table of *file*, or None if it has none. Raise UsageError if it cannot be read.

    For a caller that needs only one *key*, a broken file is no error unless it mentions that key.
    """
    from checker.input_files import read_limited  # slow to import

    try:
        return _parsed(file, read_limited(file, MOST_BYTES, "settings"), key)
    except OSError as error:
        if key:
            return None
        raise UsageError(f"{file} cannot be read: {error.strerror}") from error


@lru_cache(maxsize=16)
def _parsed(file: Path, data: bytes, key: str) -> dict[str, Any] | None:
    import tomllib  # slow to import

    is_wide = data.startswith((b"\xff\xfe", b"\xfe\xff"))
    text = data.decode("utf-16" if is_wide else "utf-8-sig", errors="replace")
    try:
        tools = tomllib.loads(text).get("tool")
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        if "tool.raftframe" not in text or key not in text:  # the mistake is no concern of ours
            return None
        raise UsageError(f"{file} is not valid TOML: {error}") from error
    table = tools.get("raftframe") if isinstance(tools, dict) else None
    if table is not None and not isinstance(table, dict) and key in text:
        raise UsageError(f"{file}: [tool.raftframe]: it must be a table")
    return table if isinstance(table, dict) else None
