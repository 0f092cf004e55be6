"""The scenarios that fail today, and why. With them in a file, `raftframe run` fails only on a new failure.

A failure is known if each of its failed checks is recorded for its scenario. So a scenario that begins to violate a
further property fails again. A mistake in a scenario, such as a typo, is never known.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Final

from attrs import evolve, frozen

from checker.errors import UsageError
from checker.traces.files import write_file
from scenarios.adapted.portable import short_name
from scenarios.commands.common import counted
from scenarios.runner.results import FileResult, InstanceResult, Verdict

FORMAT: Final = 1


@frozen
class KnownFailure:
    """The failed checks of one scenario. *why* is the earliest reason, or what the team has written in its place."""

    checks: tuple[str, ...]
    why: str


class KnownFailures:
    """The file at *path*. With *records*, it need not exist, and gets the failures of this run.

    Raise UsageError if it cannot be read.
    """

    def __init__(self, path: Path, *, records: bool) -> None:
        self._path, self._records = path, records
        self._failures = {} if records and not path.exists() else _read(path)
        self._mended: list[str] = []

    def judge(self, result: FileResult) -> FileResult:
        """Return *result*, in which each known failure is a known bug."""
        return evolve(result, instances=tuple(map(self._judge, result.instances)))

    def _judge(self, result: InstanceResult) -> InstanceResult:
        name, checks = short_name(result.id), tuple(dict.fromkeys(one.check for one in result.failures))
        if result.verdict is Verdict.PASS and name in self._failures:
            self._mended.append(name)
        if result.verdict is not Verdict.FAIL or not checks or any(one.is_mistake for one in result.failures):
            return result
        known = self._failures.get(name)
        if known is None or not {*checks} <= {*known.checks}:
            if not self._records:
                return result
            cause = result.cause or result.failures[0]
            known = self._failures[name] = KnownFailure(checks, cause.violation.reason)
        return evolve(result, verdict=Verdict.KNOWN_BUG, reason=known.why)

    def finish(self) -> Iterator[str]:
        """Write the file if this run records, and yield the lines to print. Scenarios that did not run stay in it."""
        if not self._records:
            way_out = f"run with --record-failures {self._path} to strike it"
            yield from (f"mended: {name} passes now; {way_out}" for name in self._mended)
            return
        kept = {name: one for name, one in sorted(self._failures.items()) if name not in self._mended}
        rows = {name: {"checks": one.checks, "why": one.why} for name, one in kept.items()}
        write_file(self._path, json.dumps({"format": FORMAT, "failures": rows}, indent=2, ensure_ascii=False) + "\n")
        yield f"{self._path} has {counted(len(kept), 'failure')}; run with --known-failures {self._path} to accept them"


def _read(path: Path) -> dict[str, KnownFailure]:
    try:
        content = json.loads(path.read_bytes())
    except FileNotFoundError:
        raise UsageError(f"there is no file {path}; make it with --record-failures {path}") from None
    except OSError as error:
        raise UsageError(f"{path} cannot be read: {error.strerror}") from error
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{path} is no JSON: {error}; mend it, or delete it and record the failures again") from error
    if not isinstance(content, dict) or not isinstance(content.get("failures"), dict):
        raise UsageError(f"{path} has no object `failures`; name a file that --record-failures has written")
    if content.get("format") != FORMAT:
        raise UsageError(f"{path} has format {content.get('format')!r}, and this raftframe reads format {FORMAT}")
    return dict(_rows(path, content["failures"].items()))


def _rows(path: Path, rows: Iterable[tuple[str, Any]]) -> Iterator[tuple[str, KnownFailure]]:
    for name, row in rows:
        has_keys = isinstance(row, dict) and row.keys() == {"checks", "why"} and isinstance(row["checks"], list)
        if not has_keys or not all(isinstance(text, str) for text in (*row["checks"], row["why"])):
            raise UsageError(f'{path}: write {name!r} as {{"checks": ["expect"], "why": "some text"}}')
        yield name, KnownFailure(tuple(row["checks"]), row["why"])
