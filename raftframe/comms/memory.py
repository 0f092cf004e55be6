"""A network in memory that connects the servers of one process, and that tests can disturb.

    handler emits        leaves server          reaches server            handler runs
    ------|------------------|--------------------|----------------------|---------->
          |      sent        |     in-flight      |       arrived        |   handled
          |   (in outbox)    |    (on the wire)   |     (in inbox)       |
    before sending    after sending     before receiving   after receiving, before handling    after handling

The network keeps the messages on the wire. Outbox and inbox belong to the servers. An interceptor is called at each of
the six moments; it may drop the message, hold it, delay it, or put copies of it on the wire. The network makes the
calls at sending and receiving. The calls at handling come from the servers themselves, and only in a
`raftframe.clusters.pausing.PausingCluster`.

Theory of operation
-------------------
`send` runs on the sender's thread. The network is *quiet* if it has no interceptor, no cut link, no stalled server and
no message on the wire. A quiet network calls the receiver directly and without a lock, so that a message costs almost
nothing.

Otherwise `send` puts the message on the wire of its target, and `_move` delivers the messages that may move, in order.
Only one thread at a time delivers to a target (`_movers`). A second thread leaves its message on the wire and returns,
because the first one looks at the wire again before it stops. Without this rule, two threads could deliver two messages
to one server in the wrong order.

`_lock` guards all state of the network, but no thread holds it while it calls an interceptor. Interceptors may
therefore call the network and may be slow; only the sender waits for them. Receivers are called under the lock, so they
must only queue the message. `_quiet` is written under the lock and read without it. A message that sees a quiet network
just before a link is cut counts as sent just before.

A thread of the network delivers delayed messages. The first delay starts it.
"""

from __future__ import annotations

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from enum import Enum, StrEnum
from typing import Final, Protocol, TypeAlias, runtime_checkable

from attrs import define, evolve, field, frozen

from raftframe.ids import ServerId
from raftframe.messages import Message
from raftframe.timers import Alarms, ClockAPI

Predicate: TypeAlias = Callable[[Message], bool]


class MessageStage(StrEnum):
    """The stages that a message passes: before and after it is sent, received and handled."""

    BEFORE_SENDING = "before sending"
    AFTER_SENDING = "after sending"
    BEFORE_RECEIVING = "before receiving"
    AFTER_RECEIVING = "after receiving"
    BEFORE_HANDLING = "before handling"
    AFTER_HANDLING = "after handling"


class FixedDecision(Enum):
    """Decisions of an interceptor that need no number."""

    PASS = "pass"
    DROP = "drop"
    HOLD = "hold"  # stays on the wire until `MemoryNetwork.deliver` or `drop`
    ARRIVE = "arrive"  # arrives even if the target is stalled


PASS: Final = FixedDecision.PASS


@frozen
class Delay:
    """Delays the message by *seconds*. Later messages may overtake it."""

    seconds: float


@frozen
class Duplicate:
    """Lets the message pass, followed by *copies* of it."""

    copies: int = 1


Decision: TypeAlias = FixedDecision | Delay | Duplicate


@runtime_checkable
class InterceptorAPI(Protocol):
    """Sees every message and may interfere with it."""

    def intercept(self, moment: MessageStage, message: Message) -> Decision:
        """Decide about *message* at *moment*. Several threads may call this at the same time.

        Before sending and before receiving, every decision is possible. Before handling, `Duplicate` has no effect; a
        message that is neither passed nor dropped goes back onto the wire. At the other moments the decision is
        ignored. A message that cannot arrive at once is passed to the interceptor again later.
        """


@frozen
class MessagePattern:
    """Matches messages by type, source, target and predicate. None matches everything. *where* is called last."""

    type: type[Message] | None = None
    source: ServerId | None = None
    target: ServerId | None = None
    where: Predicate | None = None

    def __call__(self, message: Message) -> bool:
        return (
            (self.type is None or isinstance(message, self.type))
            and (self.source is None or message.source == self.source)
            and (self.target is None or message.target == self.target)
            and (self.where is None or self.where(message))
        )

    def __str__(self) -> str:
        name = "any message" if self.type is None else self.type.__name__
        return name + (f" from {self.source}" if self.source else "") + (f" to {self.target}" if self.target else "")


@define(eq=False)
class WireMessage:
    """An envelope: a message on the wire. `number` is unique within the network, and `held` names the holds that keep
    it.
    """

    number: int
    message: Message
    held: set[str] = field(factory=set)


class LinkControl(ABC):
    """Cuts and restores links between servers. A link is a pair (from, to)."""

    @property
    @abstractmethod
    def cut_links(self) -> frozenset[tuple[ServerId, ServerId]]:
        """Return every cut link."""

    @abstractmethod
    def cut_exactly(self, links: Iterable[tuple[ServerId, ServerId]]) -> None:
        """Cut exactly *links*, and no others. Messages on a cut link are lost when they reach its end."""

    def cut(self, source: ServerId, target: ServerId, *, both_ways: bool = True) -> None:
        """Cut the link from *source* to *target*, and by default also the one back."""
        links = {(source, target), (target, source)} if both_ways else {(source, target)}
        self.cut_exactly(self.cut_links | links)

    def partition(self, *sides: Iterable[ServerId]) -> None:
        """Cut every link between servers of different *sides*."""
        groups = [tuple(side) for side in sides]
        links = {(a, b) for one in groups for other in groups if one is not other for a in one for b in other}
        self.cut_exactly(self.cut_links | links)

    def heal(self) -> None:
        """Restore all links. Lost messages stay lost."""
        self.cut_exactly(())


_INTERCEPTOR: Final = "interceptor"  # the name of holds by the interceptor's decision
_DELAY: Final = "delay"  # the name of holds by a delay


class MemoryNetwork(LinkControl):
    """The wires between all servers of a process. Any thread may call any method. No method waits."""

    def __init__(self, interceptor: InterceptorAPI | None = None, *, clock: ClockAPI | None = None) -> None:
        self._lock = threading.Lock()
        self._interceptor = interceptor
        self._clock = clock
        self._receivers: dict[ServerId, Callable[[Message], None]] = {}
        self._wires: dict[ServerId, list[WireMessage]] = {}
        self._movers: set[ServerId] = set()
        self._cut: frozenset[tuple[ServerId, ServerId]] = frozenset()
        self._stalled: set[ServerId] = set()
        self._holds: dict[str, Predicate] = {}
        self._delays: Alarms[int] | None = None
        self._numbers = 0
        self._quiet = not interceptor

    def comms(self, identity: ServerId) -> MemoryComms:
        """Return the connection of *identity*. A restarted server needs a new one; messages on the wire stay there."""
        return MemoryComms(self, identity)

    # Links and servers

    @property
    def cut_links(self) -> frozenset[tuple[ServerId, ServerId]]:
        """Return every cut link."""
        return self._cut

    def cut_exactly(self, links: Iterable[tuple[ServerId, ServerId]]) -> None:
        """Cut exactly *links*, and no others."""
        with self._lock:
            self._cut = frozenset(links)
            self._update_quiet()

    def stall(self, target: ServerId) -> None:
        """Keep all messages to *target* on the wire until `unstall`."""
        with self._lock:
            self._stalled.add(target)
            self._update_quiet()

    def unstall(self, target: ServerId) -> None:
        """Let messages reach *target* again. Waiting messages arrive at the next message or at `flush`."""
        with self._lock:
            self._stalled.discard(target)
            self._update_quiet()

    def flush(self, target: ServerId) -> None:
        """Deliver the messages that wait for *target* and are not held, in order."""
        self._move(target)

    def set_interceptor(self, interceptor: InterceptorAPI | None) -> None:
        """Call *interceptor* from now on, or none if it is None."""
        with self._lock:
            self._interceptor = interceptor
            self._update_quiet()

    # Messages on the wire

    def wire(self, target: ServerId | None = None) -> tuple[WireMessage, ...]:
        """Return the messages on the wire to *target*, or to all servers, in the order in which they would arrive."""
        with self._lock:
            return tuple(self._all_envelopes() if target is None else self._wires.get(target, ()))

    def may_move(self) -> bool:
        """Return whether any message on the wire is neither held nor addressed to a stalled server."""
        with self._lock:
            return any(
                not envelope.held and envelope.message.target not in self._stalled for envelope in self._all_envelopes()
            )

    def hold(self, name: str, matches: Predicate) -> None:
        """Keep all messages that match on the wire until `release`, including those that are there already."""
        with self._lock:
            self._holds[name] = matches
            for envelope in self._all_envelopes():
                if matches(envelope.message):
                    envelope.held.add(name)
            self._update_quiet()

    def release(self, name: str) -> None:
        """End the hold *name* and deliver the messages that may move. Raise KeyError if there is none."""
        with self._lock:
            del self._holds[name]
            for envelope in self._all_envelopes():
                envelope.held.discard(name)
            targets = tuple(self._wires)
            self._update_quiet()
        for target in targets:
            self._move(target)

    def deliver(self, envelope: WireMessage) -> bool:
        """Deliver *envelope* now, before all others and even if it is held. Return whether it was on the wire.

        If the target is stalled, the message stays on the wire without a hold.
        """
        with self._lock:
            if not self._remove(envelope):
                return False
            envelope.held.clear()
            self._wires[envelope.message.target].insert(0, envelope)
        self._move(envelope.message.target)
        return True

    def drop(self, envelope: WireMessage) -> bool:
        """Lose *envelope*. Return whether it was on the wire."""
        with self._lock:
            lost = self._remove(envelope)
            self._update_quiet()
        return lost

    def duplicate(self, envelope: WireMessage) -> WireMessage:
        """Put a copy of *envelope*, with the same holds, right behind it; at the end of the wire if it has arrived
        already.
        """
        with self._lock:
            wire = self._wires.setdefault(envelope.message.target, [])
            copy = self._envelope(evolve(envelope.message), envelope.held)
            wire.insert(wire.index(envelope) + 1 if envelope in wire else len(wire), copy)
            self._update_quiet()
        self._move(envelope.message.target)
        return copy

    def delay(self, envelope: WireMessage, seconds: float) -> None:
        """Keep *envelope* on the wire for *seconds* from now."""
        with self._lock:
            self._delay(envelope, seconds)

    def reorder(self, target: ServerId, order: Sequence[WireMessage]) -> None:
        """Put the envelopes *order* in this order in front of all others to *target*. Raise ValueError if one is not on
        the wire.
        """
        with self._lock:
            wire = self._wires.get(target, [])
            if any(envelope not in wire for envelope in order):
                raise ValueError(f"not all of these {len(order)} messages are on the wire to {target}")
            wire[:] = [*order, *(envelope for envelope in wire if envelope not in order)]

    def close(self) -> None:
        """Stop the thread for delays. Delayed messages stay on the wire. Closing twice is allowed."""
        with self._lock:
            delays, self._delays = self._delays, None
        if delays is not None:
            delays.stop()

    # Sending and delivering

    def send(self, message: Message) -> None:
        """Accept *message* from its sender, on the sender's thread."""
        if self._quiet:
            receive = self._receivers.get(message.target)
            if receive is not None:
                receive(message)
            return
        interceptor = self._interceptor
        decision = PASS if interceptor is None else interceptor.intercept(MessageStage.BEFORE_SENDING, message)
        with self._lock:
            self._put(message, decision)
        if interceptor is not None and decision is not FixedDecision.DROP:
            interceptor.intercept(MessageStage.AFTER_SENDING, message)
        self._move(message.target)

    def put_back(self, message: Message, decision: Decision) -> None:
        """Put *message*, which has arrived but must not be handled, back onto the wire, and apply *decision* there."""
        with self._lock:
            self._put(message, decision)

    def _put(self, message: Message, decision: Decision) -> None:
        if decision is FixedDecision.DROP:
            return
        wire = self._wires.setdefault(message.target, [])
        held = {name for name, matches in self._holds.items() if matches(message)}
        if decision is FixedDecision.HOLD:
            held.add(_INTERCEPTOR)
        envelope = self._envelope(message, held)
        wire.append(envelope)
        if isinstance(decision, Delay):
            self._delay(envelope, decision.seconds)
        if isinstance(decision, Duplicate):
            wire += [self._envelope(evolve(message), held) for _ in range(decision.copies)]
        self._update_quiet()

    def _move(self, target: ServerId) -> None:
        """Deliver the messages to *target* that may move, unless another thread does so already."""
        with self._lock:
            if target in self._movers:
                return
            self._movers.add(target)
            self._update_quiet()
        try:
            while (envelope := self._next(target)) is not None:
                interceptor = self._interceptor
                message = envelope.message
                decision = (
                    PASS if interceptor is None else interceptor.intercept(MessageStage.BEFORE_RECEIVING, message)
                )
                if self._arrive(envelope, decision) and interceptor is not None:
                    interceptor.intercept(MessageStage.AFTER_RECEIVING, message)
        except BaseException:  # raised by the interceptor: other threads must be able to deliver to this target
            self._movers.discard(target)
            raise

    def _next(self, target: ServerId) -> WireMessage | None:
        """Return the first envelope that may move. If there is none, stop being the mover of *target* and return None.

        Both happen under one lock. Otherwise a second thread could leave its message between the look and the end of
        this mover, and nobody would deliver it.
        """
        with self._lock:
            if target not in self._stalled:
                for envelope in self._wires.get(target, []):
                    if not envelope.held:
                        return envelope
            self._movers.discard(target)
            self._update_quiet()
            return None

    def _arrive(self, envelope: WireMessage, decision: Decision) -> bool:
        """Apply *decision* and deliver *envelope* if possible. Return whether it has arrived."""
        message = envelope.message
        with self._lock:
            match decision:
                case FixedDecision.HOLD:
                    envelope.held.add(_INTERCEPTOR)
                    return False
                case Delay(seconds):
                    self._delay(envelope, seconds)
                    return False
                case _ if message.target in self._stalled and decision is not FixedDecision.ARRIVE:
                    return False
            if not self._remove(envelope):
                return False  # another thread has dropped it in the meantime
            receive = self._receivers.get(message.target)
            if decision is FixedDecision.DROP or receive is None or (message.source, message.target) in self._cut:
                return False
            for _ in range(1 + (decision.copies if isinstance(decision, Duplicate) else 0)):
                receive(message)
            return True

    # Under the lock

    def _delay(self, envelope: WireMessage, seconds: float) -> None:
        envelope.held.add(_DELAY)
        if self._delays is None:
            self._delays = Alarms(self._clock, name="raftframe delayed messages")
        self._delays.start(envelope.number, seconds, lambda: self._delayed(envelope))

    def _delayed(self, envelope: WireMessage) -> None:
        """End the delay of *envelope*. Runs on the thread for delays, without the lock."""
        with self._lock:
            envelope.held.discard(_DELAY)
        self._move(envelope.message.target)

    def _envelope(self, message: Message, held: Iterable[str]) -> WireMessage:
        self._numbers += 1
        return WireMessage(self._numbers, message, set(held))

    def _all_envelopes(self) -> list[WireMessage]:
        return [envelope for wire in self._wires.values() for envelope in wire]

    def _remove(self, envelope: WireMessage) -> bool:
        wire = self._wires.get(envelope.message.target, [])
        if envelope not in wire:
            return False
        wire.remove(envelope)
        return True

    def _update_quiet(self) -> None:
        """Find out whether the network is quiet. Call this under the lock after each change."""
        self._quiet = not (
            self._interceptor or self._cut or self._stalled or self._holds or self._movers or any(self._wires.values())
        )

    # The servers' side

    def _join(self, identity: ServerId, receive: Callable[[Message], None]) -> None:
        with self._lock:
            self._receivers[identity] = receive
        self._move(identity)

    def _leave(self, identity: ServerId, receive: Callable[[Message], None]) -> None:
        with self._lock:
            if self._receivers.get(identity) == receive:
                del self._receivers[identity]


class MemoryComms:
    """One server's connection to a `MemoryNetwork`. Implements `raftframe.api.comms.CommsAPI`."""

    def __init__(self, network: MemoryNetwork, identity: ServerId) -> None:
        self._network, self._identity = network, identity
        self._receive: Callable[[Message], None] | None = None
        self.send: Callable[[Message], None] = network.send

    def start(self, receive: Callable[[Message], None]) -> None:
        """Pass every message for this server to *receive*, on the thread that sends or delivers it."""
        self._receive = receive
        self._network._join(self._identity, receive)

    def stop(self) -> None:
        """Leave the network. Messages to this server are lost from now on. Stopping twice is allowed.

        Another server that is sending at this moment may still call *receive* once.
        """
        self.send = _nowhere
        if self._receive is not None:
            self._network._leave(self._identity, self._receive)


def _nowhere(message: Message) -> None:
    """Drop a message of a server that has left the network."""
