"""Says what waits for ever in a run that ends in a loop: actors that stand still, and messages that never arrive."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from checker.model.describing.description import excerpts
from checker.traces.lines import message_line, one_line
from checker.views.diagram import Diagram

MOST_FIELDS: Final = 3
MOST_LINES: Final = 6
_LONGEST_VALUE: Final = 40  # characters


def what_waits(diagram: Diagram) -> tuple[str, ...]:
    """Return one line for each actor and message that the loop of the run leaves as it is. Without a loop, none."""
    loop = diagram.trace.loop
    if loop is None:
        return ()
    lines = [*_still_actors(diagram, loop), *_messages_in_flight(diagram, loop)]
    more = [f"and {len(lines) - MOST_LINES} more"] if len(lines) > MOST_LINES else []
    return tuple(map(one_line, [*lines[:MOST_LINES], *more]))


def _still_actors(diagram: Diagram, loop: int) -> Iterator[str]:
    """Yield the actors that no step of the loop changes, with the fields that they changed last."""
    changing = {actor for moment in diagram.steps[loop + 1 :] for actor in moment.changed}
    end = diagram.steps[-1]
    for actor in (actor for actor in diagram.trace.actors if actor not in changing):
        last = next((moment for moment in reversed(diagram.steps) if actor in moment.changed), None)
        if end.conditions.get(actor, "up") != "up":
            yield f"{actor} stays {end.conditions[actor]}"
        elif last is None:
            yield f"{actor} stays in its initial state"
        else:
            fields = end.states[actor]
            names = [name for name in last.changed[actor] if name in fields][:MOST_FIELDS]
            kept = ", ".join(f"{name} {excerpts([fields[name]], _LONGEST_VALUE)[0]}" for name in names)
            yield f"{actor} stays as step {last.number} left it{f': {kept}' if kept else ''}"


def _messages_in_flight(diagram: Diagram, loop: int) -> Iterator[str]:
    """Yield the messages that are in flight during the whole loop, unless an equal one arrives in it."""
    flights = diagram.flights.values()
    ending = {message_line(one.message) for one in flights if any(end > loop for end in one.endings)}
    waiting = (message_line(one.message) for one in flights if not one.endings and one.sent_at <= loop)
    yield from (f"{line} never arrives" for line in dict.fromkeys(waiting) if line not in ending)
