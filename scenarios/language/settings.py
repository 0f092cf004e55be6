"""Reads `[tool.raftframe]`, which holds what the scenarios and searches of a project share."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from attrs import evolve, fields_dict, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.support.own_code import ROOT
from checker.model.support.project import KEYS, project_tables
from checker.traces.system_names import is_same_place, place_of
from scenarios.dialects import CHOOSING_A_SYSTEM, NAMED_SYSTEMS, STANDARD_NAME, STANDARD_SYSTEM
from scenarios.language.header import NETWORKS
from scenarios.language.loaded import Header

_FORMS: Final = {"invariants": r".+:\w+", "system": r".+:\w+", "options": r"\w+=.+", "deadlines": r"\w+=.+"}
_PACKAGE: Final = ROOT / "scenarios"


@frozen
class Settings:
    """The table of the file *source*. Paths in it are relative to the folder of that file."""

    source: Path
    app: str | None = None
    system: str | None = None
    invariants: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    network: str | None = None
    without: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()
    known_failures: str | None = None
    deadlines: tuple[str, ...] = ()

    def seen_from(self, folder: Path, reference: str) -> str:
        """Return *reference* of the table as it is written in *folder*. Only `FILE.py:NAME` depends on that."""
        file, _, name = reference.rpartition(":")
        return f"{self.path_from(folder, file)}:{name}" if file.endswith(".py") else reference

    def path_from(self, folder: Path, path: str) -> str:
        """Return *path* of the table as it is written in *folder*."""
        return Path(os.path.relpath(self.source.parent / path, folder.resolve())).as_posix()

    def is_about(self, header: Header, folder: Path) -> bool:
        """Check whether the *header* of a scenario in *folder* names no other application or system than the table."""
        pairs = (
            (self.app, header.app, folder),
            (self.system, header.system, Path.cwd() if header.is_system_replaced else folder),
        )
        return all(own is None or self.names(shared or "", own, place) for shared, own, place in pairs)

    @property
    def without_for_any(self) -> tuple[str, ...]:
        """The names that any system leaves out. A table that names its own system or application has none."""
        return () if self.app or self.system else self.without

    def names(self, shared: str, reference: str, folder: Path) -> bool:
        """Check whether *shared*, of the table, and *reference*, written in *folder*, name the same object.

        `src/shop/app.py:Shop` and `shop.app:Shop` do. `old/app.py:Shop` and `new/app.py:Shop` do not.
        """
        root = self.source.parent
        return is_same_place(place_of(shared, root), place_of(reference, folder, Path.cwd(), root))


def settings_of(folder: Path) -> Settings | None:
    """Return the settings of the nearest project in or above *folder*, or None. Raise UsageError if they are wrong."""
    tables = project_tables(folder)
    for file, table in tables.items():
        if (problem := _problem_with(table)) is not None:
            raise UsageError(f"{file}: [tool.raftframe]: {problem}")
    merged = {key: value for table in tables.values() for key, value in table.items()}
    if len(tables) > 1 and (problem := _problem_with(merged)) is not None:
        raise UsageError(f"{' and '.join(map(str, tables))}: [tool.raftframe]: {problem}")
    used = {key: value for key, value in merged.items() if key in fields_dict(Settings)}
    values: dict[str, Any] = {key: tuple(value) if isinstance(value, list) else value for key, value in used.items()}
    return Settings([*tables][-1], **values) if tables else None


def _problem_with(table: Mapping[str, Any]) -> str | None:
    for key, value in table.items():
        kind, example = KEYS[key]
        texts = value if isinstance(value, list) else [value]
        form = _FORMS.get(key, r"(?s).+")
        if not isinstance(value, kind) or not all(isinstance(one, str) and re.fullmatch(form, one) for one in texts):
            return f"{key} is {value!r}; write it as in {key} = {example}"
    if table.get("network", NETWORKS[0]) not in NETWORKS:
        return f"unknown network {table['network']!r}; {did_you_mean(table['network'], NETWORKS)}"
    if "system" in table and (other := table.keys() & {"app", "options", "commands"}):
        return f"{min(other)} does not go together with system: remove one"
    if table.get("deadlines") and "system" not in table:
        return "deadlines are for a RaftAdapter: name it as system"
    return None


def deadline_settings(deadlines: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that carry *deadlines* to the system."""
    if not deadlines:
        return {}
    from checker.model.live import DEADLINE_SUFFIX  # slow to import

    return {name + DEADLINE_SUFFIX: value for name, value in deadlines.items()}


def with_settings(header: Header, path: Path, is_fit: Callable[[Header], bool] = lambda _header: True) -> Header:
    """Return *header* with the system and the properties of its project. Raise UsageError.

    Every way to run something decides them here. *path* is the scenario, or for a command any file of the current
    folder. The table adds nothing to a header about another application or system, or to a generated one, which is
    complete. A bare name behind `system:` stands for the project's system, if that *is_fit* for it.
    """
    folder = path.resolve().parent
    is_shipped = folder.is_relative_to(_PACKAGE)  # such a file belongs to the project that runs it
    if header.generated or (is_shipped and header.system in (None, STANDARD_SYSTEM)):
        return header
    settings = settings_of(Path.cwd() if is_shipped else folder)
    if settings is None:
        return header
    if header.system == STANDARD_SYSTEM and settings.system is None:
        header = evolve(header, system=None)
    is_named = header.system in NAMED_SYSTEMS and not header.is_system_replaced
    if is_named and settings.system is not None:
        own = evolve(header, system=settings.seen_from(Path.cwd(), settings.system), is_system_replaced=True)
        header = own if is_fit(own) else header
    if not settings.is_about(header, folder):
        is_moved = header.is_system_replaced and not {"system", "app"} & header.texts.keys()
        if settings.app and is_moved and not is_shipped and is_fit(header):  # its commands still need the application
            return evolve(header, app=settings.seen_from(folder, settings.app))
        return evolve(header, without=settings.without_for_any)
    app, system = (one and settings.seen_from(folder, one) for one in (settings.app, settings.system))
    added = [
        one for one in settings.invariants if not any(settings.names(one, own, folder) for own in header.invariants)
    ]
    options = dict(option.split("=", 1) for option in settings.options) | dict(header.options)
    deadlines = deadline_settings(dict(deadline.split("=", 1) for deadline in settings.deadlines))
    return evolve(
        header,
        app=header.app or app,
        system=header.system or system,
        invariants=(*(settings.seen_from(folder, one) for one in added), *header.invariants),
        options=tuple(options.items()),
        without=settings.without,
        settings=tuple((deadlines | dict(header.settings)).items()),
        network=header.network or (settings.network if system and not is_shipped else None),
    )


def unused_settings(header: Header, path: Path) -> tuple[str, str] | None:
    """Return a problem and its way out, if *header* leaves out the project's system, application or invariants.

    *header* has passed `with_settings`. One that names another system or application has asked for that, and so has the
    command that saved a counterexample. A file outside of any project is compared with that of the current folder.
    """
    if header.generated or header.minimised or header.origin:
        return None
    own = None if _PACKAGE in path.resolve().parents else settings_of(path.parent)
    settings, written = own or settings_of(Path.cwd()), header.texts.get("system")
    if settings and settings.system and header.system is None:
        way_out = f"that is no RaftAdapter; write `system: {STANDARD_SYSTEM}`" if written else CHOOSING_A_SYSTEM
        return f"the {STANDARD_NAME} would run, and not the project's {settings.system}", way_out
    if own and written in NAMED_SYSTEMS:
        if own.app and not header.app:
            way_out = f"remove that header, or write `system: {STANDARD_SYSTEM}`"
            return f"with `system: {written}`, the project's {own.app} would not be tested", way_out
        if own.invariants and header.app:
            way_out = "remove that header, or leave them out on purpose with `system: FILE.py:NAME`"
            return "with `app:`, the project's invariants would not be checked", way_out
    return None


def project_system() -> str | None:
    """Return the system of the project in the current folder, as a command line names it. Raise UsageError."""
    settings = settings_of(Path.cwd())
    return settings.seen_from(Path.cwd(), settings.system) if settings and settings.system else None
