"""Converts a baseline of an earlier format. Its entries lack some keys, which then match anything.

`released_suites.json` has the conformance suite of 0.5.0 and the additions of 0.6.0, which no baseline lists. That file
never changes: a baseline names each later scenario that it has seen.
"""

from __future__ import annotations

import json
import re
from functools import cache
from pathlib import Path
from typing import Any

from checker.model.describing.tracebacks import without_operands


def current_baseline(content: dict[str, Any]) -> dict[str, Any]:
    """Return the *content* of a baseline with only the keys that have a meaning, and with those that it implies."""
    if content["format"] == 1:  # this format allows other keys
        return {"failures": content["failures"]}
    if content["format"] == 2 and content.get("not_exercised") is not None:  # written by 0.5.0
        return {"suite_additions": [], **content}
    return content


def current_signature(signature: str) -> str:
    """Return a stored *signature* with the present name of its exception."""
    return re.sub(r"(?<=^no_handler_error \[)[^],]+", lambda name: without_operands(name[0]), signature)


def current_signatures(signatures: list[str]) -> tuple[str, ...]:
    """Convert the *signatures* of a scenario. Those that become equal count once."""
    converted: list[str] = []
    for signature in map(current_signature, signatures):
        if signature not in converted or signatures.count(signature) > 1:
            converted.append(signature)
    return tuple(converted)


def first_suite() -> list[str]:
    """Return the conformance scenarios that every baseline covers."""
    return _released_suites()["0.5.0"]


def implied_additions() -> list[str]:
    """Return the further scenarios that a baseline without the key `suite_additions` covers."""
    return [*_released_suites()["0.6.0"]]


@cache
def _released_suites() -> dict[str, list[str]]:
    suites: dict[str, list[str]] = json.loads(Path(__file__).with_name("released_suites.json").read_bytes())
    return suites
