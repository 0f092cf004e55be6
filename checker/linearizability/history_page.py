"""Draws a recorded history as one HTML page: the calls as bars on a line for each client, and what is wrong with them.

Like the page of a run, it is a single file that loads nothing. It needs no script. The distance between two events does
not show their time, since most of a long history would then be empty or too crowded: calls that contradict each other
get the most room.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from attrs import frozen

from checker.linearizability.calls import ClientCall
from checker.linearizability.formats import InjectedFault, RecordedHistory
from checker.linearizability.judge import UnexplainedCalls
from checker.linearizability.texts import describe_call, describe_time
from checker.traces.fitting import cut_line
from checker.views.embedding import escaped, read_asset, static_page

MOST_CALLS: Final = 400  # drawn: the latest ones
LANE: Final = 30  # pixels
TOP: Final = 46  # for faults and times
GAP: Final = 13  # pixels after an event
FAULT_GAP: Final = 70  # after a fault
WIDEST: Final = 260  # after the beginning of a call whose text is shown
MOST_LABELLED_CALLS: Final = 16  # a history with more calls shows only some of their texts
LETTER: Final = 6.6  # mean width of a character
LONGEST_TITLE: Final = 1000  # characters of a value in the text that appears below the mouse


def render_history(history: RecordedHistory, found: UnexplainedCalls | None, verdict: str) -> str:
    """Return the page of a history. *found* are the calls that no order explains, if there are any."""
    style = read_asset("cluster.css") + read_asset("history.css")
    drawing = Timeline.of(history, found)
    body = [*_header(history, found, verdict), *drawing.draw(), *_footer(drawing)]
    return static_page(_title(found, verdict), style, body)


def _title(found: UnexplainedCalls | None, verdict: str) -> str:
    if found is not None:
        return escaped(f"no order of the calls explains {found.last.client}'s {describe_call(found.last)}")
    return "the history is linearizable" if verdict == "pass" else "unknown: the search has stopped at its limit"


def _header(history: RecordedHistory, found: UnexplainedCalls | None, verdict: str) -> Iterator[str]:
    """Yield the verdict, and the smallest part as a table."""
    if found is None:
        mark = "<span>✓</span> " if verdict == "pass" else ""
        yield f'<header><h1 class="fine">{mark}{_title(found, verdict)}</h1>'
        yield f"<p>{len(history.calls):,} calls</p></header>"
        return
    yield f'<header><h1 class="broken">✗ {_title(found, verdict)}</h1>'
    end = describe_time(found.last.returned, history)
    yield f"<p>Until this call returned, at {end}, the history is linearizable.</p>" if found.is_first else ""
    yield "</header>"
    yield '<section class="smallest"><h2>These calls contradict each other</h2>'
    others = (
        "the others" if found.start is None else f"others that returned after {describe_time(found.start, history)}"
    )
    yield f"<p>Whether or not {others} took effect, and whatever they returned, no order explains these.</p>"
    has_servers = any(call.server for call in found.smallest)
    server = "<th>server" if has_servers else ""
    yield f"<table><thead><tr><th>client<th>call{server}<th>called<th>returned</tr></thead><tbody>"
    for call in found.smallest:
        times = f"<td>{describe_time(call.called, history)}<td>{describe_time(call.returned, history)}"
        yield f'<tr><td>{escaped(call.client)}<td class="call">{escaped(describe_call(call))}'
        by = f"<td>{escaped(call.server or '-')}" if has_servers else ""
        yield f"{by}{times}</tr>"
    yield "</tbody></table></section>"


def _footer(drawing: Timeline) -> Iterator[str]:
    yield "<footer>"
    if drawing.omitted:
        yield f"<p>{drawing.omitted:,} earlier calls are not shown.</p>"
    end = "" if drawing.end is None else " The red line is the return that no order explains."
    yield f"<p>A bar reaches from the call to the answer. Dashed bars have no known outcome.{end}</p>"
    yield "</footer>"


@frozen
class Timeline:
    """The calls that are drawn, and the place of each event."""

    calls: Sequence[ClientCall]
    marked: frozenset[tuple[str, float]]  # clients and times of the calls that contradict each other
    faults: Sequence[InjectedFault]
    places: dict[float | None, float]
    width: float
    omitted: int
    end: float | None  # the time when the history stops being linearizable

    @classmethod
    def of(cls, history: RecordedHistory, found: UnexplainedCalls | None) -> Timeline:
        """Choose what is drawn: of a history that is not linearizable, the part with its first wrong return."""
        calls, smallest = (found.part, found.smallest) if found else (history.calls, ())
        marked = frozenset([(call.client, call.called) for call in smallest])
        chosen = [call for call in calls if (call.client, call.called) not in marked][-MOST_CALLS:]
        chosen = sorted([*chosen, *smallest], key=lambda call: call.called)
        begin = chosen[0].called if chosen else 0.0
        end = found.last.returned if found else None
        faults = [fault for fault in history.faults if begin <= fault.time and (end is None or fault.time <= end)]
        gaps: dict[float, float] = {fault.time: FAULT_GAP for fault in faults}
        for call in chosen:
            if call.returned is not None and (end is None or call.returned <= end):
                gaps.setdefault(call.returned, GAP)
            has_text = len(chosen) <= MOST_LABELLED_CALLS or (call.client, call.called) in marked
            gap = min(LETTER * len(describe_call(call)) + 16, WIDEST) if has_text else GAP
            gaps[call.called] = max(gap, gaps.get(call.called, 0))
        places: dict[float | None, float] = {}
        place = 12.0
        for time in sorted(gaps):
            places[time] = place
            place += gaps[time]
        return cls(chosen, marked, faults, places, place + 12, len(calls) - len(chosen), end)

    def draw(self) -> Iterator[str]:
        """Yield the names of the clients, and their calls."""
        lanes = self._lanes()
        height = TOP + LANE * len(lanes) + 8
        name_width = 24 + LETTER * 1.1 * max(map(len, lanes), default=0)
        yield '<div class="timeline" tabindex="0" role="region" aria-label="calls of each client"><div class="lanes">'
        yield f'<svg class="names" width="{name_width:.0f}" height="{height}">'
        clients = {client for client, _ in self.marked}
        for number, client in enumerate(lanes):
            kind = ' class="marked"' if client in clients else ""
            yield f'<text{kind} x="12" y="{TOP + LANE * number + 19}">{escaped(client)}</text>'
        yield f'</svg><svg width="{self.width:.0f}" height="{height}">'
        for number in range(len(lanes) + 1):
            yield f'<line class="lane" x2="100%" y1="{TOP + LANE * number}" y2="{TOP + LANE * number}"/>'
        yield from self._draw_faults(height)
        for call in self.calls:
            yield from self._draw_call(call, TOP + LANE * lanes.index(call.client))
        if self.end is not None:
            yield f'<path class="end" d="M{self.places[self.end]:.0f} {TOP - 6}V{height}"/>'
        yield "</svg></div></div>"

    def _lanes(self) -> list[str]:
        """Return the clients in the order of their lines. Those with marked calls come first."""
        marked = [call.client for call in self.calls if (call.client, call.called) in self.marked]
        return list(dict.fromkeys([*marked, *(call.client for call in self.calls)]))

    def _draw_faults(self, height: int) -> Iterator[str]:
        places = [*(self.places[fault.time] for fault in self.faults), self.width]
        for fault, place, end in zip(self.faults, places, places[1:], strict=False):
            yield f'<path class="fault" d="M{place:.0f} 24V{height}"/>'
            yield f'<circle class="fault-mark" cx="{place:.0f}" cy="20" r="4"/>'
            text = _fitting(fault.text, end - place - 10)
            yield f'<text x="{place + 8:.0f}" y="24">{text}<title>{escaped(fault.text)}</title></text>'

    def _draw_call(self, call: ClientCall, top: float) -> Iterator[str]:
        is_marked = (call.client, call.called) in self.marked
        begin = self.places[call.called]
        is_open = call.returned not in self.places
        end = self.places.get(call.returned, self.width)
        kind = f"{' marked' if is_marked else ''}{' open' if is_open else ''}"
        server = f" from {call.server}" if call.server else ""
        title = f"{call.client}: {describe_call(call, LONGEST_TITLE)}{server}"
        width = max(end - begin, 3)
        yield f'<g><title>{escaped(title)}</title><rect class="bar{kind}" x="{begin:.0f}" y="{top + 4}"'
        yield f' width="{width:.0f}" height="{LANE - 8}" rx="3"/>'
        text = _fitting(describe_call(call), width - 10)
        yield f'<text class="label{kind}" x="{begin + 6:.0f}" y="{top + 19}">{text}</text></g>'


def _fitting(text: str, width: float) -> str:
    """Return the beginning of *text* that fits into *width* pixels."""
    letters = int(width / LETTER)
    return escaped(cut_line(text, letters)) if len(text) <= letters or letters > 4 else ""
