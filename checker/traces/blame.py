"""Names the step and the source lines that a report shows for a violation, and the lines at which handlers wait.

`TraceStep.source` repeats a step, so these functions need the system that made the trace. Call them once before a trace
is pickled, and the copy gives the same answers. A trace from a file has no source lines. Other languages have
only the lines at which they wait.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby, islice, takewhile
from pathlib import Path
from typing import Final

from attrs import evolve, frozen

from checker.model.describing.message_text import kind_of
from checker.model.describing.source_lines import SURVIVED_ERROR, PythonLine, StepSource
from checker.model.describing.tracebacks import condition_of, raising_place
from checker.model.preemption import HELD
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.write_faults import CRASHED_IN_WRITE, FAULT_MARKS, WRITE_FAILED
from checker.traces.trace import SCRIPT, FieldChange, SentMessage, StepKind, Trace, TraceStep, Violation

MOST_LINES: Final = 3
SHORT_RUN: Final = 40  # steps; reports and pages repeat each step of such a run, to name its lines
_HANDLER_LINES: Final = 4
_MOST_REPEATED_STEPS: Final = 8  # in a search for earlier changes; each can cost a replay of its node
_MOST_SUSPECTS: Final = 2  # of each kind: lost fields, earlier replies, and the conditions of one step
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
_CHANGES_FILE: Final = re.compile(
    r"""\bopen\((?:.*[ ,=])?["'][wax][bt+]*["']|\bos\.(?:replace|remove)\(|\.(?:rename|unlink|touch|truncate|mkdir)\("""
)
_ASSIGNMENT: Final = re.compile(r"(\w+(?:, \w+)*)(?:: [^=]+)? = ")  # to local variables
_PREEMPTION: Final = re.compile(rf"{HELD}at (\S+:\d+)")
_IDLE: Final = re.compile(r"\b(?:sleep|serve_forever|run_forever|accept|wait_for_termination)\(")
_DISPATCH: Final = re.compile(r"""(?:el)?if (?:\S+ == ["']\w+["']|isinstance\([\w, .]+\)):|(?:await )?getattr\(""")


@frozen
class Excerpt:
    """Source lines that ran in one step. The `heading` says why a report shows them."""

    step: int
    heading: str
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
        return _lines_of_reply(step)
    return lines_of_step(step, violation.property, condition_of(violation.reason))


def _lines_of_reply(step: TraceStep) -> list[PythonLine]:
    """Return the last line of *step* that sends, after the lines that made its value."""
    effects, results = step.source().effects, _results(step)
    sender = next((line for line in reversed(effects) if line.sends), None)
    if sender is None:
        values = [line for line in results if line.text.startswith("return ")]
        return [*values[-2:], *lines_of_step(step, with_sends=True)]
    before = [*takewhile(lambda line: line.function != sender.function, results)]
    lines = [line for line in before[-1:] if line.text.startswith("return ")]
    lines += [line for line in (sender.caller, sender) if line and not _DISPATCH.match(line.text)]
    names = {word for line in lines for part in _with_inputs(step, line) for word in _words(part)}
    return [*dict.fromkeys([*(line for line in effects if names & {*line.sets}), *lines])][-_HANDLER_LINES:]


def source_excerpts(trace: Trace) -> dict[int, list[PythonLine]]:
    """Return the lines of the `explained_excerpts` by their steps."""
    steps: dict[int, list[PythonLine]] = {}
    for excerpt in explained_excerpts(trace):
        steps.setdefault(excerpt.step, []).extend(excerpt.lines)
    return steps


def explained_excerpts(trace: Trace) -> list[Excerpt]:
    """Return the source lines of a report, in the order of the run.

    Each line follows the `if` that has let it run and the assignments to its local variables, since a bug is often
    there. An excerpt without a new line is left out.
    """
    excerpts, shown = [], set[str]()
    for excerpt in (*_disk_faults(trace), *_survived_errors(trace), *_preemptions(trace), *_suspects(trace)):
        step = trace.steps[excerpt.step - 1]
        parts = {str(part): part for line in excerpt.lines for part in _with_inputs(step, line)}
        if parts.keys() - shown:
            excerpts.append(evolve(excerpt, lines=[*parts.values()]))
            shown.update(parts)
    return sorted(excerpts, key=lambda excerpt: excerpt.step)


def _survived_errors(trace: Trace) -> list[Excerpt]:
    """Return the lines of the first distinct exceptions that ended a thread or task, but not its process."""
    first: dict[str, int] = {}
    for number, step in enumerate(trace.steps, 1):
        for mark in step.marks:
            if mark.startswith(SURVIVED_ERROR):
                first.setdefault(mark, number)
    found = []
    for mark, number in islice(first.items(), _MOST_SUSPECTS):
        error, _, place = mark.partition(" at ")
        lines = [line for line in trace.steps[number - 1].source().executed if line.place == place]
        found += _explain(trace, f"went on after {error}", {number: lines[-1:]})
    return found


def _preemptions(trace: Trace) -> list[Excerpt]:
    """Return the lines at which threads were last preempted."""
    places: dict[int, str] = {}
    for number, step in enumerate([] if trace.logs else trace.steps, 1):
        if match := _PREEMPTION.search(step.name):
            places[number] = match[1]
    found = []
    for number, place in [*places.items()][-_MOST_SUSPECTS:]:
        source = trace.steps[number - 1].source()
        lines = [line for line in (*source.executed, *source.waits) if line.place == place]
        found += _explain(trace, "had a thread preempted here", {number: lines[:1]})
    return found


def _suspects(trace: Trace) -> list[Excerpt]:
    """Return the `blamed_lines`, and the earlier lines that the violation may come from."""
    blamed, violation, lines = blamed_step(trace), trace.violation, blamed_lines(trace)
    if violation is None or trace.departures:
        action = "broke the rule here" if blamed in trace.departures else "made the check fail here"
        found = _explain(trace, action, {blamed: lines})
    elif violation.property == NO_HANDLER_ERROR:
        action = "last changed a variable of the line that raises"
        found = _explain(trace, action, {blamed: [], **_lines_before_exception(trace, violation)})
    elif is_hang(trace, violation):
        return _suspects_of_hang(trace)
    elif blamed != violation.step:
        return _suspects_of_result(trace, blamed, lines)
    elif violation.property == "one_vote_per_term":
        found = _explain(trace, "voted again", {blamed: lines})
        found += _explain(trace, "cast its first vote", _lines_of_first_vote(trace, blamed))
    else:
        found = _explain(trace, "made the check fail here", {blamed: _with_resumed_wait(trace, blamed, lines)})
        found += _explain(trace, f"sent the message that step {blamed} handles", _lines_of_sender(trace, blamed))
        return [*_with_storing_lines(trace, found), *_losses(trace, blamed - 1)]
    return [*_with_storing_lines(trace, found)]


def _disk_faults(trace: Trace) -> Iterator[Excerpt]:
    """Yield the file operations at which the last disk faults came, each after its callers."""
    steps = [(number, step) for number, step in enumerate(trace.steps, 1) if {*FAULT_MARKS} & {*step.marks}]
    for number, step in steps[-_MOST_SUSPECTS:]:
        if line := step.source().disk_fault:
            fault = "got an I/O error at" if WRITE_FAILED in step.marks else "crashed right after"
            yield from _explain(trace, f"{fault} this file operation", {number: [*line.callers()[:1], line]})


def _explain(trace: Trace, action: str, steps: Mapping[int, Sequence[PythonLine]]) -> list[Excerpt]:
    return [
        Excerpt(number, f"In step {number}, {trace.steps[number - 1].actor} {action}", lines)
        for number, lines in steps.items()
        if number
    ]


def _suspects_of_result(trace: Trace, blamed: int, lines: list[PythonLine]) -> list[Excerpt]:
    """Explain a wrong result. Its own call is often innocent: a shrunk run needs its restarts and its other calls."""
    found = _explain(trace, "sent the result that fails the check", {blamed: lines})
    if losses := _losses(trace, blamed):
        return [*losses, *found]
    changes = dict(islice(_earlier_changes(trace, blamed, [line for line in lines if not line.sets] or lines[:-1]), 1))
    found += _explain(trace, f"set {_variables_of(changes)}, which the reply in step {blamed} uses", changes)
    senders = {sent.number: number for number, step in enumerate(trace.steps[: blamed - 1], 1) for sent in step.sent}
    ends = [step for step in trace.steps if step.message in senders and {"client_ok", "client_failed"} & {*step.marks}]
    for end in ends[-_MOST_SUSPECTS:]:
        number = senders[end.message or 0]
        conditions = _conditions(trace.steps[number - 1])[-_MOST_SUSPECTS:]
        found += _explain(trace, f"answered an earlier call of {end.actor}, after these checks", {number: conditions})
    return found


def _conditions(step: TraceStep) -> list[PythonLine]:
    """Return the conditions that *step* tested before its last send. Prefer those that do not just pick a handler."""
    source = step.source()
    last_send = [line.place for line in source.effects if line.sends][-1:]
    lines = takewhile(lambda line: line.place not in last_send, source.executed)
    conditions = [line for line in lines if _is_condition(line)]
    return [line for line in conditions if not _DISPATCH.match(line.text)] or conditions


def _is_restart(step: TraceStep) -> bool:
    return step.name.startswith(("restart", "power_failure")) or CRASHED_IN_WRITE in step.marks


def _losses(trace: Trace, last: int) -> list[Excerpt]:
    """Return the lines that set a field which a restart up to step *last* has lost, and the lines that reset it."""
    found = []
    for (restart, number), group in groupby(islice(_lost_changes(trace, last), _MOST_SUSPECTS), lambda lost: lost[:2]):
        step, changes = trace.steps[restart - 1], [change for _, _, change in group]
        if not (lines := [line for change in changes for line in _writers_of(trace.steps[number - 1], change)]):
            continue
        fields = " and ".join(f"`{change.field}`" for change in changes)
        fault = "power failure" if step.name.startswith("power_failure") else "restart"
        heading = f"The {fault} in step {restart} changed {step.actor}'s {fields}, which step {number} set at"
        found.append(Excerpt(number, heading, sorted(lines, key=lambda line: (line.path, line.number))))
        resets = [line for change in changes for line in _writers_of(step, change)]
        found += _explain(trace, f"restarted and initialised {fields}", {restart: resets})
    return found


def _lost_changes(trace: Trace, last: int) -> Iterator[tuple[int, int, FieldChange]]:
    """Yield each restart, the latest first, with a step whose change it has undone.

    A variable that has partly survived comes first, since it is meant to be durable.
    """
    for restart in range(last, 0, -1):
        step = trace.steps[restart - 1]
        if not _is_restart(step) or trace.logs:  # Raft has the rule `persistence`
            continue
        earlier = [*takewhile(lambda pair: not _is_restart(pair[1]), _changes_before(trace, restart))]
        for lost in sorted(step.changes, key=lambda change: change.field == change.name or change.after == "absent"):
            setters = (number for number, other in earlier if any(_overlaps(lost, made) for made in other.changes))
            if number := next(setters, 0):
                yield restart, number, lost


def _overlaps(first: FieldChange, second: FieldChange) -> bool:
    outer, inner = sorted((first.field, second.field), key=len)
    return inner == outer or inner.startswith((f"{outer}.", f"{outer}["))


def _writers_of(step: TraceStep, change: FieldChange) -> list[PythonLine]:
    """Return the last line of *step* that set the field of *change*. The tracer knows only whole variables."""
    names = {*re.findall(r"\w+", change.field)}
    return (_item_writers(step, change) or [line for line in step.source().effects if names & {*line.sets}])[-1:]


def _item_writers(step: TraceStep, change: FieldChange) -> list[PythonLine]:
    key = (re.findall(r"\w+", change.field) or [""])[-1]
    item = re.compile(rf"""\[["']{key}["']\](?: \S?= |\.(?:append|add|extend|update|pop|remove)\()""")
    return [line for line in step.source().executed if item.search(line.text)]


def line_of_change(step: TraceStep, change: FieldChange) -> PythonLine | None:
    """Return the line of *step* that made *change*, if that is certain.

    The tracer knows the last writer of each variable. Of several changed items, only those with literal keys have one.
    """
    variable = _variable_of(change)
    if sum(_variable_of(other) == variable for other in step.changes) > 1:
        writers = _item_writers(step, change)
        return writers[0] if len(writers) == 1 else None
    writers = [line for line in step.source().effects if variable in line.sets] or _changing_calls(step, variable)
    return writers[0] if len(writers) == 1 else None


def _changing_calls(step: TraceStep, variable: str) -> list[PythonLine]:
    """Return the lines of *step* that change the lock or event in *variable*. The tracer cannot look into those."""
    call = re.compile(rf"\b{re.escape(variable)}\.(?:set|clear|acquire|release)\(")
    return [line for line in step.source().executed if call.search(line.text)]


def _variable_of(change: FieldChange) -> str:
    return re.sub(r"\[.*\]", "", change.field).rpartition(".")[2]


def _with_inputs(step: TraceStep, line: PythonLine) -> list[PythonLine]:
    """Return *line* after its `if`, each after the nearest assignment in *step* to a local variable that it reads."""
    condition = None if _is_condition(line) else line.condition()
    parts = [part for reader in (condition, line) if reader for part in (*_assignments_for(step, reader)[-1:], reader)]
    return sorted(dict.fromkeys(parts), key=lambda part: part.number)


def _assignments_for(step: TraceStep, line: PythonLine) -> list[PythonLine]:
    names = {*re.findall(r"(?<![\w.\"'])\w+\b(?![.(=])", line.text)}
    return [
        other
        for other in step.source().executed
        if _precedes(other, line) and (match := _ASSIGNMENT.match(other.text)) and names & {*match[1].split(", ")}
    ]


def _is_condition(line: PythonLine) -> bool:
    return line.text.startswith(("if ", "elif "))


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


def _with_storing_lines(trace: Trace, excerpts: Iterable[Excerpt]) -> Iterator[Excerpt]:
    """Add the writes to files in a step that breaks the rule `persistence`, and in the last change before a crash."""
    for excerpt in excerpts:
        step = trace.steps[excerpt.step - 1]
        if step.departure is not None and any(rule.name == "persistence" for rule in step.departure.differences):
            yield evolve(excerpt, lines=[*_storing_lines(step.source()), *excerpt.lines])
            continue
        yield excerpt
        if step.departure is None and _is_restart(step):
            for number, earlier in _changes_before(trace, excerpt.step)[:1]:
                code = "code that saves data" if _file_writes(earlier.source()) else "these lines"
                action = f"last ran {code}, before its restart in step {excerpt.step}"
                yield from _explain(trace, action, {number: _storing_lines(earlier.source())})


def _storing_lines(source: StepSource) -> list[PythonLine]:
    """Return the first lines that write or sync a file, or else the last ones of a function that should have."""
    named = [line for line in source.executed if re.search("save|persist", line.function, re.I)]
    return _file_writes(source)[:2] or named[-2:]


def _file_writes(source: StepSource) -> list[PythonLine]:
    """Return the lines that write or sync a file, or else those that create, rename or remove one."""
    senders = {line.place for line in source.effects if line.sends}
    stores = [line for line in source.executed if _STORES.search(line.text) and line.place not in senders]
    return stores or [line for line in source.executed if _CHANGES_FILE.search(line.text)]


def _lines_before_exception(trace: Trace, violation: Violation) -> dict[int, list[PythonLine]]:
    """Return the last change that another line has made to a variable of the line that raised."""
    places = [*filter(None, [raising_place(violation.reason)])]
    for _, step in _changes_before(trace, violation.step)[:_MOST_REPEATED_STEPS]:
        paths = {Path(line.path).name: line.path for line in step.source().executed}
        if raising := [PythonLine(paths[file], line, name) for file, line, name in places if file in paths]:
            return dict(islice(_earlier_changes(trace, violation.step, raising[:1]), 1))
    return {}


def _lines_of_sender(trace: Trace, last: int) -> dict[int, list[PythonLine]]:
    """Return the line that sent the message of step *last*, if its step has only one such line."""
    for number, step in enumerate([] if trace.logs else trace.steps[:last], 1):
        if any(sent.number == trace.steps[last - 1].message for sent in step.sent):
            lines = [line for line in step.source().effects if line.sends]
            return {number: lines} if len(lines) == 1 else {}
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
            used = [evolve(line, sets=tuple(name for name in line.sets if name in names)) for line in writers]
            yield number, [*used, *users[-1:]]


def _variables_of(steps: Mapping[int, Sequence[PythonLine]]) -> str:
    names = dict.fromkeys(name for lines in steps.values() for line in lines for name in line.sets)
    return " and ".join(f"`{name}`" for name in names)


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


def _suspects_of_hang(trace: Trace) -> list[Excerpt]:
    if trace.loop is not None:
        return _suspects_in_loop(trace)
    losses = _losses(trace, len(trace.steps))
    found = [*(losses or _lost_answer(trace)), *_ignored_message(trace)]
    if waits := waiting_lines(trace):
        return found + ([] if losses or _survived_errors(trace) else _holder(trace, waits))
    calls = _lines_of_unanswered_call(trace)
    if found:  # a node that has passed the call on is then no suspect
        calls = {number: lines for number, lines in calls.items() if not trace.steps[number - 1].sent}
    return found + (_explain(trace, "received a call that it has not answered", calls) or _suspects_in_loop(trace))


def _deliveries(trace: Trace) -> list[tuple[int, TraceStep, SentMessage]]:
    """Return the steps in which a node receives a message from another node, the latest first."""
    clients = {step.actor for step in trace.steps if "client_call" in step.marks}
    sends = (sent for step in trace.steps for sent in step.sent)
    messages = {sent.number: sent for sent in sends if clients.isdisjoint((sent.source, sent.target))}
    return [
        (number, step, messages[step.message or 0])
        for number, step in reversed([*enumerate(trace.steps, 1)])
        if step.kind is StepKind.DELIVER and step.message in messages
    ]


def _ignored_message(trace: Trace) -> list[Excerpt]:
    """Return the branch at which a node last ignored a message of the recovery phase.

    It is right to ignore a late one from before that phase, or its answer. A Raft ignores most responses to heartbeats.
    """
    recent: set[int] = set()
    for step in [] if trace.logs else trace.steps[trace.faults_end :]:
        if step.message is None or step.message in recent:
            recent.update(sent.number for sent in step.sent)
    for number, step, message in _deliveries(trace):
        if message.number in recent and not (step.changes or step.sent or step.outputs):
            action = f"received {_name_of(message)} from {message.source}, and did nothing after this check"
            return _explain(trace, action, {number: _conditions(step)[-1:]}) if _conditions(step) else []
    return []


def _lost_answer(trace: Trace) -> list[Excerpt]:
    """Return the first conditions on the way to the last lost answer. They decide whether a retry gets one too."""
    deliveries = _deliveries(trace)
    arrived = {(sent.source, sent.target, sent.text) for _, _, sent in deliveries}
    for number, step, message in deliveries:
        for answer in step.sent:
            is_lost = number <= (trace.faults_end or 0) and (answer.source, answer.target, answer.text) not in arrived
            if is_lost and answer.target == message.source and (lines := _conditions(step)[:_MOST_SUSPECTS]):
                action = f"answered {_name_of(message)}, but the network lost the answer. The handler checks"
                return _explain(trace, action, {number: lines})
    return []


def _name_of(message: SentMessage) -> str:
    return f"`{kind}`" if (kind := kind_of(message.text)) else "a message"


def _holder(trace: Trace, waits: Mapping[PythonLine, list[str]]) -> list[Excerpt]:
    """Return the lines of the last step that has changed a variable for which its node *waits*, such as a lock."""
    for number, step in reversed([*enumerate(trace.steps, 1)]):
        names = {word for line, nodes in waits.items() if step.actor in nodes for word in _words(line)}
        if awaited := [change.name for change in step.changes if change.name in names]:
            places = {wait.place for wait in waits}
            if calls := [line for line in _changing_calls(step, awaited[0]) if line.place not in places]:
                return _explain(trace, f"changed `{awaited[0]}`, on which it blocks later", {number: calls[-1:]})
            paths = {wait.path for wait in waits}
            lines = [line for line in lines_of_step(step, with_sends=True) if line.sets or line.path in paths]
            ends = [*lines[-1:], *step.source().executed[-1:]]
            queues = {line.place for line in waits if any(change.name in _words(line) for change in step.changes)}
            if lines and queues.isdisjoint(line.place for line in ends):  # it has not just joined the queue
                return _explain(
                    trace, f"changed `{awaited[0]}`, on which it blocks later. That step ran", {number: lines}
                )
    return []


def _suspects_in_loop(trace: Trace) -> list[Excerpt]:
    """Return where the last two messages of the stuck nodes are handled, and a change that the last handler reads."""
    stuck = {*(trace.about.get("waiting", "").split() or trace.actors)}
    messages = {sent.number: sent for step in trace.steps for sent in step.sent if {sent.source, sent.target} & stuck}
    steps = [(number, trace.steps[number - 1]) for number in looping_steps(trace)]
    handled = [(number, step) for number, step in steps if step.kind is StepKind.DELIVER and step.message in messages]
    lines = {number: _handler_of(step, messages[step.message or 0].text) for number, step in handled[-2:]}
    last = max(lines, default=0)
    changes = islice(_earlier_changes(trace, last, lines.get(last, [])), 1)
    writers = {number: [line for line in earlier if line.sets] for number, earlier in changes if number not in lines}
    found = _explain(trace, "handled a message that keeps repeating", lines)
    return found + _explain(trace, f"set {_variables_of(writers)}, which step {last} uses", writers)


def _lines_of_unanswered_call(trace: Trace) -> dict[int, list[PythonLine]]:
    """Return the lines that handled the first call after which no node sent the client anything."""
    calls = {sent.number: sent for step in trace.steps if "client_call" in step.marks for sent in step.sent}
    last_reply = {sent.target: number for number, step in enumerate(trace.steps, 1) for sent in step.sent}
    for number, step in enumerate(trace.steps, 1):
        call = calls.get(step.message or 0)
        if call and step.kind is StepKind.DELIVER and last_reply.get(call.source, 0) < number:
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


def lines_of_step(
    step: TraceStep, rule: str = "", condition: str = "", *, with_sends: bool = False
) -> list[PythonLine]:
    """Return the few lines of *step* that have most to do with a *rule* or property, whose *condition* has failed."""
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
        words = {*re.findall(r"\w+", condition), *rule.split("_"), rule}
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
