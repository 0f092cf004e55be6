"""The messages of a run, their stages, and the patterns that select them.

    sent (outbox of the source) -> in-flight (the wire) -> arrived (inbox of the target) -> handled
                                         any of the three can end in: dropped

*held* is no stage: a hold stops a message at any stage. The `Run` has the messages in flight, their order and their
holds. An `Envelope` adds what a scenario and its trace know of one.
"""

from __future__ import annotations

from collections.abc import Hashable
from itertools import islice
from typing import Any, Final

from attrs import define, field, frozen

from checker.model.channels import ExactMessage
from checker.model.describing.message_text import describe_message
from checker.model.network import stream_of
from checker.model.system import Message
from checker.runs.run import Packet, Run
from scenarios.language.terms import Operator, Stage
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.values import MISSING, Plain, compares, is_equal

LIVE: Final[tuple[Stage, ...]] = ("sent", "in-flight", "arrived")


@define(eq=False)
class Envelope:
    """A message with its stage.

    `number` counts all messages of a run, including copies. `due` is the time of arrival. `text` describes the message.
    `send_at_once` marks a message that was sent while another was delivered: in a replay it goes onto the wire at once.
    `delay_ms` is added by a slow disk. `is_discarded` marks a handled message that the target's code never saw.
    """

    number: int
    source: str
    target: str
    message: Any  # Any: a message of the user's system
    text: str
    packet: Packet
    stage: Stage = "sent"
    due: int = 0
    not_before_step: int = 0
    copy_of: int | None = None
    first: int = 0  # the number of the original, also for a copy of a copy; its own number, if it is no copy
    send_at_once: bool = False
    delay_ms: int = 0
    is_discarded: bool = False
    is_delayed: bool = False  # by the verb `delay`

    @property
    def connection(self) -> Hashable:
        """The stream that carries the message, or None. The streams between two nodes need not keep a common order."""
        return stream_of(self.message)

    @property
    def would_stay_in_outbox(self) -> bool:
        """Check whether the message has left its outbox, but would still be in it after a replay.

        A replay sends only three kinds of messages: those sent at once, copies, and those that it delivers.
        """
        return self.stage in ("in-flight", "arrived") and not self.send_at_once and self.copy_of is None

    @property
    def live(self) -> bool:
        """Check whether the message can still be handled."""
        return self.stage in LIVE


@frozen
class Matcher:
    """A message pattern with resolved selectors. Empty fields and None match everything. `matches` ignores `nth`.

    Each test has the name of a field, a comparison, a value, and the value as the line writes it.
    """

    setup: Setup
    type: str = "any"
    sources: frozenset[str] | None = None
    targets: frozenset[str] | None = None
    tests: tuple[tuple[str, Operator, Plain, str], ...] = ()
    words: tuple[str, ...] = ()
    nth: int | None = None
    text: str = "any message"

    def matches(self, envelope: Envelope) -> bool:
        """Return whether the message in *envelope* matches the pattern."""
        message, text = envelope.message, envelope.text
        return (
            (self.sources is None or envelope.source in self.sources)
            and (self.targets is None or envelope.target in self.targets)
            and (self.type == "any" or self.setup.is_of_type(message, text, self.type))
            and all(self._passes(message, text, *test) for test in self.tests)
            and all(self.has_word(message, text, word) for word in self.words)
        )

    def has_word(self, message: Message, shown: str, word: str) -> bool:
        """Check whether *message*, which is *shown* so, has a word or a field such as `term=1`."""
        name, equals, text = word.partition("=")
        if equals and name.isidentifier():
            return self._passes(message, shown, name, "==", text, text)
        return self.setup.has_word(message, shown, word)

    def _passes(self, message: Message, shown: str, name: str, sign: Operator, value: Plain, text: str) -> bool:
        """Compare a field. A test also holds if the text of the message has it, so that a line of a trace matches."""
        actual = self.setup.message_field(message, name)
        if sign not in ("==", "!="):
            return actual is not MISSING and compares(actual, sign, value)
        is_written = f" {name}={text} " in f" {shown} "
        if actual is MISSING and f" {name}=" not in f" {shown}":
            return False
        return (is_written or (actual is not MISSING and is_equal(actual, value))) == (sign == "==")


@define
class Hold:
    """Keeps matching messages at their stage until the release. `caught` counts them."""

    name: str
    matcher: Matcher
    line: int
    caught: int = 0


@define(eq=False)
class Messages:
    """The envelopes of all messages of `run`."""

    setup: Setup
    run: Run
    everything: list[Envelope] = field(factory=list)
    holds: dict[str, Hold] = field(factory=dict)
    holds_ended: list[Hold] = field(factory=list)
    _over: dict[Stage, list[Envelope]] = field(factory=lambda: {"handled": [], "dropped": []})
    _counted: dict[tuple[Matcher, Stage | None], tuple[int, int]] = field(factory=dict)
    _envelopes: dict[Packet, Envelope] = field(factory=dict)

    @property
    def live(self) -> list[Envelope]:
        """The messages that can still be handled, in the order of delivery."""
        return [*map(self._envelopes.__getitem__, self.run.flight)]

    def envelope_of(self, packet: Packet) -> Envelope:
        """Return the envelope of *packet*."""
        return self._envelopes[packet]

    def holds_on(self, envelope: Envelope) -> list[str]:
        """Return the names of the holds that stop *envelope*."""
        return sorted(self.run.held.get(envelope.packet, ()))

    def is_held(self, envelope: Envelope) -> bool:
        """Check whether a hold stops *envelope*."""
        return envelope.packet in self.run.held

    @property
    def deliverable(self) -> list[Envelope]:
        """The live messages. On the network `ever-sent`, one handled copy of each other message follows."""
        if not self.setup.network_rules.keeps_messages:
            return self.live
        known = {(each.source, each.target, ExactMessage(each.message)) for each in self.live}
        handled = {(each.source, each.target, ExactMessage(each.message)): each for each in self._over["handled"]}
        return [*self.live, *(envelope for key, envelope in handled.items() if key not in known)]

    @property
    def handled(self) -> list[Envelope]:
        """The handled messages, in the order of their handling."""
        return self._over["handled"]

    def between(self, first: str, second: str) -> list[Envelope]:
        """Return the live messages between two servers, in both directions."""
        return [each for each in self.live if {each.source, each.target} == {first, second}]

    def add(self, packet: Packet, *, copy_of: Envelope | None = None, send_at_once: bool = False) -> Envelope:
        """Put *packet*, which the run has just sent, into its source's outbox."""
        number, actors, message = len(self.everything) + 1, self.run.rules.actors, packet.message
        envelope = self._envelopes[packet] = Envelope(
            number,
            str(actors[packet.source]),
            str(actors[packet.target]),
            message,
            describe_message(self.setup.system, message),
            packet,
            copy_of=copy_of.number if copy_of is not None and copy_of.live else None,
            first=number if copy_of is None else copy_of.first,
            send_at_once=send_at_once,
        )
        self.everything.append(envelope)
        for hold in self.holds.values():
            self._catch(hold, envelope)
        return envelope

    def end(self, envelope: Envelope, stage: Stage) -> None:
        """Note that the run has handled or dropped *envelope*."""
        envelope.stage = stage
        self._over[stage].append(envelope)

    def hold(self, hold: Hold) -> None:
        """Hold matching messages, present and future, until the release."""
        self.holds[hold.name] = hold
        for envelope in self.live:
            self._catch(hold, envelope)

    def release(self, name: str) -> None:
        """End the hold *name*."""
        self.holds_ended.append(self.holds.pop(name))
        for envelope in self.live:
            self.run.set_hold(envelope.packet, is_held=False, name=name)

    def matching(self, matcher: Matcher, *, to_deliver: bool = False) -> list[Envelope]:
        """Return the live matches, oldest first, or only the `nth`.

        Messages *to_deliver* are those of `deliverable` that are not held.
        """
        envelopes = [
            e
            for e in (self.deliverable if to_deliver else self.live)
            if matcher.matches(e) and not (to_deliver and self.is_held(e))
        ]
        if matcher.nth is not None:
            return envelopes[matcher.nth - 1 : matcher.nth]
        return envelopes

    def count(self, matcher: Matcher, stage: Stage | None) -> int:
        """Return the number of matches at *stage* (None: that were ever sent)."""
        if stage in LIVE or stage == "held":
            number = sum(
                matcher.matches(envelope)
                for envelope in self.live
                if (self.is_held(envelope) if stage == "held" else envelope.stage == stage)
            )
        else:
            number = self._count_of_all(matcher, stage)
        return number if matcher.nth is None else int(number >= matcher.nth)

    def describe_stages(self, matcher: Matcher, *further: Stage) -> str:
        """Return how many messages match in each stage, as in `1 sent, 2 dropped`."""
        stages: tuple[Stage, ...] = (*LIVE, "handled", "dropped", *further)
        return ", ".join(f"{count} {stage}" for stage in stages if (count := self.count(matcher, stage)))

    def _count_of_all(self, matcher: Matcher, stage: Stage | None) -> int:
        """Count matches in a list that only grows.

        `run until` counts after every step, so the count continues where the last call ended.
        """
        messages = self.everything if stage is None else self._over[stage]
        seen, number = self._counted.get((matcher, stage), (0, 0))
        number += sum(matcher.matches(e) for e in islice(messages, seen, None))
        self._counted[matcher, stage] = len(messages), number
        return number

    def of(self, server: str, stage: Stage) -> list[Envelope]:
        """Return the outbox ("sent"), the incoming wire ("in-flight") or the inbox ("arrived") of *server*."""
        return [e for e in self.live if e.stage == stage and server == (e.source if stage == "sent" else e.target)]

    def _catch(self, hold: Hold, envelope: Envelope) -> None:
        if hold.matcher.matches(envelope):
            hold.caught += 1
            self.run.set_hold(envelope.packet, is_held=True, name=hold.name)
