"""Traces as JSON, so that a trace outlives the process that found it.

This is version 2 of the schema. A trace without `printed`, `applied` and `details` is written as version 1. The
reader refuses other versions. It also refuses unknown keys, because they come from a newer writer, and it would drop
them silently.

    {"format": "raftframe trace", "version": 1 or 2,
     "title": TEXT,
     "actors": [TEXT, ...],
     "before": {ACTOR: {FIELD: TEXT}},
     "in_flight": [MESSAGE, ...],                                  optional, from here on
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

from attrs import asdict, evolve, fields_dict

from checker.deprecated.traces import with_old_keys, without_old_keys
from checker.errors import UsageError
from checker.input_files import json_at, open_recording, too_long
from checker.model.describing.tracebacks import details_of, with_details
from checker.model.properties import ReturnedFalse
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
VERSION = 2
PLAIN_VERSION: Final = 1
LONGEST_TRACE: Final = 1 << 27  # characters
_OPTIONAL_IN_STEP: Final = frozenset(fields_dict(TraceStep)) - {"kind", "name", "calls", "own", "source"}

_T = TypeVar("_T")
_Json = Any  # the boundary: what json.loads returns


class TraceFileError(UsageError):
    """The file is not a valid trace.

    The message names the place in the file, the value there, and the expected value.
    """


def to_json(trace: Trace) -> str:
    """Return *trace* as indented JSON that ends with a newline. Equal traces give equal bytes."""
    logs: dict[str, ActorLog] = {}
    is_plain = not any(step.printed or step.applied for step in trace.steps) and not any(
        _optional_facts(one) for one in trace.violations
    )
    document = {
        "format": FORMAT,
        "version": PLAIN_VERSION if is_plain else VERSION,
        "title": trace.title,
        "about": dict(trace.about),
        "described": trace.described,
        "actors": list(trace.actors),
        "before": {actor: dict(fields) for actor, fields in trace.before.items()},
        "logs": _logs_out(trace.logs, logs),
        "in_flight": [_message_json(message) for message in trace.in_flight],
        "steps": [_step_out(step, logs) for step in trace.steps],
        "schedule": list(trace.schedule),
        "violation": None if trace.violation is None else _violation_out(trace.violation),
        "violations": [_violation_out(violation) for violation in trace.violations],
        **({} if trace.loop is None else {"loop": trace.loop}),
    }
    return json.dumps(document, indent=1, ensure_ascii=False) + "\n"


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
    required = {"format", "version", "title", "actors", "before", "steps"}
    optional = {"in_flight", "about", "violation", "violations", "described", "schedule", "logs", "loop"}
    _check_keys(top, "the file", required, optional)
    logs: dict[str, ActorLog] = {}
    violation = _optional(top.get("violation"), "violation", _violation_in)
    trace = Trace(
        title=_text(top["title"], "title"),
        actors=_list(top["actors"], "actors", _text),
        before=_states(top["before"], "before"),
        logs=_logs_in(top.get("logs", {}), "logs", logs),
        steps=_list(top["steps"], "steps", partial(_step_in, logs=logs)),
        violation=violation,
        about=_texts(top.get("about", {}), "about"),
        in_flight=_list(top.get("in_flight", []), "in_flight", _message_in),
        others=_others_in(top, violation),
        described=_boolean(top.get("described", True), "described"),
        schedule=_list(top.get("schedule", []), "schedule", _text),
        loop=_optional(top.get("loop"), "loop", _number),
    )
    _check_sense(trace)
    return trace


def _step_out(step: TraceStep, logs: dict[str, ActorLog]) -> dict[str, object]:
    optional: dict[str, object] = {
        "actor": step.actor,
        "message": step.message,
        "line": step.line,
        "sent": [_message_json(message) for message in step.sent],
        "lost": list(step.lost),
        "marks": list(step.marks),
        "outputs": list(step.outputs),
        "printed": list(step.printed),
        "after": {actor: dict(fields) for actor, fields in step.after.items()},
        "changes": [asdict(change) for change in step.changes],
        "applied": [asdict(command) for command in step.applied],
        "logs": _logs_out(step.logs, logs),
        "departure": None if step.departure is None else asdict(step.departure),
    }
    kept = {key: value for key, value in optional.items() if value not in (None, [], {})}
    return with_old_keys({"kind": step.kind.value, "name": step.name, **kept})


def _message_json(message: SentMessage) -> dict[str, object]:
    return asdict(message, filter=lambda field, _: bool(field.eq))  # The others are only for views.


def _logs_out(changed: Mapping[str, ActorLog], logs: dict[str, ActorLog]) -> dict[str, object]:
    """Return how the *changed* logs differ from those in *logs*, and put them there."""
    changes = {actor: LogChange.between(logs.get(actor, ActorLog()), log) for actor, log in changed.items()}
    logs.update(changed)
    return {actor: asdict(change) for actor, change in changes.items()}


def _others_in(top: Mapping[str, _Json], violation: Violation | None) -> tuple[Violation, ...]:
    """Return all `violations` except *violation*, which must be one of them."""
    if "violations" not in top:
        return ()
    found = [*_list(top["violations"], "violations", _violation_in)]
    if violation is not None and violation not in found:
        raise TraceFileError("violation: it is none of the violations")
    if violation is None and found:
        raise TraceFileError("violation: it is missing, and there are violations")
    if violation is not None:
        found.remove(violation)
    return tuple(found)


def _check_version(top: Mapping[str, _Json]) -> None:
    if top.get("format") != FORMAT:
        raise TraceFileError(f'not a trace: "format" should be "{FORMAT}", not {_quote(top.get("format"))}')
    version = top.get("version")
    if version not in (PLAIN_VERSION, VERSION) or isinstance(version, bool):
        raise TraceFileError(f"version {_quote(version)} of the trace format is not known here; this reads 1 and 2")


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


def _message_in(value: _Json, where: str) -> SentMessage:
    return SentMessage(**_parts(value, where, number=_number, source=_text, target=_text, text=_text))


def _change_in(value: _Json, where: str) -> FieldChange:
    return FieldChange(**_parts(value, where, actor=_text, field=_text, before=_text, after=_text))


def _applied_in(value: _Json, where: str) -> AppliedCommand:
    texts = dict.fromkeys(("client", "command", "answer"), _text)
    return AppliedCommand(**_parts(value, where, index=_number, changes=partial(_list, read=_change_in), **texts))


def _violation_out(violation: Violation) -> dict[str, _Json]:
    return asdict(violation) | _optional_facts(violation)


def _optional_facts(violation: Violation) -> dict[str, _Json]:
    reason = violation.reason
    facts = {"details": list(details_of(reason)), "returned_false": isinstance(reason, ReturnedFalse)}
    return {key: value for key, value in facts.items() if value}


def _violation_in(value: _Json, where: str) -> Violation:
    rest = dict(_object(value, where))
    details = _list(rest.pop("details", []), f"{where}.details", _text)
    has_returned_false = _boolean(rest.pop("returned_false", False), f"{where}.returned_false")
    violation = Violation(**_parts(rest, where, property=_text, reason=_text, step=_number))
    if has_returned_false and not details:
        return evolve(violation, reason=ReturnedFalse(violation.reason))
    return evolve(violation, reason=with_details(violation.reason, details)) if details else violation


def _parts(value: _Json, where: str, **read: Callable[[_Json, str], Any]) -> dict[str, Any]:
    """Return an object that has exactly the keys of *read*, each read by its function."""
    found = _object(value, where)
    _check_keys(found, where, read.keys(), ())
    return {key: read[key](found[key], f"{where}.{key}") for key in read}


def _step_in(value: _Json, where: str, logs: dict[str, ActorLog]) -> TraceStep:
    found = without_old_keys(_object(value, where))
    _check_keys(found, where, {"kind", "name"}, _OPTIONAL_IN_STEP)
    return TraceStep(
        kind=_kind(found["kind"], f"{where}.kind"),
        name=_text(found["name"], f"{where}.name"),
        actor=_optional(found.get("actor"), f"{where}.actor", _text),
        message=_optional(found.get("message"), f"{where}.message", _number),
        sent=_list(found.get("sent", []), f"{where}.sent", _message_in),
        marks=_list(found.get("marks", []), f"{where}.marks", _text),
        outputs=_list(found.get("outputs", []), f"{where}.outputs", _text),
        printed=_list(found.get("printed", []), f"{where}.printed", _text),
        after=_states(found.get("after", {}), f"{where}.after"),
        line=_optional(found.get("line"), f"{where}.line", _number),
        lost=_list(found.get("lost", []), f"{where}.lost", _number),
        changes=_list(found.get("changes", []), f"{where}.changes", _change_in),
        applied=_list(found.get("applied", []), f"{where}.applied", _applied_in),
        logs=_logs_in(found.get("logs", {}), f"{where}.logs", logs),
        departure=_optional(found.get("departure"), f"{where}.departure", _departure_in),
    )


def _logs_in(value: _Json, where: str, logs: dict[str, ActorLog]) -> dict[str, ActorLog]:
    """Return the logs that *value* changes, and put them into *logs*, which has those before."""
    changed: dict[str, ActorLog] = {}
    for actor, change in _object(value, where).items():
        before, read = logs.get(actor, ActorLog()), _log_change_in(change, f"{where}.{actor}")
        if not read.fits(before):
            held = f"{before.snapshot_index + 1} to {before.last_index}"
            raise TraceFileError(f"{where}.{actor}.kept: {read.kept} does not fit the log before, which has {held}")
        changed[actor] = read.after(before)
    logs.update(changed)
    return changed


def _log_change_in(value: _Json, where: str) -> LogChange:
    numbers = dict.fromkeys(("kept", "commit", "snapshot_index", "snapshot_term"), _number)
    return LogChange(**_parts(value, where, appended=_entries_in, **numbers))


def _entries_in(value: _Json, where: str) -> tuple[LogEntry, ...]:
    return _list(value, where, lambda entry, place: LogEntry(**_parts(entry, place, term=_number, text=_text)))


def _departure_in(value: _Json, where: str) -> Departure:
    return Departure(**_parts(value, where, reference=_text, differences=_differences_in))


def _differences_in(value: _Json, where: str) -> tuple[ResultDifference, ...]:
    texts = dict.fromkeys(("name", "here", "reference"), _text)
    return _list(value, where, lambda difference, place: ResultDifference(**_parts(difference, place, **texts)))


def _kind(value: _Json, where: str) -> StepKind:
    try:
        return StepKind(value)
    except ValueError:
        known = ", ".join(kind.value for kind in StepKind)
        raise TraceFileError(f"{where} should be one of {known}, not {_quote(value)}") from None


def _check_keys(found: Mapping[str, _Json], where: str, required: Collection[str], optional: Collection[str]) -> None:
    for key in sorted(required):
        if key not in found:
            raise TraceFileError(f'{where}: "{key}" is missing')
    for key in found:
        if key not in required and key not in optional:
            known = ", ".join(sorted((*required, *optional)))
            raise TraceFileError(f"{where}: unknown key {_quote(key)}; known are {known}")


def _object(value: _Json, where: str) -> Mapping[str, _Json]:
    if not isinstance(value, dict):
        raise TraceFileError(f"{where} should be an object, not {_quote(value)}")
    return value


def _text(value: _Json, where: str) -> str:
    if not isinstance(value, str):
        raise TraceFileError(f"{where} should be a string, not {_quote(value)}")
    return value


def _number(value: _Json, where: str) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise TraceFileError(f"{where} should be a whole number, not {_quote(value)}")
    return value


def _boolean(value: _Json, where: str) -> bool:
    if not isinstance(value, bool):
        raise TraceFileError(f"{where} should be true or false, not {_quote(value)}")
    return value


def _optional(value: _Json, where: str, read: Callable[[_Json, str], _T]) -> _T | None:
    return None if value is None else read(value, where)


def _list(value: _Json, where: str, read: Callable[[_Json, str], _T]) -> tuple[_T, ...]:
    if not isinstance(value, list):
        raise TraceFileError(f"{where} should be a list, not {_quote(value)}")
    return tuple(read(item, f"{where}[{number}]") for number, item in enumerate(value))


def _texts(value: _Json, where: str) -> dict[str, str]:
    return {key: _text(item, f"{where}.{key}") for key, item in _object(value, where).items()}


def _states(value: _Json, where: str) -> dict[str, dict[str, str]]:
    return {actor: _texts(fields, f"{where}.{actor}") for actor, fields in _object(value, where).items()}


def _quote(value: _Json) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= 60 else text[:59] + "…"
