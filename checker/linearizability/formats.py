"""Reads a recorded history, and fits it to a model. The format is recognised by the content of the file:

* raftframe's own events in JSON (docs/reference/recordings.md);
* Jepsen's events, such as `{:type :invoke, :process 0, :f :read, :value nil}`, in EDN or JSON;
* Jepsen's `history.txt` and `jepsen.log`: `0  :invoke  :read  nil`.
"""

from __future__ import annotations

import io
import re
from itertools import chain
from pathlib import Path
from typing import Final, TextIO

from checker.errors import UsageError
from checker.linearizability import edn, jepsen
from checker.linearizability.calls import LONGEST_EVENT, MOST_RECORDS, InjectedFault, RecordedHistory
from checker.linearizability.jepsen_log import read_log
from checker.linearizability.json_events import history_of_json, is_of_jepsen, read_json_values
from checker.linearizability.models import MODELS, BuiltInModel, ClassModel, as_plain, as_tuple
from checker.model.support.input_files import CountLimit, TextWindow, json_at, numbered_lines, open_recording

__all__ = [
    "InjectedFault",
    "RecordedHistory",
    "fit_history",
    "guess_model",
    "load_history",
    "read_history",
    "read_initial",
]

_LIMIT: Final = CountLimit(MOST_RECORDS, "calls and faults", (":invoke", '"invoke"', '"call"', '"fault"'))
_JSON: Final = re.compile(r'\s*+(?:\[\s*+)?\{\s*+["}]')
_EDN: Final = re.compile(r"(?>(?:[\s,]++|;[^\n]*+)*)(?:\{|\#_|\#[\w.]++\s*+\{|[\[(][\s,]*+(?:[{#;\[(\])]|\Z))")


def load_history(path: Path) -> RecordedHistory:
    """Return the history in a file, for `fit_history`. Raise UsageError if there is none."""
    with open_recording(path, _LIMIT, has_other_lines=_is_log) as stream:
        return _read(stream)


def _is_log(beginning: str) -> bool:
    return bool(beginning.strip()) and not _JSON.match(beginning) and not _EDN.match(beginning)


def read_history(text: str) -> RecordedHistory:
    """Return the history in *text*. Jepsen's calls are fitted to the built-in model that has their functions."""
    history = _read(io.StringIO(text, newline=None))
    if history.is_jepsen:
        fit_history(history, guess_model(history))
    return history


def _read(stream: TextIO) -> RecordedHistory:
    window = TextWindow(stream, LONGEST_EVENT)
    while window.text.isspace() and not window.is_last:
        window.advance(len(window.text))
    if not window.text or window.text.isspace():
        raise UsageError("the history is empty")
    if _JSON.match(window.text):
        values = read_json_values(window)
        first = next(values)
        if is_of_jepsen(first[1]):
            return jepsen.history_of_events(jepsen.events_of_json(chain([first], values)))
        return history_of_json(chain([first], values))
    if _EDN.match(window.text):
        return jepsen.history_of_events(jepsen.events_of_edn(edn.read_elements(window)))
    del window
    stream.seek(0)
    return jepsen.history_of_events(read_log(numbered_lines(stream, LONGEST_EVENT)))


def guess_model(history: RecordedHistory) -> BuiltInModel:
    """Return the first built-in model that has all operations of *history*. Raise UsageError if none has."""
    used = {str(as_tuple(call.operation)[0]) for call in history.calls}
    for model in MODELS.values():
        if used <= model.operations.keys():
            return model
    nearest = max(MODELS.values(), key=lambda model: len(used & model.operations.keys()))
    number = next(
        n for n, call in enumerate(history.calls) if str(as_tuple(call.operation)[0]) not in nearest.operations
    )
    raise UsageError(
        f"line {history.lines[number]}: no built-in model has the operations {', '.join(sorted(used)):.200}: "
        "add --model FILE.py:CLASS"
    )


def fit_history(
    history: RecordedHistory, model: BuiltInModel | ClassModel, independent: bool | None = None
) -> BuiltInModel | ClassModel:
    """Rewrite the calls of *history* as *model* wants them, and return the model to judge them with.

    *independent* says whether Jepsen's values are pairs of a key and a value. Raise UsageError for a call that the
    model cannot take: a verdict would blame the system for it.
    """
    if history.is_jepsen:
        model = jepsen.fit_to_model(history, model, independent)
    elif independent:
        raise UsageError('--independent is for Jepsen\'s files; in this one, give each call its "object"')
    if isinstance(model, BuiltInModel):
        for call, line in zip(history.calls, history.lines, strict=True):
            if problem := model.problem_with(call):
                raise UsageError(f"line {line}: {problem}")
    return model


def read_initial(text: str, history: RecordedHistory) -> object:
    """Return the value in *text*, which is JSON, EDN or a word, as *history* would have it."""
    try:
        plain, end = json_at(text)
        if end == len(text):
            return edn.from_json(plain) if history.is_jepsen else as_plain(plain)
    except ValueError:
        pass
    try:
        value = edn.read_value(text)
    except UsageError as error:
        raise UsageError(f"--initial {text}: write a JSON or EDN value; {error}") from error
    if edn.is_kind(value, edn.SYMBOL):
        return text
    return value if history.is_jepsen else as_plain(edn.to_python(value))
