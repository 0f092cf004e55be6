"""Renders a trace for the terminal: one aligned line for each step, and one column for each actor.

A column shows the life of one actor, a line shows one moment. `*` marks the actor that changed, `!` the step that
violates a property, and `~` a step that departs from the reference. These are plain characters, because logs of CI have
no colour; colour only repeats them.

A cell has the letter of the role, then term, commit index, and log or last index, if the actor has such fields. An
actor without a role shows up to three fields instead. If *width* is too small, the columns lose fields, from the right.
If that is not enough, the line is cut.

Behind or below its event stands each change that no column shows, from what to what. If the system does not describe
its states, these are all changes.

The commands of a replicated application follow in a table of their own.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Mapping
from io import StringIO
from typing import IO

from attrs import evolve, frozen

from checker.model.description import MAX_TEXT
from checker.model.tracebacks import details_of
from checker.traces.lines import first_departure, fold_text, folded_steps, loop_text, message_line, one_line
from checker.traces.trace import FieldChange, StepKind, Trace, TraceStep
from checker.views.columns import LONGEST, Fields
from checker.views.diagram import Condition, Diagram, DrawnStep, build_diagram

PRINTED_WIDTH = 120  # characters, where nobody knows the width: in reports and errors
_MIN_EVENT_WIDTH = 40
_LONG_LINE = 160  # characters; changes for which a line has no room stand below it
_CONDITION_SIGN = {Condition.DOWN: "†", Condition.PAUSED: "‖"}
_ROLE_STYLE = {"follower": "blue", "candidate": "yellow", "leader": "green"}


@frozen
class _Span:
    """A part of one line, and its style if colour is on."""

    text: str
    style: str = ""


_Line = tuple[_Span, ...]
_Shown = Mapping[str, tuple[str, ...]]  # by actor: the fields in its column
_Widths = Mapping[tuple[tuple[str, ...], str], int]  # by the fields of a column, and one of them


def render_text(trace: Trace, *, width: int | None = None, colour: bool = False) -> str:
    """Return *trace* as lines of text that end with a newline.

    *width* is the maximum length of a line in characters; None means no limit. *colour* adds ANSI escapes and changes
    nothing else. The result depends only on the arguments.
    """
    if width is not None and width < 20:
        raise ValueError(f"width must be at least 20 characters, not {width}")
    lines = _lines(trace, width)
    if not colour:
        return "".join("".join(span.text for span in line).rstrip() + "\n" for line in lines)
    return _with_colour(lines)


def print_text(trace: Trace, file: IO[str] | None = None) -> None:
    """Print *trace*. On a terminal, use its width and colour; otherwise print plain text of any width."""
    from rich.console import Console  # slow to import, seldom needed

    console = Console(file=file)
    width = max(20, console.width) if console.is_terminal else None
    console.file.write(render_text(trace, width=width, colour=console.is_terminal and not console.no_color))


def _lines(trace: Trace, width: int | None) -> list[_Line]:
    diagram = build_diagram(trace)
    fields = _fitting_fields(diagram, width)
    table = _Table(diagram, fields, _field_widths(diagram, fields))
    lines = [*_opening(trace, width), _cut(table.header(), width)]
    broken = {violation.step for violation in trace.violations}
    folded = folded_steps(trace)
    for moment in diagram.steps:
        if moment.number in folded:
            lines += [_cut(table.fold(folded), width)] if moment.number == folded[-1] else []
            continue
        lines += table.lines(moment, width, broken=moment.number in broken)
        for text in () if moment.step is None else moment.step.printed:
            indent = " " * (table.number_width + 3)
            lines += [
                (_Span(part, "dim"),)
                for part in _wrapped(one_line(text), width, first=f"{indent}│ ", rest=f"{indent}│ ")
            ]
    lines += [_cut((_Span(f"{'∞':>{table.number_width}} {text}", "bold"),), width) for text in loop_text(trace)]
    return [*lines, *_commands(trace, width), *_verdict(trace, width), *_legend(diagram, fields, width)]


@frozen
class _Table:
    """Cells and events. All cells of a field have the same width, so that columns are aligned."""

    diagram: Diagram
    fields: _Shown
    widths: _Widths

    def header(self) -> _Line:
        actors = "".join(f"  {one_line(actor):<{self.cell_width(actor) - 2}}" for actor in self.actors)
        return (_Span(f"{'#':>{self.number_width}} {actors} event", "bold"),)

    @property
    def actors(self) -> tuple[str, ...]:
        return self.diagram.trace.actors

    @property
    def number_width(self) -> int:
        return 1 + len(str(len(self.diagram.steps) - 1))

    def cell_width(self, actor: str) -> int:
        """Return the width of a cell: two signs, each field with a blank after it, and one more blank."""
        names = self.fields[actor]
        inner = 2 + sum(self.widths[names, name] + 1 for name in names) - 1
        return max(inner, len(actor) + 2) + 1

    def lines(self, moment: DrawnStep, width: int | None, *, broken: bool) -> list[_Line]:
        """Return the line of a step. Changes for which it has no room follow below."""
        line = self.line(moment, broken=broken)
        messages = _message_spans(self.diagram, moment)
        hidden = [one_line(str(change)) for change in moment.changes if not self.shows(moment, change)]
        text = f"  {', '.join(hidden)}" if hidden else ""
        limit = min(width or _LONG_LINE, _LONG_LINE)
        if not hidden or sum(len(span.text) for span in line) + len(text) <= limit:
            return [_cut((*line, _Span(text), *messages), width)]
        indent = " " * (self.number_width + 4 + sum(map(self.cell_width, self.actors)))
        below = [(_Span(row),) for row in _rows_of(hidden, limit, indent)]
        return [_cut(each, width) for each in ((*line, *messages), *below)]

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

    def line(self, moment: DrawnStep, *, broken: bool) -> _Line:
        departs = moment.step is not None and moment.step.departure is not None
        mark = "!" if broken else "~" if departs else " "
        number = _Span(f"{mark}{moment.number:>{self.number_width - 1}} ", "bold red" if broken else "dim")
        cells = [self.cell(moment, actor) for actor in self.actors]
        return (number, *cells, _Span(" "), *_event_spans(moment, broken=broken))

    def fold(self, steps: range) -> _Line:
        """Return one line for *steps*, with the states after them."""
        moments = self.diagram.steps[steps.start : steps.stop]
        end = evolve(
            moments[-1], changed={actor: names for moment in moments for actor, names in moment.changed.items()}
        )
        cells = [self.cell(end, actor) for actor in self.actors]
        return (_Span(f"{'▸':>{self.number_width}} ", "dim"), *cells, _Span(f" {fold_text(self.diagram.trace, steps)}"))

    def cell(self, moment: DrawnStep, actor: str) -> _Span:
        state = moment.states.get(actor, {})
        changed = "*" if actor in moment.changed else " "
        condition = moment.conditions.get(actor, Condition.UP)
        sign = _CONDITION_SIGN.get(condition, " ")
        names = self.fields[actor]
        values = " ".join(_field_text(self.diagram, state, name).ljust(self.widths[names, name]) for name in names)
        style = "dim" if condition is Condition.DOWN else _ROLE_STYLE.get(state.get("role", ""), "")
        text = f"{changed}{sign}{values}"
        emphasis = " bold reverse" if changed == "*" else ""
        return _Span(f"{text:<{self.cell_width(actor)}}", f"{style}{emphasis}".strip())


def _rows_of(texts: Iterable[str], width: int, indent: str) -> list[str]:
    """Return *texts*, separated by commas, in rows that fit into *width* where that is possible."""
    rows: list[str] = []
    for text in texts:
        if rows and len(rows[-1]) + len(text) + 3 <= width:
            rows[-1] += f", {text}"
        else:
            rows.append(f"{indent}{text}")
    return rows


def _event_spans(moment: DrawnStep, *, broken: bool) -> list[_Span]:
    spans = [_Span(moment.text, "bold red" if broken else "")]
    step = moment.step
    if step is None:
        return spans
    if step.marks:
        spans.append(_Span(f"  [{one_line(', '.join(step.marks))}]", "cyan"))
    if step.outputs:
        spans.append(_Span(f"  => {one_line(', '.join(step.outputs))}", "magenta"))
    return spans


def _message_spans(diagram: Diagram, moment: DrawnStep) -> list[_Span]:
    """Return the messages that were sent and lost in a step."""
    spans: list[_Span] = []
    step = moment.step
    if step is None:
        return spans
    if step.sent and step.kind is not StepKind.DUPLICATE:
        spans.append(_Span(f"  > {_sent_text(step)}", "dim"))
    if step.lost:
        lost = (message_line(diagram.flights[number].message) for number in step.lost if number in diagram.flights)
        spans.append(_Span(f"  × {one_line(', '.join(lost))}", "red"))
    return spans


def _sent_text(step: TraceStep) -> str:
    """Return the sent messages, with the targets of equal messages together: `RequestVote term=1 to s2 s3`."""
    targets: dict[str, list[str]] = {}
    for message in step.sent:
        targets.setdefault(message.text, []).append(message.target)
    return one_line(", ".join(f"{text} to {' '.join(names)}" for text, names in targets.items()))


def _states_of(diagram: Diagram, actor: str) -> Iterable[Fields]:
    return (moment.states.get(actor, {}) for moment in diagram.steps)


def _fitting_fields(diagram: Diagram, width: int | None) -> _Shown:
    """Return the fields of each actor's column, reduced until the lines fit into *width*."""
    fields = dict(diagram.columns)
    while width is not None and (most := max(map(len, fields.values()), default=0)) > 1:
        table = _Table(diagram, fields, _field_widths(diagram, fields))
        used = table.number_width + 3 + sum(table.cell_width(actor) for actor in table.actors)
        if used + _MIN_EVENT_WIDTH <= width:
            break
        fields = {actor: names[: most - 1] for actor, names in fields.items()}
    return fields


def _field_widths(diagram: Diagram, fields: _Shown) -> _Widths:
    """Return the widths of the fields. Actors of the same kind have equal ones."""
    widths: dict[tuple[tuple[str, ...], str], int] = {}
    for actor, names in fields.items():
        for name in names:
            longest = max(len(_field_text(diagram, state, name)) for state in _states_of(diagram, actor))
            widths[names, name] = max(widths.get((names, name), 0), longest)
    return widths


def _field_text(diagram: Diagram, state: Fields, name: str) -> str:
    value = state.get(name, "")
    if name == "role":
        return diagram.roles.get(value, "")
    text = one_line(value)
    return text if len(text) <= LONGEST else "…" + text[1 - LONGEST :]  # the end of a log is news


def _opening(trace: Trace, width: int | None) -> list[_Line]:
    lines: list[_Line] = [(_Span(text, "bold"),) for text in _wrapped(one_line(trace.title), width)]
    lines += [_cut((_Span(text, "yellow"),), width) for text in first_departure(trace)]
    for name, value in trace.about.items():
        lines.extend((_Span(text, "dim"),) for text in _wrapped(one_line(f"{name}: {value}"), width))
    return [*lines, (_Span(""),)]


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
        changes = [one_line(str(change)) for change in command.changes]
        first, *rest = _rows_of(changes, width or _LONG_LINE, " " * len(start)) or [""]
        lines += [(_Span(text),) for text in (start + first.lstrip(), *rest)]
    return [_cut(line, width) for line in lines]


def _verdict(trace: Trace, width: int | None) -> list[_Line]:
    lines: list[_Line] = [(_Span(""),)] if trace.violations else []
    for violation in trace.violations:
        where = f"after step {violation.step}" if violation.step else "in the initial state"
        text = f"{violation.property} violated {where}: {violation.reason}"
        for number, part in enumerate(text.splitlines()):
            first = "    " if number else "! "
            wrapped = _wrapped(one_line(part), width, first=first, rest="  " + first)
            lines += [(_Span(line, "bold red"),) for line in wrapped]
        lines += [_cut((_Span(f"    {text}", "red"),), width) for text in details_of(violation.reason)]
    return lines


def _legend(diagram: Diagram, fields: _Shown, width: int | None) -> list[_Line]:
    roles = [f"{letter} {one_line(role)}" for role, letter in diagram.roles.items()]
    signs = {
        "* changed in this step": any(moment.changed for moment in diagram.steps),
        "† down": any(Condition.DOWN in moment.conditions.values() for moment in diagram.steps),
        "‖ paused": any(Condition.PAUSED in moment.conditions.values() for moment in diagram.steps),
        "~ departs": bool(diagram.trace.departures),
        "! breaks the property": diagram.trace.violation is not None,
        "[marks]": any(step.marks for step in diagram.trace.steps),
        "=> output": any(step.outputs for step in diagram.trace.steps),
        "│ prints": any(step.printed for step in diagram.trace.steps),
        "> sends": any(step.sent for step in diagram.trace.steps),
        "× loses": any(step.lost for step in diagram.trace.steps),
    }
    text = " · ".join([*_legend_of_columns(fields), *roles, *(sign for sign, used in signs.items() if used)])
    return [(_Span(""),), *((_Span(line, "dim"),) for line in _wrapped(text, width))]


def _legend_of_columns(fields: _Shown) -> list[str]:
    """Return one text if all columns have the same fields, else one for each group of actors with equal fields."""
    actors: dict[tuple[str, ...], list[str]] = {}
    for actor, names in fields.items():
        if names:
            actors.setdefault(names, []).append(one_line(actor))
    texts = {names: " ".join(map(one_line, names)) for names in actors}
    if len(actors) == 1:
        return [f"a column: {text}" for text in texts.values()]
    return [f"column {', '.join(actors[names])}: {text}" for names, text in texts.items()]


def _wrapped(text: str, width: int | None, *, first: str = "", rest: str = "") -> list[str]:
    if width is None:
        return [first + text]
    return textwrap.wrap(text, width, initial_indent=first, subsequent_indent=rest) or [first]


def _cut(line: _Line, width: int | None) -> _Line:
    """Return *line* cut to *width*. If something is missing, its last character is `…`."""
    if width is None or sum(len(span.text) for span in line) <= width:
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
