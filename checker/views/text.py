"""Renders a trace for the terminal: what is wrong, where in the user's code, and one aligned line for each step.

A column shows the life of one actor, a line shows one moment. `*` marks the actor that changed, `!` the step that
violates a property, and `<- breaks a rule` an earlier one. These are plain characters, because logs of CI
have no colour; colour only repeats them.

A cell has the letter of the role, then term, commit index, and log or last index, if the actor has such fields. An
actor without a role shows up to three fields instead. If the width is too small, the columns lose fields, from the
right. Each change that no column shows follows its event, and continues below it.

A *brief* table, as reports have it, states each fact once. It leaves out unchanged cells and sent messages, and folds
the opening and closing of connections. If the system does not describe its states, it has only events and changes.

The commands of a replicated application follow in a table of their own.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from io import StringIO
from itertools import groupby
from typing import IO

from attrs import evolve, frozen

from checker.model.describing.description import MAX_TEXT
from checker.model.describing.message_text import kind_of
from checker.model.describing.source_lines import SURVIVED_ERROR
from checker.model.describing.tracebacks import details_of
from checker.model.environment import elapsed_ms, is_environment
from checker.model.faults.write_faults import NOT_ON_EXT4
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.support.grouping import grouped
from checker.stored.traces import is_generated_title
from checker.traces.departures import without_rules
from checker.traces.fitting import PRINTED_WIDTH, wrap_line
from checker.traces.hangs import hang_lines, idle_ranges, is_fault, looping_steps, named_losses, stretches
from checker.traces.lines import first_departure, fold_text, loop_text, message_line, messages_of, one_line
from checker.traces.quotes import (
    SHORT_RUN,
    blamed_step,
    broken_rules,
    is_hang,
    key_steps,
    line_of_change,
    place_of_step,
    related_part,
    source_quotes,
    unrelated_rules,
)
from checker.traces.signature import FIGURE_2
from checker.traces.sqlite_commits import revived_commits
from checker.traces.trace import SCRIPT, Departure, FieldChange, SentMessage, StepKind, Trace, TraceStep, Violation
from checker.views.calls import call_bars
from checker.views.columns import LONGEST, Fields
from checker.views.diagram import Condition, Diagram, DrawnStep, build_diagram
from checker.views.listings import sourced_steps
from checker.views.plain_words import (
    exact_marks,
    plain_change,
    plain_environment,
    plain_event,
    plain_mark,
    with_plain_segments,
)

_UNSHRUNK_STEPS, _LAST_STEPS = 100, 30  # Of a hang with so many steps of faults, a brief table shows only the last.
_MOST_CHANGES, _MOST_LOST = 8, 3  # of one step, in a brief table
_BRIEF_LABELS = ("settings", "members", SCRIPT)  # of `Trace.about`
_MOST_SCRIPTED_STEPS, _LAST_SCRIPTED_STEPS = 40, 10
_MIN_EVENT_WIDTH = 40
_LONG_LINE = 160  # characters; of the table of commands, if no width is given
_CONDITION_SIGN = {Condition.DOWN: "†", Condition.PAUSED: "‖"}
_OBVIOUS_ROLES = {"F follower", "C candidate", "L leader", "D down"}
_RAFT_COLUMNS = {"commit": "commit index", "log": "[term of each entry]"}
_ROLE_STYLE = {"follower": "blue", "candidate": "yellow", "leader": "green"}


@frozen
class _Span:
    """A part of one line, and its style if colour is on."""

    text: str
    style: str = ""


_Line = tuple[_Span, ...]
_Shown = Mapping[str, tuple[str, ...]]  # by actor: the fields in its column
_Widths = Mapping[tuple[tuple[str, ...], str], int]  # by the fields of a column, and one of them


def render_text(trace: Trace, *, width: int | None = None, colour: bool = False, brief: bool = False) -> str:
    """Return *trace* as lines of text that end with a newline.

    *width* is the maximum length of a line in characters; None means no limit. *colour* adds ANSI escapes and changes
    nothing else. A *brief* text leaves out sent messages and other details. The result depends only on the arguments.
    """
    if width is not None and width < 20:
        raise ValueError(f"width must be at least 20 characters, not {width}")
    return _joined(_lines(trace, width, is_brief=brief), has_colour=colour)


def render_brief(trace: Trace) -> str:
    """Return the brief table of *trace* in a fixed width, for an assertion or a stored report."""
    return render_text(trace, width=PRINTED_WIDTH, brief=True)


def print_text(trace: Trace, file: IO[str] | None = None, *, brief: bool = False) -> None:
    """Print *trace*. On a terminal, use its width and colour; otherwise print plain text of 120 columns."""
    _print(partial(_lines, trace, is_brief=brief), file)


def print_replay(trace: Trace, blamed: Trace, idle: Iterable[range]) -> None:
    """Print *trace* with the source lines of *blamed*, which is its run up to the failure. Fold the *idle* steps."""
    _print(partial(_lines, trace, is_brief=False, blamed=blamed, idle=idle), None)


def _print(lines_within: Callable[[int], list[_Line]], file: IO[str] | None) -> None:
    from rich.console import Console  # slow to import, seldom needed

    console = Console(file=file)
    width = max(20, console.width) if console.is_terminal else PRINTED_WIDTH
    has_colour = console.is_terminal and not console.no_color
    console.file.write(_joined(lines_within(width), has_colour=has_colour))


def _joined(lines: Iterable[_Line], *, has_colour: bool) -> str:
    return _with_colour(lines) if has_colour else "".join(_plain(line) + "\n" for line in lines)


def cause_lines(trace: Trace, width: int | None) -> list[str]:
    """Return the part of a report that names the first broken rule, and quotes source lines."""
    return [*map(_plain, (*_cause(trace, width, quotes_rule=True), *_unrelated_rule(trace, width)))]


def step_lines(trace: Trace, shown: Collection[int], width: int, remarks: Iterable[str] = ()) -> list[str]:
    """Return the brief table of *trace*, in which all but the *shown* steps are folded. *remarks* describe a loop."""
    table = _fitting_table(with_plain_segments(trace), width, is_brief=True)
    folds = {steps: text for steps, text in table.folds().items() if all(number in shown for number in steps)}
    for steps in stretches(number for number in range(1, len(trace.steps) + 1) if number not in shown):
        folds[steps] = _steps_text(steps)
    ends = [table.remark("∞", text) for text in remarks]
    commands = _commands(trace, width) if is_about_application(trace) else []
    return [*map(_plain, (*_steps(table, folds), *ends, *_legend(table)[1:], *commands))]


def is_about_application(trace: Trace) -> bool:
    """Check whether *trace* ends with a command of a replicated application, and Raft itself has done nothing wrong."""
    return bool(trace.steps and trace.steps[-1].applied) and not trace.departures


def _plain(line: _Line) -> str:
    return "".join(span.text for span in line).rstrip()


def _lines(
    trace: Trace, width: int | None, *, is_brief: bool, blamed: Trace | None = None, idle: Iterable[range] = ()
) -> list[_Line]:
    trace = with_plain_segments(trace) if is_brief else trace
    table = _fitting_table(trace, width, is_brief=is_brief)
    folds = {steps: fold_text(trace, steps, "") for steps in idle} or table.folds()
    steps = [(_Span(""),), *_steps(table, folds)] if trace.steps or table.actors or trace.loop is not None else []
    opening = _opening(trace, blamed or trace, width, is_brief=is_brief)
    return [*opening, *steps, *_commands(trace, width), *_legend(table), *_unrelated_rule(blamed or trace, width)]


def _unrelated_rule(trace: Trace, width: int | None) -> Iterator[_Line]:
    if rules := unrelated_rules(trace):
        others = without_rules(trace, broken_rules(trace) - rules)
        texts = "note: this run also breaks a rule, which may be another bug", *first_departure(others)
        yield from _styled(width, texts, "yellow")


def _steps(table: _Table, folds: Mapping[range, str]) -> list[_Line]:
    diagram, trace, lines = table.diagram, table.diagram.trace, table.header()
    folded = {number: steps for steps in folds for number in steps}
    for moment in diagram.steps[0 if table.actors else 1 :]:
        if (steps := folded.get(moment.number)) is None:
            lines += table.lines(moment)
        elif moment.number == steps[-1]:
            lines += table.fold(steps, folds[steps])
        if moment.number == trace.faults_end and moment.number < len(trace.steps):
            lines.append(table.remark("-", demand_text(trace)))
    lines += [table.remark("∞", text) for text in loop_text(trace)]
    if trace.loop is None and (loop := looping_steps(trace)):
        lines.append(
            table.remark("∞", f"from step {loop[0]} on, the steps above repeat earlier ones and change nothing")
        )
    elif (
        trace.violation
        and is_hang(trace, trace.violation)
        and not (trace.loop is not None or trace.logs or SCRIPT in trace.about)
    ):
        # Only a service's check goes on after its trace. A Raft's ends at a deadline, and a script with its reads.
        lines.append(table.remark("…", "the run goes on until the check fails; its later steps are not shown"))
    return lines


def _steps_text(numbers: Sequence[int]) -> str:
    return f"steps {numbers[0]} to {numbers[-1]}" if numbers[1:] else f"step {numbers[0]}"


def demand_text(trace: Trace) -> str:
    """Return the line before the recovery phase. A Raft must also make progress under some faults."""
    if trace.logs:
        return "from here on, the system must make progress"
    return "no faults from here on, so the system must make progress"


@frozen
class _Table:
    """Cells and events. All cells of a field have the same width, so that columns are aligned."""

    diagram: Diagram
    fields: _Shown
    widths: _Widths
    width: int | None
    is_brief: bool
    cause: int  # the number of the step to look at first, or 0
    clients: frozenset[str]  # of a workload; their fields are not the user's
    abandoning: frozenset[int]  # the steps in which a client calls, although its previous call is open
    messages: Mapping[int, SentMessage]
    sourced: Collection[int]  # the steps that name the user's lines

    def header(self) -> list[_Line]:
        actors = "".join(f"{' ' * self.signs}{one_line(actor)}".ljust(self.cell_width(actor)) for actor in self.actors)
        start = (_Span(f"{'#':>{self.number_width}} {actors}", "bold"),)
        titles = _RAFT_COLUMNS if self.diagram.trace.logs else {}
        fields = {actor: tuple(titles.get(name, name) for name in names) for actor, names in self.fields.items()}
        legend = [f"{text}; `.` is unchanged" for text in _legend_of_columns(fields) if self.is_brief]
        return [*_styled(self.width, legend, "dim"), *self.flow(start, [_Span(" event", "bold")])]

    def remark(self, sign: str, text: str) -> _Line:
        return _cut((_Span(f"{sign:>{self.number_width}}  {text}", "bold"),), self.width)

    @property
    def actors(self) -> tuple[str, ...]:
        return tuple(self.fields)

    @property
    def signs(self) -> int:
        """The number of characters in front of a cell's fields."""
        return 1 if self.is_brief else 2

    @property
    def number_width(self) -> int:
        return 1 + len(str(len(self.diagram.steps) - 1))

    def cell_width(self, actor: str) -> int:
        """Return the width of a cell: its signs, and each field with a blank after it."""
        names = self.fields[actor]
        return self.signs + max(sum(self.widths[names, name] + 1 for name in names), len(actor) + 1)

    def folds(self) -> dict[range, str]:
        """Return the line of each stretch of steps that has only one."""
        trace = self.diagram.trace
        folds = {steps: fold_text(trace, steps, "") for steps in idle_ranges(trace)}
        if self.is_brief:
            keys = {*key_steps(trace), *named_losses(trace).values()}
            kept = {*keys, trace.faults_end, trace.loop, *(violation.step for violation in trace.violations)}
            if SCRIPT in trace.about:
                routine = (number for number in self.routine_steps() if number not in kept)
                folds = {steps: fold_text(trace, steps, "") for steps in stretches(routine)}
            kept.update(*folds)
            folds |= self.quiet_folds(kept)
            if (end := trace.faults_end or 0) > _UNSHRUNK_STEPS and SCRIPT not in trace.about:
                for steps in stretches(number for number in range(1, end - _LAST_STEPS + 1) if number not in keys):
                    folds[steps] = f"{_steps_text(steps)}: -v and the HTML trace show them"
        return folds

    def quiet_folds(self, kept: Collection[int | None]) -> dict[range, str]:
        """Return the folds of the steps that set an environment or concern a connection, except for those *kept*."""
        steps = {number: step for number, step in enumerate(self.diagram.trace.steps, 1) if number not in kept}
        quiet = {moment.number for moment in self.diagram.steps if self.is_about_connection(moment)}
        folds = {}
        for stretch in stretches(at for at, step in steps.items() if at in quiet or elapsed_ms(step.name) is not None):
            if not quiet.isdisjoint(stretch):
                times = grouped((steps[at].actor, elapsed_ms(steps[at].name) or 0) for at in stretch)
                passing = f"{ms} ms pass, and " if (ms := max(map(sum, times.values()))) else ""
                folds[stretch] = f"{_steps_text(stretch)}: {passing}connections open, close or wait for room"
        shown = steps.keys() - {at for stretch in folds for at in stretch}
        for event, group in groupby(enumerate(self.diagram.trace.steps, 1), lambda at: at[0] in shown and at[1].name):
            if event and is_environment(event):
                numbers = [number for number, _ in group]
                # One clock can catch up with the others, so the step does not always concern all nodes.
                nodes = "several nodes" if numbers[1:] else steps[numbers[0]].actor
                folds[range(numbers[0], numbers[-1] + 1)] = (
                    f"{_steps_text(numbers)}: {plain_environment(event)} at {nodes}"
                )
        return folds

    def routine_steps(self) -> Iterator[int]:
        """Yield the steps of a script that send and receive nothing. Of many, only the calls and the end remain."""
        steps = dict(enumerate(self.diagram.trace.steps, 1))
        active = [number for number, step in steps.items() if step.sent or step.message is not None]
        calls = [number for number, step in steps.items() if step.actor in self.clients][-_MOST_SCRIPTED_STEPS:]
        shown = {*(active if len(active) <= _MOST_SCRIPTED_STEPS else active[-_LAST_SCRIPTED_STEPS:])}
        return (number for number in steps if number not in shown and number not in calls)

    def is_about_connection(self, moment: DrawnStep) -> bool:
        """Check whether a step delivers a segment without data, changes no field, and answers no client."""
        step = moment.step
        if step is None or step.kind is not StepKind.DELIVER or step.outputs or step.printed or is_fault(step):
            return False
        if any(sent.target in self.clients for sent in step.sent):
            return False
        message = self.messages.get(step.message or 0)
        return message is not None and message.is_connection_event and not moment.changes

    def lines(self, moment: DrawnStep) -> list[_Line]:
        """Return the line of a step, its continuations, and what the step has printed."""
        trace, step = self.diagram.trace, moment.step
        is_broken = any(not is_hang(trace, violation) for violation in trace.violations_at(moment.number))
        number = f"{'!' if is_broken else ' '}{moment.number:>{self.number_width - 1}} "
        start = (_Span(number, "bold red" if is_broken else "dim"), *(self.cell(moment, name) for name in self.actors))
        event = plain_event(step, self.messages, is_raft=bool(trace.logs)) if self.is_brief and step else moment.text
        if self.is_brief and moment.number in self.abandoning:
            event += ", and stops waiting for its previous call"
        spans = [_Span(f" {event}", "bold red" if is_broken else "")]
        if step is None:
            return self.flow(start, spans)
        if (request := self.messages.get(step.message or 0)) and request.place:
            spans.append(_Span(f"  (from {one_line(request.place)})", "dim"))
        spans += self.effects(moment, step)
        is_cause = moment.number == self.cause
        if is_broken and self.is_brief:
            spans.append(_Span("  <- violation", "bold red"))
        elif step.departure is not None and not is_broken and (is_cause or not self.is_brief):
            spans.append(_Span(f"  <- {_departure_text(step.departure)}", "bold yellow" if is_cause else "yellow"))
        bar = f"{' ' * (self.number_width + 3)}│ "
        printed = (part for text in step.printed for part in _wrapped(one_line(text), self.width, first=bar, rest=bar))
        return [*self.flow(start, spans), *((_Span(part, "dim"),) for part in printed)]

    def effects(self, moment: DrawnStep, step: TraceStep) -> Iterator[_Span]:
        """Yield the marks and outputs of a step, the changes that no column shows, and its messages."""
        marks, outputs, sent, flights = step.marks, step.outputs, step.sent, self.diagram.flights
        is_sourced = moment.number in self.sourced and step.actor not in self.clients
        hidden = (change for change in moment.changes if not self.shows(moment, change))
        changes = [self.change_text(step, change) if is_sourced else one_line(str(change)) for change in hidden]
        if self.is_brief:
            if step.actor in self.clients:
                marks, outputs, changes = (), tuple(text.split(" => ", 1)[-1] for text in outputs), []
            elif self.diagram.trace.logs:  # the cells say the same, except for disk faults and exceptions
                marks = tuple(mark for mark in marks if "write" in mark or mark.startswith(SURVIVED_ERROR))
            marks = tuple(map(plain_mark, marks))
            if len(changes) > _MOST_CHANGES + 1:
                changes[_MOST_CHANGES:] = [f"and {len(changes) - _MOST_CHANGES} more changes"]
            is_news = moment.number == self.cause and not any(flights[message.number].endings for message in sent)
            fatal = [one for one in sent if self.cause in flights[one.number].endings and not moment.changes]
            sent = sent if is_news and len(sent) == 1 and not outputs else (*fatal,)
        if marks:
            yield _Span(f"  [{one_line(', '.join(exact_marks(marks)))}]", "cyan")
        if outputs:
            yield _Span(f"  => {one_line(', '.join(outputs))}", "magenta")
        for at, text in enumerate(changes, 1):
            yield _Span(f"{'  ' if at == 1 else ' '}{text}{',' if at < len(changes) else ''}")
        if not moment.changes and is_sourced and (place := place_of_step(step)):
            yield _Span(f"  ({one_line(place)})", "dim")
        if sent and step.kind is not StepKind.DUPLICATE:
            yield _Span(f"  {'sends' if self.is_brief else '>'} {_sent_text(sent)}", "dim")
        if lost := [flights[number].message for number in step.lost if number in flights]:
            texts = _counted_by_kind(lost) if self.is_brief and lost[_MOST_LOST:] else map(message_line, lost)
            yield _Span(f"  {'loses' if self.is_brief else '×'} {one_line(', '.join(texts))}", "red")

    def change_text(self, step: TraceStep, change: FieldChange) -> str:
        """Return *change*, with the user's line that made it. An adapter has its own names for variables."""
        line = None if self.diagram.trace.logs else line_of_change(step, change)
        return one_line(str(change) if line is None else f"{change} ({line.place})")

    def flow(self, start: _Line, spans: Iterable[_Span]) -> list[_Line]:
        """Return *spans* after the cells in *start*. Those for which the line has no room continue below."""
        width, lines = self.width, [start]
        if width is None:
            return [(*start, *spans)]
        indent = " " * min(_length(start) + 3, max(4, width - _MIN_EVENT_WIDTH + 2))
        for span in spans:
            may_move = lines[-1] is not start and len(indent) + len(span.text.lstrip()) <= width
            for text in [span.text] if may_move else re.findall(rf" *[^ ]{{1,{width - len(indent)}}}", span.text):
                if _length(lines[-1]) + len(text) <= width:
                    lines[-1] += (_Span(text, span.style),)
                else:
                    lines.append((_Span(indent), _Span(text.lstrip(), span.style)))
        return [_cut(line, width) for line in lines]

    def shows(self, moment: DrawnStep, change: FieldChange) -> bool:
        """Check whether a column shows *change* and does not shorten it.

        Columns say enough only if the system itself has described its states.
        """
        if not self.diagram.trace.described:
            return False
        if change.name == "app" and moment.step is not None and moment.step.applied:
            return True  # the table of commands has it part by part
        if change.name not in self.fields.get(change.actor, ()):
            return False
        texts = (change.before, change.after, moment.states.get(change.actor, {}).get(change.name, ""))
        return change.name == "role" or max(map(len, texts)) <= LONGEST

    def fold(self, steps: range, text: str) -> list[_Line]:
        """Return the line for *steps*, with the states after them."""
        moments = self.diagram.steps[steps.start : steps.stop]
        end = evolve(
            moments[-1], changed={actor: names for moment in moments for actor, names in moment.changed.items()}
        )
        cells = [self.cell(end, actor) for actor in self.actors]
        return self.flow((_Span(f"{'▸':>{self.number_width}} ", "dim"), *cells), [_Span(f" {text}", "dim")])

    def cell(self, moment: DrawnStep, actor: str) -> _Span:
        state = moment.states.get(actor, {})
        changed = "*" if actor in moment.changed else " "
        condition = moment.conditions.get(actor, Condition.UP)
        sign = _CONDITION_SIGN.get(condition, " ")
        names = self.fields[actor]
        values = " ".join(_field_text(self.diagram, state, name).ljust(self.widths[names, name]) for name in names)
        style = "dim" if condition is Condition.DOWN else _ROLE_STYLE.get(state.get("role", ""), "")
        if self.is_brief:
            is_news = actor in moment.changed or moment.step is None
            return _Span(f"{sign}{values if is_news else '.'}".ljust(self.cell_width(actor)), style)
        text = f"{changed}{sign}{values}"
        emphasis = " bold reverse" if changed == "*" else ""
        return _Span(f"{text:<{self.cell_width(actor)}}", f"{style}{emphasis}".strip())


def _departure_text(departure: Departure) -> str:
    return "breaks a rule" if departure.reference == FIGURE_2 else f"differs from {one_line(departure.reference)}"


def _rows_of(texts: Iterable[str], width: int, indent: str) -> list[str]:
    """Return *texts*, separated by commas, in rows that fit into *width* where that is possible."""
    rows: list[str] = []
    for text in texts:
        if rows and len(rows[-1]) + len(text) + 3 <= width:
            rows[-1] += f", {text}"
        else:
            rows.append(f"{indent}{text}")
    return rows


def _counted_by_kind(messages: Iterable[SentMessage]) -> Iterator[str]:
    groups = grouped((f"{kind_of(one.text)} {one.source} -> {one.target}", one) for one in messages)
    return (f"{len(alike)} {text}" if alike[1:] else message_line(alike[0]) for text, alike in groups.items())


def _sent_text(sent: Iterable[SentMessage]) -> str:
    """Return the sent messages, with the targets of equal messages together: `RequestVote term=1 to s2 s3`."""
    targets = grouped((message.text, message.target) for message in sent)
    return one_line(", ".join(f"{text} to {' '.join(names)}" for text, names in targets.items()))


def _fitting_table(trace: Trace, width: int | None, *, is_brief: bool) -> _Table:
    """Return the table, with the fields of each column reduced until the events have room."""
    diagram, bars, messages = build_diagram(trace), call_bars(trace), messages_of(trace)
    clients = frozenset(bar.client for bar in bars)
    abandoning = frozenset(bar.last for bar in bars if bar.outcome == "unknown") & {bar.first for bar in bars}
    cause = blamed_step(trace) if trace.violation else 0
    fields = dict(diagram.columns)
    if is_brief:
        fields = {actor: names for actor, names in fields.items() if trace.described and actor not in clients}
    sourced = sourced_steps(trace) if is_brief and trace.violation and len(trace.steps) <= SHORT_RUN else ()
    while True:
        widths = _field_widths(diagram, fields)
        table = _Table(diagram, fields, widths, width, is_brief, cause, clients, abandoning, messages, sourced)
        most = max(map(len, fields.values()), default=0)
        used = table.number_width + 3 + sum(map(table.cell_width, table.actors))
        if width is None or used + _MIN_EVENT_WIDTH <= width or most <= 1:
            return table
        fields = {actor: names[: most - 1] for actor, names in fields.items()}


def _field_widths(diagram: Diagram, fields: _Shown) -> _Widths:
    """Return the widths of the fields. Actors of the same kind have equal ones."""
    widths: dict[tuple[tuple[str, ...], str], int] = {}
    for actor, names in fields.items():
        for name in names:
            longest = max(len(_field_text(diagram, moment.states.get(actor, {}), name)) for moment in diagram.steps)
            widths[names, name] = max(widths.get((names, name), 0), longest)
    return widths


def _field_text(diagram: Diagram, state: Fields, name: str) -> str:
    value = state.get(name, "")
    if name == "role":
        return diagram.roles.get(value, "")
    text = one_line(value)
    return text if len(text) <= LONGEST else "…" + text[1 - LONGEST :]  # the end of a log is news


def _opening(trace: Trace, blamed: Trace, width: int | None, *, is_brief: bool) -> Iterator[_Line]:
    """Yield the violations in the order of the run, the quoted source lines, and the labels of the trace."""
    styled = partial(_styled, width)
    if not (trace.violations and is_generated_title(trace.title, (one.property for one in trace.violations))):
        yield from styled([trace.title], "bold")
    for violation in trace.violations:
        first, *rest = _statement(trace, violation).splitlines()
        yield from styled([first], "bold red")
        yield from styled(f"  {text}" for text in (*rest, *details_of(violation.reason)))
        if is_brief and violation.property == NO_HANDLER_ERROR:
            yield from styled([f"  {NO_HANDLER_ERROR} is the built-in check that your code neither raises nor hangs"])
    yield from _cause(blamed, width, names_rule=not is_brief or trace.violation is None)
    for name, text in trace.about.items():
        if is_brief and name not in _BRIEF_LABELS:
            continue
        if name == SCRIPT and text.count(";") > _MOST_SCRIPTED_STEPS:
            yield from styled([f"{name}: {text.count(';'):,} lines"], "dim")
        elif width is not None and "/" in text:  # a path stays whole
            yield from ((_Span(part, "dim"),) for part in wrap_line(one_line(f"{name}: {text}"), width))
        else:
            yield from styled([f"{name}: {text}"], "dim")


def _cause(trace: Trace, width: int | None, *, quotes_rule: bool = False, names_rule: bool = True) -> Iterator[_Line]:
    styled = partial(_styled, width)
    trace = related_part(trace)
    cause = first_departure(trace, quotes_rule=quotes_rule, names_rule=names_rule)
    yield from styled(cause, "yellow")
    for quote in source_quotes(trace):
        if not cause or quote.step not in trace.departures:
            yield from styled([f"{quote.heading}:"], "yellow")
        yield from (_cut((_Span(one_line(f"  {line}")),), width) for line in quote.texts())
    if trace.violation is not None and is_hang(trace, trace.violation):
        yield from styled(hang_lines(trace, plain_event), "yellow")
    yield from styled(
        f"note: this run cannot happen on ext4, where a later fsync of a file stores the changes of folders that step "
        f"{number} loses. POSIX allows the loss: fsync the folder too"
        for number, step in enumerate(trace.steps, 1)
        if trace.violations and NOT_ON_EXT4 in step.marks
    )
    yield from styled(
        f"note: SQLite's sync fails in step {number}, but after a restart it reads that commit from its WAL, although "
        f"it is not on the disk. Run `PRAGMA wal_checkpoint` at the start, before you acknowledge anything"
        for number in revived_commits(trace)
    )


def _styled(width: int | None, texts: Iterable[str], style: str = "") -> Iterator[_Line]:
    for text in map(one_line, texts):
        indent = text[: len(text) - len(text.lstrip())]
        yield from ((_Span(part, style),) for part in _wrapped(text.lstrip(), width, first=indent, rest=f"{indent}  "))


def _statement(trace: Trace, violation: Violation) -> str:
    where = f" after step {violation.step}" if violation.step else " in the initial state"
    where = " (a liveness check)" if is_hang(trace, violation) else where
    return f"{violation.property} violated{where}: {violation.reason}"


def _commands(trace: Trace, width: int | None) -> list[_Line]:
    """Return a table of the application's commands. Changes for which a line has no room continue below."""
    if not trace.applied:
        return []
    rows = [("step", "index", "command", "answer")]
    rows += [(str(step), str(one.index), one_line(one.command), one_line(one.answer)) for step, one in trace.applied]
    sizes = [min(MAX_TEXT, max(map(len, column))) for column in zip(*rows, strict=True)]
    starts = ["  ".join(text.ljust(size) for text, size in zip(row, sizes, strict=True)) + "  " for row in rows]
    lines: list[_Line] = [(_Span(""),), (_Span(f"{starts[0]}changes", "bold"),)]
    for start, (_, command) in zip(starts[1:], trace.applied, strict=True):
        changes = [one_line(str(plain_change(change))) for change in command.changes]
        first, *rest = _rows_of(changes, width or _LONG_LINE, " " * len(start)) or [""]
        lines += [(_Span(text),) for text in (start + first.lstrip(), *rest)]
    return [_cut(line, width) for line in lines]


def _legend(table: _Table) -> list[_Line]:
    """Return the meanings of the signs. A brief table has few, and names its fields in its header."""
    diagram, steps = table.diagram, table.diagram.trace.steps
    conditions = {condition for moment in diagram.steps for condition in moment.conditions.values()}
    roles = [f"{letter} {one_line(role)}" for role, letter in diagram.roles.items()]
    signs = {
        "* changed in this step": any(moment.changed for moment in diagram.steps),
        "† down": Condition.DOWN in conditions,
        "‖ paused": Condition.PAUSED in conditions,
        "! violation": any(not is_hang(diagram.trace, violation) for violation in diagram.trace.violations),
        "[coverage points]": any(step.marks for step in steps),
        "=> output": any(step.outputs for step in steps),
        "│ prints": any(step.printed for step in steps),
        "> sends": any(step.sent for step in steps),
        "× loses": any(step.lost for step in steps),
    }
    parts = [*roles, *(sign for sign, is_used in signs.items() if is_used)]
    if table.is_brief:
        parts = [part for part in parts if table.actors and part in {*roles, "† down", "‖ paused"} - _OBVIOUS_ROLES]
    else:
        parts[:0] = _legend_of_columns(table.fields)
    lines = _wrapped(" · ".join(parts), table.width)
    return [(_Span(line, "dim"),) for line in ("", *lines)] if parts else []


def _legend_of_columns(fields: _Shown) -> Iterator[str]:
    """Return one text if all columns have the same fields, else one for each group of actors with equal fields."""
    groups = grouped((names, one_line(actor)) for actor, names in fields.items() if names)
    for names, actors in groups.items():
        title = "columns" if len(groups) == 1 else f"column {', '.join(actors)}"
        yield f"{title}: {', '.join(map(one_line, names))}"


def _wrapped(text: str, width: int | None, *, first: str = "", rest: str = "") -> list[str]:
    if width is None:
        return [first + text]
    return textwrap.wrap(text, width, initial_indent=first, subsequent_indent=rest, break_on_hyphens=False) or [first]


def _length(line: _Line) -> int:
    return sum(len(span.text) for span in line)


def _cut(line: _Line, width: int | None) -> _Line:
    """Return *line* cut to *width*. If something is missing, its last character is `…`."""
    if width is None or _length(line) <= width:
        return line
    kept: list[_Span] = []
    room = width - 1
    for span in line:
        kept.append(_Span(span.text[:room], span.style))
        room -= len(kept[-1].text)
    return (*kept, _Span("…"))


def _with_colour(lines: Iterable[_Line]) -> str:
    from rich.console import Console  # slow to import, seldom needed
    from rich.text import Text

    console = Console(file=StringIO(), force_terminal=True, color_system="standard", width=100_000, no_color=False)
    with console.capture() as capture:
        for line in lines:
            text = Text.assemble(*((span.text, span.style) for span in line))
            text.rstrip()
            console.print(text, soft_wrap=True, highlight=False)
    return capture.get()
