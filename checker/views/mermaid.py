"""Renders a trace as a Mermaid sequence diagram, which pull requests and wiki pages can show.

Sequence diagrams have no slanted arrows. So a message is drawn in the step that *delivered* it. A message that was
dropped, or lost in a crash, ends in a cross. Messages that never arrived are omitted. For long traces, the page of
`html.py` is easier to read.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, chain, pairwise

from checker.traces.fitting import cut_line
from checker.traces.lines import contrast, one_line
from checker.traces.trace import StepKind, Trace
from checker.views.diagram import Diagram, DrawnStep, build_diagram, opening_step

_LONGEST_TEXT = 120


def render_mermaid(trace: Trace, *, most_characters: int | None = None) -> str:
    """Return *trace* as the text of a Mermaid `sequenceDiagram` that ends with a newline.

    If the text would have more than *most_characters*, it has only the steps that lead to the violation.
    """
    diagram = build_diagram(trace)
    alias = {lane: f"p{number}" for number, lane in enumerate(diagram.lanes)}
    head = "sequenceDiagram\n" + _indented(f"participant {alias[lane]} as {_safe(lane)}" for lane in diagram.lanes)
    steps: list[str] = []
    for previous, moment in pairwise((diagram.steps[0], *diagram.steps)):
        lines = (_step_lines(diagram, moment, alias), _state_notes(diagram, previous, moment, alias))
        steps.append(_indented(chain(*lines, _departure_note(moment, alias), _violation_note(diagram, moment, alias))))

    text = head + "".join(_with_loop(steps, trace.loop))
    if most_characters is None or len(text) <= most_characters:
        return text
    note = f"Note over {_everyone(alias)}: the steps before are left out"
    head += _indented([note])
    return head + "".join(_last_that_fit(steps[: opening_step(trace) + 1], most_characters - len(head)))


def _with_loop(steps: Sequence[str], loop: int | None) -> Sequence[str]:
    """Return *steps*, of which the first is the initial state, with those after number *loop* in a frame."""
    if loop is None or loop + 1 == len(steps):
        return steps
    return [*steps[: loop + 1], _indented(["loop forever"]), *steps[loop + 1 :], _indented(["end"])]


def _indented(lines: Iterable[str]) -> str:
    return "".join(f"  {line.strip()}\n" for line in lines)


def _last_that_fit(parts: Sequence[str], most_characters: int) -> Sequence[str]:
    """Return as many of the last *parts* as have no more than *most_characters* together."""
    count = sum(length <= most_characters for length in accumulate(map(len, reversed(parts))))
    return parts[len(parts) - count :]


def _step_lines(diagram: Diagram, moment: DrawnStep, alias: dict[str, str]) -> Iterator[str]:
    step = moment.step
    if step is None:
        return
    flight = diagram.flights.get(step.message) if step.message is not None else None
    if flight is not None and step.kind in (StepKind.DELIVER, StepKind.DROP):
        arrow = "->>" if step.kind is StepKind.DELIVER else "-x"
        source, target = alias[flight.message.source], alias[flight.message.target]
        yield f"{source}{arrow}{target}: {moment.number} {_safe(flight.message.text)}"
    elif step.actor is not None:
        yield f"Note over {alias[step.actor]}: {moment.number} {_safe(moment.text)}"
        for lost in (diagram.flights[number].message for number in step.lost if number in diagram.flights):
            yield f"{alias[lost.source]}-x{alias[lost.target]}: {moment.number} {_safe(lost.text)}"
    elif diagram.lanes:
        yield f"Note over {_everyone(alias)}: {moment.number} {_safe(moment.text)}"


def _state_notes(diagram: Diagram, before: DrawnStep, after: DrawnStep, alias: dict[str, str]) -> Iterator[str]:
    """Yield a note for each actor whose role or term changed; in other systems, whose first field changed."""
    for actor in after.changed:
        headline = diagram.headline(actor, after.states[actor])
        if actor in alias and headline and headline != diagram.headline(actor, before.states.get(actor, {})):
            role, term = after.states[actor].get("role"), after.states[actor].get("term")
            words = f"{role}{f', term {term}' if term else ''}" if role else headline
            yield f"Note right of {alias[actor]}: {_safe(words)}"


def _departure_note(moment: DrawnStep, alias: dict[str, str]) -> Iterator[str]:
    step = moment.step
    if step is not None and step.departure is not None and step.actor in alias:
        here, there = contrast(step.departure)
        texts = f"here: {here}", f"{step.departure.reference}: {there}"
        yield f"Note over {alias[step.actor]}: {'<br/>'.join(map(_safe, texts))}"


def _violation_note(diagram: Diagram, moment: DrawnStep, alias: dict[str, str]) -> Iterator[str]:
    for violation in diagram.trace.violations_at(moment.number) if diagram.lanes else ():
        yield "rect rgb(255, 200, 200)"
        yield f"Note over {_everyone(alias)}: {_safe(f'{violation.property} violated: {violation.reason}')}"
        yield "end"


def _everyone(alias: dict[str, str]) -> str:
    names = list(alias.values())
    return names[0] if len(names) == 1 else f"{names[0]},{names[-1]}"


def _safe(text: str) -> str:
    """Return *text* with all characters that Mermaid or HTML would interpret replaced by entities."""
    cut = cut_line(one_line(text), _LONGEST_TEXT)
    return "".join(f"#{ord(char)};" if char in '#;<>&"%`{}' else char for char in cut) or " "
