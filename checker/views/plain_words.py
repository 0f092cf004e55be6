"""Rewords the texts of a trace for a reader who knows neither the scenario language nor the insides of asyncio.

The trace itself keeps its texts, since files store them and scenarios match them.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from functools import partial
from typing import Final

from checker.model.description import shorten_both
from checker.model.environment import SEED_PREFIX
from checker.model.message_text import kind_of
from checker.model.write_faults import CRASHED_IN_WRITE, WRITE_FAILED, faulty_write
from checker.traces.hangs import messages_of
from checker.traces.lines import one_line
from checker.traces.trace import FieldChange, StepKind, Trace

# A long value has lost its middle, so these also match the remains of a `repr`.
_PRIMITIVE: Final = re.compile(r"(?:<asyncio\.locks\.|(?<=…))[\w. ]*\[((?:un)?(?:set|locked)\b[^]]*)\]>")
_CUT_NAME: Final = re.compile(r"<(?:asyncio[\w. ]*|[\w.]*(?=…[\w.]* object \[))…")
_TIMER: Final = re.compile(r"<TimerHandle (cancelled )?when=[\d.]+")
_ARMING: Final = re.compile(r"\b(?:(crash|power_failure) after write (\d+)|fail write(?: (\d+))?) at ([^\s;]+)")
_OUTCOME: Final = re.compile(r"(=> |^reply \S+ -> \S+ |(?:no node \(|; )[^\s:]+: )(unknown|failed) (?!\(request|id=)")
_LONGEST_VALUE: Final = 80  # characters
_STRING: Final = r""" '(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*" """.strip()
_VALUE_TEXTS: Final = (  # the groups of a pattern count from 2
    (r"<bound method OperationRequest\.\w+ of <[^<>]* id=(\d+)>>", r"<callback of request \2>"),
    (r"<function [\w.]+\.<locals>\.<?(\w+)>?>", r"<function \2>"),
    (r"^([\w.]+) (waits|has ended)$", r"<task \2 \3>"),
    (r"Queue maxsize=0\b", "Queue"),
    (r" _queue=(?=\[)", " "),
    (r" _(get|put)ters\[(\d+)\]", r" (\3 waiting in \2)"),
    (r" tasks=(\d+)>", r" unfinished_tasks=\2>"),
    (r"\bnow\+(\d[\d.e+]*) s\b", r"\2 s from now"),
    (r"\bnow-(\d[\d.e+]*) s\b", r"\2 s ago"),
)
_EVENT_TEXTS: Final = (
    (r"^elapse (\S+)$", r"clock tick at \1"),
    (r"^loop_turn (\S+)", r"\1 resumes"),
    (r"^timer (\S+)", r"a timer fires at \1"),
    (r"^time_jump (\S+) \(([^,)]+)\)", r"the clock of \1 jumps ahead by \2"),
    (r"^fail_call (\S+)", r"an RPC fails at \1"),
    (r"^duplicate (?=(\S+ )?\S+ -> )", "the network duplicates "),
    (r"(thread \d+(?: in \S+)?) is held ", r"\1 is preempted "),
    (r"(\(|, )thread (\d+)", r"\1the thread with id \2"),
    (r"( is preempted [^,#]*) #(\d+)", r"\1, having reached it \2 times"),
    (r"(\([^#]*\w in [\w.<>]+) #(\d+)(?=[,)])", r"\1, number \2 of those pending"),
)
_RAFT_FIELDS: Final = (  # an adapter has the same names in all types of message
    (r"((?:Request|Pre)Vote [^=]*term=\d+) index=(\d+) log_term=", r"\1 last_index=\2 last_term="),
    (r"(AppendEntries [^=]*term=\d+) index=(\d+) log_term=", r"\1 prev_index=\2 prev_term="),
    (r"((?:Entries|Snapshot)Response [^=]*term=\d+) index=(\d+) grant\b", r"\1 success match_index=\2"),
    (
        r"((?:Entries|Snapshot)Response [^=]*term=\d+) index=(\d+) reject\b",
        r"\1 reject index=\2 (for the leader to back up its nextIndex)",
    ),
)
_MARKS: Final = {CRASHED_IN_WRITE: "crashed after {}, and restarted", WRITE_FAILED: "{} failed"}


def plain_change(change: FieldChange) -> str:
    """Return *change* with short texts for moments, callbacks and asyncio's objects."""
    before, after = (_plain_value(getattr(text, "whole", text)) for text in (change.before, change.after))
    if before == after and _TIMER.search(change.after):
        return one_line(f"{change.field}: {after} rescheduled")
    if before == after:  # a part that is left out has changed
        return one_line(str(change))
    if hasattr(change.before, "whole") or hasattr(change.after, "whole"):
        before, after = _abbreviate(before, after)
    return one_line(f"{change.field}: {before} -> {after}")


def _abbreviate(before: str, after: str) -> tuple[str, str]:
    """Leave out the innermost collections until both texts are short. If the difference is there, cut the texts."""
    for depth in (sys.maxsize, 3, 2, 1):
        old, new = _outline(before, depth), _outline(after, depth)
        if old != new and max(len(old), len(new)) <= _LONGEST_VALUE:
            return old, new
    return shorten_both(before, after)


def _outline(text: str, most_depth: int) -> str:
    """Return *text* with `…` for the contents of all brackets that are nested deeper than *most_depth*."""
    kept, depth = [], 0
    for token in re.findall(rf"{_STRING}|.", text, re.DOTALL):
        depth -= token in ")]}"
        if depth <= most_depth:
            kept.append(token)
        elif kept[-1] != "…":
            kept.append("…")
        depth += token in "([{"
    return "".join(kept)


def _plain_value(text: str) -> str:
    for pattern, replacement in _VALUE_TEXTS:
        text = re.sub(f"{_STRING}|({pattern})", partial(_outside_of_strings, replacement), text)
    return _TIMER.sub(r"<\1timer", _PRIMITIVE.sub(_primitive_text, _CUT_NAME.sub("…", text)))


def _outside_of_strings(replacement: str, match: re.Match[str]) -> str:
    return match[0] if match[1] is None else match.expand(replacement)


def _primitive_text(match: re.Match[str]) -> str:
    state = re.sub(r"^set", "Event set", match[1]).replace("unset", "Event not set")
    state = re.sub(r"^unlocked, value:(\d+)", r"Semaphore, \1 free", state)
    return re.sub(r"waiters:(\d+)", r"\1 waiting", f"<{state}>")


def plain_mark(mark: str) -> str:
    """Return *mark*, or for a disk fault the operation that it has hit."""
    write = faulty_write([mark])
    return _MARKS[mark].format(f"a {write or 'file operation'}") if mark in _MARKS else mark


def plain_outcomes(text: str) -> str:
    """Return *text* with the outcome of each call set apart from the service's reason."""
    return _OUTCOME.sub(lambda match: f"{match[1]}{match[2].replace('unknown', 'outcome unknown')}, reason: ", text)


def plain_events(text: str) -> str:
    """Return *text* with its faults and the events of runtimes spelled out."""
    text = re.sub(r"^elapse (\d+)ms", r"\1 ms pass", text)
    text = text.replace("loses changes of folders", "loses unsynced file creations, renames and deletions")
    text = re.sub(r"(\(|, )starts again(?=[,)])", r"\1goes down again during its start", text)
    for pattern, replacement in _EVENT_TEXTS:
        text = re.sub(pattern, replacement, text)
    return _ARMING.sub(_arming_text, text)


def _arming_text(match: re.Match[str]) -> str:
    count, node = int(match[2] or match[3] or 1), match[4]
    fault = {None: "get an I/O error at", "crash": "crash after"}.get(match[1], "lose power after")
    operation = "its next file operation" if count == 1 else f"its file operation number {count} from now"
    return f"{node} will {fault} {operation} (such as write, fsync or rename)"


def plain_raft_fields(text: str) -> str:
    """Return *text* with the fields of Raft's messages named by their meaning."""
    for pattern, replacement in _RAFT_FIELDS:
        text = re.sub(pattern, replacement, text)
    return text


def plain_fold(trace: Trace, steps: range) -> str:
    """Return one line for *steps*: `steps 7 to 9: 2 messages delivered (of type ping, pong), 1 timer event`."""
    messages, counts, kinds = messages_of(trace), Counter[str](), dict[str, None]()
    for step in trace.steps[steps.start - 1 : steps.stop - 1]:
        if step.kind is StepKind.DELIVER and (message := messages.get(step.message or 0)):
            counts["message"] += 1
            kinds[kind_of(message.text) or "data"] = None
        else:
            counts["client call" if "client_call" in step.marks else f"{step.name.partition(' ')[0]} event"] += 1
    texts = {name: f"{count} {name}{'' if count == 1 else 's'}" for name, count in counts.items()}
    if kinds:
        texts["message"] += f" delivered (of type {', '.join(kinds)})"
    if any(step.name.startswith(SEED_PREFIX) for step in trace.steps[steps.start - 1 : steps.stop - 1]):
        texts["random event"] = "nodes are seeded"
    if "elapse event" in texts:
        texts["elapse event"] = "time passes"
    return one_line(f"steps {steps[0]} to {steps[-1]}: {', '.join(texts.values())}")
