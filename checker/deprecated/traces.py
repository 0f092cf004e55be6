"""The old keys of a step in a trace. Both releases wrote version 1, so a step has either key, or both."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

KEYS: Final = {"what": "kind"}


def with_old_keys(step: dict[str, object]) -> dict[str, object]:
    """Return *step* with the old keys too, for the programs that read them."""
    return step | {old: step[new] for old, new in KEYS.items()}


def without_old_keys(step: Mapping[str, Any]) -> dict[str, Any]:
    """Return *step* with current keys only. If it has both keys, the current one counts."""
    current = {key: value for key, value in step.items() if key not in KEYS}
    return {new: step[old] for old, new in KEYS.items() if old in step} | current
