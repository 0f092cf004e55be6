"""Writes messages and events as lines, in the notation of the scenario language: `deliver RequestVote s1 -> s3 term=1`.

Pictures show these lines, and schedules consist of them.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from attrs import evolve

from checker.model.describing.description import shorten
from checker.model.describing.message_text import kind_of
from checker.model.environment import is_environment
from checker.model.support.grouping import grouped
from checker.traces.trace import MARKS, NOTHING, Departure, SentMessage, StepKind, Trace, TraceStep

_VALUE: Final = re.compile(r"[\[{].*[\]}]|\S+")  # a sentence is never shortened, only the values in it
_LONGEST_VALUE: Final = 90  # characters
_LONGEST_SHOWN_LOOP: Final = 12  # steps


def messages_of(trace: Trace) -> dict[int, SentMessage]:
    """Return all messages of *trace* by their numbers."""
    messages = {sent.number: sent for sent in (*trace.in_flight, *(sent for step in trace.steps for sent in step.sent))}
    folded = _of_handshakes(messages.values())
    return messages | {sent.number: evolve(sent, is_connection_event=True) for sent in folded}


def _of_handshakes(messages: Iterable[SentMessage]) -> Iterator[SentMessage]:
    """Yield the first and last statements, with their replies, of each transaction that has only a handshake."""
    for own in grouped((sent.connection, sent) for sent in messages if sent.is_statement).values():
        for at in range(len(own)):
            if [sent.edge for sent in own[at : at + 4]] == ["begin", "begin", "end", "end"]:
                yield from own[at : at + 4]


def message_line(message: SentMessage) -> str:
    """Return a message in the notation of the scenario language: `RequestVote s1 -> s3 term=1`."""
    kind = kind_of(message.text)
    rest = message.text[len(kind) :].strip()
    route = f"{message.source} -> {message.target}"
    if route in rest:
        return message.text
    return " ".join(part for part in (kind, route, rest) if part)


def event_line(step: TraceStep, messages: Mapping[int, SentMessage]) -> str:
    """Return the event of *step* in the notation of the scenario language."""
    if step.message is not None and step.kind in (StepKind.DELIVER, StepKind.DROP, StepKind.DUPLICATE):
        message = messages.get(step.message)
        choice = step.name.removeprefix(step.kind.value) if step.name.startswith(f"{step.kind.value} (") else ""
        return f"{step.kind.value} {message_line(message) if message else f'message {step.message}'}{choice}"
    if step.actor is None or step.actor in step.name.split():
        return step.name
    name, bracket, choice = step.name.partition(" (")
    return f"{name}{' at' if ' ' in name else ''} {step.actor}{bracket}{choice}"


def first_departure(trace: Trace, *, quotes_rule: bool = False, names_rule: bool = True) -> tuple[str, ...]:
    """Return lines about the first step of *trace* that breaks a rule, or differs from a reference system.

    Return none if there is no such step, or if a violation says the same.

    The lines do not call that step the cause. No run without it was tried, and the violation may come from another bug.
    """
    number, departure = next(iter(trace.departures.items()), (0, None))
    if departure is None:
        return ()
    start, name = f"In step {number},", departure.reference
    if name.lower() == "figure 2" and departure.differences:  # its differences are sentences about rules
        rule = departure.differences[0]
        if any(violation.property == rule.name for violation in trace.violations_at(number)):
            return ()  # the violation states the rule already
        if quotes_rule:
            texts = (
                f"{start} a rule of Raft is broken",
                f"  here: {rule.name}: {rule.here}",
                f"  rule: {rule.reference}",
            )
            return tuple(map(one_line, texts))
        text = rule.here.replace("(§", "(Raft §") + (f" [broken rule: {rule.name}]" if names_rule else "")
        return (one_line(f"{start} {text}"),)
    (here, there), actor = contrast(departure), trace.steps[number - 1].actor
    lines = f"{start} {actor} differs from {name}", f"  {'here:':{len(name) + 1}} {here}", f"  {name}: {there}"
    return tuple(map(one_line, lines))


def loop_text(trace: Trace) -> tuple[str, ...]:
    """Return the line that ends a run which never ends, or none for any other run."""
    if trace.loop is None:
        return ()
    first, last = trace.loop + 1, len(trace.steps)
    if first > last:
        return ("nothing changes any more",)
    return (f"step {last} repeats forever" if first == last else f"steps {first} to {last} repeat forever",)


def folded_steps(trace: Trace) -> range:
    """Return the numbers of the steps that a view shows as one line: the recovery phase, up to a short loop."""
    if trace.faults_end is None:
        return range(0)
    last = len(trace.steps)
    shown = last - trace.loop if trace.loop is not None and last - trace.loop <= _LONGEST_SHOWN_LOOP else 0
    steps = range(trace.faults_end + 1, last - max(1, shown) + 1)
    return steps if len(steps) > 1 else range(0)


def fold_text(trace: Trace, steps: range, title: str = "recovery phase") -> str:
    """Return one line for *steps*: `TITLE, steps 7 to 9: 2 messages delivered (of type ping), 1 timer event`."""
    messages, counts, kinds = messages_of(trace), Counter[str](), dict[str, None]()
    for step in trace.steps[steps.start - 1 : steps.stop - 1]:
        if step.kind is StepKind.DELIVER and (message := messages.get(step.message or 0)):
            counts["message"] += 1
            kinds[kind_of(message.text) or "data"] = None
        elif not is_environment(step.name):  # Each node gets one of these whenever time passes.
            counts["client call" if "client_call" in step.marks else f"{step.name.partition(' ')[0]} event"] += 1
    texts = {name: f"{count} {name}{'' if count == 1 else 's'}" for name, count in counts.items()}
    if kinds:
        texts["message"] += f" delivered (of type {', '.join(kinds)})"
    contents = ", ".join(texts.values()) or "only clocks or random seeds change"
    return one_line(f"{title and f'{title}, '}steps {steps.start} to {steps.stop - 1}: {contents}")


def contrast(departure: Departure) -> tuple[str, str]:
    """Return the most important difference and the marks: here, and by the reference. `commit 2 (committed)`."""
    here = _most_important({one.name: one.here for one in departure.differences})
    return here, _most_important({one.name: one.reference for one in departure.differences})


def _most_important(texts: dict[str, str]) -> str:
    marks = texts.pop(MARKS, NOTHING)
    first = " ".join(next(iter(texts.items()), ()))
    first = _VALUE.sub(lambda value: shorten(value[0], _LONGEST_VALUE), first)
    return first if marks == NOTHING else f"{first} ({marks})".strip()


def one_line(text: str) -> str:
    """Return *text* with control characters replaced by blanks.

    It comes from the program under test, and may contain any.
    """
    return "".join(char if char.isprintable() else " " for char in text)
