"""The table of the output formats of `raftframe run` and `raftframe check`. To add one, add its row."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import redirect_stderr, redirect_stdout
from functools import wraps
from typing import Any, Final, TypeAlias

import click
from attrs import frozen

from checker.errors import UsageError
from scenarios.commands.common import print_json, reserve_stdout
from scenarios.commands.output import guarded

Annotate: TypeAlias = Callable[[str, str, Sequence[Any], Sequence[Any]], None]
"""Prints the verdict, a headline, the `Annotation`s of a command, and the `SystemInfo` of each system that ran."""


@frozen
class OutputFormat:
    """A format. One that `is_text` has the report for people; any other has standard output for its document alone.

    `is_json` is the command's own JSON. With `escapes_commands`, no text of the user is a command for GitHub's runner.
    """

    is_text: bool = False
    is_json: bool = False
    annotate: Annotate | None = None
    escapes_commands: bool = False


def _on_github(verdict: str, headline: str, annotations: Sequence[Any], systems: Sequence[Any]) -> None:
    from scenarios.commands.results.github import show_on_github  # other formats need none of it

    show_on_github(verdict, headline, annotations, systems)


def _as_sarif(_verdict: str, _headline: str, annotations: Sequence[Any], systems: Sequence[Any]) -> None:
    from scenarios.commands.results.sarif import as_sarif  # other formats need none of it

    print_json(as_sarif(annotations, systems))


OUTPUT_FORMATS: Final[Mapping[str, OutputFormat]] = {
    "text": OutputFormat(is_text=True),
    "json": OutputFormat(is_json=True),
    "github": OutputFormat(is_text=True, annotate=_on_github, escapes_commands=True),
    "sarif": OutputFormat(annotate=_as_sarif),
}


def format_option(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options `--format` and `--json` to *command*, which takes the `OutputFormat` as `form`."""

    @click.option(
        "--format",
        "form",
        type=click.Choice(list(OUTPUT_FORMATS)),
        metavar="FORMAT",
        help="Output: text (default), json, github or sarif (raftframe help ci).",
    )
    @click.option("--json", "as_json", is_flag=True, help="The same as --format json.")
    @wraps(command)
    def with_format(*, form: str | None, as_json: bool, **options: Any) -> None:
        if as_json and form not in (None, "json"):
            raise UsageError(f"--json is the same as --format json: leave out --json or --format {form}")
        chosen = OUTPUT_FORMATS["json" if as_json else form or "text"]
        if not chosen.is_text:
            reserve_stdout()
        if chosen.escapes_commands:
            context = click.get_current_context()
            context.with_resource(redirect_stdout(guarded(sys.stdout, escapes_commands=True)))
            context.with_resource(redirect_stderr(guarded(sys.stderr, escapes_commands=True)))
        command(form=chosen, **options)

    return with_format
