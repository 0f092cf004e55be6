"""Explains a run that makes no progress: who waits where, after which faults, and which steps repeat.

All of it is derived from the trace, so it serves recovery checks, temporal properties and a scenario's `eventually`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import groupby, takewhile
from typing import Final, TypeAlias

from attrs import evolve

from checker.model.describing.message_text import kind_of
from checker.model.describing.source_lines import SURVIVED_ERROR, PythonLine
from checker.model.faults.socket_faults import GAVE_UP, SOCKET_FAULTS
from checker.model.support.grouping import grouped
from checker.traces.lines import event_line, message_line, messages_of, one_line
from checker.traces.quotes import STARTS, is_hang, key_steps
from checker.traces.trace import SCRIPT, SentMessage, StepKind, Trace, TraceStep

MOST_FAULTS: Final = 4
_MOST_NAMED: Final = 3  # lost messages, and waits at each end of a long list
_LONGEST_WHOLE_LOOP: Final = 12  # steps
_MOST_DISTINCT: Final = 8  # steps before the loop, or in a long one
_MOST_UNFINISHED: Final = 60  # steps; about half of a database client's are folded as routine
_FAULT_KINDS: Final = (*STARTS, StepKind.DROP, StepKind.DUPLICATE, StepKind.NETWORK)
_FAULT_NAME: Final = re.compile(
    r"(?:crash|power_failure|fail write|fail file read|fail_call|refuse connect|time_jump|wipe|flip (?:log )?byte"
    r"|sigterm|short_read)\b"
)
_DEADLINE_NAME: Final = re.compile(r"deadline\b")
_TIMER_NAME: Final = re.compile(r"(?:heartbeat|timeout|timer|tick|elapse|expire|loop_turn)\b")
_IDLE: Final = re.compile(r"\b(?:asyncio\.run|sleep|serve_forever|run_forever|accept|wait_for_termination)\(")
EventText: TypeAlias = Callable[[TraceStep, Mapping[int, SentMessage]], str]


def is_fault(step: TraceStep) -> bool:
    """Check whether *step* is a fault of a node or of the network."""
    return (
        step.kind in _FAULT_KINDS
        or bool(step.lost)
        or GAVE_UP in step.marks
        or any(step.name == kind.name for kind in SOCKET_FAULTS)
        or _FAULT_NAME.match(step.name) is not None
    )


def looping_steps(trace: Trace) -> range:
    """Return the numbers of the steps in the loop of a hang.

    A service's trace has no proven loop. There, these are the last steps that repeat earlier ones and change nothing.
    """
    end = len(trace.steps) + 1
    if trace.loop is not None:
        return range(trace.loop + 1, end)
    is_stuck = trace.violation is not None and is_hang(trace, trace.violation)
    # The run of a script ends with the final reads, or is cut short.
    if SCRIPT in trace.about or trace.logs or trace.faults_end is None or not is_stuck:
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

    A task that only sleeps or accepts connections is left out, and so is a node that is down.
    """
    latest = {step.actor: step for step in trace.steps if step.actor is not None and step.after}
    return grouped(
        (line, actor)
        for actor in trace.actors
        if actor in latest and latest[actor].kind is not StepKind.CRASH
        if latest[actor].after.get(actor, {}).get("role") != "down"
        for line in dict.fromkeys(latest[actor].source.waits())
        if not _IDLE.search(line.text)
    )


def _dead_threads(trace: Trace) -> Iterator[str]:
    """Yield a line for each node whose present process has lost a thread or task to an exception."""
    for actor in trace.actors:
        steps = [step for step in trace.steps if step.actor == actor and step.after]
        own = takewhile(lambda step: step.kind not in STARTS and "restarted" not in step.marks, reversed(steps))
        errors = [mark for step in own for mark in step.marks if mark.startswith(SURVIVED_ERROR)]
        errors += steps[-1].source().dead_tasks if steps else ()
        if errors:
            yield f"At {actor}, {errors[0]}, and has not run since"


def hang_lines(trace: Trace, event_text: EventText = event_line) -> list[str]:
    """Return a line for each place at which handlers wait, and lines with the latest faults and lost messages."""
    waits, stuck = waiting_lines(trace), {*trace.about.get("waiting", "").split()}
    every = {node for nodes in waits.values() for node in nodes}
    lines = [
        f"{', '.join(nodes)} {'wait' if nodes[1:] else 'waits'} at {line}{_callers_of(line)}"
        for line, nodes in waits.items()
        if not (stuck and stuck < every == {*nodes})  # The healthy nodes wait there too, so that explains nothing.
    ]
    if len(lines) > 2 * _MOST_NAMED:
        lines[_MOST_NAMED:-_MOST_NAMED] = [f"tasks or threads wait at {len(lines) - 2 * _MOST_NAMED} more lines"]
    lines += _dead_threads(trace)
    if faults := _faults(trace, event_text):
        earlier = [f"{len(faults) - MOST_FAULTS} earlier"] if len(faults) > MOST_FAULTS else []
        lines.append(f"Faults: {'; '.join([*earlier, *faults[-MOST_FAULTS:]])}")
    if SCRIPT not in trace.about and (lost := _undelivered(trace)):  # there, each loss is a step
        lines.append(f"Messages that the network lost: {lost}")
    return [*map(one_line, lines)]


def _callers_of(line: PythonLine) -> str:
    callers = ", from ".join(f"{caller.place} in {caller.function}" for caller in line.callers())
    return f"  (called from {callers})" if callers else ""


def _lost_messages(trace: Trace) -> list[tuple[int, SentMessage]]:
    """Return the messages that were lost when the faults ended, each with the step that sent it.

    A trace delivers the oldest of equal messages, so a lost one seems to arrive in place of its retransmission.
    """
    end, lost = trace.faults_end or 0, []
    ended = {message: number for number, step in enumerate(trace.steps, 1) for message in (step.message, *step.lost)}
    sends = [(number, sent) for number, step in enumerate(trace.steps, 1) for sent in step.sent]
    missing = Counter(message_line(sent) for _, sent in sends if sent.number not in ended)
    if all(sent.number in ended for number, sent in sends if number <= end):
        return []  # the missing ones may still be in flight
    for number, sent in sends:
        if number <= end < ended.get(sent.number, end + 1) and missing[message_line(sent)]:
            missing[message_line(sent)] -= 1
            lost.append((number, sent))
    return lost


def with_losses(trace: Trace) -> Trace:
    """Return *trace* in which each lost message is lost by the step that sent it, so that views mark it.

    The network has no step for these losses. A message whose retransmission arrives stays unmarked, since it does not
    matter, and since the trace delivers it in place of the later one.
    """
    ended = {number for step in trace.steps for number in (step.message, *step.lost)}
    steps = [*trace.steps]
    for number, sent in () if SCRIPT in trace.about else _lost_messages(trace):
        if sent.number not in ended:
            steps[number - 1] = evolve(steps[number - 1], lost=(*steps[number - 1].lost, sent.number))
    return evolve(trace, steps=tuple(steps))


def named_losses(trace: Trace) -> dict[SentMessage, int]:
    """Return the last messages that were lost when the faults ended, preferably of stuck nodes, with their senders."""
    lost, stuck = _lost_messages(trace), {*trace.about.get("waiting", "").split()}
    named = [(number, sent) for number, sent in lost if {sent.source, sent.target} & stuck] or lost
    return {sent: number for number, sent in named[-_MOST_NAMED:]}


def _undelivered(trace: Trace) -> str:
    """Name the `named_losses`, and count the others."""
    lost = _lost_messages(trace)
    texts = [
        f"{kind_of(sent.text) or sent.text} {sent.source} -> {sent.target} (sent in step {number})"
        for sent, number in named_losses(trace).items()
    ]
    return "; ".join([*texts, f"and {len(lost) - len(texts)} more"] if len(lost) > len(texts) else texts)


def _faults(trace: Trace, event_text: EventText) -> list[str]:
    """Return the faults of *trace*. Those that differ only in a choice, or in the fields of a message, count as one."""
    messages = {number: evolve(sent, text=kind_of(sent.text)) for number, sent in messages_of(trace).items()}
    steps = dict[str, list[str]]()
    is_partitioned = False  # the drops of a scenario's partition would crowd out the partition itself
    for number, step in enumerate(trace.steps, 1):
        if step.kind is StepKind.NETWORK and step.name.startswith(("isolate", "partition", "cut", "heal")):
            is_partitioned = not step.name.startswith("heal")
        # A call that times out may have taken effect, like one that fails. After the faults, it is only a symptom.
        has_timed_out = _DEADLINE_NAME.match(step.name) is not None and number <= (trace.faults_end or 0)
        if (has_timed_out or is_fault(step)) and not (is_partitioned and step.kind is StepKind.DROP):
            text = event_text(evolve(step, name=step.name.partition(" (")[0]), messages)
            if GAVE_UP in step.marks:  # its event only says that the node resumes
                text = f"{step.actor} gives up on a peer"
            elif step.kind is StepKind.DELIVER and step.lost[0] in messages:
                text = f"lose {message_line(messages[step.lost[0]])}"
            steps.setdefault(text, []).append(str(number))
    return [
        f"{text} ({f'{len(numbers)} times from step' if numbers[1:] else 'step'} {numbers[0]})"
        for text, numbers in steps.items()
    ]


def idle_ranges(trace: Trace) -> list[range]:
    """Return the stretches of steps that a report of a hang shows as one line each.

    A step of the recovery phase is idle if it is routine, or if a similar one has a line already. So each kind of fault
    and of operator event has a line, and so has each kind of step in the loop.
    """
    if trace.faults_end is None:
        return []
    last, messages = len(trace.steps), messages_of(trace)
    loop = looping_steps(trace)
    notable = [number for number in range(trace.faults_end + 1, loop.start) if _is_notable(trace, number)]
    shown = {*_distinct(trace, notable, messages), *list(trace.departures)[:1], *key_steps(trace), last}
    shown.update(_unfinished_work(trace))
    shown.update(loop if len(loop) <= _LONGEST_WHOLE_LOOP else _distinct(trace, loop, messages))
    return stretches(number for number in range(trace.faults_end + 1, last) if number not in shown)


def _unfinished_work(trace: Trace) -> range:
    """Return the steps in which a service ends the calls that were under way when its faults ended, if they are few.

    Shrinking removes each delivery that the recovery check makes too, so these steps may have the cause.
    """
    start = (trace.faults_end or 0) + 1
    later = enumerate(trace.steps[start - 1 :], start)
    end = next((at for at, step in later if "client_call" in step.marks or step.name.startswith("timer")), start)
    return range(start, start if trace.logs or end - start > _MOST_UNFINISHED else end)


def stretches(numbers: Iterable[int]) -> list[range]:
    """Return the ranges of two or more consecutive *numbers*, which ascend."""
    groups = ([number for _, number in group] for _, group in groupby(enumerate(numbers), lambda at: at[1] - at[0]))
    return [range(group[0], group[-1] + 1) for group in groups if len(group) > 1]


def _is_notable(trace: Trace, number: int) -> bool:
    step = trace.steps[number - 1]
    if is_fault(step) or (step.kind is StepKind.LOCAL and not _TIMER_NAME.match(step.name)):
        return True
    if trace.logs:  # the line of a fold shows the logs after it
        return any(change.name == "role" for change in step.changes)
    return bool(step.after or step.outputs)


def _distinct(trace: Trace, numbers: Iterable[int], messages: Mapping[int, SentMessage]) -> Iterable[int]:
    """Return the first of those steps that differ only in numbers. If these are many, return one of each kind."""
    first: dict[tuple[str, ...], int] = {}
    for number in numbers:
        step = trace.steps[number - 1]
        event = re.sub(r"\b\d+", "", event_line(step, messages))
        first.setdefault((event, *sorted({change.name for change in step.changes})), number)
    if len(first) <= _MOST_DISTINCT:
        return first.values()
    return {_kind(trace.steps[number - 1], messages): number for number in first.values()}.values()


def _kind(step: TraceStep, messages: Mapping[int, SentMessage]) -> tuple[object, ...]:
    text = messages[step.message or 0].text if step.message in messages else ""
    return step.name.partition(" ")[0], kind_of(text), "reject" in text.split(), is_fault(step)
