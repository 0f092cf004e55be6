"""`raftframe fmt`: formats scenario files."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

import click

from checker.errors import UsageError
from checker.model.support.decoding import encoding_of
from checker.traces.files import write_file
from scenarios.commands.common import PATH, json_option, print_json
from scenarios.commands.lint import skip_others_option
from scenarios.saved_reports import scenarios_in

if TYPE_CHECKING:
    from scenarios.language.formatter import Formatted


@click.command("fmt")
@click.argument("paths", nargs=-1, required=True, type=PATH)
@click.option("--check", "only_check", is_flag=True, help="Change nothing; exit 1 if a file needs formatting.")
@click.option("--upgrade", is_flag=True, help="Convert files to format 3, and name each line whose meaning changes.")
@skip_others_option
@json_option
def command(paths: tuple[Path, ...], only_check: bool, upgrade: bool, skip_others: bool, as_json: bool) -> None:
    """Format scenario files. Comments stay unchanged, and so does the meaning without --upgrade.

    --upgrade imports the system of each older file. It takes a file without `format:` for format 2, unless the
    project has the key `edition`. It keeps the encoding and the line breaks.
    """
    from scenarios.language.diagnostics import render
    from scenarios.language.files import read_text, reading_problem
    from scenarios.language.formatter import format_text
    from scenarios.language.project import is_of_another_tool

    changed: list[str] = []
    errors: list[str] = []
    notes: list[str] = []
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
                    formatted, found = _upgraded(path, before)
                except UsageError as error:
                    errors.append(f"{path}: error: {error}")
                    continue
                notes += found
            errors += [render(diagnostic) for diagnostic in formatted.diagnostics]
            stored = path.read_bytes()
            content = _encoded_like(stored, formatted.text) if upgrade else formatted.text.encode()
            if not formatted.diagnostics and content != stored:
                try:
                    if not only_check:
                        write_file(path, content)
                    changed.append(str(path))
                except UsageError as error:
                    errors.append(f"error: {error}")
    except KeyboardInterrupt:
        _print_changes(changed, errors, notes, only_check, as_json)
        raise
    _print_changes(changed, errors, notes, only_check, as_json)
    raise click.exceptions.Exit(2 if errors else 1 if changed and only_check else 0)


def _upgraded(path: Path, text: str) -> tuple[Formatted, list[str]]:
    """Return *text* in today's format, and a note on each line whose meaning changes. Raise UsageError."""
    from scenarios.language.editing import with_headers
    from scenarios.language.formatter import Formatted, format_text
    from scenarios.language.layout import read_layout
    from scenarios.language.loaded import FORMAT
    from scenarios.language.loader import conversion_of, load, vocabulary_without_import
    from scenarios.runner.setting_up import vocabulary_by_import
    from scenarios.stored.conversion import Conversion, format_of
    from scenarios.stored.meanings import changed_lines, format_on_disk

    name, headers = str(path), read_layout(str(path), text).header_texts
    if "format" not in headers:
        stored = FORMAT if "release" in headers else min(format_of(name, headers), format_on_disk(path))
        text = with_headers(name, text, {"format": str(stored)})
    conversion: Conversion = conversion_of(name, text, vocabulary_by_import)
    text, words = conversion.convert(text), vocabulary_without_import
    if conversion.format < FORMAT:
        text, words = with_headers(name, text, {"format": str(FORMAT), **conversion.headers}), vocabulary_by_import
    if errors := load(path, text=text, vocabulary_of=words).errors:
        return Formatted(text, errors), []
    formatted = format_text(text, name)
    return formatted, [note for *_, note in changed_lines(name, formatted.text, conversion.format, conversion.subjects)]


def _encoded_like(stored: bytes, text: str) -> bytes:
    """Return *text* with the byte order mark, the encoding and the line breaks of *stored*."""
    encoding = encoding_of(stored)
    line_break = re.search(r"\r\n?|\n|\Z", stored.decode(encoding))
    return text.replace("\n", (line_break and line_break[0]) or "\n").encode(encoding)


def _files(paths: tuple[Path, ...]) -> list[Path]:
    found: list[Path] = []
    for path in paths:
        if not path.exists():
            raise UsageError(f"there is no file or folder {path}")
        found += scenarios_in(path) if path.is_dir() else [path]
    return found


def _print_changes(changed: list[str], errors: list[str], notes: list[str], only_check: bool, as_json: bool) -> None:
    if as_json:
        print_json({"format": 1, "changed": changed, "errors": errors, "other_meanings": notes})
        return
    for error in errors:
        click.echo(error, err=True)
    for name in changed:
        click.echo(f"{'would change' if only_check else 'changed'} {name}")
    for note in notes:
        click.echo(note)
