"""Finds the tables `[tool.raftframe]` of a project. `scenarios/language/settings.py` validates their values."""

from __future__ import annotations

import os
from collections.abc import Mapping
from difflib import get_close_matches
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from checker.errors import UsageError, did_you_mean
from checker.model.support.decoding import decode_text, preview_of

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


def project_tables(folder: Path) -> dict[Path, dict[str, Any]]:
    """Return the tables of the nearest project in or above *folder*, by their file. Raise UsageError."""
    folder = folder.resolve()
    for root in (folder, *folder.parents):
        files = [root / name for name in FILES if os.path.isfile(root / name)]  # noqa: PTH113  # It never raises.
        tables = {file: table for file in files if (table := read_table(file)) is not None}
        if (own := root / FILES[0]) in files and own not in tables:
            raise UsageError(f"{own} has no valid table [tool.raftframe]; write that line above its keys")
        if tables or root / "pyproject.toml" in files:
            break
    for file, table in tables.items():
        if unknown := sorted(table.keys() - KEYS):
            raise UsageError(f"{file}: [tool.raftframe]: unknown key {unknown[0]!r}; {did_you_mean(unknown[0], KEYS)}")
    return tables


def read_table(file: Path) -> dict[str, Any] | None:
    """Return the table of *file*, or None if it has none. Raise UsageError if it cannot be read."""
    from checker.model.support.input_files import read_limited  # slow to import

    try:
        return _parsed(file, read_limited(file, MOST_BYTES, "settings"))
    except OSError as error:
        raise UsageError(f"{file} cannot be read: {error.strerror}") from error


@lru_cache(maxsize=16)
def _parsed(file: Path, data: bytes) -> dict[str, Any] | None:
    import tomllib  # slow to import

    try:
        document = tomllib.loads(decode_text(data, file))
    except (UsageError, tomllib.TOMLDecodeError, RecursionError) as error:
        if "tool.raftframe" not in preview_of(data):  # the mistake is no concern of ours
            return None
        if isinstance(error, UsageError):
            raise
        raise UsageError(f"{file} is not valid TOML: {error}") from error
    tools = document["tool"] if isinstance(document.get("tool"), dict) else {}
    table = tools.get("raftframe")
    if table is None and (misspelt := _misspelt_table(document)):
        raise UsageError(f"{file}: [{misspelt}] has no effect; write [tool.raftframe]")
    if table is not None and not isinstance(table, dict):
        raise UsageError(f"{file}: [tool.raftframe]: it must be a table")
    return table if isinstance(table, dict) else None


def _misspelt_table(document: Mapping[str, Any]) -> str | None:
    """Return the name of a table that has our keys, and nearly our name."""
    outer = {name: table for name, table in document.items() if isinstance(table, dict)}
    inner = {f"{first}.{name}": table for first in outer for name, table in outer[first].items()}
    ours = [name for name, table in (outer | inner).items() if isinstance(table, dict) and table.keys() & KEYS]
    return next(iter(get_close_matches("tool.raftframe", ours, cutoff=0.78)), None)
