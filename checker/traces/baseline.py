"""Reads and writes a baseline: the file of known failures that `run`, `check` and pytest share."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, Final

from attrs import asdict, define, field, frozen

from checker.errors import UsageError, did_you_mean
from checker.input_files import read_limited
from checker.traces.files import write_file

FORMAT: Final = 2
MOST_BYTES: Final = 256 << 20
_KEYS: Final = ("format", "failures", "not_exercised", "findings")


@frozen(kw_only=True)
class KnownFailure:
    """The failures of one scenario. `why` is the reason of their cause, or what the team has written in its place.

    An entry of format 1 has no `signatures`, and keeps that shape until its scenario is recorded again.
    """

    checks: tuple[str, ...]
    signatures: tuple[str, ...] | None
    why: str


@define
class Baseline:
    """The contents of the file at `path`.

    failures: by the name of the scenario.
    not_exercised: the reason for each scenario whose premise does not hold. None if no run has recorded this list.
    findings: the reason for each signature that `check` has found.
    """

    path: Path
    failures: dict[str, KnownFailure] = field(factory=dict)
    not_exercised: dict[str, str] | None = None
    findings: dict[str, str] = field(factory=dict)

    @classmethod
    def read(cls, path: Path, *, missing_ok: bool = False) -> Baseline:
        """Return the baseline at *path*, in any format that a release has written. Raise UsageError."""
        if missing_ok and not path.exists():
            return cls(path)
        content = _read_json(path)
        failures = {name: _read_failure(path, name, row) for name, row in content["failures"].items()}
        not_exercised, findings = (_read_reasons(path, content, key) for key in ("not_exercised", "findings"))
        return cls(path, failures, not_exercised, findings or {})

    def write(self) -> None:
        """Write the file, sorted so that its diffs are small."""
        failures = {
            name: asdict(failure, filter=lambda _field, value: value is not None)
            for name, failure in self.failures.items()
        }
        tables = {"failures": failures, "not_exercised": self.not_exercised, "findings": self.findings or None}
        content = {key: dict(sorted(table.items())) for key, table in tables.items() if table is not None}
        write_file(self.path, json.dumps({"format": FORMAT, **content}, indent=2, ensure_ascii=False) + "\n")


def _read_json(path: Path) -> dict[str, Any]:
    try:
        content = json.loads(read_limited(path, MOST_BYTES, "a baseline"))
    except UsageError:
        raise
    except FileNotFoundError:
        raise UsageError(f"there is no file {path}; make it with `raftframe run --record-failures {path}`") from None
    except OSError as error:
        raise UsageError(f"{path} cannot be read: {error.strerror}") from error
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{path} is not JSON: {error}; fix it, or delete it and record the failures again") from error
    if not isinstance(content, dict) or not isinstance(content.get("failures"), dict):
        raise UsageError(f"{path} has no object `failures`; name a file that --record-failures has written")
    if content.get("format") == 1:  # this format allows other keys, and gives them no meaning
        return {"failures": content["failures"]}
    if content.get("format") != FORMAT:
        raise UsageError(f"{path} has format {content.get('format')!r}, and this raftframe reads formats 1 and 2")
    if unknown := sorted(content.keys() - _KEYS):
        raise UsageError(f"{path} has the unknown key {unknown[0]!r}; {did_you_mean(unknown[0], _KEYS)}")
    return content


def _read_failure(path: Path, name: str, row: object) -> KnownFailure:
    match row:
        case {"checks": list(checks), "why": str(why), **rest} if rest.keys() <= {"signatures"}:
            signatures = rest.get("signatures", [])
            if isinstance(signatures, list) and all(isinstance(text, str) for text in (*checks, *signatures)):
                return KnownFailure(checks=tuple(checks), signatures=tuple(signatures) if rest else None, why=why)
    example = '{"checks": ["expect"], "signatures": ["expect s1 is leader"], "why": "some text"}'
    raise UsageError(f"{path}: write {name!r} as {example}")


def _read_reasons(path: Path, content: dict[str, Any], key: str) -> dict[str, str] | None:
    table = content.get(key)
    if table is None or (isinstance(table, dict) and all(isinstance(why, str) for why in table.values())):
        return table
    raise UsageError(f'{path}: write `{key}` as {{"NAME": "why"}}')
