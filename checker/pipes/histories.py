"""The events that a node has taken. Histories share their beginnings, so n steps take memory for n events."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from functools import reduce
from hashlib import blake2b


class EventHistory:
    """The events of *before*, and then *event*, each as JSON. Equal histories have the same `digest`."""

    __slots__ = ("before", "characters", "digest", "event")

    def __init__(self, before: EventHistory | None, event: str) -> None:
        self.before, self.event = before, event
        self.characters: int = before.characters + 1 + len(event) if before else len(event)
        data = event.encode(errors="backslashreplace")
        self.digest: bytes = blake2b(before.digest + data if before else data, digest_size=16).digest()

    def __iter__(self) -> Iterator[str]:
        events = []
        history: EventHistory | None = self
        while history is not None:
            events.append(history.event)
            history = history.before
        return reversed(events)


def history_of(events: Iterable[str]) -> EventHistory | None:
    """Return the history of *events*, or None if there are none."""
    return reduce(EventHistory, events, None)


def split_events(text: str) -> Iterator[str]:
    """Yield the events in *text*, which has commas between them, each as it is written there."""
    decoder, begin = json.JSONDecoder(), 0
    while begin < len(text):
        _, end = decoder.raw_decode(text, begin)
        yield text[begin:end]
        begin = end + 1
