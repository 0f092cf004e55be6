"""Names the step and the source lines that a report shows for a violation, and the lines at which handlers wait.

Two rules find the suspects. Both rest on what the run did, and neither looks for words in the user's code.

1. The last write of the wrong value. That is a write which a restart has undone, or the write in the blamed step.
2. The last step that a fault has disturbed: it handles a message again, its thread is preempted or dies, or its file
   operation fails. A shrunk run needs each of its faults, so the code that met one is likely to mishandle it.

Each suspect is quoted with the lines that led to it, which include the guards that were not taken. Without a suspect,
a report quotes nothing. `python -m benchmarks.corpus` counts how often the faulty line is among the quoted ones. A new
rule must raise that count, and must not add reports that quote only unrelated lines.

Comparing the lines of the failing run with those of nearly equal passing runs (spectrum-based fault localisation) does
not help here. The faulty line of a protocol also runs in the passing runs; only the order of the steps differs.

`TraceStep.source` repeats a step, so these functions need the system that made the trace. Call them once before a trace
is pickled, and the copy gives the same answers. A trace from a file has no source lines. Other languages have
only the lines at which they wait.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import chain, zip_longest
from typing import Final, NamedTuple

from checker.model.describing.source_lines import SURVIVED_ERROR, PythonLine
from checker.model.preemption import HELD, preempts_thread
from checker.model.write_faults import CRASHED_IN_WRITE, FAULT_MARKS, WRITE_FAILED
from checker.traces.trace import SCRIPT, FieldChange, StepKind, Trace, TraceStep, Violation

MOST_LINES: Final = 5  # A reader checks so many suspects before she turns to the steps.
SHORT_RUN: Final = 40  # steps; reports and pages repeat each step of such a run, to name its lines
_COMPARED_STEPS: Final = 20  # Each is repeated, which can cost a replay of its node. Fewer would not show the routine.
_IDLE: Final = re.compile(r"\b(?:sleep|serve_forever|run_forever|accept|wait_for_termination)\(")


class Excerpt(NamedTuple):
    """Source lines that ran in one step. The `heading` says why a report shows them, and `suspect` is the main one."""

    step: int
    heading: str
    suspect: PythonLine
    lines: Sequence[PythonLine]


def blamed_step(trace: Trace, violation: Violation | None = None) -> int:
    """Return the number of the step to look at first, or 0 if there is none.

    That is the first step that breaks a rule, or else the one that violates the property. If a client has only received
    a wrong result there, it is the step that sent the result. In a hang, no step violates the property.
    """
    violation = violation or trace.violation
    last = len(trace.steps) if violation is None else violation.step
    if first := next((number for number in trace.departures if number <= last), 0):
        return first
    if violation is None or not last or is_hang(trace, violation):
        return 0
    step = trace.steps[last - 1]
    if step.kind is StepKind.DELIVER and {"client_ok", "client_failed"} & {*step.marks}:
        senders = {sent.number: number for number, earlier in enumerate(trace.steps, 1) for sent in earlier.sent}
        return senders.get(step.message or 0, last)
    return last


def is_hang(trace: Trace, violation: Violation) -> bool:
    """Check whether *violation* is about something that never happens."""
    return violation.property == "recovers" or (trace.loop is not None and violation.step == len(trace.steps))


def source_excerpts(trace: Trace) -> dict[int, Sequence[PythonLine]]:
    """Return the lines of the `explained_excerpts` by their steps."""
    return {excerpt.step: excerpt.lines for excerpt in explained_excerpts(trace)}


def explained_excerpts(trace: Trace) -> list[Excerpt]:
    """Return the source lines of a report, with one excerpt for each step, in the order of the run."""
    blamed, violation = blamed_step(trace), trace.violation
    last = len(trace.steps) if violation and is_hang(trace, violation) else blamed
    found = []
    if blamed not in trace.departures:  # A broken rule of Raft is better evidence than any fault before it.
        found = _undone_write(trace, last) or _disturbed_steps(trace, last, is_stuck=not blamed)
    excerpts = {one.step: one for one in found}
    for one in _wrong_write(trace, blamed):
        excerpts.setdefault(one.step, one)
    # The suspects take turns, so that a long handler does not crowd out the others.
    turns = zip_longest(*([(one.step, line) for line in one.lines] for one in excerpts.values()))
    distinct: dict[str, tuple[int, PythonLine]] = {}
    for number, line in filter(None, chain(*turns)):
        distinct.setdefault(line.place, (number, line))
    shown = [*distinct.values()][:MOST_LINES]
    return [
        excerpts[number]._replace(lines=sorted(lines, key=lambda line: (line.path, line.number)))
        for number in sorted(excerpts)
        if (lines := [line for step, line in shown if step == number])
    ]


def _excerpt(
    trace: Trace, number: int, action: str, suspect: PythonLine | None, most_lines: int = MOST_LINES
) -> list[Excerpt]:
    """Return an excerpt with *suspect* and the lines of its step that led to it, the nearest first, or else none.

    This is a short backward slice. A line follows from the write of a variable that it names, from the `return` of a
    function that it calls, and from the line that ran before it in its function. That line counts even if it shares no
    variable: it may be a guard that was not taken, or stand where a save or a lock is missing.
    """
    if suspect is None:
        return []
    step, lines = trace.steps[number - 1], [suspect]
    source = step.source()
    places = [line.place for line in source.executed]
    for line in lines:  # The list grows, so this is a breadth-first search.
        names = _names_in(line)
        at = places.index(line.place) if line.place in places else None  # A held line has not run yet.
        inputs = (
            line.callers()[:1],  # A line that sends or waits is often in a helper.
            [other for other in source.effects if names & {*other.sets} and other.place in places[:at]],
            [other for other in source.returns if other.function in names and other.text.startswith("return ")],
            [other for other in source.executed[:at] if _precedes(other, line)],
        )
        for *_, other in filter(None, inputs):
            if len(lines) < most_lines and all(other.place != known.place for known in lines):
                lines.append(other)
    return [Excerpt(number, f"In step {number}, {step.actor} {action}", suspect, lines)]


def _wrong_write(trace: Trace, blamed: int) -> list[Excerpt]:
    """Return the suspect of the step *blamed*, if it has one. A wrong result is written by the line that sends it."""
    if not blamed:
        return []
    if blamed in trace.departures:
        return _excerpt(trace, blamed, "broke the rule. Suspect lines", _main_effect(trace, blamed))
    if trace.violation and trace.violation.step == blamed:
        return _excerpt(trace, blamed, "made the check fail. Suspect lines", _main_effect(trace, blamed))
    step = trace.steps[blamed - 1]
    calls = {sent.number for other in trace.steps if "client_call" in other.marks for sent in other.sent}
    if step.message not in {*calls, None}:  # The node passes on the answer of another one, and has not made it.
        return []
    sender = next((line for line in reversed(step.source().effects) if line.sends), None)
    return _excerpt(trace, blamed, "sent the result that fails the check", sender or _main_effect(trace, blamed))


def _main_effect(trace: Trace, number: int) -> PythonLine | None:
    """Return the write that sets the step *number* apart. Without a write, return such a send, or such a `return`.

    The last write of a step is often routine, such as a reset of a timer. The line that the fewest of the recent steps
    have run is not.
    """
    step = trace.steps[number - 1]
    source = step.source()
    lines = _writes(step, _changed_names(step.changes)) if step.own is None else []  # An adapter renames variables.
    lines = lines or [line for line in source.effects if line.sets] or [*(source.effects or source.returns)]
    recent = trace.steps[:number][-_COMPARED_STEPS:] if lines[1:] else ()
    counts = Counter(line.place for other in recent for line in other.source().executed)
    return min(reversed(lines), key=lambda line: counts[line.place], default=None)


def _undone_write(trace: Trace, last: int) -> list[Excerpt]:
    """Return the last write that a restart up to step *last* has undone, and the line that has set the variable again.

    A Raft loses its role and its commit index in each restart. The rule `persistence` finds the losses that matter.
    """
    for number in range(0 if trace.logs else last, 0, -1):
        restart = trace.steps[number - 1]
        if not (restart.name.startswith(("restart", "power_failure")) or CRASHED_IN_WRITE in restart.marks):
            continue
        # A variable that no longer exists has held a request in progress, and was never meant to last.
        lost = _changed_names(one for one in restart.changes if one.after != "absent" or one.field != one.name)
        for earlier, step in reversed([*enumerate(trace.steps[: number - 1], 1)]):
            if step.actor == restart.actor and (names := lost & _changed_names(step.changes)):
                for write in _writes(step, names)[-1:]:
                    name = min(names & {*write.sets})
                    found = _excerpt(trace, earlier, f"set `{name}`, which its restart in step {number} changed", write)
                    for reset in _writes(restart, {name}):
                        found += _excerpt(trace, number, f"restarted and set `{name}`", reset, most_lines=1)
                    return found
    return []


def _disturbed_steps(trace: Trace, last: int, *, is_stuck: bool) -> list[Excerpt]:
    """Return the suspect of the last step up to *last* that a fault has disturbed, if there is one.

    If the run *is_stuck*, a retry counts like a duplicate, since its handler fails to end the hang. Either the request
    or its answer may be mishandled, so the last two steps count.
    """
    messages = {sent.number: (sent.source, sent.target, sent.text) for step in trace.steps for sent in step.sent}
    repeated = {messages.get(step.message or 0) for step in trace.steps if step.kind is StepKind.DUPLICATE}
    if is_stuck:
        stuck = {*(trace.about.get("waiting", "").split() or trace.actors)}
        repeated = {message for message in messages.values() if stuck & {*message[:2]}}
    handled = [messages.get(step.message or 0, 0) if step.kind is StepKind.DELIVER else 0 for step in trace.steps]
    found: list[list[Excerpt]] = []
    for number in range(last, 0, -1):
        step, message = trace.steps[number - 1], handled[number - 1]
        if {*FAULT_MARKS} & {*step.marks}:
            fault = "got an I/O error from" if WRITE_FAILED in step.marks else "crashed right after"
            suspect = step.source().disk_fault
            action = f"{fault} a file operation at {suspect and suspect.place}"
        elif errors := [mark for mark in step.marks if mark.startswith(SURVIVED_ERROR)]:
            suspect = next((line for line in step.source().executed if errors[0].endswith(line.place)), None)
            action = f"went on after {errors[0]}"
        elif preempts_thread(step.name):
            # Other threads wait too. The choice in the step's name has the place of the held one.
            places = re.findall(r"\S+:\d+", step.name.partition(HELD)[2])
            suspect = next((line for line in step.source().waits if line.place in places), None)
            action = f"had a thread preempted at {suspect and suspect.place}"
        elif message in repeated and message in handled[: number - 1]:
            suspect, action = _main_effect(trace, number), "handled a message again"
        else:
            continue
        found.append(_excerpt(trace, number, action, suspect))
        if len(found) > is_stuck:
            break
    return [*chain(*found)]


def _precedes(first: PythonLine, second: PythonLine) -> bool:
    return (first.path, first.function) == (second.path, second.function) and first.number < second.number


def _writes(step: TraceStep, names: set[str]) -> list[PythonLine]:
    return [line for line in step.source().effects if names & {*line.sets}]


def _changed_names(changes: Iterable[FieldChange]) -> set[str]:
    return {name for change in changes for name in re.findall(r"\w+", change.field)}


def _names_in(line: PythonLine) -> set[str]:
    return {*re.findall(r"\w+", line.text.partition("  #")[0])}


def line_of_change(step: TraceStep, change: FieldChange) -> PythonLine | None:
    """Return the line of *step* that made *change*, if that is certain.

    The tracer knows only the last writer of a whole variable, and not which line changed one of several items.
    """
    variable = _variable_of(change)
    is_alone = sum(_variable_of(other) == variable for other in step.changes) == 1
    return next(iter(_writes(step, {variable})), None) if is_alone else None


def _variable_of(change: FieldChange) -> str:
    return re.sub(r"\[.*\]", "", change.field).rpartition(".")[2]


def looping_steps(trace: Trace) -> range:
    """Return the numbers of the steps in the loop of a hang.

    A service's trace has no proven loop. There, these are the last steps that repeat earlier ones and change nothing.
    """
    end = len(trace.steps) + 1
    if trace.loop is not None:
        return range(trace.loop + 1, end)
    if SCRIPT in trace.about:  # it ends with the final reads, or is cut short
        return range(end, end)
    if trace.logs or trace.faults_end is None or trace.violation is None or not is_hang(trace, trace.violation):
        return range(end, end)
    texts = {sent.number: (sent.source, sent.text) for step in trace.steps for sent in step.sent}
    start = max([trace.faults_end, *(number for number, step in enumerate(trace.steps, 1) if step.changes)])
    steps = trace.steps[start:]
    events = [(step.actor, step.name, texts.get(step.message or 0)) for step in steps]
    at = len(steps) - 1
    while at > 0 and events[at] in events[:at] and events[at] not in events[at + 1 :]:
        at -= 1
    return range(start + at + 2, end)


def waiting_lines(trace: Trace) -> dict[PythonLine, list[str]]:
    """Return the lines at which tasks and threads wait at the end of *trace*, each with its nodes.

    A task that only sleeps or accepts connections is left out.
    """
    latest = {step.actor: step for step in trace.steps if step.actor is not None and step.after}
    nodes: dict[PythonLine, list[str]] = {}
    for actor in trace.actors:
        if actor in latest:
            for line in dict.fromkeys(latest[actor].source.waits()):
                if not _IDLE.search(line.text):
                    nodes.setdefault(line, []).append(actor)
    return nodes
