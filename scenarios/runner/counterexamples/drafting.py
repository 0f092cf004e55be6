"""Writes the lines of a counterexample from its actions and their messages alone. No node takes a step for that.

`replay.py` is the slow twin. It sees the outcomes of each step, so its lines are plainer and have comments.

A failure is saved like this before any replay, because a slow system may have no time for one. Only a short run is
replayed afterwards.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from attrs import evolve

from checker.model.channels import ExactMessage, place_of
from checker.model.describing.message_text import describe_message
from checker.model.faults.write_faults import POWER_FAILURE
from checker.model.network import Posting
from checker.model.state_space import Delivery, Disconnect, Drop, Duplication, LocalEvent
from checker.search.counterexample import Counterexample
from checker.traces.recording import OWN_KINDS
from scenarios.language.terms import Stage
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.trace_recorder import ReplayableEvent, name_of

_VERBS = {Delivery: "deliver", Drop: "drop", Duplication: "duplicate"}


def drafted_events(setup: Setup, failure: Counterexample, count: int | None = None) -> Iterator[ReplayableEvent]:
    """Yield the events of the first *count* actions of *failure*, or of all."""
    links, start = _Links(setup), failure.space.start
    for ends, content in start.channels if start else ():
        for message in content.messages():
            links.add(Posting(*ends, message), "sent")
    for action, postings in zip(failure.schedule[:count], failure.postings[:count], strict=True):
        if isinstance(action, LocalEvent):
            if action.kind in OWN_KINDS and links.flush(str(action.actor)):
                yield ReplayableEvent("flush", str(action.actor))  # a search has no outbox that a crash could lose
            yield _local_event(setup, action, postings)
        elif isinstance(action, Disconnect):
            yield ReplayableEvent("disconnect", str(action.source), setup.name_in_line(str(action.target)))
        else:
            yield links.move(action)
        for posting in postings:
            links.add(posting, "sent" if isinstance(action, LocalEvent) else "in-flight")


def _local_event(setup: Setup, action: LocalEvent, postings: tuple[Posting, ...]) -> ReplayableEvent:
    """Return the event of *action*. The line of a fault names even its plain outcome, or the seed would select one."""
    name, kind = str(action.actor), action.kind
    if kind in OWN_KINDS:
        return ReplayableEvent(kind, name, choice=action.choice, names_plain=True)
    line = setup.sending_line(kind, name, postings)
    return ReplayableEvent("event", name, kind, choice=action.choice, text=line, names_plain=kind == POWER_FAILURE)


class _Links:
    """The messages that a cluster would have on each link, since a line has to tell its own from the others."""

    def __init__(self, setup: Setup) -> None:
        self._setup, self._count = setup, 0
        self._envelopes: dict[tuple[str, str], list[Envelope]] = defaultdict(list)

    def add(self, posting: Posting, stage: Stage) -> None:
        """Send a message. A connection delivers only its oldest one, which needs no rivals for its name."""
        if not self._setup.network_rules.has_connections:
            envelope = self._envelope(posting, stage)
            self._envelopes[envelope.source, envelope.target].append(envelope)

    def _envelope(self, posting: Posting, stage: Stage) -> Envelope:
        self._count += 1
        text, ends = describe_message(self._setup.system, posting.message), (str(posting.source), str(posting.target))
        no_packet: Any = None  # a name does not depend on it
        return Envelope(self._count, *ends, posting.message, text, no_packet, stage, first=self._count)

    def flush(self, name: str) -> bool:
        """Send the outbox of *name*. Return whether it had a message."""
        outbox = [one for peer in self._setup.actors for one in self._envelopes[name, peer] if one.stage == "sent"]
        for envelope in outbox:
            envelope.stage = "in-flight"
        return bool(outbox)

    def move(self, action: Delivery | Drop | Duplication) -> ReplayableEvent:
        """Deliver, drop or duplicate a message, and return that event."""
        link = self._envelopes[str(action.source), str(action.target)]
        if self._setup.network_rules.has_connections:
            link = [self._envelope(Posting(action.source, action.target, action.message), "in-flight")]
        rivals = self._deliverable(link)
        envelope = rivals[place_of(action.message, [one.message for one in rivals])]
        name, choice = name_of(self._setup, envelope, rivals), getattr(action, "choice", "")
        if isinstance(action, Duplication):
            link.insert(link.index(envelope) + 1, evolve(envelope, stage="in-flight"))
        elif envelope.live:
            link.remove(envelope)
            if self._setup.network_rules.keeps_messages:
                link.append(evolve(envelope, stage="handled"))
        return ReplayableEvent(_VERBS[type(action)], message=name, choice=choice, payload=action.message)

    def _deliverable(self, link: list[Envelope]) -> list[Envelope]:
        """Return what `Messages.deliverable` has of *link*."""
        if not self._setup.network_rules.keeps_messages:
            return link
        live = [one for one in link if one.live]
        known = {ExactMessage(one.message) for one in live}
        handled = {ExactMessage(one.message): one for one in link if not one.live}
        return [*live, *(envelope for key, envelope in handled.items() if key not in known)]
