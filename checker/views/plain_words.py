"""Words the steps and values of a trace for a reader who knows neither the scenario language nor asyncio's insides.

A trace keeps its own texts, because files store them and scenarios match them. The terminal, the page and pytest all
take their words from this module.

Each sentence is chosen by the kind of a step, or by the whole name of one of raftframe's events. Never search a text
for a word: messages, choices and values belong to the user, who may call a message `duplicate`. So messages and
choices are shown as they are stored, and a field has the same name in every view and in scenario files.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Mapping
from typing import Final

from attrs import evolve

from checker.model.describing.description import MAX_TEXT, ValueText, excerpts
from checker.model.environment import elapsed_ms, is_environment
from checker.model.faults.table import EVENT_WORDS
from checker.model.faults.write_faults import (
    CRASH,
    CRASHED_IN_WRITE,
    FAIL,
    NOT_ON_EXT4,
    POWER_FAILURE,
    WRITE_FAILED,
    armed_by,
    faulty_write,
)
from checker.model.network import SIGTERM
from checker.traces.lines import event_line, one_line
from checker.traces.trace import FieldChange, SentMessage, StepKind, Trace, TraceStep

_LONGEST_CHANGE: Final = 80  # characters of one side; a line of 120 then has room for it, the indent and the field
_TOKEN: Final = re.compile(r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|.""", re.DOTALL)  # a string, or one character
_EVENTS: Final = {
    "elapse": "clock tick at {}",
    "long elapse": "clock tick at {}",
    "short elapse": "clock tick at {}",
    "loop_turn": "{} resumes",
    "timer": "a timer fires at {}",
    "time_jump": "the clock of {} jumps ahead",
    "fail_call": "a call fails at {}",
    "repair network": "the sockets of {} work again",
    **EVENT_WORDS,
}
_SEGMENTS: Final = {
    "accept": "connection accepted",
    "accepted": "connection accepted",
    "retry": "connect must be repeated",
    "refuse": "connection refused",
    "end": "end of stream",
}
_DISK_FAULTS: Final = {CRASH: "crash after", POWER_FAILURE: "lose power after", FAIL: "get an I/O error at"}
_MARKS: Final = {
    CRASHED_IN_WRITE: "crashed after {}, and restarted",
    WRITE_FAILED: "{} failed",
    NOT_ON_EXT4: "not on ext4",
}


def plain_event(step: TraceStep, messages: Mapping[int, SentMessage], *, is_raft: bool = False) -> str:
    """Return the event of *step*. Only the events of a Raft are all known to be nouns, such as `timeout s1`."""
    if step.kind is StepKind.LOCAL and "client_call" in step.marks and step.sent:
        return one_line(f"{step.actor} calls {step.sent[0].text}")
    kind, bracket, choice = step.name.partition(" (")
    text, actor = event_line(evolve(step, name=kind), messages), step.actor
    if step.kind is StepKind.DELIVER and (sent := messages.get(step.message or 0)) and sent.place:
        text = f"{sent.source} -> {sent.target}: {sent.text}"  # A statement to a real server stays in one piece.
    elif step.kind is StepKind.DELIVER:
        text = text.removeprefix("deliver ")
    elif step.kind is StepKind.DUPLICATE:
        text = f"the network duplicates {text.removeprefix('duplicate ')}"
    elif step.kind is not StepKind.LOCAL:
        pass
    elif kind in _EVENTS:
        text = _EVENTS[kind].format(actor)
    elif is_environment(kind):
        text = f"{plain_environment(kind)} at {actor}"
    elif (armed := armed_by(kind)) and armed[0] in _DISK_FAULTS and WRITE_FAILED not in step.marks:
        fault, count = armed
        operation = "its next file operation" if count == 1 else f"its file operation number {count} from now"
        text = f"{actor} will {_DISK_FAULTS[fault]} {operation} (such as write, fsync or rename)"
    elif kind.isidentifier() and not is_raft:
        text = f"{kind} at {actor}"  # `book agent` would read as an order
    return one_line(text + bracket + choice)


def with_plain_segments(trace: Trace) -> Trace:
    """Return *trace* with words for the segments that open and close a Raft's connections. Files call them `Other`."""

    def worded(sent: SentMessage) -> SentMessage:
        kind = sent.text.partition(" ")[2]
        return evolve(sent, text=f"TCP {_SEGMENTS.get(kind, kind)}") if sent.is_connection_event else sent

    steps = (evolve(step, sent=tuple(map(worded, step.sent))) for step in trace.steps)
    return evolve(trace, steps=tuple(steps)) if trace.logs else trace


def plain_environment(kind: str) -> str:
    """Return the event *kind*, which advances the clocks of a node or seeds it."""
    duration_ms = elapsed_ms(kind)
    return kind if duration_ms is None else f"{duration_ms} ms pass"


def plain_mark(mark: str) -> str:
    """Return *mark*, or for a disk fault the operation that it has hit."""
    write = faulty_write([mark])
    if write == SIGTERM.name:
        return "exited, and restarted"
    return _MARKS[mark].format(f"a {write or 'file operation'}") if mark in _MARKS else mark


def exact_marks(marks: Iterable[str]) -> tuple[str, ...]:
    """Return *marks* by their names, except for that of a graceful stop, whose name is that of a crash."""
    return tuple(plain_mark(mark) if faulty_write([mark]) == SIGTERM.name else mark for mark in marks)


def plain_fields(fields: Mapping[str, str]) -> dict[str, str]:
    """Return the *fields* of a state as views show them."""
    return {
        name: _abbreviate([text.whole], max(len(text), MAX_TEXT))[0] if isinstance(text, ValueText) else text
        for name, text in fields.items()
    }


def plain_change(change: FieldChange) -> FieldChange:
    """Return *change* with the values that views show, unless those leave out the part that has changed."""
    before, after = _abbreviate(
        [getattr(text, "whole", text) for text in (change.before, change.after)], _LONGEST_CHANGE
    )
    return change if before == after else evolve(change, before=before, after=after)


def _abbreviate(texts: list[str], longest: int) -> list[str]:
    """Leave out the innermost collections until all *texts* are short, and still differ. Otherwise show excerpts.

    Never cut out the middle of a text. `[{id: 1, to: a}, {id: 2, to: b}]` would become `[{id: 1…to: b}]`, which reads
    as one entry that has never existed.
    """
    for depth in (sys.maxsize, 3, 2, 1):
        outlines = [_outline(text, depth) for text in texts]
        if len({*outlines}) == len({*texts}) and max(map(len, outlines)) <= longest:
            return outlines
    return excerpts(texts, longest)


def _outline(text: str, most_depth: int) -> str:
    """Return *text* with `…` for the contents of all brackets that are nested deeper than *most_depth*."""
    kept, depth = [], 0
    for token in _TOKEN.findall(text):
        depth -= token in ")]}"
        if depth <= most_depth:
            kept.append(token)
        elif kept[-1] != "…":
            kept.append("…")
        depth += token in "([{"
    return "".join(kept)
