"""Rewords the texts of a trace for a reader who knows neither the scenario language nor the insides of asyncio.

The trace itself keeps its texts, since files store them and scenarios match them.
"""

from __future__ import annotations

import re
from collections import Counter
from typing import Final

from checker.model.message_text import kind_of
from checker.model.write_faults import CRASHED_IN_WRITE, WRITE_FAILED
from checker.traces.hangs import messages_of
from checker.traces.lines import one_line
from checker.traces.trace import FieldChange, StepKind, Trace

# A long value has lost its middle, so these also match the remains of a `repr`.
_PRIMITIVE: Final = re.compile(r"(?:<asyncio\.locks\.|(?<=…))[\w. ]*\[((?:un)?(?:set|locked)\b[^]]*)\]>")
_CUT_NAME: Final = re.compile(r"<(?:asyncio[\w. ]*|[\w.]*(?=…[\w.]* object \[))…")
_TIMER: Final = re.compile(r"<TimerHandle (cancelled )?when=[\d.]+")
_ARMING: Final = re.compile(r"\b(?:(crash|power_failure) after write (\d+)|fail write(?: (\d+))?) at ([^\s;]+)")
_OUTCOME: Final = re.compile(r"(=> |^reply \S+ -> \S+ |(?:no node \(|; )[^\s:]+: )(unknown|failed) (?!\(request|id=)")
MARKS: Final = {CRASHED_IN_WRITE: "went down at that disk write, and restarted", WRITE_FAILED: "a disk write failed"}


def plain_change(change: FieldChange) -> str:
    """Return *change* with short texts for asyncio's locks, events and timers."""
    before, after = _plain_value(change.before), _plain_value(change.after)
    if before == after and _TIMER.search(change.after):
        return one_line(f"{change.field}: {after} rescheduled")
    return one_line(f"{change.field}: {before} -> {after}")


def _plain_value(text: str) -> str:
    text = re.sub(r" _(get|put)ters\[(\d+)\]", r" (\2 waiting in \1)", text)
    return _TIMER.sub(r"<\1timer", _PRIMITIVE.sub(_primitive_text, _CUT_NAME.sub("…", text)))


def _primitive_text(match: re.Match[str]) -> str:
    state = re.sub(r"^set", "Event set", match[1]).replace("unset", "Event not set")
    return re.sub(r"waiters:(\d+)", r"\1 waiting", f"<{state}>")


def plain_outcomes(text: str) -> str:
    """Return *text* with the outcome of each call set apart from the service's reason."""
    return _OUTCOME.sub(lambda match: f"{match[1]}{match[2].replace('unknown', 'outcome unknown')}, reason: ", text)


def plain_events(text: str) -> str:
    """Return *text* with its disk faults and the passing of time spelled out."""
    text = text.replace("loses changes of folders", "loses unsynced file creations, renames and deletions")
    text = re.sub(r"(\(|, )starts again(?=[,)])", r"\1goes down again during its start", text)
    text = re.sub(r"^elapse (\S+)$", r"clock tick at \1", text)
    return _ARMING.sub(_arming_text, re.sub(r"^elapse (\d+)ms", r"\1 ms pass", text))


def _arming_text(match: re.Match[str]) -> str:
    count, node = int(match[2] or match[3] or 1), match[4]
    if match[1] is None:
        return (
            f"{node}'s next disk write will fail" if count == 1 else f"{node}'s disk write {count} from now will fail"
        )
    writes = "its next disk write" if count == 1 else f"{count} more disk writes"
    return f"{node} will {'crash' if match[1] == 'crash' else 'lose power'} after {writes}"


def plain_fold(trace: Trace, steps: range) -> str:
    """Return one line for *steps*: `steps 7 to 9: 2 messages delivered (ping, pong), 1 timer event`."""
    messages, counts, kinds = messages_of(trace), Counter[str](), dict[str, None]()
    for step in trace.steps[steps.start - 1 : steps.stop - 1]:
        if step.kind is StepKind.DELIVER and (message := messages.get(step.message or 0)):
            counts["message"] += 1
            kinds[kind_of(message.text) or "data"] = None
        else:
            counts["client call" if "client_call" in step.marks else f"{step.name.partition(' ')[0]} event"] += 1
    texts = {name: f"{count} {name}{'' if count == 1 else 's'}" for name, count in counts.items()}
    if kinds:
        texts["message"] += f" delivered ({', '.join(kinds)})"
    if "elapse event" in texts:
        texts["elapse event"] = "time passes"
    return one_line(f"steps {steps[0]} to {steps[-1]}: {', '.join(texts.values())}")
