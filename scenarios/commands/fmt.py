"""`raftframe fmt`: formats scenario files."""

from __future__ import annotations

from pathlib import Path

import click

from checker.errors import UsageError
from checker.traces.files import write_file
from scenarios.commands.common import PATH, json_option, print_json
from scenarios.commands.lint import skip_others_option
from scenarios.saved_reports import scenarios_in


@click.command("fmt")
@click.argument("paths", nargs=-1, required=True, type=PATH)
@click.option("--check", "only_check", is_flag=True, help="Change nothing; exit 1 if a file needs formatting.")
@click.option("--upgrade", is_flag=True, help="Write `format: 3`. Some verbs then take other steps: run the files.")
@skip_others_option
@json_option
def command(paths: tuple[Path, ...], only_check: bool, upgrade: bool, skip_others: bool, as_json: bool) -> None:
    """Format scenario files. Comments stay unchanged, and so does the meaning without --upgrade."""
    from attrs import evolve

    from scenarios.language.diagnostics import render
    from scenarios.language.editing import with_headers
    from scenarios.language.files import read_text, reading_problem
    from scenarios.language.formats import NEWEST_FORMAT
    from scenarios.language.formatter import format_text
    from scenarios.language.loader import load
    from scenarios.language.project import is_of_another_tool

    changed: list[str] = []
    errors: list[str] = []
    try:
        for path in _files(paths):
            if skip_others and is_of_another_tool(path):
                continue
            try:
                before = read_text(path)
            except (OSError, UnicodeDecodeError) as error:
                errors.append(f"{path}: error: cannot read this file: {reading_problem(error)}")
                continue
            formatted = format_text(before, str(path))
            if upgrade and not formatted.diagnostics:
                try:
                    text = with_headers(str(path), formatted.text, {"format": str(NEWEST_FORMAT)})
                except UsageError as error:
                    errors.append(f"{path}: error: {error}")
                    continue
                loaded = load(path, text=text)
                if text != formatted.text and not loaded.errors:
                    click.echo(
                        f"{path}: warning: format 3 can change its steps and its verdict; run it again", err=True
                    )
                formatted = evolve(format_text(text, str(path)), diagnostics=loaded.errors)
            errors += [render(diagnostic) for diagnostic in formatted.diagnostics]
            if not formatted.diagnostics and formatted.text.encode() != path.read_bytes():
                changed.append(str(path))
                if not only_check:
                    write_file(path, formatted.text)
    except KeyboardInterrupt:
        _print_changes(changed, errors, only_check, as_json)
        raise
    _print_changes(changed, errors, only_check, as_json)
    raise click.exceptions.Exit(2 if errors else 1 if changed and only_check else 0)


def _files(paths: tuple[Path, ...]) -> list[Path]:
    found: list[Path] = []
    for path in paths:
        if not path.exists():
            raise UsageError(f"there is no file or folder {path}")
        found += scenarios_in(path) if path.is_dir() else [path]
    return found


def _print_changes(changed: list[str], errors: list[str], only_check: bool, as_json: bool) -> None:
    if as_json:
        print_json({"format": 1, "changed": changed, "errors": errors})
        return
    for error in errors:
        click.echo(error, err=True)
    for name in changed:
        click.echo(f"{'would change' if only_check else 'changed'} {name}")
