"""Adds the settings of the project, `[tool.raftframe]`, to the arguments of a command."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

if TYPE_CHECKING:
    from scenarios.language.settings import Settings

_WITH_PATHS = ("run", "lint", "fmt", "coverage")


def with_project_defaults(context: click.Context, command: click.Command, words: list[str]) -> list[str]:
    """Return the arguments *words* of *command*, and those that the project adds. Raise UsageError."""
    if command.name not in (*_WITH_PATHS, "check", "explore") or context.resilient_parsing:
        return words
    from scenarios.language.settings import settings_of

    settings = None if {"-h", "--help"} & {*words} else settings_of(Path.cwd())
    if settings is None:
        return words
    parsed, _, _ = command.make_parser(click.Context(command, resilient_parsing=True)).parse_args(list(words))
    values: dict[str, Any] = {
        one.opts[0] if isinstance(one, click.Option) else "": value
        for one in command.params
        if isinstance(value := parsed.get(str(one.name)), str | bool | list | tuple) and value
    }
    if command.name not in _WITH_PATHS:
        flags = {flag for one in command.params for flag in one.opts}
        if command.name == "explore" and not settings.system:
            flags = {"--app"}  # its run is a scenario, which takes the rest from the table itself
        return [*(f"{flag}={value}" for flag, value in _subject(settings, values) if flag in flags), *words]
    if "" not in values:
        return [*words, *(_path(settings, path) for path in settings.paths)]
    return words


def _path(settings: Settings, path: str) -> str:
    """Return a *path* of the table for a command. The portable suite is in no folder of the project."""
    is_suite = Path(path).parts[:1] == ("portable",) and not (settings.source.parent / "portable").exists()
    return path if is_suite else settings.seen_from(Path.cwd(), path)


def _subject(settings: Settings, given: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the flags that say what is checked, unless the *given* flags or a file name something else."""
    builtin = {"--mutant", "--state-map", "--option", "--command"} if settings.system else set()
    if {"", "--app", "--system", *builtin} & {*given}:
        return
    own = given.get("--invariant", ())
    added = (one for one in settings.invariants if not any(settings.names(one, each, Path.cwd()) for each in own))
    invariants = [("--invariant", one) for one in added]
    for flag, reference in (("--app", settings.app), ("--system", settings.system), *invariants):
        if reference is not None:
            yield flag, settings.seen_from(Path.cwd(), reference)
    own = {text.partition("=")[0] for text in given.get("--option", ())}
    yield from (("--option", text) for text in settings.options if text.partition("=")[0] not in own)
    yield from (("--command", text) for text in settings.commands if "--command" not in given)
    if settings.network is not None:
        yield "--network", settings.network
