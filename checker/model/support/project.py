"""Finds the tables `[tool.raftframe]` of a project. `scenarios/language/settings.py` validates their values."""

from __future__ import annotations

import os
import warnings
from collections.abc import Mapping
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, Final

from checker.errors import UsageError, did_you_mean

MOST_BYTES: Final = 16 << 20
FILES: Final = ("raftframe.toml", "pyproject.toml")
"""The files that can have the table. If both have a key, the last one wins."""
KEYS: Final[Mapping[str, tuple[type, str]]] = {
    "app": (str, '"shop.py:Shop"'),
    "system": (str, '"lock.py:workers"'),
    "invariants": (list, '["shop.py:ships_once"]'),
    "options": (list, '["prevote=on"]'),
    "network": (str, '"fifo"'),
    "without": (list, '["drops", "power_failures"]'),
    "deadlines": (list, '["repair=5"]'),
    "commands": (list, '["ship book"]'),
    "paths": (list, '["tests"]'),
    "known_failures": (str, '"known_failures.json"'),
    "edition": (str, '"0.9"'),  # 0.8.0 and 0.9.0 have stored it; it has no effect on a test
}
"""The type of each key, and an example. Lists contain text."""


def project_tables(folder: Path, key: str = "") -> dict[Path, dict[str, Any]]:
    """Return the tables of the nearest project in or above *folder*, by their file. *key* is that of `read_table`."""
    folder = folder.resolve()
    for root in (folder, *folder.parents):
        files = [root / name for name in FILES if os.path.isfile(root / name)]  # noqa: PTH113  # It never raises.
        tables = {file: table for file in files if (table := read_table(file, key)) is not None}
        if (own := root / FILES[0]) in files and own not in tables:
            warn_once(f"{own} has no table [tool.raftframe], so it has no effect; write that line above its keys")
        if tables or root / "pyproject.toml" in files:
            break
    for file, table in tables.items() if key else ():  # Any other caller refuses these.
        for name in sorted(table.keys() - KEYS):
            warn_once(f"{file}: [tool.raftframe]: {unknown_key(name)}")
    return tables


def unknown_key(key: str) -> str:
    """Return the complaint about a *key* that is not in `KEYS`."""
    return f"unknown key {key!r}; {did_you_mean(key, KEYS)}"


@cache
def warn_once(text: str) -> None:
    """Warn of a mistake in a project's settings. Each system and each scenario reads them."""
    warnings.warn_explicit(text, UserWarning, "raftframe", 0)


def read_table(file: Path, key: str = "") -> dict[str, Any] | None:
    """Return the table of *file*, or None if it has none. Raise UsageError if it cannot be read.

    For a caller that needs only one *key*, a broken file is no error unless it mentions that key.
    """
    from checker.model.support.input_files import read_limited  # slow to import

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
