"""Draws a small state graph as SVG, or as a page with this drawing and a table of all states.

States stand in rows by their distance from the initial one. A box shows the event that first led to its state, and what
that event changed. One run can be marked; its states stand in the first column.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from attrs import frozen

from checker.model.describing.description import ABSENT, shorten
from checker.model.support.grouping import grouped
from checker.traces.recording import changed_fields
from checker.views.embedding import escaped, hash_for_policy, read_asset

MAX_STATES: Final = 500
_WIDTH, _HEIGHT, _GAP_X, _GAP_Y, _MARGIN = 232, 62, 16, 40, 28  # pixels
_LETTERS: Final = 33  # of a line in a box
_LINE: Final = 15  # pixels
_MOST_CHANGES: Final = 2

Fields = Mapping[str, Mapping[str, str]]  # by actor and field


@frozen
class GraphEdge:
    """A transition between two numbered states."""

    source: int
    target: int
    event: str


@frozen
class GraphTexts:
    """A state graph as texts. States are numbered breadth first. `marked` has the edges of a run from state 0."""

    states: Sequence[Fields]
    edges: Sequence[GraphEdge]
    marked: Sequence[GraphEdge] = ()
    caption: str = ""  # about the end of the marked run


class GraphLayout:
    """The place of each state, and the edge that its box describes."""

    def __init__(self, graph: GraphTexts) -> None:
        self.on_path = {0, *(edge.target for edge in graph.marked)} if graph.caption or graph.marked else set()
        self.entry: dict[int, GraphEdge] = {}
        levels, sources = {0: 0}, dict[int, list[int]]()
        for edge in graph.edges:
            if edge.source in levels and edge.target not in levels:
                levels[edge.target], self.entry[edge.target] = levels[edge.source] + 1, edge
            if edge.source in levels and levels[edge.target] > levels[edge.source]:
                sources.setdefault(edge.target, []).append(edge.source)
        self.entry |= {edge.target: edge for edge in graph.marked if levels[edge.target] > levels[edge.source]}
        rows = grouped((level, state) for state, level in levels.items())
        columns = {0: 0}

        def rank(state: int) -> tuple[bool, float]:
            """Put a state below the middle of those that lead to it, so that few edges cross."""
            above = [columns[source] for source in sources.get(state, [0])]
            return state not in self.on_path, sum(above) / len(above)

        for row in rows.values():
            columns |= {state: column for column, state in enumerate(sorted(row, key=rank))}
        self.corners = {
            state: (_MARGIN + columns[state] * (_WIDTH + _GAP_X), _MARGIN + level * (_HEIGHT + _GAP_Y))
            for state, level in levels.items()
        }
        self.width = max(x for x, _ in self.corners.values()) + _WIDTH + _MARGIN
        self.height = max(y for _, y in self.corners.values()) + _HEIGHT + _MARGIN


def render_graph_svg(graph: GraphTexts) -> str:
    """Return the drawing as a file of its own."""
    return _drawing(graph, f"<style>{read_asset('graph.css')}</style>", has_links=False)


def render_graph_html(graph: GraphTexts) -> str:
    """Return a self-contained page without a script. A click on a state leads to its row in the table."""
    style = read_asset("graph.css")
    policy = f"default-src 'none'; base-uri 'none'; form-action 'none'; style-src 'sha256-{hash_for_policy(style)}'"
    size = f"{len(graph.states):,} states and {len(graph.edges):,} transitions"
    marked = f" The run in red leads to the violation in {len(graph.marked)} steps." if graph.caption else ""
    heading = f'<h1 class="broken">✗ {escaped(graph.caption)}</h1>' if graph.caption else "<h1>State graph</h1>"
    return (
        f'<!doctype html>\n<html lang="en">\n<head>\n<meta charset="utf-8">\n'
        f'<meta http-equiv="Content-Security-Policy" content="{policy}">\n'
        f'<meta name="viewport" content="width=device-width, initial-scale=1">\n'
        f"<title>State graph</title>\n<style>{style}</style>\n</head>\n<body>\n"
        f"<header>{heading}<p>{size}.{marked} A box shows the event that leads to its state, and what that changes. "
        f"The search took no transition from a dashed box.</p></header>\n"
        f'<main><div class="picture" tabindex="0">{_drawing(graph, "", has_links=True)}</div>\n'
        f"{''.join(_table(graph))}</main>\n</body>\n</html>\n"
    )


def _drawing(graph: GraphTexts, style: str, *, has_links: bool) -> str:
    layout, marked = GraphLayout(graph), set(graph.marked)
    edges = sorted((edge for edge in graph.edges if edge.source in layout.corners), key=marked.__contains__)
    arrows = [_arrow(layout, edge, is_marked=edge in marked) for edge in edges]
    sources = {edge.source for edge in graph.edges}
    boxes = [_box(graph, layout, state, is_end=state not in sources) for state in layout.corners]
    if has_links:
        boxes = [f'<a href="#state-{state}">{box}</a>' for state, box in zip(layout.corners, boxes, strict=True)]
    heads = "".join(
        f'<marker id="{name}-head" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" '
        f'markerUnits="userSpaceOnUse" orient="auto"><path class="{name}-head" d="M0 0L8 4L0 8z"/></marker>'
        for name in ("plain", "marked")
    )
    size = f'width="{layout.width}" height="{layout.height}"'
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" {size}>{style}<defs>{heads}</defs>']
    return "\n".join([*lines, f'<rect class="ground" {size}/>', *arrows, *boxes, "</svg>\n"])


def _arrow(layout: GraphLayout, edge: GraphEdge, *, is_marked: bool) -> str:
    (x, y), (to_x, to_y) = layout.corners[edge.source], layout.corners[edge.target]
    half, bend = _WIDTH // 2, _GAP_Y // 2
    if to_y > y:
        way = f"M{x + half} {y + _HEIGHT}L{to_x + half} {to_y}"
    elif to_y == y:  # below the row, also back to the same state
        start, end = x + half + 30, to_x + half + 60
        way = f"M{start} {y + _HEIGHT}C{start} {y + _HEIGHT + bend} {end} {y + _HEIGHT + bend} {end} {y + _HEIGHT}"
    else:
        way = f"M{x} {y + bend}C{x - _MARGIN} {y} {to_x - _MARGIN} {to_y + _HEIGHT} {to_x} {to_y + _HEIGHT - bend}"
    look = "marked" if is_marked else "entry" if layout.entry.get(edge.target) == edge else "other"
    head = "marked" if is_marked else "plain"
    title = escaped(f"{edge.source} to {edge.target}: {edge.event}")
    return f'<path class="edge {look}" d="{way}" marker-end="url(#{head}-head)"><title>{title}</title></path>'


def _box(graph: GraphTexts, layout: GraphLayout, state: int, *, is_end: bool) -> str:
    (x, y), entry = layout.corners[state], layout.entry.get(state)
    is_last = bool(graph.caption) and state == (graph.marked[-1].target if graph.marked else 0)
    changes = [] if entry is None else _changes(graph.states[entry.source], graph.states[state])
    if len(changes) > _MOST_CHANGES:
        changes[_MOST_CHANGES - 1 :] = [f"{changes[_MOST_CHANGES - 1]} …"]
    event = "initial state" if entry is None else entry.event.removeprefix("deliver ").replace(" -> ", " → ")
    lines = [f"{'✗ ' if is_last else ''}{state}  {event}", *changes]
    texts = "".join(
        f'<text class="{"change" if number else "event"}" x="{x + 7}" y="{y + 19 + number * _LINE}">'
        f"{escaped(shorten(line, _LETTERS))}</text>"
        for number, line in enumerate(lines)
    )
    looks = {"state": True, "marked": state in layout.on_path, "broken": is_last, "end": is_end}
    about = [*([graph.caption] if is_last else []), event, *_texts(graph.states[state])]
    title = "\n".join(map(escaped, about))
    return (
        f'<g class="{" ".join(name for name, is_on in looks.items() if is_on)}"><title>{title}</title>'
        f'<rect x="{x}" y="{y}" width="{_WIDTH}" height="{_HEIGHT}" rx="6"/>{texts}</g>'
    )


def _changes(before: Fields, after: Fields) -> list[str]:
    return [
        f"{actor}.{name} = {fields.get(name, ABSENT)}"
        for actor, fields in after.items()
        for name in changed_fields(before[actor], fields)
    ]


def _texts(state: Fields) -> list[str]:
    return [f"{actor}: {', '.join(map(' '.join, fields.items()))}" for actor, fields in state.items()]


def _table(graph: GraphTexts) -> Iterator[str]:
    """Yield a row for each state, with the fields that vary and with its transitions."""
    first, leaving = graph.states[0], grouped((edge.source, edge) for edge in graph.edges)
    varying = {
        (actor, name)
        for state in graph.states
        for actor, fields in state.items()
        for name in changed_fields(first[actor], fields)
    }
    titles = "".join(f'<th scope="col">{escaped(name)}</th>' for name in ("state", *first, "transitions"))
    yield f"<table><thead><tr>{titles}</tr></thead><tbody>\n"
    for number, state in enumerate(graph.states):
        cells = [
            "<br>".join(escaped(f"{name} {text}") for name, text in fields.items() if (actor, name) in varying)
            for actor, fields in state.items()
        ]
        links = (
            f'<a href="#state-{edge.target}">{edge.target}</a> {escaped(edge.event)}'
            for edge in leaving.get(number, ())
        )
        row = "".join(f"<td>{cell}</td>" for cell in (*cells, "<br>".join(links)))
        yield f'<tr id="state-{number}"><th scope="row">{number}</th>{row}</tr>\n'
    yield "</tbody></table>"
