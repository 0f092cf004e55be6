"""Reads what stored traces and scenarios have only in an old form: the old keys of a step, and facts within sentences.

A release has written these sentences, so the patterns here must never change.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any


def current_step(step: Mapping[str, Any]) -> dict[str, Any]:
    """Return *step* with its kind under the key `kind`. Versions 1 and 2 have it under `what`, or under both keys."""
    current = {key: value for key, value in step.items() if key != "what"}
    return {"kind": step["what"]} | current if "what" in step else current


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
