"""`raftframe coverage`: the scenarios of other projects, and the protocol rules, that scenario files cover."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, Final

import click

from scenarios.commands.common import json_option, print_json
from scenarios.commands.loading import load_each, refuse_errors

if TYPE_CHECKING:
    from scenarios.runner import FileResult

_RULES_ARE_UNKNOWN: Final = (
    "a system of your own lists no rules, so only the coverage points that were hit are counted; for the lines that "
    "never ran, see `raftframe help debugging`"
)


@click.command("coverage")
@click.argument("paths", nargs=-1, required=True)
@json_option
def command(paths: tuple[str, ...], as_json: bool) -> None:
    """Run scenario files, and print what they cover: a row for each source, then a row for each protocol rule.

    Exits 1 if a scenario fails or names an unknown id, or if no scenario covers a rule. Only the built-in Raft lists
    its rules. For your own system, the rows are the coverage points that its steps hit.
    """
    from scenarios.raft.catalogue import coverage
    from scenarios.runner.files import run_loaded

    selections = list(load_each(paths))
    refuse_errors(selections)
    instances = [one for each in selections for one in each.file.instances]
    covers = {instance.id: instance.header.covers for instance in instances}
    results, is_interrupted = [], False
    try:
        for each in (each for each in selections if each.file.instances):
            results.append(run_loaded(each.file))  # Ctrl-C would lose a comprehension's results
    except KeyboardInterrupt:
        is_interrupted = True
    ran = [instance for result in results for instance in result.instances if instance.verdict != "skip"]
    rows = coverage(
        {identity for ids in covers.values() for identity in ids},
        {identity for instance in ran for identity in covers[instance.id]},
        {identity for instance in ran if instance.ok for identity in covers[instance.id]},
    )
    systems = {instance.header.system for instance in instances}
    marks = mark_hits(results, lists_rules=not systems or None in systems)
    failed = [instance.id for instance in ran if not instance.ok]
    if as_json:
        sources = [
            {"source": r.source, "total": r.total, "written": r.written, "run": r.run, "passed": r.passed} for r in rows
        ]
        print_json({"format": 1, "sources": sources, "marks": marks, "failed": failed})
    else:
        _print(rows if any(covers.values()) else [], marks, failed)  # other projects' lists concern only `covers:`
    if systems - {None}:
        click.echo(_RULES_ARE_UNKNOWN, err=as_json)
    if is_interrupted:
        click.echo(f"these counts have only the first {len(results)} of {len(selections)} files", err=True)
        raise click.Abort
    unknown = [identity for row in rows for identity in row.unknown]
    raise click.exceptions.Exit(1 if failed or unknown or not ran or not all(marks.values()) else 0)


def mark_hits(results: Iterable[FileResult], *, lists_rules: bool = True) -> dict[str, list[str]]:
    """Return the scenario files that reach each mark.

    With *lists_rules*, the marks are those of the built-in Raft, and an empty list is a rule that no file exercises.
    """
    from raftframe.marks import Mark

    hits: dict[str, list[str]] = {mark.value: [] for mark in Mark if lists_rules}
    for result in results:
        seen = {mark for instance in result.instances for marks in instance.marks.values() for mark in marks}
        for mark in sorted(seen & hits.keys() if lists_rules else seen):
            hits.setdefault(mark, []).append(result.path)
    return hits


def _print(rows: Sequence[Any], marks: dict[str, list[str]], failed: list[str]) -> None:
    from scenarios.raft.catalogue import exceptions

    for row in rows:
        click.echo(str(row))
        for identity in row.unknown:
            click.echo(f"  unknown id {identity}")
    if rows:
        reasons = (f"no scenario can cover {identity}: {reason}" for identity, reason in exceptions().items())
        click.echo("\n".join(["", *reasons, ""]))
    for mark, files in marks.items():
        hits = (
            f"{len(files):3} scenarios, such as {files[0]}" if files else "  0 scenarios: nothing exercises this rule"
        )
        click.echo(f"{mark:28} {hits}")
    for name in failed:
        click.echo(f"FAILED {name}")
