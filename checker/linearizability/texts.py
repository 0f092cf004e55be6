"""Calls and their times as text."""

from __future__ import annotations

import json
from typing import Any

from checker.linearizability.calls import ClientCall, RecordedHistory
from checker.linearizability.edn import EdnValue, to_python, to_text
from checker.linearizability.models import as_tuple
from raftframe.values import text_of

LONGEST_VALUE = 60  # characters


def describe_call(call: ClientCall, longest: int = LONGEST_VALUE) -> str:
    """Return a call with its answer, `get("x") => 1`. Longer arguments and answers lose their middle."""
    name, *arguments = as_tuple(call.operation)
    on = "" if call.object is None else f"{to_python(call.object)}: "
    answer = "unknown" if call.returned is None else describe_value(call.answer, longest)
    return f"{on}{name}({', '.join(describe_value(one, longest) for one in arguments)}) => {answer}"


def describe_time(moment: float | None, history: RecordedHistory) -> str:
    """Return a time of *history*, or the number of the event if it has no times. None is the end of an open call."""
    if moment is None:
        return "-"
    return str(moment) if history.has_times else f"event {moment + 1}"


def describe_value(value: object, longest: int = LONGEST_VALUE) -> str:
    """Return *value* as JSON, or as EDN if JSON would hide what it is."""
    text = to_text(value) if _has_edn(value) else json.dumps(as_json(value), ensure_ascii=False)
    half = longest // 2
    return text if len(text) <= longest else f"{text[:half]}...{text[-half:]}"


def _has_edn(value: object) -> bool:
    return type(value) is EdnValue or (type(value) is tuple and any(map(_has_edn, value)))


def as_json(value: object) -> Any:  # Any: JSON
    """Return an argument or an answer as JSON can have it."""
    plain = to_python(value)
    if isinstance(plain, dict):
        return {key if isinstance(key, str) else text_of(key): as_json(one) for key, one in plain.items()}
    if isinstance(plain, frozenset | tuple | list):
        return [as_json(one) for one in (sorted(plain, key=text_of) if isinstance(plain, frozenset) else plain)]
    return plain if plain is None or isinstance(plain, int | float | str) else text_of(plain)
