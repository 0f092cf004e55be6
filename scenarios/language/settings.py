"""Reads `[tool.raftframe]` in pyproject.toml, which holds what the scenarios and searches of a project share."""

from __future__ import annotations

import os
import re
import tomllib
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from attrs import evolve, frozen

from checker.errors import UsageError, did_you_mean
from scenarios.language.header import NETWORKS, property_name
from scenarios.language.loaded import Header

KEYS: Final[Mapping[str, tuple[type, str]]] = {
    "app": (str, '"shop.py:Shop"'),
    "system": (str, '"lock.py:workers"'),
    "invariants": (list, '["shop.py:ships_once"]'),
    "options": (list, '["prevote=on"]'),
    "network": (str, '"fifo"'),
    "commands": (list, '["ship book"]'),
    "paths": (list, '["tests"]'),
}
"""The type of each key, and an example. Lists contain text."""

_PACKAGE: Final = Path(__file__).resolve().parents[1]


@frozen
class Settings:
    """The table of the file *source*. Paths in it are relative to the folder of that file."""

    source: Path
    app: str | None = None
    system: str | None = None
    invariants: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    network: str | None = None
    commands: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()

    def seen_from(self, folder: Path, reference: str) -> str:
        """Return the path, or `FILE.py:NAME`, of the table as it is written in *folder*."""
        place, colon, name = reference.rpartition(":") if ":" in reference else (reference, "", "")
        if colon and not place.endswith(".py"):
            return reference
        return f"{Path(os.path.relpath(self.source.parent / place, folder.resolve())).as_posix()}{colon}{name}"


def settings_of(folder: Path) -> Settings | None:
    """Return the table of the nearest pyproject.toml in or above *folder*, or None. Raise UsageError if it is wrong."""
    folder = folder.resolve()
    file = next(
        (one / "pyproject.toml" for one in (folder, *folder.parents) if (one / "pyproject.toml").is_file()), None
    )
    try:
        return None if file is None else _parsed(file, file.read_bytes())
    except OSError as error:
        raise UsageError(f"{file} cannot be read: {error.strerror}") from error


@lru_cache(maxsize=16)
def _parsed(file: Path, data: bytes) -> Settings | None:
    is_wide = data.startswith((b"\xff\xfe", b"\xfe\xff"))
    text = data.decode("utf-16" if is_wide else "utf-8-sig", errors="replace")
    try:
        tools = tomllib.loads(text).get("tool")
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        if "tool.raftframe" not in text:  # the mistake is no concern of ours
            return None
        raise UsageError(f"{file} is not valid TOML: {error}") from error
    table = tools.get("raftframe") if isinstance(tools, dict) else None
    if table is None:
        return None
    problem = _problem_with(table)
    if problem is not None:
        raise UsageError(f"{file}: [tool.raftframe]: {problem}")
    values: dict[str, Any] = {key: tuple(value) if isinstance(value, list) else value for key, value in table.items()}
    return Settings(file, **values)


def _problem_with(table: object) -> str | None:
    if not isinstance(table, dict):
        return "it must be a table"
    for key, value in table.items():
        if key not in KEYS:
            return f"unknown key {key!r}; {did_you_mean(key, KEYS)}"
        kind, example = KEYS[key]
        texts = value if isinstance(value, list) else [value]
        form = {"invariants": r".+:\w+", "system": r".+:\w+", "options": r"\w+=.+"}.get(key, r"(?s).+")
        if not isinstance(value, kind) or not all(isinstance(one, str) and re.fullmatch(form, one) for one in texts):
            return f"{key} is {value!r}; write it as in {key} = {example}"
    if table.get("network", NETWORKS[0]) not in NETWORKS:
        return f"unknown network {table['network']!r}; {did_you_mean(table['network'], NETWORKS)}"
    if "system" in table and (other := table.keys() & {"app", "options", "commands"}):
        return f"{min(other)} does not go together with system: remove one"
    return None


def with_settings(header: Header, path: Path) -> Header:
    """Return the *header* of the scenario *path*, with what the table of its project adds. Raise UsageError.

    The table adds nothing to a scenario about another application or system, or to a generated one, which is complete.
    """
    folder = path.resolve().parent
    settings = None if header.generated or folder.is_relative_to(_PACKAGE) else settings_of(folder)
    if settings is None:
        return header
    app, system = (one and settings.seen_from(folder, one) for one in (settings.app, settings.system))
    pairs = ((header.app, app), (header.system, system))
    if any(own is not None and _identity(own) != _identity(shared or "") for own, shared in pairs):
        return header
    own_names = {*map(property_name, header.invariants)}
    added = [settings.seen_from(folder, one) for one in settings.invariants if property_name(one) not in own_names]
    options = dict(option.split("=", 1) for option in settings.options) | dict(header.options)
    return evolve(
        header,
        app=header.app or app,
        system=header.system or system,
        invariants=(*added, *header.invariants),
        options=tuple(options.items()),
        network=header.network or (settings.network if system else None),
    )


def _identity(reference: str) -> tuple[str, str]:
    """Return the name of the module and of the object. `shop:Shop` and `../shop.py:Shop` are the same."""
    place, _, name = reference.rpartition(":")
    return Path(place).stem if place.endswith(".py") else place.rpartition(".")[2], name
