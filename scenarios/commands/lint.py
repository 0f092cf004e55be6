"""`raftframe lint`: prints the errors and warnings of scenario files without running them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from checker.traces.fitting import counted
from scenarios.commands.common import json_option, print_json
from scenarios.commands.loading import load_each

if TYPE_CHECKING:
    from scenarios.language.diagnostics import Diagnostic
    from scenarios.language.loaded import LoadedFile

skip_others_option = click.option(
    "--skip-others", is_flag=True, help="Skip files without a line `scenario:`, which belong to other tools."
)


@click.command("lint")
@click.argument("paths", nargs=-1, required=True)
@click.option(
    "--mode",
    type=click.Choice(["sim", "threads", "udp"]),
    default="sim",
    show_default=True,
    help="Check the files for this mode.",
)
@click.option(
    "--system", metavar="FILE.py:NAME", help="Check against this system. This imports systems, as `run` does."
)
@skip_others_option
@json_option
def command(paths: tuple[str, ...], mode: str, skip_others: bool, as_json: bool, system: str | None = None) -> None:
    """Report errors and warnings of scenario files without running them.

    Exits 2 if there are errors, 1 if there are only warnings.
    """
    from scenarios.language.diagnostics import render
    from scenarios.language.project import is_of_another_tool
    from scenarios.runner.setting_up import header_errors

    loaded: list[LoadedFile] = []
    errors: list[Diagnostic] = []
    is_interrupted = False
    try:
        for file in (each.file for each in load_each(paths, mode=mode, system=system, imports=system is not None)):
            if not (skip_others and is_of_another_tool(Path(file.path))):
                errors += [*file.errors, *header_errors(file)]
                loaded.append(file)
    except KeyboardInterrupt:
        is_interrupted = True
    warnings = [diagnostic for file in loaded for diagnostic in file.warnings]
    warnings += [diagnostic for file in loaded if system for diagnostic in _unfit_warnings(file)]
    if as_json:
        texts = {"errors": [*map(render, errors)], "warnings": [*map(render, warnings)]}
        print_json({"format": 1, "files": len(loaded), **texts, "header_warnings": []})
    else:
        for diagnostic in (*errors, *warnings):
            click.echo(render(diagnostic))
        sizes = {"file": len(loaded), "error": len(errors), "warning": len(warnings)}
        click.echo(", ".join(counted(number, what) for what, number in sizes.items()))
    raise click.Abort if is_interrupted else click.exceptions.Exit(2 if errors else 1 if warnings else 0)


def _unfit_warnings(file: LoadedFile) -> Iterator[Diagnostic]:
    """Yield a warning if `run` would skip *file* in its folder, because a line does not fit the system or the mode."""
    from scenarios.language.diagnostics import Diagnostic, Severity
    from scenarios.language.terms import Span

    for reason in dict.fromkeys(instance.unfit for instance in file.instances if instance.unfit):
        yield Diagnostic(Severity.WARNING, f"`run` would skip this file: {reason}", Span(file.path, 1, 1, 1))
