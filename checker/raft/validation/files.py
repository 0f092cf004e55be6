"""Reads logs of events from files, in any of the formats."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Any, Final

from checker.errors import UsageError
from checker.model.support.input_files import CountLimit, json_at, numbered_lines, open_recording
from checker.raft.validation import etcd, replay
from checker.raft.validation.etcd_lines import EtcdLine, is_etcd_line, read_etcd_line
from checker.raft.validation.results import LogFormatError, LogPlace, Validation

LONGEST_LINE: Final = 1 << 26  # characters; the line of a restart has the whole log of its server
MOST_LINES: Final = 2_000_000  # of one file

_Line = tuple[LogPlace, str]


def validate_files(files: Sequence[Path]) -> Validation:
    """Check the events in *files*, which together are the log of one cluster. Raise LogFormatError and UsageError."""
    files = [*{file.resolve(): file for file in files}.values()]
    has_unique_names = len({file.name for file in files}) == len(files)  # each server may have a folder of its own
    names = ["" if len(files) == 1 else file.name if has_unique_names else str(file) for file in files]
    lines = chain.from_iterable(map(_lines, files, names))
    try:
        first_other = None
        for place, text in lines:
            if '"nid"' in text and _etcd_line(place, text):
                return etcd.validate(filter(None, (_etcd_line(*line) for line in chain([(place, text)], lines))))
            first_other = first_other or (place, text)
            if '"server"' in text and ('"start"' in text or '"event"' in text) and _is_own(place, text):
                return _validate_own(chain(dict.fromkeys([first_other, (place, text)]), lines))
    except MemoryError:
        raise UsageError("the events do not fit in memory: allow more, or record a shorter run") from None
    if first_other is not None:
        replay.read_line(_object_in(*first_other), first_other[0])  # it says what is wrong with the line
        return _validate_own(iter([first_other]))
    raise UsageError(f"{', '.join(map(str, files))}: no events")


def _is_own(place: LogPlace, text: str) -> bool:
    """Check whether a line is one of raftframe's event log, and not of a logger that etcd's raft writes to."""
    plain = _object_in(place, text) if text.lstrip().startswith("{") else {}
    return "server" in plain and any(isinstance(plain.get(key), dict) for key in ("start", "event"))


def _etcd_line(place: LogPlace, text: str) -> EtcdLine | None:
    """Return the event in a line, or None if the logger has written something else. Text may precede the JSON."""
    if not text.lstrip().startswith("{"):
        if '"nid"' not in text:
            return None
        text = text[max(text.find("{"), 0) :]
    plain = _object_in(place, text)
    if is_etcd_line(plain):
        return read_etcd_line(plain["event"], place)
    return read_etcd_line(plain, place) if is_etcd_line({"event": plain}) and "name" in plain else None


def _validate_own(lines: Iterator[_Line]) -> Validation:
    """Check raftframe's own lines. If all have times, the earliest deviation is the first."""
    events: list[replay.EventLogLine] = []
    times: list[float] = []
    latest: dict[str, float] = {}  # the lines of a server stay in their order, even if its clock was set back
    for place, text in lines:
        plain = _object_in(place, text)
        events.append(replay.read_line(plain, place))
        if isinstance(plain.get("time"), int | float):
            server = events[-1].server
            latest[server] = max(latest.get(server, 0.0), plain["time"])
            times.append(latest[server])
    if len(times) == len(events):
        events = [events[number] for number in sorted(range(len(events)), key=times.__getitem__)]
    return replay.validate(events)


def _lines(file: Path, name: str) -> Iterator[_Line]:
    with open_recording(file, CountLimit(MOST_LINES, "lines", ("\n",))) as stream:
        try:
            for number, text in numbered_lines(stream, LONGEST_LINE):
                yield LogPlace(name, number), text
        except UsageError as error:
            raise UsageError(f"{file}: {error}") from error


def _object_in(place: LogPlace, text: str) -> dict[str, Any]:  # Any: JSON
    text = text.strip()
    try:
        plain, end = json_at(text)
    except json.JSONDecodeError as error:
        raise LogFormatError(
            f"{place}: invalid JSON: {error.msg.removesuffix(' at')} at column {error.colno}"
        ) from error
    except ValueError as error:
        raise LogFormatError(f"{place}: {error}") from error
    if not isinstance(plain, dict) or end < len(text):
        raise LogFormatError(f"{place}: a line is one JSON object, not {text!r:.40}")
    return plain
