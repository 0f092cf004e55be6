"""Writes the report of a failed scenario, for `raftframe run`, pytest and `go test`.

It says in this order what is wrong, where in the user's code, and which steps led there. Later failures follow in a few
lines. `InstanceResult.failure_texts` has each failure in full.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from attrs import evolve

from checker.model.describing.message_text import kind_of
from checker.model.describing.tracebacks import details_of
from checker.traces.fitting import PRINTED_WIDTH, wrap_line
from checker.traces.hangs import is_fault, stretches
from checker.traces.lines import event_line, messages_of, one_line
from checker.traces.quotes import key_steps
from checker.traces.trace import FAILED_LINE, SentMessage, StepKind, Trace
from scenarios.language.diagnostics import Diagnostic, render
from scenarios.runner.failures import Failure, cause_of

SHORT_RUN: Final = 16  # steps, which all get a line
LAST_STEPS: Final = 5
MOST_MILESTONES: Final = 6  # faults, new roles and requests before the last steps
MOST_REPEATED: Final = 24  # kinds of steps in a wait
MOST_LATER_FAILURES: Final = 3
MOST_ORIGINS: Final = 8
LEAST_REJECTIONS: Final = 3  # equal ones, which show that a node is stuck
_IN_SUITE: Final = re.compile(r"\S+/scenarios/library/portable/(?:\w+/\.\./)?")  # a path into the installation
_LABEL: Final = re.compile(r"( +\|)( +\^+) (.*)")


def report_lines(failures: Sequence[Failure], trace: Trace | None, width: int = PRINTED_WIDTH) -> list[str]:
    """Return the report of *failures*, which are in the order of the run. Without a *trace*, it has no steps."""
    marks = [failure for failure in failures if failure.check == "known-bug"]
    lines = [line for mark in marks for line in diagnostic_lines(mark.diagnostic, width)]
    if distinct := _distinct(failure for failure in failures if failure not in marks):
        first, *later = distinct
        lines += diagnostic_lines(first.brief, width)
        if trace is not None:
            lines += explain(first, trace, width)
            lines += ["", *table, ""] if (table := steps_to(first, trace, width)) else []
        lines += _later_lines(later, width)
    return lines


def print_run(failures: Sequence[Failure], trace: Trace, width: int) -> list[str]:
    """Print the violations and steps of *trace*. Return lines that locate *failures*, without the printed sentences."""
    from checker.views.text import print_replay

    cause, blamed, idle = cause_of(failures), trace, []
    if cause is not None and not cause.is_property and not cause.is_mistake and _is_in(cause, trace):
        blamed = _to_blame(cause, trace)
        if repeated := repeated_steps(cause, trace):
            shown = {*_of_stuck_nodes(repeated, cause, trace), *key_steps(blamed), *trace.departures}
            shown.update(violation.step for violation in trace.violations)
            shown.update(number for number, step in enumerate(trace.steps, 1) if step.printed)
            others = (number for number in range(1, cause.step) if number not in shown)
            idle = stretches(number for number in others if not _is_milestone(trace, number))
    print_replay(trace, blamed, idle)
    return report_lines([_without_reason(failure, trace) for failure in failures], None, width)


def _without_reason(failure: Failure, trace: Trace) -> Failure:
    if failure.is_mistake or failure.violation not in trace.violations:
        return failure
    notes = tuple(note for note in failure.brief.notes if note not in details_of(failure.violation.reason))
    return evolve(failure, diagnostic=evolve(failure.brief, label="", notes=notes), details=None)


def diagnostic_lines(diagnostic: Diagnostic, width: int) -> list[str]:
    """Return *diagnostic* within *width*. A long label moves below its carets, and the source line stays whole."""
    lines: list[str] = []
    for line in _IN_SUITE.sub("portable/", render(diagnostic)).splitlines():
        if len(line) > width and (match := _LABEL.fullmatch(line)):
            bar, carets, label = match.groups()
            lines += [bar + carets, *wrap_line(f"{bar[:-1]}= {label}", width)]
        else:
            is_mostly_path = line.startswith("/") and len(line.partition(" ")[2]) < width // 2
            lines += [line] if is_mostly_path or re.match(r" *\d* \| ", line) else wrap_line(line, width)
    return lines


def _distinct(failures: Iterable[Failure]) -> list[Failure]:
    """Leave out a line such as `expect election_safety`, if that violation is reported already."""
    first: dict[object, Failure] = {}
    for number, failure in enumerate(failures):
        first.setdefault((failure.check, failure.step, failure.signature) if failure.is_property else number, failure)
    return [*first.values()]


def _later_lines(failures: Sequence[Failure], width: int) -> Iterator[str]:
    """Yield the first few of *failures*, and each mistake of the scenario. Name the others."""
    others = []
    for number, failure in enumerate(failures):
        if number < MOST_LATER_FAILURES or failure.is_mistake:
            brief = failure.brief
            span = brief.chain[-1].span if brief.chain and not failure.is_mistake else brief.span
            message = ": ".join(filter(None, (brief.message, brief.label)))
            yield from diagnostic_lines(Diagnostic(brief.severity, message, span, notes=brief.notes), width)
        else:
            others.append(failure.check)
    if others:
        yield from wrap_line(f"also failed: {', '.join(dict.fromkeys(others))} (run with -v to see all)", width)


def explain(failure: Failure, trace: Trace, width: int | None = None) -> list[str]:
    """Return the step that has caused *failure* and its source lines, or what a stuck cluster waits for."""
    from checker.views.text import cause_lines  # slow to import, and most scenarios pass

    return [] if failure.is_mistake or not _is_in(failure, trace) else cause_lines(_to_blame(failure, trace), width)


def steps_to(failure: Failure, trace: Trace, width: int) -> list[str]:
    """Return the table of the steps up to *failure*. In a long run, routine steps are folded."""
    from checker.views.text import is_about_application, step_lines

    if not failure.step or not _is_in(failure, trace):
        return []
    blamed, trace = _to_blame(failure, trace), _up_to(failure, trace)
    repeated, last = repeated_steps(failure, trace), len(trace.steps)
    if repeated:
        shown = {*_of_stuck_nodes(repeated, failure, trace)}
    elif failure.is_searched:
        shown = {*range(failure.began_at + 1, last + 1)}
    elif is_about_application(trace):
        shown = {last}
    else:
        first = 0 if last <= SHORT_RUN else min(last - LAST_STEPS, last if trace.loop is None else trace.loop)
        shown = {*range(first + 1, last + 1), *_statements(trace)[-SHORT_RUN:]}
    earlier = enumerate(trace.steps[: min(shown, default=last + 1) - 1], 1)
    # A fault that recurs, such as a refused connection, must not crowd out the crash behind it.
    milestones = {
        at if step.changes else (step.name, step.actor): at for at, step in earlier if _is_milestone(trace, at)
    }
    shown.update(sorted(milestones.values())[-MOST_MILESTONES:], key_steps(blamed), _first_arrivals(failure, trace))
    if not failure.is_property:  # no step violates a line such as `expect`
        trace = evolve(trace, violation=None)
    if not repeated:
        return step_lines(trace, shown, width)
    remark = f"steps like {repeated[0]} to {repeated[-1]} repeated until line {failure.line} failed"
    return step_lines(trace, shown, width, [remark])


def _statements(trace: Trace) -> list[int]:
    """Return the steps that deliver a request to a real server, or its reply. Handshakes are left out."""
    numbers = {sent.number for sent in messages_of(trace).values() if sent.is_statement}
    return [at for at, step in enumerate(trace.steps, 1) if step.kind is StepKind.DELIVER and step.message in numbers]


def _first_arrivals(failure: Failure, trace: Trace) -> list[int]:
    """Return the first delivery of each kind of message that has left the field of a failed `expect` as it was."""
    messages, first = messages_of(trace), dict[tuple[str, str], int]()
    for number, step in enumerate(trace.steps if failure.check == "expect" else (), 1):
        sent = messages.get(step.message or 0) if step.kind is StepKind.DELIVER else None
        if number > failure.changed_at and sent and sent.target in failure.nodes and not sent.is_connection_event:
            first.setdefault((sent.target, kind_of(sent.text)), number)
    return [*first.values()][:MOST_MILESTONES]


def repeated_steps(failure: Failure, trace: Trace) -> list[int]:
    """Return the last step of each kind that kept recurring while the cluster was stuck before *failure*."""
    if trace.loop is not None or (start := _stuck_since(failure, trace)) is None:
        return []
    messages = messages_of(trace)
    waited = [*enumerate(trace.steps[: failure.step], 1)][start:]
    kinds = {number: re.sub(r"\b\d+", "", event_line(step, messages)) for number, step in waited}
    counts, latest = Counter(kinds.values()), {kind: number for number, kind in kinds.items()}
    middle = (start + failure.step) // 2
    return sorted(number for kind, number in latest.items() if counts[kind] > 1 and number > middle)[-MOST_REPEATED:]


def _stuck_since(failure: Failure, trace: Trace) -> int | None:
    """Return the step after which the line of *failure* waited in vain, or after which its node only rejected."""
    if failure.has_waited:
        return failure.began_at
    if failure.check != "expect" or trace.departures:
        return None
    steps = trace.steps[: failure.step]
    for node in filter(trace.actors.__contains__, failure.nodes):
        start = max((number for number, step in enumerate(steps, 1) if step.actor == node and step.changes), default=0)
        sent = [one for step in steps[start:] if step.actor == node for one in step.sent]
        if (
            sent
            and sent[-1].number in failure.rejections
            and sum(one.text == sent[-1].text for one in sent) >= LEAST_REJECTIONS
        ):
            return start
    return None


def repeated_rejections(failure: Failure, trace: Trace) -> list[SentMessage]:
    """Return the rejections among the `repeated_steps`. They mark a node that retries in vain."""
    messages, steps = messages_of(trace), (trace.steps[number - 1] for number in repeated_steps(failure, trace))
    handled = (messages[step.message] for step in steps if step.kind is StepKind.DELIVER and step.message in messages)
    return [message for message in handled if message.number in failure.rejections]


def loop_lines(failure: Failure, trace: Trace) -> list[str]:
    """Return the events that a stuck cluster repeats, for a report that has no table of steps."""
    numbers: Sequence[int] = repeated_steps(failure, trace)
    if trace.loop is not None and failure.step == len(trace.steps):
        numbers = range(trace.loop + 1, failure.step + 1)
    messages, steps = (
        messages_of(trace),
        [trace.steps[number - 1] for number in _of_stuck_nodes(numbers, failure, trace)],
    )
    events = [f"  {event_line(step, messages)}" for step in steps if step.kind is not StepKind.DROP]
    if len(events) > LAST_STEPS + 1:
        events[:-LAST_STEPS] = [f"  {len(events) - LAST_STEPS} other events, and"]
    return ["This repeats:", *map(one_line, events)] if events else []


def find_origins(failures: Iterable[Failure], cause: Failure, trace: Trace) -> tuple[str, ...]:
    """Return a text such as `lock.py:56 sets owner` for each line with an effect in the step of *cause*.

    This also finds the source lines for the reports of *failures* and for the page, which the steps then keep. The
    caller makes the user's modules available.
    """
    from checker.views.listings import sourced_steps

    for failure in (cause, *[failure for failure in failures if failure.check != "known-bug"][:1]):
        explain(failure, trace)
    sourced_steps(with_blame(cause, trace))
    if not cause.is_property or not 0 < cause.step <= len(trace.steps):
        return ()
    effects = trace.steps[cause.step - 1].source().effects
    texts = [f"{line.place} sets {', '.join(line.sets)}" for line in effects if line.sets]
    for line in effects:
        if line.sends:
            texts.append(f"{line.place} sends a message{f', called by {line.caller.place}' if line.caller else ''}")
    return tuple(texts[:MOST_ORIGINS])


def with_blame(cause: Failure | None, trace: Trace) -> Trace:
    """Return *trace* with the step or the loop that its page blames for *cause*."""
    if cause is None or cause.is_property or cause.is_mistake or not _is_in(cause, trace):
        return trace
    if trace.loop is not None:
        return trace
    blamed, line = _to_blame(cause, trace), f"line {cause.line}: {cause.diagnostic.message}"
    return evolve(trace, blamed=evolve(blamed, about={**blamed.about, FAILED_LINE: line}))


def _is_in(failure: Failure, trace: Trace) -> bool:
    """Check whether *trace* has the steps of *failure*. It has those of only one search."""
    return trace.violation == failure.violation if failure.is_searched else failure.step <= len(trace.steps)


def _up_to(failure: Failure, trace: Trace) -> Trace:
    if failure.is_searched or failure.step == len(trace.steps):
        return evolve(trace, violation=failure.violation, others=())
    return evolve(trace, steps=trace.steps[: failure.step], violation=failure.violation, others=(), loop=None, about={})


def _to_blame(failure: Failure, trace: Trace) -> Trace:
    """Return the run as `checker.traces.quotes` expects it: a wait is a loop, and a check fails at the wrong change."""
    trace = _up_to(failure, trace)
    if failure.is_property or trace.loop is not None:
        return trace
    named = _named_nodes(failure, trace)
    if _stuck_since(failure, trace) is not None:
        loop = min(repeated_steps(failure, trace), default=failure.step + 1) - 1
        return evolve(trace, loop=loop, about={"waiting": " ".join(named)})
    if trace.departures:
        return trace
    return evolve(trace, violation=evolve(failure.violation, step=failure.changed_at))


def _named_nodes(failure: Failure, trace: Trace) -> list[str]:
    """Return the nodes that keep rejecting a message, or else those that the line of *failure* is about."""
    names = [message.source for message in repeated_rejections(failure, trace)] or failure.nodes
    return [actor for actor in trace.actors if actor in names]


def _of_stuck_nodes(numbers: Sequence[int], failure: Failure, trace: Trace) -> Sequence[int]:
    """Leave out idle messages between other nodes, if *failure* names a node that takes part in these steps."""
    named, messages = {*_named_nodes(failure, trace)}, messages_of(trace)
    steps = {number: trace.steps[number - 1] for number in numbers}
    handled = {number: messages[step.message] for number, step in steps.items() if step.message in messages}
    others = {number for number, message in handled.items() if named.isdisjoint((message.source, message.target))}
    if len(others) == len(handled):
        return numbers
    return [number for number in numbers if number not in others or steps[number].changes]


def _is_milestone(trace: Trace, number: int) -> bool:
    step = trace.steps[number - 1]
    is_request = step.kind is StepKind.LOCAL and step.name.startswith("client")
    return is_request or "became_leader" in step.marks or (is_fault(step) and step.kind is not StepKind.DROP)
