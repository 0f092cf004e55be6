"""Reads and writes a baseline: the file of known failures that `run`, `check` and pytest share."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final, TypeGuard

from attrs import asdict, define, field, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.support.decoding import decode_text
from checker.model.support.input_files import read_limited
from checker.stored.baselines import (
    current_baseline,
    current_signature,
    current_signatures,
    first_suite,
    implied_additions,
)
from checker.traces.files import folder_lock, write_file
from raftframe.release import RELEASE

FORMAT: Final = 5
MOST_BYTES: Final = 256 << 20
_KEYS: Final = ("format", "release", "failures", "not_exercised", "findings", "systems", "suite_additions")
_ENTRY_KEYS: Final = frozenset({"signatures", "system", "by_flag"})


@frozen(kw_only=True)
class KnownFailure:
    """The failures of one scenario. `why` is the reason of their cause, or what the team has written in its place.

    `system` names the system that has failed; `by_flag` says that a flag has put it in place of the scenario's own.
    None is a wildcard. Without `system`, the entry matches every system, and its signatures have no conditions. Without
    `signatures`, it matches every failure of its `checks`. A recording of the scenario replaces the wildcards.
    """

    checks: tuple[str, ...]
    signatures: tuple[str, ...] | None
    why: str
    system: str | None = None
    by_flag: bool = False


@define
class Baseline:
    """The contents of the file at `path`.

    failures: by the name of the scenario.
    not_exercised: the reason for each scenario whose premise does not hold. None if no run has recorded this list.
    findings: the reason for each signature that `check` has found.
    systems: the systems that have each of these findings. A finding without any matches every system and condition.
    suite_additions: the conformance scenarios that `not_exercised` covers, beside those that every baseline covers.
    """

    path: Path
    failures: dict[str, KnownFailure] = field(factory=dict)
    not_exercised: dict[str, str] | None = None
    findings: dict[str, str] = field(factory=dict)
    systems: dict[str, list[str]] = field(factory=dict)
    suite_additions: list[str] = field(factory=implied_additions)

    @classmethod
    def read(cls, path: Path, *, missing_ok: bool = False) -> Baseline:
        """Return the baseline at *path*, in any format that a release has written. Raise UsageError."""
        if missing_ok and not path.exists():
            return cls(path)
        content = _read_json(path)
        failures = {name: _read_failure(path, name, row) for name, row in content["failures"].items()}
        not_exercised, findings = (_read_reasons(path, content, key) for key in ("not_exercised", "findings"))
        findings = {current_signature(signature): why for signature, why in (findings or {}).items()}
        additions = content.get("suite_additions", implied_additions())
        if not _is_list_of_texts(additions):
            raise UsageError(f'{path}: write `suite_additions` as ["portable/TOPIC/NAME"]')
        return cls(path, failures, not_exercised, findings, _read_systems(path, content), additions)

    @classmethod
    @contextmanager
    def editing(cls, path: Path) -> Iterator[Baseline]:
        """Yield the baseline that *path* has now, and write it after the block. Raise UsageError.

        A person or another command may have changed the file since this command read it. Other commands wait here.
        """
        with folder_lock(path):
            baseline = cls.read(path, missing_ok=True)
            yield baseline
            baseline.write()

    def covers(self, name: str) -> bool:
        """Check whether a recording could have run the conformance scenario *name*. Those that pass are not listed."""
        return name in first_suite() or name in self.suite_additions

    def write(self) -> None:
        """Write the file, sorted so that its diffs are small."""
        failures = {
            name: asdict(failure, filter=lambda _field, value: value not in (None, False))
            for name, failure in self.failures.items()
        }
        tables: dict[str, dict[str, Any] | None]
        tables = {"failures": failures, "not_exercised": self.not_exercised, "findings": self.findings or None}
        tables["systems"] = {one: sorted(names) for one, names in self.systems.items() if one in self.findings} or None
        content = {key: dict(sorted(table.items())) for key, table in tables.items() if table is not None}
        whole: dict[str, object] = {"format": FORMAT, "release": RELEASE, **content}
        if self.suite_additions != implied_additions():
            whole["suite_additions"] = sorted(self.suite_additions)
        write_file(self.path, json.dumps(whole, indent=2, ensure_ascii=False) + "\n")


def outdated_hint(path: Path | str) -> str:
    """Return the line for a search in which a finding without systems has accepted a violation."""
    return (
        "hint: the baseline names no system, operation or assertion for a finding, so it can hide a new bug; "
        f"use `raftframe check` with --record-failures {path} to record it again"
    )


def _read_json(path: Path) -> dict[str, Any]:
    try:
        content = json.loads(decode_text(read_limited(path, MOST_BYTES, "a baseline"), path))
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
    if content.get("format") not in range(1, FORMAT + 1):
        raise UsageError(f"{path} has format {content.get('format')!r}, and this raftframe reads formats 1 to {FORMAT}")
    content = current_baseline(content)
    if unknown := sorted(content.keys() - _KEYS):
        raise UsageError(f"{path} has the unknown key {unknown[0]!r}; {did_you_mean(unknown[0], _KEYS)}")
    return content


def _read_failure(path: Path, name: str, row: object) -> KnownFailure:
    match row:
        case {"checks": list(checks), "why": str(why), **rest} if rest.keys() <= _ENTRY_KEYS:
            signatures, by_flag = rest.get("signatures", None if rest else []), rest.get("by_flag", False)
            if (
                _is_list_of_texts(signatures)
                and _is_list_of_texts([*checks, rest.get("system", "")])
                and type(by_flag) is bool
            ):
                return KnownFailure(
                    checks=tuple(checks),
                    signatures=current_signatures(signatures) if rest else None,
                    why=why,
                    system=str(rest["system"]) if "system" in rest else None,
                    by_flag=by_flag,
                )
    example = '{"checks": ["expect"], "signatures": ["expect s1 is leader"], "why": "some text", "system": "a.py:raft"}'
    raise UsageError(f"{path}: write {name!r} as {example}")


def _is_list_of_texts(value: object) -> TypeGuard[list[str]]:
    return isinstance(value, list) and all(isinstance(text, str) for text in value)


def _read_systems(path: Path, content: dict[str, Any]) -> dict[str, list[str]]:
    table = content.get("systems", {})
    if isinstance(table, dict) and all(map(_is_list_of_texts, table.values())):
        return {current_signature(key): names for key, names in table.items() if key in (content.get("findings") or ())}
    raise UsageError(f'{path}: write `systems` as {{"SIGNATURE": ["FILE.py:NAME"]}}')


def _read_reasons(path: Path, content: dict[str, Any], key: str) -> dict[str, str] | None:
    table = content.get(key)
    if table is None or (isinstance(table, dict) and all(isinstance(why, str) for why in table.values())):
        return table
    raise UsageError(f'{path}: write `{key}` as {{"NAME": "why"}}')
