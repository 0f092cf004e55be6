"""Names the step and the source lines that a report shows for a violation, and the lines at which handlers wait.

`TraceStep.source` repeats a step, so these functions need the system that made the trace. Call them once before a trace
is pickled, and the copy gives the same answers. A trace from a file has no source lines. Other languages have
only the lines at which they wait.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Final

from checker.model.source_lines import PythonLine, StepSource
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.traces.trace import SCRIPT, StepKind, Trace, TraceStep, Violation

MOST_LINES: Final = 3
_HANDLER_LINES: Final = 4
_MOST_REPEATED_STEPS: Final = 8  # in a search for earlier changes; each can cost a replay of its node
_LOG: Final = "log|entries"
_ROLE: Final = "role|state|status"
# The usual names of the variables that a rule or a property is about. None stands for the line that sends a message.
_VARIABLES: Final = {
    "current_term": f"vote|{_LOG}|commit",
    "one_vote": "vote(?!s)",
    "one_vote_per_term": "vote(?!s)",
    "election_restriction": "vote(?!s)",
    "majority_of_votes": _ROLE,
    "election_safety": _ROLE,
    "leader_completeness": _ROLE,
    "consistency_check": _LOG,
    "truncation": _LOG,
    "log_matching": _LOG,
    "leader_append_only": _LOG,
    "follower_commit": "commit",
    "leader_commit": "commit",
    "applying": "appl",
    "persistence": None,
}
_STORES: Final = re.compile(r"\b(?:write(?:lines|_text|_bytes)?|dump|f(?:data)?sync)\(|\bprint\(.*\bfile=(?!sys)")
_ASSIGNMENT: Final = re.compile(r"(\w+(?:, \w+)*)(?:: [^=]+)? = ")  # to local variables
_IDLE: Final = re.compile(r"\b(?:sleep|serve_forever|run_forever|accept|wait_for_termination)\(")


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


def blamed_lines(trace: Trace, violation: Violation | None = None) -> list[PythonLine]:
    """Return the user's lines that made the wrong change in the `blamed_step`. An exception names its own line."""
    violation = violation or trace.violation
    number = blamed_step(trace, violation)
    if not number:
        return []
    step = trace.steps[number - 1]
    if step.departure is not None and step.departure.differences:
        return lines_of_step(step, step.departure.differences[0].name)
    if violation is None or violation.property == NO_HANDLER_ERROR:
        return []
    if number != violation.step:
        values = [line for line in _results(step) if line.text.startswith("return ")]
        return [*values[-2:], *lines_of_step(step, with_sends=True)]
    details = " ".join(getattr(violation.reason, "details", ()))
    return lines_of_step(step, violation.property, f"{violation.reason} {details}")


def source_excerpts(trace: Trace) -> dict[int, list[PythonLine]]:
    """Return the source lines of a report by their steps, in the order of the run.

    Beside the `blamed_lines`, these are the earlier changes that the violation is about, or the last messages of a
    hang's loop. Each line follows the `if` that has let it run and the assignments to its local variables, since a bug
    is often there.
    """
    blamed, violation = blamed_step(trace), trace.violation
    steps = {blamed: blamed_lines(trace)}
    if violation is not None and not trace.departures:
        if violation.property == NO_HANDLER_ERROR:
            steps |= _lines_before_exception(trace, violation)
        elif is_hang(trace, violation):
            steps |= _lines_of_hang(trace)
        elif blamed != violation.step:
            steps |= islice(_earlier_changes(trace, blamed, steps[blamed]), 2)
        elif violation.property == "one_vote_per_term":
            steps |= _lines_of_first_vote(trace, blamed)
        else:
            steps[blamed] = _with_resumed_wait(trace, blamed, steps[blamed])
            steps |= _lines_of_other_node(trace, violation)
    for number in _steps_with_lost_data(trace, steps):
        steps[number] = [*_storing_lines(trace.steps[number - 1].source()), *steps.get(number, ())]
    excerpts: dict[tuple[str, ...], tuple[int, list[PythonLine]]] = {}
    for number, lines in steps.items():
        if parts := {str(part): part for line in lines for part in _with_inputs(trace.steps[number - 1], line)}:
            excerpts.setdefault(tuple(parts), (number, [*parts.values()]))
    return dict(sorted(excerpts.values()))


def _with_inputs(step: TraceStep, line: PythonLine) -> list[PythonLine]:
    """Return *line* after its `if`, and after the nearest assignment in *step* to a local variable that it reads."""
    names = {*re.findall(r"(?<![\w.\"'])\w+\b(?![.(=])", line.text)}
    assignments = [
        other
        for other in step.source().executed
        if _precedes(other, line) and (match := _ASSIGNMENT.match(other.text)) and names & {*match[1].split(", ")}
    ]
    return sorted(filter(None, (*assignments[-1:], line.condition(), line)), key=lambda part: part.number)


def _precedes(first: PythonLine, second: PythonLine) -> bool:
    return (first.path, first.function) == (second.path, second.function) and first.number < second.number


def _with_resumed_wait(trace: Trace, number: int, lines: list[PythonLine]) -> list[PythonLine]:
    """Add the wait from which step *number* has resumed to reach the last of *lines*: an earlier check may be stale."""
    if not lines:
        return []
    step = trace.steps[number - 1]
    earlier = [other for other in trace.steps[: number - 1] if other.actor == step.actor and other.after]
    ended = Counter(earlier[-1].source.waits() if earlier else ()) - Counter(step.source.waits())
    waits = [wait for wait in ended if _precedes(wait, lines[-1])][-1:]
    at = next((at for at, line in enumerate(lines) if waits and _precedes(waits[0], line)), 0)
    return [*lines[:at], *waits, *lines[at:]]


def _steps_with_lost_data(trace: Trace, shown: Iterable[int]) -> Iterator[int]:
    """Yield the steps among *shown* that break the rule `persistence`, and the last change before each crash there."""
    for number in [*filter(None, shown)]:
        step = trace.steps[number - 1]
        if step.departure is not None:
            if any(rule.name == "persistence" for rule in step.departure.differences):
                yield number
        elif step.name.startswith(("restart", "power_failure")):
            yield from (earlier for earlier, _ in _changes_before(trace, number)[:1])


def _storing_lines(source: StepSource) -> list[PythonLine]:
    """Return the first lines that write or sync a file, or else the last ones of a function that should have."""
    senders = {line.place for line in source.effects if line.sends}
    stores = [line for line in source.executed if _STORES.search(line.text) and line.place not in senders]
    return stores[:2] or [line for line in source.executed if re.search("save|persist", line.function, re.I)][-2:]


def _lines_before_exception(trace: Trace, violation: Violation) -> dict[int, list[PythonLine]]:
    """Return the last change that another line has made to a variable of the line that raised."""
    places = re.findall(r"\(([^\s(]+\.py):(\d+) in ([\w<>]+)", violation.reason)
    for _, step in _changes_before(trace, violation.step)[:_MOST_REPEATED_STEPS]:
        paths = {Path(line.path).name: line.path for line in step.source().executed}
        if raising := [PythonLine(paths[file], int(line), name) for file, line, name in places if file in paths]:
            return dict(islice(_earlier_changes(trace, violation.step, raising[:1]), 1))
    return {}


def _lines_of_other_node(trace: Trace, violation: Violation) -> dict[int, list[PythonLine]]:
    last = blamed_step(trace)
    named = {*re.findall(r"[\w-]+", violation.reason)}
    for number, step in reversed([*enumerate(trace.steps[:last], 1)]):
        if step.changes and step.actor in named and step.actor != trace.steps[last - 1].actor:
            lines = lines_of_step(step, violation.property, violation.reason)[-1:]
            return {number: [line for line in lines if line.sets or not line.sends]}
    return {}


def _changes_before(trace: Trace, last: int) -> list[tuple[int, TraceStep]]:
    """Return the earlier steps that changed the node of step *last*, the latest first."""
    steps = reversed([*enumerate(trace.steps[:last], 1)][:-1])
    return [(number, step) for number, step in steps if step.changes and step.actor == trace.steps[last - 1].actor]


def _lines_of_first_vote(trace: Trace, second: int) -> dict[int, list[PythonLine]]:
    """Return where the node that votes in step *second* has voted before. A candidate votes for itself."""
    for number, step in _changes_before(trace, second):
        has_voted = any(change.name == "voted_for" and change.after in trace.actors for change in step.changes)
        if has_voted or any(sent.text.startswith("RequestVote ") for sent in step.sent):
            writers = [line for line in step.source().effects if line.sets]
            return {number: [line for line in writers if re.search("vote(?!s)|term", " ".join(line.sets), re.I)][-2:]}
    return {}


def _earlier_changes(trace: Trace, last: int, readers: Sequence[PythonLine]) -> Iterator[tuple[int, list[PythonLine]]]:
    """Yield the steps before *last* in which other lines changed a variable of *readers*, the latest first.

    Each has those lines, and the last line that names such a variable, since that may have failed to change it.
    """
    names, places = {word for line in readers for word in _words(line)}, {line.place for line in readers}
    for number, step in _changes_before(trace, last)[:_MOST_REPEATED_STEPS]:
        source = step.source()
        if writers := [line for line in source.effects if names & {*line.sets} and line.place not in places][-2:]:
            changed = names & {name for line in writers for name in line.sets}
            users = [line for line in source.executed if changed & _words(line) and line.place not in places]
            yield number, [*writers, *users[-1:]]


def _words(line: PythonLine) -> set[str]:
    return {*re.findall(r"\w+", line.text)}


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


def _lines_of_hang(trace: Trace) -> dict[int, list[PythonLine]]:
    if trace.loop is not None:
        return _lines_in_loop(trace)
    if waits := waiting_lines(trace):
        return _lines_of_holder(trace, waits)
    return _lines_of_unanswered_call(trace) or _lines_in_loop(trace)


def _lines_of_holder(trace: Trace, waits: Mapping[PythonLine, list[str]]) -> dict[int, list[PythonLine]]:
    """Return the lines of the last step that has changed a variable for which its node *waits*, such as a lock."""
    for number, step in reversed([*enumerate(trace.steps, 1)]):
        names = {word for line, nodes in waits.items() if step.actor in nodes for word in _words(line)}
        if any(change.name in names for change in step.changes):
            lines = lines_of_step(step, with_sends=True)
            if {line.place for line in lines[-1:]} - {line.place for line in waits}:  # it has not just joined the queue
                return {number: lines}
    return {}


def _lines_in_loop(trace: Trace) -> dict[int, list[PythonLine]]:
    """Return where the last two messages of the stuck nodes are handled, and a change that the last handler reads."""
    stuck = {*(trace.about.get("waiting", "").split() or trace.actors)}
    messages = {sent.number: sent for step in trace.steps for sent in step.sent if {sent.source, sent.target} & stuck}
    steps = [(number, trace.steps[number - 1]) for number in looping_steps(trace)]
    handled = [(number, step) for number, step in steps if step.kind is StepKind.DELIVER and step.message in messages]
    lines = {number: _handler_of(step, messages[step.message or 0].text) for number, step in handled[-2:]}
    last = max(lines, default=0)
    changes = islice(_earlier_changes(trace, last, lines.get(last, [])), 1)
    return {number: [line for line in earlier if line.sets] for number, earlier in changes} | lines


def _lines_of_unanswered_call(trace: Trace) -> dict[int, list[PythonLine]]:
    """Return the lines that handled the first call after which its node sent the client nothing."""
    calls = {sent.number: sent for step in trace.steps if "client_call" in step.marks for sent in step.sent}
    last_reply = {
        (sent.source, sent.target): number for number, step in enumerate(trace.steps, 1) for sent in step.sent
    }
    for number, step in enumerate(trace.steps, 1):
        call = calls.get(step.message or 0)
        if call and step.kind is StepKind.DELIVER and last_reply.get((call.target, call.source), 0) < number:
            return {number: lines_of_step(step, with_sends=True)}
    return {}


def _handler_of(step: TraceStep, message: str) -> list[PythonLine]:
    """Return lines that ran in the function that is named most like the type of *message*, or in the outermost one.

    Lines that set or send something have priority, and then the last ones.
    """
    words, source = re.findall("[A-Z]?[a-z]+", message.partition(" ")[0]), step.source()
    ends = sorted(_results(step), key=lambda line: sum(word.lower() in line.function.lower() for word in words))
    if not ends:
        return []
    lines = [line for line in source.executed if (line.path, line.function) == (ends[-1].path, ends[-1].function)]
    effects = {part.place for line in (*source.effects, ends[-1]) for part in (line.caller, line) if part}
    chosen = sorted(lines, key=lambda line: line.place in effects)[-_HANDLER_LINES:]
    return sorted(chosen, key=lambda line: line.number)


def lines_of_step(step: TraceStep, rule: str = "", reason: str = "", *, with_sends: bool = False) -> list[PythonLine]:
    """Return the few lines of *step* that have most to do with a *rule* or property, which failed for a *reason*."""
    source = step.source()
    writers = _lasting_writes(step, source.effects)
    senders = [part for line in source.effects if line.sends for part in (line.caller, line) if part]
    if rule in _VARIABLES:
        pattern = _VARIABLES[rule]
        chosen = [line for line in writers if pattern and re.search(pattern, " ".join(line.sets), re.I)]
        chosen = chosen or (writers if pattern == _ROLE else senders)
    elif with_sends:
        chosen = [*writers, *senders]
    else:
        words = {*re.findall(r"\w+", reason), *rule.split("_"), rule}
        chosen = [line for line in writers if not words.isdisjoint(line.sets)]
        nouns = {word.lower() for word in words if len(word) > 3}  # such as `applied` in `lastApplied`
        chosen = chosen or [line for line in writers if any(noun in " ".join(line.sets).lower() for noun in nouns)]
    return [*dict.fromkeys(chosen or writers or senders or _results(step)[-1:])][-MOST_LINES:]


def _results(step: TraceStep) -> list[PythonLine]:
    """Return the lines that may have made the result of pure code: of an application, or else of the protocol."""
    lines = [line for line in step.source().returns if not line.function.startswith("__")]
    lines = [line for line in lines if "-packages" not in line.path] or lines
    applying = [line for line in lines if line.function == "apply"]
    if step.departure is None:
        return (applying if step.applied else []) or lines
    return [line for line in lines if line.path not in {own.path for own in applying}]


def _lasting_writes(step: TraceStep, effects: Sequence[PythonLine]) -> list[PythonLine]:
    """Return the lines that set a variable. If the trace shows some of these variables, return only their lines."""
    shown = {word for change in step.changes for word in re.findall(r"\w+", change.field)}
    writers = [line for line in effects if line.sets]
    if step.own is not None:  # the trace has only an adapter's names for the variables
        return writers
    return [line for line in writers if not shown.isdisjoint(line.sets)] or writers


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
