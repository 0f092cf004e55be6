"""`raftframe lab`: runs the portable suite and a search on a solution of MIT's lab 6.5840."""

from __future__ import annotations

import os
import shlex
import textwrap
from pathlib import Path
from typing import Final

import click

from checker.errors import UsageError
from checker.traces.files import write_file
from scenarios.commands import check, run
from scenarios.commands.common import PATH
from scenarios.saved_reports import REPORTS

_ADAPTER: Final = '''"""A solution of the lab, for --system of any command. `raftframe lab` writes this file."""

from checker import lab_adapter

raft = lab_adapter({folder!r}, fields={fields!r}, trial={trial}, without={without})
'''


@click.command("lab")
@click.argument("folder", type=PATH)
@click.option(
    "--fields",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    metavar="FILE",
    help="Lines such as `commit = rf.log.committed`, for fields with unconventional names (raftframe help lab).",
)
@click.option(
    "--seconds",
    type=click.IntRange(0),
    default=30,
    metavar="N",
    help="Seconds of random simulation if the suite passes (default 30); 0 skips it.",
)
@click.option(
    "--without",
    multiple=True,
    metavar="NAME",
    help="Leave out a fault or a demand, such as clock or strict_recovery. Repeatable.",
)
@click.option("--no-trial", is_flag=True, help="Continue even if the fault-free smoke test fails.")
@click.option(
    "--reports",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="FOLDER",
    help="Folder for the adapter and HTML traces of failures (default reports).",
)
def command(
    folder: Path, fields: Path | None, seconds: int, without: tuple[str, ...], no_trial: bool, reports: Path | None
) -> None:
    """Test a solution to the MIT 6.5840 (6.824) Raft lab. FOLDER contains raft.go, and is not modified.

    \b
    raftframe lab 6.5840/src/raft1
    raftframe lab 6.824/src/raft --fields fields.txt
    """
    from checker.raft.lab import build_solution  # slow to import, and help is not

    reports = _reports_folder(reports, folder)
    solution = build_solution(folder, fields)
    click.echo("your Raft is read as follows; --fields FILE can replace each line:")
    click.echo(textwrap.indent("\n".join(solution.lines), "  "))
    if "snapshots" not in solution.features:
        click.echo("snapshots are not checked: Raft has no method Snapshot(index int, snapshot []byte) with a body")
    _validate(folder, fields, without, trial=not no_trial)
    adapter = reports / "lab_solution.py"
    paths = {"folder": str(folder.resolve()), "fields": fields and str(fields.resolve())}
    write_file(adapter, _ADAPTER.format(**paths, trial=not no_trial, without=[*without]))
    click.echo(f"{adapter}:raft runs the solution in {folder}; a crash keeps only what it has saved with its Persister")
    system = ["--system", f"{adapter}:raft"]
    search = [*system, "--limit", f"time={seconds or 30}", "--html", str(reports / "search.html")]
    code = _call(run.command, ["portable", *system, "--reports", str(reports)])
    if code == 0 and seconds:
        code = _call(check.command, [*search, "--write", str(reports / "search.scenario")])
    else:
        click.echo(f"\nto search for further bugs: raftframe check {shlex.join(search)}")
    raise click.exceptions.Exit(code)


def _call(other: click.Command, words: list[str]) -> int:
    """Run another command of raftframe, and return its exit code."""
    click.echo(f"\n$ raftframe {other.name} {shlex.join(words)}")
    return int(other.main(words, f"raftframe {other.name}", standalone_mode=False) or 0)


def _reports_folder(named: Path | None, solution: Path) -> Path:
    """Return a folder outside of the solution. If the command runs inside of it, the default is beside it."""
    solution = solution.resolve()
    if not (named or REPORTS).resolve().is_relative_to(solution):
        return named or REPORTS
    if named is not None:
        raise UsageError(f"--reports {named} is inside the solution, which is only read; name another folder")
    return Path(os.path.relpath(solution.parent / "reports"))


def _validate(folder: Path, fields: Path | None, without: tuple[str, ...], *, trial: bool) -> None:
    """Raise UsageError if *without* has an unknown name, or if the solution fails the *trial* run without faults."""
    from checker import AdapterError, lab_adapter
    from checker.model.faults.without import require_known
    from checker.raft.adapter.trial import TrialError
    from checker.raft.lab import build_solution, describe_structs

    try:
        raft = lab_adapter(folder, fields=fields, trial=trial, without=without)
        require_known(raft, without, "--without")
        if trial:
            raft.validate()
    except AdapterError as error:
        facts = error.facts if isinstance(error, TrialError) else str(error)
        way_out = "check the lines above; if they are right, the Raft is wrong, and --no-trial shows how"
        raise UsageError(f"{facts}\n{way_out}{describe_structs(build_solution(folder, fields).structs)}") from error
