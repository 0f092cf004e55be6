"""Finds the source lines that a report quotes.

Each quote is a fact about the run: the line met a fault, raised, wrote a field in the step that failed, sent the wrong
message or result, or ended the last step of a stuck server. No line is called a cause. The faulty line of a protocol
usually runs in an earlier step, and in the passing runs too, so neither slicing nor a comparison of runs finds it.

`TraceStep.source` repeats a step, so these functions need the system that made the trace. Call them once before a trace
is pickled, and the copy gives the same answers. A trace from a file has no source lines.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from checker.model.describing.description import differences
from checker.model.describing.source_lines import SURVIVED_ERROR, PythonLine
from checker.model.environment import is_environment
from checker.model.faults.write_faults import FAULT_MARKS, WRITE_FAILED
from checker.traces.departures import without_rules
from checker.traces.lines import messages_of
from checker.traces.log_changes import LogChange
from checker.traces.signature import FIGURE_2
from checker.traces.trace import FieldChange, SentMessage, StepKind, Trace, TraceStep, Violation

SHORT_RUN: Final = 40  # steps; a report repeats each step of such a run, to name its lines
STARTS: Final = (StepKind.CRASH, StepKind.RESTART)
_MOST_QUOTED: Final = 3  # faults and losses of a run, and writes of a step
_ABOUT_ELECTIONS: Final = ("election_safety", "one_vote_per_term")
_ABOUT_LOGS: Final = ("log_matching", "leader_completeness", "state_machine_safety", "commit_on_majority")
_RULES_OF_LOGS: Final = {"election_restriction", "consistency_check", "truncation", "follower_commit", "leader_commit"}
_FIELDS_OF_RULE: Final = {
    **dict.fromkeys(("current_term", "persistence"), ("voted_for", "log")),
    **dict.fromkeys(("one_vote", "one_vote_per_term", "election_restriction"), ("voted_for",)),
    **dict.fromkeys(("consistency_check", "truncation"), ("log",)),
    **dict.fromkeys(("follower_commit", "leader_commit"), ("commit",)),
    "majority_of_votes": ("role",),
    "applying": ("applied",),
    "linearizable": (),
}
_RULES_OF_MESSAGES: Final = {
    *("current_term", "one_vote", "one_vote_per_term", "election_restriction", "consistency_check", "persistence"),
    "linearizable",
}


class SourceQuote(NamedTuple):
    """Source lines that ran in one step. The `heading` says what they did, and the `callers` lead to the last one."""

    step: int
    heading: str
    lines: Sequence[PythonLine]
    callers: Sequence[PythonLine] = ()

    def texts(self) -> list[str]:
        """Return the lines and the callers, as a report has them."""
        return [*map(str, self.lines), *(f"  called from {line}" for line in self.callers)]


def blamed_step(trace: Trace) -> int:
    """Return the number of the step to look at first, or 0 if there is none.

    That is the first step that breaks a related rule, or else the one that violates the property. If a client has only
    received a wrong result there, it is the step that sent the result. In a hang, no step violates the property.
    """
    violation = trace.violation
    last = len(trace.steps) if violation is None else violation.step
    if first := next((number for number in related_part(trace).departures if number <= last), 0):
        return first
    if violation is None or not last or is_hang(trace, violation):
        return 0
    step = trace.steps[last - 1]
    if step.kind is StepKind.DELIVER and {"client_ok", "client_failed"} & {*step.marks}:
        return sender_of_step(trace, last) or last
    return last


def broken_rules(trace: Trace) -> set[str]:
    """Return the rules of Figure 2 that *trace* breaks."""
    return {rule.name for one in trace.departures.values() if one.reference == FIGURE_2 for rule in one.differences}


def unrelated_rules(trace: Trace) -> set[str]:
    """Return the broken rules that do not lead to the violation. Shrinking cannot remove a slip that every run has.

    The rules are about safety, so none explains a hang. A log affects who can win a term only through a membership
    change. A second vote affects the logs only through a second leader of its term.
    """
    broken, violated = broken_rules(trace), trace.violation and trace.violation.property
    if violated == "recovers":
        return broken
    if violated in _ABOUT_ELECTIONS:
        has_changed = any(change.name == "config" for step in trace.steps for change in step.changes)
        return set() if has_changed else broken & _RULES_OF_LOGS
    states = (pair for after in (trace.before, *(step.after for step in trace.steps)) for pair in after.items())
    leaders = {(state.get("term"), actor) for actor, state in states if state.get("role") == "leader"}
    return broken & {"one_vote"} if violated in _ABOUT_LOGS and len(leaders) == len(dict(leaders)) else set()


def related_part(trace: Trace) -> Trace:
    """Return *trace* without the departures from its `unrelated_rules`."""
    return without_rules(trace, unrelated_rules(trace))


def is_hang(trace: Trace, violation: Violation) -> bool:
    """Check whether *violation* is about something that never happens."""
    return violation.property == "recovers" or (trace.loop is not None and violation.step == len(trace.steps))


def quoted_steps(trace: Trace) -> list[int]:
    """Return the numbers of the steps that have `source_quotes`."""
    return [quote.step for quote in source_quotes(trace)]


def key_steps(trace: Trace) -> set[int]:
    """Return the steps that a report never folds.

    These are the quoted steps, the blamed step and the sender of its message, and the last steps in which a server
    loses entries, or loses its term or vote in a crash.
    """
    logs, losses, blamed = dict(trace.logs), [], blamed_step(trace)
    for number, step in enumerate(trace.steps, 1):
        has_forgotten = step.kind in STARTS and any(one.name in ("term", "voted_for") for one in step.changes)
        pairs = ((logs.get(actor, log), log) for actor, log in step.logs.items())
        if has_forgotten or any(LogChange.between(old, new).kept < old.last_index for old, new in pairs):
            losses.append(number)
        logs |= step.logs
    arrival = _arrival_for(trace, blamed)
    return {*quoted_steps(trace), blamed, arrival, sender_of_step(trace, arrival), *losses[-_MOST_QUOTED:]}


def _arrival_for(trace: Trace, number: int) -> int:
    """Return the step that has delivered the message which the step *number* handles. A paused loop reads it later."""
    steps, data = trace.steps[:number], _data_messages(trace)
    own = [at for at, one in enumerate(steps, 1) if one.actor == steps[-1].actor and one.message in data]
    return max((at for at in own if at == number or not steps[at - 1].sent), default=0)


def _data_messages(trace: Trace) -> set[int]:
    return {number for number, sent in messages_of(trace).items() if not sent.is_connection_event}


def sender_of_step(trace: Trace, number: int) -> int:
    """Return the step that has sent the message of the step *number*, or 0."""
    message = number and trace.steps[number - 1].message
    return next((at for at, step in enumerate(trace.steps, 1) for sent in step.sent if sent.number == message), 0)


def source_quotes(trace: Trace) -> list[SourceQuote]:
    """Return the source lines of a report, in the order of the run."""
    trace = related_part(trace)
    blamed, violation = blamed_step(trace), trace.violation
    if blamed in trace.departures:
        return _quote_failing_step(trace, blamed)
    if violation is None:
        return []
    faults = [number for number, step in enumerate(trace.steps[: violation.step], 1) if _has_met_fault(step)]
    quotes = [quote for number in faults[-_MOST_QUOTED:] for quote in _quote_fault(trace, number)]
    if blamed:
        quotes += _quote_failing_step(trace, blamed) if blamed == violation.step else _quote_result(trace, blamed)
    elif trace.logs:
        quotes += [quote for name in trace.about.get("waiting", "").split() for quote in _quote_last_step(trace, name)]
    return sorted(quotes, key=lambda quote: quote.step)


def _quote(trace: Trace, number: int, action: str, lines: Sequence[PythonLine], callers: int = 2) -> list[SourceQuote]:
    heading = f"In step {number}, {trace.steps[number - 1].actor} {action}"
    return [SourceQuote(number, heading, lines, lines[-1].callers()[:callers])] if lines else []


def _has_met_fault(step: TraceStep) -> bool:
    return any(mark.startswith((*FAULT_MARKS, SURVIVED_ERROR)) for mark in step.marks)


def _quote_fault(trace: Trace, number: int) -> list[SourceQuote]:
    step = trace.steps[number - 1]
    source = step.source()
    if operation := source.disk_fault:
        fault = "got an I/O error from" if WRITE_FAILED in step.marks else "crashed right after"
        action, lines = f"{fault} a file operation at {operation.place}", [operation]
    elif errors := [mark for mark in step.marks if mark.startswith(SURVIVED_ERROR)]:
        action = f"went on after {errors[0]}"
        lines = [line for line in source.executed if errors[0].endswith(line.place)][:1]
    else:
        return []
    return _quote(trace, number, action, lines)


def _quote_result(trace: Trace, number: int) -> list[SourceQuote]:
    """Quote the line that sent a wrong result. If several lines sent something, it is unknown."""
    senders = [line for line in trace.steps[number - 1].source().effects if line.sends]
    return _quote(trace, number, "sent the result that fails the check", [] if senders[1:] else senders)


def _quote_last_step(trace: Trace, server: str) -> list[SourceQuote]:
    """Quote the end of the last step of a stuck *server*. A message shows more than the idle timers after it."""
    own = {number: step for number, step in enumerate(trace.steps, 1) if step.actor == server}
    data = _data_messages(trace)
    handled = [number for number, step in own.items() if step.message in data and number > (trace.faults_end or 0)]
    for number in (handled or [number for number, step in own.items() if not is_environment(step.name)])[-1:]:
        source = own[number].source()
        senders = [line for line in source.effects if line.sends]
        lines = senders[-1:] or source.executed[-_MOST_QUOTED:]
        action = "handled its last message" if handled else "took its last step"
        return _quote(trace, number, f"{action} and stayed stuck", lines)
    return []


def _quote_failing_step(trace: Trace, number: int) -> list[SourceQuote]:
    """Quote the lines that made the failing changes of a step, and the one that sent a message against a rule.

    Choosing among many writes would be a guess, so quote none. A Raft often writes or sends in a helper, such as
    `become_leader`, so the callers follow. The line that has built a message is in the handler already.
    """
    step = trace.steps[number - 1]
    rule = _rule_of(step, trace.violation)
    changes = [change for change in step.changes if not rule or change.name in _FIELDS_OF_RULE.get(rule, [rule])]
    if rule == "election_restriction" and step.message is None:  # A candidate's request is wrong, and not its vote.
        changes = []
    names = {name for change in changes for path in _paths_of(step, change) for name in variables_in(path)}
    lines = writes if names and len(writes := _writes(step, names)) <= _MOST_QUOTED else []
    written = ", ".join(f"`{name}`" for line in lines for name in line.sets if name in names)
    actions = [f"changed {written}"] * bool(lines)
    if rule in _RULES_OF_MESSAGES:
        builder = [] if rule == "linearizable" else _builder_of_message(trace, step)
        if senders := builder or [line for line in step.source().effects if line.sends][:_MOST_QUOTED]:
            lines, actions = [*lines, *senders], [*actions, "sent a message"]
        elif rule == "linearizable" and step.outputs:
            lines = [line for line in step.source().executed if line.text.startswith("return")][-1:]
            actions = ["answered a client, and its last `return` was"]
    return _quote(trace, number, " and ".join(actions), lines, 2 if step.own else 0)


def _rule_of(step: TraceStep, violation: Violation | None) -> str:
    """Return the rule of Raft that *step* breaks, or "". Any other property may read all fields."""
    if step.departure and step.departure.differences:
        return step.departure.differences[0].name
    return violation.property if step.own and violation and violation.property in _FIELDS_OF_RULE else ""


def _builder_of_message(trace: Trace, step: TraceStep) -> list[PythonLine]:
    """Return the first line that passed or returned fields which a sent message has, and the handled one lacks.

    The line that really sends is the same for all messages, or is in a library that sends the result of a handler.
    """
    handled, source = _words_in(messages_of(trace).get(step.message or 0)), step.source()
    sent = {word for message in step.sent for word in _words_in(message)}
    for fields, line in source.records:
        if fields & sent - handled and len(fields - sent) <= (len(fields) > 2):  # The text omits a key such as `type`.
            returns = [
                one for one in source.executed if one.function == line.function and one.text.startswith("return")
            ]
            return returns[-1:] if re.match("(async )?with ", line.text) else [line]  # A call ends at its `with`.
    return []


def _words_in(message: SentMessage | None) -> set[str]:
    return {*re.findall(r"\w+", message.own.description().text)} if message and message.own else set()


def _paths_of(step: TraceStep, change: FieldChange) -> list[str]:
    """Return the user's fields behind *change*.

    An adapter renames fields. There, the user's field has the same name, or is the only one that got the same value, or
    has a similar name, such as `commitIndex`.
    """
    if step.own is None or not step.source().effects:
        return [change.field]
    own = [*differences(step.own[0].description(), step.own[1].description())]
    paths = [*(path for path, _, _ in own), *(name for line in step.source().effects for name in line.sets)]
    named = [path for path in paths if change.name in variables_in(path)]
    equal = [path for path, _, after in own if after.rpartition(".")[2].lower() == change.after]  # as `Role.LEADER`
    similar = [path for path in paths if change.name.removesuffix("d_for") in variables_in(path)[-1].lower()]
    return named or (equal if len(equal) == 1 else similar)


def _writes(step: TraceStep, names: set[str]) -> list[PythonLine]:
    return [line for line in step.source().effects if names & {*line.sets}]


def line_of_change(step: TraceStep, change: FieldChange) -> PythonLine | None:
    """Return the line of *step* that made *change*, if that is certain.

    The tracer knows only the last writer of a whole variable, and not which line changed one of several items.
    """
    variable = variables_in(change.field)[-1]
    is_alone = sum(variables_in(other.field)[-1] == variable for other in step.changes) == 1
    return next(iter(_writes(step, {variable})), None) if is_alone else None


def place_of_step(step: TraceStep) -> str:
    """Name the last line of *step* that sent something, or else the last one that ran. Return "" if none has."""
    source = step.source()
    for line in reversed(source.effects):
        if line.sends:
            return f"sends at {line.place}{f', called from {line.caller.place}' if line.caller else ''}"
    return f"ends at {source.last.place}" if source.last else ""


def variables_in(path: str) -> list[str]:
    """Return the names in the *path* of a field, without its keys."""
    return re.sub(r"\[.*\]", "", path).split(".")
