"""Reads what stored traces and scenarios have only in an old form: the old keys of a step, and facts within sentences.

A release has written these sentences, so the patterns here must never change.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

KEYS: Final = {"what": "kind"}
"""Two releases wrote version 1, so a step has either key, or both."""


def with_old_keys(step: dict[str, object]) -> dict[str, object]:
    """Return *step* with the old keys too, for the programs that read them."""
    return step | {old: step[new] for old, new in KEYS.items()}


def without_old_keys(step: Mapping[str, Any]) -> dict[str, Any]:
    """Return *step* with current keys only. If it has both keys, the current one counts."""
    current = {key: value for key, value in step.items() if key not in KEYS}
    return {new: step[old] for old, new in KEYS.items() if old in step} | current


def gone_server(title: str) -> str | None:
    """Return the server that never came back in a trace with this *title*, and without a line `recovers`."""
    found = re.search(r"with (\w+) gone", title)
    return found[1] if found else None


def exception_type(reason: str) -> str:
    """Return the type of the exception in a stored *reason*, or an empty string. Its file may have no signature."""
    found = re.search(r" raised ([\w.]+)", reason)
    return found[1] if found else ""


def is_generated_title(title: str, properties: Iterable[str] = ()) -> bool:
    """Check whether a search wrote *title*, so that it only repeats a violation, such as one of *properties*."""
    return title.startswith(("counterexample - ", *(f"{name}: " for name in properties)))
