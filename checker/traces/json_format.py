"""Traces as JSON, so that a trace outlives the process that found it.

This is version 3 of the schema. Earlier versions lack some of its optional keys. The reader refuses later versions. It
also refuses unknown keys, because they come from a newer writer, and it would drop them silently.

    {"format": "raftframe trace", "version": 3,
     "title": TEXT,
     "actors": [TEXT, ...],
     "before": {ACTOR: {FIELD: TEXT}},
     "in_flight": [MESSAGE, ...],                                  optional, from here on
     "release": TEXT or null,                                      of the raftframe that has recorded the run
     "about": {TEXT: TEXT},
     "described": BOOLEAN,                                         whether the system describes its states itself
     "schedule": [TEXT, ...],                                      the actions, to replay them
     "logs": {ACTOR: LOG},                                         the initial log of each actor that has one
     "loop": N,                                                    the steps after number N repeat for ever
     "violation": VIOLATION or null,                               the one to show first
     "violations": [VIOLATION, ...],                               all of them, in the order of their steps
     "steps": [{"kind": one of checker.traces.trace.StepKind, "name": TEXT,
                "actor": TEXT or null, "message": N or null, "line": N or null,
                "sent": [MESSAGE, ...], "lost": [N, ...], "marks": [TEXT, ...], "outputs": [TEXT, ...],
                "printed": [TEXT, ...],
                "after": {ACTOR: {FIELD: TEXT}},
                "changes": [CHANGE, ...],
                "applied": [{"index": N, "client": TEXT, "command": TEXT, "answer": TEXT,
                             "changes": [CHANGE, ...]}, ...],
                "logs": {ACTOR: LOG},
                "departure": {"reference": TEXT,
                              "differences": [{"name": TEXT, "here": TEXT, "reference": TEXT}, ...]}}, ...]}
    CHANGE = {"actor": TEXT, "field": TEXT, "before": TEXT, "after": TEXT}
    MESSAGE = {"number": N, "source": TEXT, "target": TEXT, "text": TEXT}
    VIOLATION = {"property": TEXT, "reason": TEXT, "step": N,
                 "details": [TEXT, ...]}                           optional: a traceback, and the values in an assert
    LOG = {"kept": N, "appended": [{"term": N, "text": TEXT}, ...],
           "commit": N, "snapshot_index": N, "snapshot_term": N}

A LOG says how the log of an actor differs from the one before: the entries up to index `kept` stay, and `appended`
follow. So the size of a file grows with what changes, not with the length of the logs.

In a step, all keys but `kind` and `name` are optional, and the writer omits them when they are empty. The order of
fields is kept: the most important field comes first.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeVar

from attrs import asdict, evolve

from checker.errors import UsageError
from checker.model.describing.tracebacks import details_of, with_details
from checker.model.properties import ReturnedFalse
from checker.model.support.input_files import json_at, open_recording, too_long
from checker.stored.traces import current_step
from checker.traces.fitting import cut_line
from checker.traces.log_changes import LogChange
from checker.traces.trace import (
    ActorLog,
    AppliedCommand,
    Departure,
    FieldChange,
    LogEntry,
    ResultDifference,
    SentMessage,
    StepKind,
    Trace,
    TraceStep,
    Violation,
)

FORMAT = "raftframe trace"
VERSION = 3
LONGEST_TRACE: Final = 1 << 27  # characters

T = TypeVar("T")
_Json = Any  # the boundary: what json.loads returns
_Reader = Callable[[_Json, str], Any]  # converts a value; the string names its place in the file, for errors


class TraceFileError(UsageError):
    """The file is not a valid trace.

    The message names the place in the file, the value there, and the expected value.
    """


def to_json(trace: Trace) -> str:
    """Return *trace* as indented JSON that ends with a newline. Equal traces give equal bytes."""
    logs: dict[str, ActorLog] = {}
    document = {
        "format": FORMAT,
        "version": VERSION,
        "release": trace.release,
        "title": trace.title,
        "about": trace.about,
        "described": trace.described,
        "actors": trace.actors,
        "before": trace.before,
        "logs": _logs_out(trace.logs, logs),
        "in_flight": [_message_json(message) for message in trace.in_flight],
        "steps": [_step_out(step, logs) for step in trace.steps],
        "schedule": trace.schedule,
        "violation": None if trace.violation is None else _violation_out(trace.violation),
        "violations": [_violation_out(violation) for violation in trace.violations],
        **({} if trace.loop is None else {"loop": trace.loop}),
    }
    return json.dumps(document, indent=1, ensure_ascii=False, default=dict) + "\n"  # A mapping need not be a dict.


def read_trace(path: Path) -> Trace:
    """Return the trace in a file, which may be compressed. Raise UsageError if there is none, or if it is too large."""
    with open_recording(path) as stream:
        text = stream.read(LONGEST_TRACE + 1)
        if len(text) > LONGEST_TRACE:
            raise TraceFileError(too_long(str(path), LONGEST_TRACE))
        try:
            return from_json(text)
        except TraceFileError as error:
            raise TraceFileError(f"{path}: {error}") from error


def from_json(text: str) -> Trace:
    """Return the trace that `to_json` wrote. Raise TraceFileError if *text* is not a valid trace."""
    try:
        document, end = json_at(text, len(text) - len(text.lstrip()))
        if text[end:].strip():
            raise json.JSONDecodeError("Extra data", text, end)
    except ValueError as error:
        raise TraceFileError(f"not JSON: {error}") from None
    top = _object(document, "the file")
    _check_version(top)
    logs = partial(_logs_in, logs={})
    readers: dict[str, _Reader] = {
        "violation": _optional(_violation_in),
        "release": _optional(_text),
        "title": _text,
        "actors": _TEXTS,
        "before": _STATES,
        "logs": logs,  # before the steps, which change them
        "steps": _list_of(partial(_step_in, read_logs=logs)),
        "about": _dict_of(_text),
        "in_flight": _MESSAGES,
        "violations": _list_of(_violation_in),
        "described": _boolean,
        "schedule": _TEXTS,
        "loop": _optional(_number),
    }
    _check_keys(top, "the file", {"format", "version", "title", "actors", "before", "steps"}, readers)
    parts = {key: read(top[key], key) for key, read in readers.items() if key in top}
    parts.setdefault("release", None)
    if "violations" in parts:
        parts["others"] = _others([*parts.pop("violations")], parts.get("violation"))
    trace = Trace(**parts)
    _check_sense(trace)
    return trace


def _step_out(step: TraceStep, logs: dict[str, ActorLog]) -> dict[str, object]:
    optional: dict[str, object] = {
        "actor": step.actor,
        "message": step.message,
        "line": step.line,
        "sent": [_message_json(message) for message in step.sent],
        "lost": step.lost,
        "marks": step.marks,
        "outputs": step.outputs,
        "printed": step.printed,
        "after": step.after,
        "changes": [asdict(change) for change in step.changes],
        "applied": [asdict(command) for command in step.applied],
        "logs": _logs_out(step.logs, logs),
        "departure": None if step.departure is None else asdict(step.departure),
    }
    kept = {key: value for key, value in optional.items() if value not in (None, (), [], {})}
    return {"kind": step.kind.value, "name": step.name, **kept}


def _message_json(message: SentMessage) -> dict[str, object]:
    return asdict(message, filter=lambda field, _: bool(field.eq))  # The others are only for views.


def _logs_out(changed: Mapping[str, ActorLog], logs: dict[str, ActorLog]) -> dict[str, object]:
    """Return how the *changed* logs differ from those in *logs*, and put them there."""
    changes = {actor: LogChange.between(logs.get(actor, ActorLog()), log) for actor, log in changed.items()}
    logs.update(changed)
    return {actor: asdict(change) for actor, change in changes.items()}


def _others(found: list[Violation], violation: Violation | None) -> tuple[Violation, ...]:
    """Return the violations of *found* beside the main one."""
    if violation in found:
        found.remove(violation)
    elif violation is not None:
        raise TraceFileError("violation: it is none of the violations")
    elif found:
        raise TraceFileError("violation: it is missing, and there are violations")
    return tuple(found)


def _check_version(top: Mapping[str, _Json]) -> None:
    if top.get("format") != FORMAT:
        raise TraceFileError(f'not a trace: "format" should be "{FORMAT}", not {_quote(top.get("format"))}')
    version = top.get("version")
    if version not in range(1, VERSION + 1) or isinstance(version, bool):
        known = f"this reads 1 to {VERSION}"
        raise TraceFileError(f"version {_quote(version)} of the trace format is not known here; {known}")


def _check_sense(trace: Trace) -> None:
    """Check that every number refers to something: messages to a message sent earlier, violations to a step."""
    known: set[int] = set()
    for message in trace.in_flight:
        _add_number(known, message, "in_flight")
    for number, step in enumerate(trace.steps):
        where = f"steps[{number}]"
        if step.message is not None and step.message not in known:
            raise TraceFileError(f"{where}.message: message {step.message} was not sent before this step")
        for message in step.sent:
            _add_number(known, message, f"{where}.sent")
        for lost in step.lost:  # a step loses its own message if the connection is gone
            if lost not in known:
                raise TraceFileError(f"{where}.lost: message {lost} was not sent before this step")
    for violation in trace.violations:
        if not 0 <= violation.step <= len(trace.steps):
            raise TraceFileError(f"violation.step: there are {len(trace.steps)} steps, so not {violation.step}")
    if trace.loop is not None and not 0 <= trace.loop <= len(trace.steps):
        raise TraceFileError(f"loop: there are {len(trace.steps)} steps, so not {trace.loop}")


def _add_number(known: set[int], message: SentMessage, where: str) -> None:
    if message.number in known:
        raise TraceFileError(f"{where}: message number {message.number} is used twice")
    known.add(message.number)


def _violation_out(violation: Violation) -> dict[str, _Json]:
    return asdict(violation) | _optional_facts(violation)


def _optional_facts(violation: Violation) -> dict[str, _Json]:
    reason = violation.reason
    facts = {"details": details_of(reason), "returned_false": isinstance(reason, ReturnedFalse)}
    return {key: value for key, value in facts.items() if value}


def _violation_in(value: _Json, where: str) -> Violation:
    rest = dict(_object(value, where))
    details = _TEXTS(rest.pop("details", []), f"{where}.details")
    has_returned_false = _boolean(rest.pop("returned_false", False), f"{where}.returned_false")
    violation: Violation = _record(Violation, property=_text, reason=_text, step=_number)(rest, where)
    if has_returned_false and not details:
        return evolve(violation, reason=ReturnedFalse(violation.reason))
    return evolve(violation, reason=with_details(violation.reason, details)) if details else violation


def _step_in(value: _Json, where: str, read_logs: _Reader) -> Any:
    read = _record(
        TraceStep,
        ("kind", "name"),
        kind=_kind,
        name=_text,
        actor=_optional(_text),
        message=_optional(_number),
        sent=_MESSAGES,
        marks=_TEXTS,
        outputs=_TEXTS,
        printed=_TEXTS,
        after=_STATES,
        line=_optional(_number),
        lost=_list_of(_number),
        changes=_CHANGES,
        applied=_COMMANDS,
        logs=read_logs,
        departure=_optional(_DEPARTURE),
    )
    return read(current_step(_object(value, where)), where)


def _logs_in(value: _Json, where: str, logs: dict[str, ActorLog]) -> dict[str, ActorLog]:
    """Return the logs that *value* changes, and put them into *logs*, which has those before."""
    changed: dict[str, ActorLog] = {}
    for actor, change in _object(value, where).items():
        before, read = logs.get(actor, ActorLog()), _LOG_CHANGE(change, f"{where}.{actor}")
        if not read.fits(before):
            held = f"{before.snapshot_index + 1} to {before.last_index}"
            raise TraceFileError(f"{where}.{actor}.kept: {read.kept} does not fit the log before, which has {held}")
        changed[actor] = read.after(before)
    logs.update(changed)
    return changed


def _kind(value: _Json, where: str) -> StepKind:
    try:
        return StepKind(value)
    except ValueError:
        known = ", ".join(StepKind)
        raise TraceFileError(f"{where} should be one of {known}, not {_quote(value)}") from None


def _check_keys(found: Mapping[str, _Json], where: str, required: Collection[str], optional: Collection[str]) -> None:
    for key in sorted(required):
        if key not in found:
            raise TraceFileError(f'{where}: "{key}" is missing')
    for key in found:
        if key not in required and key not in optional:
            known = ", ".join(sorted({*required, *optional}))
            raise TraceFileError(f"{where}: unknown key {_quote(key)}; known are {known}")


def _of_type(kind: type[T], expected: str) -> Callable[[_Json, str], T]:
    def read(value: _Json, where: str) -> T:
        if type(value) is not kind:
            raise TraceFileError(f"{where} should be {expected}, not {_quote(value)}")
        return value

    return read


_object: Callable[[_Json, str], Mapping[str, _Json]] = _of_type(dict, "an object")
_list: Callable[[_Json, str], list[_Json]] = _of_type(list, "a list")
_text = _of_type(str, "a string")
_number = _of_type(int, "a whole number")
_boolean = _of_type(bool, "true or false")


def _optional(read: _Reader) -> _Reader:
    return lambda value, where: None if value is None else read(value, where)


def _list_of(read: _Reader) -> _Reader:
    return lambda value, where: tuple(read(item, f"{where}[{at}]") for at, item in enumerate(_list(value, where)))


def _dict_of(read: _Reader) -> _Reader:
    return lambda value, where: {key: read(item, f"{where}.{key}") for key, item in _object(value, where).items()}


def _record(make: Callable[..., Any], required: Collection[str] = (), **readers: _Reader) -> _Reader:
    """Return the reader of an object whose keys are the arguments of *make*. By default, all are required."""

    def read_record(value: _Json, where: str) -> Any:
        found = _object(value, where)
        _check_keys(found, where, required or readers, readers)
        return make(**{key: read(found[key], f"{where}.{key}") for key, read in readers.items() if key in found})

    return read_record


def _quote(value: _Json) -> str:
    return cut_line(json.dumps(value, ensure_ascii=False), 60)


_TEXTS: Final = _list_of(_text)
_STATES: Final = _dict_of(_dict_of(_text))
_MESSAGES: Final = _list_of(_record(SentMessage, number=_number, source=_text, target=_text, text=_text))
_CHANGES: Final = _list_of(_record(FieldChange, actor=_text, field=_text, before=_text, after=_text))
_COMMANDS: Final = _list_of(
    _record(AppliedCommand, index=_number, changes=_CHANGES, client=_text, command=_text, answer=_text)
)
_ENTRIES: Final = _list_of(_record(LogEntry, term=_number, text=_text))
_LOG_CHANGE: Final = _record(
    LogChange, appended=_ENTRIES, kept=_number, commit=_number, snapshot_index=_number, snapshot_term=_number
)
_DIFFERENCES: Final = _list_of(_record(ResultDifference, name=_text, here=_text, reference=_text))
_DEPARTURE: Final = _record(Departure, reference=_text, differences=_DIFFERENCES)
