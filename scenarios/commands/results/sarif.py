"""Writes annotations as SARIF 2.1.0, the format in which tools tell code scanning what they have found."""

from __future__ import annotations

import importlib.metadata
import os
import re
from collections.abc import Collection
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from checker.model.system_info import SystemInfo
from scenarios.commands.results.annotations import Annotation, repository_root
from scenarios.commands.results.github import path_in_repository
from scenarios.language.terms import Span
from scenarios.raft.words import INVARIANTS

SCHEMA: Final = "https://json.schemastore.org/sarif-2.1.0.json"

_Json = dict[str, Any]  # what json.dumps takes


def as_sarif(annotations: Collection[Annotation], systems: Collection[SystemInfo] = ()) -> _Json:
    """Return a SARIF log with one result for each annotation. Files are named from the root of the repository."""
    rules = list(dict.fromkeys(annotation.rule for annotation in annotations))
    driver = {
        "name": "raftframe",
        "version": importlib.metadata.version("raftframe"),
        "rules": [_rule(name) for name in rules],
    }
    results = [_result(annotation, rules.index(annotation.rule)) for annotation in annotations]
    run = {
        "tool": {"driver": driver},
        "columnKind": "unicodeCodePoints",
        "results": results,
        "properties": {"systems": [info._asdict() for info in systems]},
    }
    return {"$schema": SCHEMA, "version": "2.1.0", "runs": [run]}


def _message(text: str) -> _Json:
    """Return *text* as a message. SARIF reads `{0}` as a placeholder (§3.11.5), and `[a](1)` as a link (§3.11.6)."""
    without_links = re.sub(r"\[([^][]*)\](?=\()", r"\\[\1\\]", text)
    return {"text": re.sub(r"[{}]", r"\g<0>\g<0>", without_links)}


def _rule(name: str) -> _Json:
    """Return the description of a rule. Code scanning shows it above each result."""
    text = _message(INVARIANTS.get(name, name))
    return {"id": name, "shortDescription": text, "fullDescription": text, "help": text}


def _result(annotation: Annotation, rule_index: int) -> _Json:
    return {
        "ruleId": annotation.rule,
        "ruleIndex": rule_index,
        "level": "error" if annotation.is_error else "warning",
        "message": _message(annotation.message),
        "locations": [_location(annotation.place or _place_of_command())],
        **({"partialFingerprints": {"signature/v1": annotation.signature}} if annotation.signature else {}),
        **({"occurrenceCount": annotation.count} if annotation.count else {}),
    }


def _place_of_command() -> Span:
    """Return a place for a result that concerns no code of the user. GitHub refuses a whole file if one has none.

    It is the workflow that runs the command, or else the project's settings, or the project's folder.
    """
    workflow = re.search(r"\.github/workflows/[^@]+", os.environ.get("GITHUB_WORKFLOW_REF", ""))
    root = repository_root()
    files = [root / name for name in (*([workflow[0]] if workflow else ()), "pyproject.toml", "README.md")]
    return Span(str(next(filter(Path.is_file, files), root)), 1, 1, 0)


def _location(place: Span) -> _Json:
    region = {"startLine": place.line, "startColumn": place.column, "endColumn": place.column + place.length}
    return {"physicalLocation": {"artifactLocation": {"uri": quote(path_in_repository(place))}, "region": region}}
