"""Renders a trace as one HTML page: the steps, a space-time diagram, and the logs of all servers after each step.

The page is a single file that loads nothing, because people attach it to CI runs and open it years later. Its content
security policy allows no origin, and only one script and one style sheet, by hash. So even a trace whose texts contain
markup cannot run code.

Python writes what answers the first questions: what broke, and which steps to look at first. The script in the folder
`page` draws the rest from compact data (`page_data.py`). Without JavaScript, the run follows as text.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Final

from attrs import evolve, frozen

from checker.model.properties import ReturnedFalse
from checker.traces.fitting import counted
from checker.traces.hangs import hang_lines, looping_steps
from checker.traces.lines import contrast, loop_text, one_line
from checker.traces.quotes import is_hang, source_quotes
from checker.traces.signature import FIGURE_2
from checker.traces.trace import FAILED_LINE, Departure, Trace, Violation
from checker.views.diagram import Diagram, build_diagram, opening_step
from checker.views.embedding import escaped, hash_for_policy, read_asset
from checker.views.listings import sourced_steps
from checker.views.own_fields import with_own_fields
from checker.views.page_data import page_data
from checker.views.plain_words import plain_event
from checker.views.text import demand_text
from checker.views.waiting import what_waits

MOST_LANDMARKS: Final = 6
_SLOT: Final = re.compile(r"\{\{(\w+)\}\}")
# Imported modules come first.
_MODULES: Final = (
    *("preact", "cluster", "run", "sentences", "folds", "commands", "calls"),
    *("diagram", "steps", "source", "moment", "trace"),
)
_IMPORT: Final = re.compile(r'^import (\{[^}]*\}) from "\./(\w+)\.js";$', re.MULTILINE)
_EXPORT: Final = re.compile(r"\bexport ?(\{[^}]*\});\s*$")
_RENAMED: Final = re.compile(r"(\w+) as (\w+)")
_IMPORTED: Final = r"\1: \2"
_EXPORTED: Final = r"\2: \1"


@frozen
class Landmark:
    """A step to look at first: it violates a property or a rule, or differs from a reference system.

    `repeats` has the later steps that do the same.
    """

    step: int
    violations: tuple[Violation, ...]
    departure: Departure | None
    repeats: tuple[int, ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """The violated properties and rules."""
        rules = self.departure.differences if self.departure and self.departure.reference == FIGURE_2 else ()
        return tuple(dict.fromkeys([*(rule.name for rule in rules), *(found.property for found in self.violations)]))


def render_html(trace: Trace) -> str:
    """Return *trace* as a self-contained page."""
    listed = sourced_steps(trace)
    diagram = build_diagram(with_own_fields(trace))
    title = trace.title if trace.violation is None else headline(trace.violation)
    style, script = read_asset("cluster.css") + read_asset("trace.css"), _script()
    slots = {
        "title": escaped(trace.title),
        "style": style,
        "style_hash": hash_for_policy(style),
        "header": "\n".join(_header(trace, diagram, title)),
        "text": "\n".join(_lines(diagram)),
        "data": _embedded(page_data(diagram, title, listed)),
        "script": script,
        "script_hash": hash_for_policy(script),
    }
    return _SLOT.sub(lambda match: slots[match[1]], read_asset("page.html"))  # one pass: what a slot holds is no slot


def landmarks(trace: Trace) -> tuple[Landmark, ...]:
    """Return the steps to look at first, in their order: the violation that the trace is about, the first departures,
    then other violations.
    """
    departures = trace.departures
    main = [] if trace.violation is None else [trace.violation.step]
    alike: dict[object, list[Landmark]] = {}
    for step in dict.fromkeys([*main, *departures, *(violation.step for violation in trace.violations)]):
        mark = Landmark(step, trace.violations_at(step), departures.get(step))
        kind = (
            step
            if mark.departure is None
            else mark.names or tuple(part.name for part in mark.departure.differences[:1])
        )
        alike.setdefault(kind, []).append(mark)
    merged = [evolve(first, repeats=tuple(mark.step for mark in rest)) for first, *rest in alike.values()]
    return tuple(sorted(merged[:MOST_LANDMARKS], key=lambda mark: mark.step))


def _header(trace: Trace, diagram: Diagram, title: str) -> Iterator[str]:
    """Yield what broke, where, and the steps to look at first."""
    if trace.violation is None:
        yield f'<h1 class="fine"><span>✓</span> {escaped(title)}</h1>'
        yield f"<p>{counted(len(trace.steps), 'step')}, no property violated</p>"
    else:
        step = trace.violation.step
        where = f"step {step:,} of {len(trace.steps):,}" if step else "the initial state"
        yield f'<h1 class="broken">✗ {_with_code(title)}</h1>'
        how = "".join(f": {text}" for text in loop_text(trace)) or f" in {where}"
        blamed = trace.blamed or trace
        if trace.loop is None and looping_steps(blamed):
            how += "; steps like those marked ∞ kept repeating"
        yield f"<p>violates <b>{escaped(trace.violation.property)}</b>{how}</p>"
        if line := blamed.about.get(FAILED_LINE):
            yield f"<p><code>{escaped(line)}</code></p>"
        if (end := trace.faults_end) is not None:
            link = f'<a href="#step={end}" data-step="{end}">step {end:,}</a>'
            yield f"<p>after {link}, at the dashed line: {demand_text(trace)}</p>"
        if (trace.blamed and blamed.loop is not None) or is_hang(trace, trace.violation):
            yield from (f"<p><code>{escaped(line)}</code></p>" for line in hang_lines(blamed, plain_event))
        for quote in source_quotes(blamed):
            yield f"<p>{_with_code(quote.heading)}:</p>"
            yield from (f"<p><code>{escaped(line)}</code></p>" for line in quote.texts())
    waiting = "".join(f"<li>{escaped(line.replace(' -> ', ' → '))}</li>" for line in what_waits(diagram))
    if waiting:
        yield f'<div id="waiting"><b>forever</b><ul>{waiting}</ul></div>'
    marks = landmarks(trace)
    if [mark.step for mark in marks] == [opening_step(trace)] and not _says_more(marks[0]):
        return  # the page opens there, and the header says why
    if marks:
        links = "".join(_link(diagram, mark, title) for mark in marks)
        yield f'<nav id="first-look" aria-label="steps to look at first">{links}</nav>'


def _with_code(text: str) -> str:
    """Return *text* as markup, in which each part between backticks is code."""
    parts = escaped(text).split("`")
    return "".join(f"<code>{part}</code>" if at % 2 else part for at, part in enumerate(parts))


def _says_more(mark: Landmark) -> bool:
    """Check whether the card of *mark* has more to say than the violations of its step."""
    if mark.departure is None:
        return False
    return mark.departure.reference != FIGURE_2 or len(mark.names) > len(mark.violations) or bool(mark.repeats)


def headline(violation: Violation) -> str:
    """Return the reason in one line. `it returned False for ...` gets its subject, and loses the long states."""
    if isinstance(violation.reason, ReturnedFalse):
        return f"{violation.property} returned False"
    return violation.reason.partition("\n")[0].removesuffix(":")


def _link(diagram: Diagram, mark: Landmark, title: str) -> str:
    """Return the card of one landmark. It says why to look there, and does not repeat the page's *title*."""
    reasons = [f"violates {', '.join(mark.names)}"] if mark.names else []
    text = headline(mark.violations[0]) if mark.violations else title
    if (departure := mark.departure) is not None and departure.reference != FIGURE_2:
        reasons.insert(0, f"differs from {departure.reference}")
        rows = zip(("here", departure.reference), contrast(departure), strict=True)
        details = f"<dl>{''.join(f'<dt>{escaped(name)}</dt><dd>{escaped(text)}</dd>' for name, text in rows)}</dl>"
    else:
        text = departure.differences[0].here if departure and departure.differences else text
        event = diagram.steps[mark.step].text.removeprefix("deliver ").replace(" -> ", " → ")
        details = f'<span class="event">{escaped(event if text == title else text)}</span>'
    repeats = ", ".join(map(str, mark.repeats)) if len(mark.repeats) < 4 else f"{len(mark.repeats)} more steps"
    also = f" <small>also in {repeats}</small>" if repeats else ""
    return (
        f'<a href="#step={mark.step}" data-step="{mark.step}" class="{"broken" if mark.violations else "departs"}">'
        f'<span class="step">{mark.step}</span><span>{escaped(" and ".join(reasons))}{also}</span>{details}</a>'
    )


def _lines(diagram: Diagram) -> Iterator[str]:
    """Yield the run as text: each event, and what it changed. The links of the header lead to the steps in bold."""
    marked = {landmark.step for landmark in landmarks(diagram.trace)}
    for moment in diagram.steps:
        changes = "; ".join(f"{change.actor} {change}" for change in moment.changes)
        line = escaped(f"{moment.number:>5}  {moment.text}{'  | ' if changes else ''}{changes}")
        yield f'<b id="step={moment.number}">{line}</b>' if moment.number in marked else line
        for one in () if moment.step is None else moment.step.applied:
            changes = "; ".join(map(str, one.changes))
            yield escaped(one_line(f"{'':7}applies {one.command} => {one.answer}{'  | ' if changes else ''}{changes}"))


def _script() -> str:
    """Return all modules of the page as one script, since a page without a server cannot import any.

    Each module becomes a function that returns what it exports: `import { a as b }` turns into `const { a: b }`, and
    `export { a as b }` into `return { b: a }`.
    """
    parts = ['"use strict";', "const modules = {};"]
    for name in _MODULES:
        text = _IMPORT.sub(_as_constants, read_asset(f"{name}.js"))
        parts.append(f"modules.{name} = (() => {{\n{_EXPORT.sub(_as_result, text)}\n}})();")
    return "\n".join(parts)


def _as_constants(statement: re.Match[str]) -> str:
    return f"const {_RENAMED.sub(_IMPORTED, statement[1])} = modules.{statement[2]};"


def _as_result(statement: re.Match[str]) -> str:
    return f"return {_RENAMED.sub(_EXPORTED, statement[1])};"


def _embedded(data: object) -> str:
    """Return *data* as JSON that cannot close the script element around it."""
    text = json.dumps(data, ensure_ascii=True, separators=(",", ":"))
    return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")
