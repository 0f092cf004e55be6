"""`raftframe validate`: checks the log of events of a running cluster."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from checker.errors import UsageError
from checker.traces.fitting import counted
from scenarios.commands.common import EXIT_CODES, PATH, json_option, print_json
from scenarios.commands.output import printable

if TYPE_CHECKING:
    from checker.raft.validation.results import Validation


MOST_SHOWN = 10  # places where events are missing


@click.command("validate")
@click.argument("paths", metavar="LOG...", nargs=-1, required=True, type=PATH)
@json_option
def command(paths: tuple[Path, ...], as_json: bool) -> None:
    """Check that the events in LOG conform to Raft, and report the first divergence.

    Reads the logs of raftframe's servers (raftframe help recordings) and the traces of etcd's raft. Several files, or a
    folder of *.jsonl or *.ndjson files, are the logs of several servers of one cluster. A file may be compressed, or a
    pipe.

    \b
    raftframe validate events
    """
    from checker.raft.validation.files import validate_files
    from checker.raft.validation.results import Validation, ValidationInterrupt

    try:
        validation = validate_files([file for path in paths for file in _files(path)])
    except ValidationInterrupt as interrupt:
        if as_json:
            print_json({**_as_json(Validation(interrupt.checked, interrupt.servers)), "verdict": "unknown"})
        else:
            click.echo(f"unknown: interrupted; no deviation in the first {counted(interrupt.checked, 'event')}")
        raise
    if as_json:
        print_json(_as_json(validation))
    else:
        click.echo("\n".join(map(printable, _lines(validation))))
    raise click.exceptions.Exit(EXIT_CODES[validation.verdict])


def _files(path: Path) -> list[Path]:
    if not path.is_dir():
        return [path]
    files = sorted(file for file in path.iterdir() if {".jsonl", ".ndjson"} & set(file.suffixes[-2:]))
    if not files:
        raise UsageError(f"there is no log in the folder {path}: it has no *.jsonl or *.ndjson")
    return files


def _lines(validation: Validation) -> Iterator[str]:
    found, unchecked = validation.deviation, sum(gap.unchecked for gap in validation.missing)
    events, servers = counted(validation.events, "event"), counted(len(validation.servers), "server")
    if found is not None:
        yield f"{found.place}: {found.text}"
    elif unchecked:
        yield f"unknown: {counted(unchecked, 'event')} of {events} could not be checked"
    else:
        yield f"conforms to Raft ({events} of {servers})"
    for gap in validation.missing[:MOST_SHOWN]:
        lost = f"; no unseen events explain {counted(gap.unchecked, 'event')} after it" if gap.unchecked else ""
        yield f"{gap.place}: {counted(gap.count, 'event')} of {gap.server} missing before this line{lost}"
    if len(validation.missing) > MOST_SHOWN:
        yield f"events are missing at {len(validation.missing) - MOST_SHOWN} more places (--json names all)"


def _as_json(validation: Validation) -> dict[str, Any]:
    found = validation.deviation
    deviation = found and {
        "file": found.place.file or None,
        "line": found.place.line,
        "server": found.server,
        "text": found.text,
        "logged": dict(found.logged),
        "expected": dict(found.expected),
    }
    return {
        "format": 1,
        "verdict": validation.verdict,
        "events": validation.events,
        "servers": list(validation.servers),
        "deviation": deviation,
        "missing": [
            {
                "file": gap.place.file or None,
                "line": gap.place.line,
                "server": gap.server,
                "count": gap.count,
                "unchecked": gap.unchecked,
            }
            for gap in validation.missing
        ],
    }
