"""Adds the paths of the project, from `[tool.raftframe]`, to a command that is given none."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from scenarios.language.settings import Settings

_WITH_PATHS = ("run", "lint", "fmt", "coverage")


def with_project_defaults(context: click.Context, command: click.Command, words: list[str]) -> list[str]:
    """Return the arguments *words* of *command*, and those that the project adds. Raise UsageError."""
    if command.name not in _WITH_PATHS or context.resilient_parsing:
        return words
    from scenarios.language.settings import settings_of

    settings = None if {"-h", "--help"} & {*words} else settings_of(Path.cwd())
    if settings is None:
        return words
    parsed, _, _ = command.make_parser(click.Context(command, resilient_parsing=True)).parse_args(list(words))
    paths = parsed.get("paths")
    has_paths = isinstance(paths, list | tuple) and paths
    return words if has_paths else [*words, *(_path(settings, path) for path in settings.paths)]


def _path(settings: Settings, path: str) -> str:
    """Return a *path* of the table for a command. The portable suite is in no folder of the project."""
    is_suite = Path(path).parts[:1] == ("portable",) and not (settings.source.parent / "portable").exists()
    return path if is_suite else settings.path_from(Path.cwd(), path)
