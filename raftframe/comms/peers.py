"""Encodes messages into encrypted datagrams and decodes datagrams, for one server. No sockets and no threads.

A valid tag proves that a member of the cluster made a frame, but not when. An attacker may replay an old frame. Three
mechanisms prevent that such a frame is accepted:

* **Incarnations.** Each run of a server has an *incarnation number*, its start time in nanoseconds. A frame carries the
  incarnation of its sender, and the incarnation of its receiver as far as the sender knows it. A server drops a frame
  that names another incarnation of itself. After a restart it therefore accepts nothing from before, although it
  remembers nothing from before.
* **Only the latest incarnation.** A server accepts frames only from the latest incarnation that it knows of each peer.
* **Replay windows.** Each receiver accepts a sequence number of one incarnation once. A window of 16384 bits remembers
  which of the latest numbers have arrived, so reordered datagrams are accepted and older ones are dropped. The window
  is larger than the number of fragments of the largest message, because small messages may arrive between the
  fragments.

Servers learn each other's incarnations by *handshakes*. The payload of a handshake is the incarnation of the receiver
that the sender knows:

    s1 starts (incarnation 7)                             s2 has incarnation 5 and does not know s1
       ── handshake  from 7 to 0, "I know 0" ──────────▶    not addressed to 5, so s2 learns nothing, but it replies
       ◀─ handshake  from 5 to 7, "I know 0" ───────────    fresh: s1 learns 5, and that s2 does not know s1
       ── handshake  from 7 to 5, "I know 5" ──────────▶    fresh: s2 learns 7

The first handshake teaches s2 nothing because it may be a replay: only a frame that names the current incarnation 5 is
certainly fresh. A server also replies with a handshake to a frame for another incarnation, so a restart costs one lost
message.

Handshakes go to the configured address of the peer, so a forged source address does not redirect them. Only a
*stranger*, which has the key but no configured address, is answered at the source of its datagrams. Once it has sent a
fresh frame, only a frame of a later incarnation changes that address. A reply to a frame that may be a replay is
limited to a few per second and peer. A fresh handshake cannot be replayed and is always answered if an answer is
needed. An attacker who replays old frames therefore causes little traffic, and cannot keep servers from completing
their handshake.

If the clock went back while a server was down, its new incarnation number is too small, and its peers ignore it. A
handshake tells the server which incarnation the peer knows. The server then continues with a larger number.

A peer with a later protocol knows this one, and decides by itself.

A message that does not fit into one datagram is split into fragments with consecutive sequence numbers, so the number
of the first fragment identifies the message. `pacing` limits how many fragments are in flight. Incomplete messages are
kept for a few seconds. For each peer they are limited in number, and in size to twice the largest message. Only
authenticated data is ever kept.
"""

from __future__ import annotations

import struct
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from attrs import define, evolve, field, frozen

from raftframe.comms.backlog import Backlog
from raftframe.comms.frames import (
    LONGEST_NAME_BYTES,
    MAX_FRAGMENTS,
    SEQUENCE_MASK,
    DropReason,
    Frame,
    FrameFormat,
    FrameKind,
    overhead_bytes,
)
from raftframe.comms.pacing import Pacer
from raftframe.comms.wire import Codec, WireError
from raftframe.ids import ServerId
from raftframe.messages import Message

WINDOW: Final = 1 << 14  # sequence numbers
HANDSHAKES_AT_ONCE: Final = 8
HANDSHAKES_PER_S: Final = 20.0
MAX_PARTIAL_MESSAGES: Final = 4  # of one peer
REASSEMBLY_TIMEOUT_S: Final = 2.0
MAX_PEERS: Final = 256  # beyond them, no stranger is accepted

_HANDSHAKE = struct.Struct(">Q")  # the incarnation of the receiver that the sender knows
_ACK = struct.Struct(">QH")  # the sequence number of a fragment, and how many fragments before it are missing
_WINDOW_MASK = (1 << WINDOW) - 1
_MAX_INCARNATION = 1 << 62


@define
class ReplayWindow:
    """The sequence numbers of one incarnation that were seen. Bit n of `seen` stands for the number `highest` - n."""

    highest: int = 0
    seen: int = 0

    def accept(self, sequence: int) -> bool:
        """Return whether *sequence*, which is at least 1, is new, and remember it. Numbers older than the window are
        not new.
        """
        ahead = sequence - self.highest
        if ahead > 0:
            self.seen = ((self.seen << ahead) | 1) & _WINDOW_MASK if ahead < WINDOW else 1
            self.highest = sequence
            return True
        if -ahead >= WINDOW or self.seen >> -ahead & 1:
            return False
        self.seen |= 1 << -ahead
        return True


@define
class PartialMessage:
    """A message of which fragments are missing."""

    count: int
    deadline_s: float
    parts: dict[int, bytes] = field(factory=dict)
    size: int = 0


@define
class Reassembly:
    """The partial messages of one peer, oldest first, by the sequence number of their first fragment."""

    largest_bytes: int
    waiting: dict[int, PartialMessage] = field(factory=dict)
    expired: int = 0  # messages of which some fragments never came

    @property
    def size(self) -> int:
        """Return the number of bytes kept."""
        return sum(unfinished.size for unfinished in self.waiting.values())

    def add(self, frame: Frame, now_s: float) -> bytes | DropReason | None:
        """Return the message that *frame* completes, None if fragments are still missing, or why *frame* is dropped."""
        first = frame.sequence - frame.fragment
        unfinished = self.waiting.get(first, PartialMessage(frame.fragments, now_s + REASSEMBLY_TIMEOUT_S))
        if frame.fragments != unfinished.count or frame.fragment in unfinished.parts or not frame.payload:
            return DropReason.MALFORMED
        self.waiting[first] = unfinished
        unfinished.parts[frame.fragment] = frame.payload
        unfinished.size += len(frame.payload)
        unfinished.deadline_s = now_s + REASSEMBLY_TIMEOUT_S
        if unfinished.size > self.largest_bytes:
            del self.waiting[first]
            return DropReason.TOO_LARGE
        if len(unfinished.parts) == unfinished.count:
            del self.waiting[first]
            return b"".join(unfinished.parts[number] for number in range(unfinished.count))
        self._expire(now_s)
        return None

    def missing_before(self, frame: Frame) -> int:
        """Return how many fragments before *frame*, which has arrived, are missing; 0 if its message is complete."""
        unfinished = self.waiting.get(frame.sequence - frame.fragment)
        return 0 if unfinished is None else max(0, frame.fragment + 1 - len(unfinished.parts))

    def reset(self) -> None:
        """Drop all partial messages, because their sender has restarted."""
        self.expired += len(self.waiting)
        self.waiting.clear()

    def _expire(self, now_s: float) -> None:
        """Drop messages that are too old, then the oldest ones while there are too many."""
        for first, unfinished in list(self.waiting.items()):
            crowded = len(self.waiting) > MAX_PARTIAL_MESSAGES or self.size > 2 * self.largest_bytes
            if not crowded and unfinished.deadline_s > now_s:
                return
            del self.waiting[first]
            self.expired += 1


@define
class Peer:
    """The state kept about another server. `incarnation` is 0 until its first valid handshake."""

    name: ServerId
    pacer: Pacer
    reassembly: Reassembly
    backlog: Backlog = field(factory=Backlog)
    incarnation: int = 0
    window: ReplayWindow = field(factory=ReplayWindow)
    handshakes: float = HANDSHAKES_AT_ONCE  # a token bucket: how many may be sent now
    counted_at_s: float = 0.0

    def may_handshake(self, now_s: float, kept: int = 0) -> bool:
        """Return whether the rate limit permits another handshake and *kept* more, and count the first."""
        earned = (now_s - self.counted_at_s) * HANDSHAKES_PER_S
        self.handshakes, self.counted_at_s = min(HANDSHAKES_AT_ONCE, self.handshakes + earned), now_s
        if self.handshakes < 1 + kept:
            return False
        self.handshakes -= 1
        return True


@frozen
class ReceiveResult:
    """The effect of one datagram.

    `message` is a complete message; `drop` says why the datagram was dropped; at most one of them is set. `reply` is a
    handshake or an acknowledgement, and `fragments` follow it: the parts of large messages that an acknowledgement
    released. Both are to be sent to `reply_to`. `locates` names the sender if the datagram is of a
    new incarnation, whose address may be new too.
    """

    message: Message | None = None
    drop: DropReason | None = None
    reply_to: ServerId | None = None
    reply: bytes | None = None
    fragments: tuple[bytes, ...] = ()
    locates: ServerId | None = field(default=None, eq=False)


@frozen
class SendResult:
    """The datagrams to send to the target of a message, or the reason why the message is not sent.

    Fragments of a large message may follow later, in `ReceiveResult.fragments`.
    """

    datagrams: tuple[bytes, ...] = ()
    drop: DropReason | None = None


class AuthenticatedPeers:
    """All peers of the server *identity*. One thread may call `outgoing` while another one calls `incoming`.

    *datagram_bytes* is the size of the largest datagram to send, *message_bytes* that of the largest message in either
    direction. Tests set *incarnation*, and *clock_s*, a monotonic clock.
    """

    def __init__(
        self,
        identity: ServerId,
        peers: Iterable[ServerId],
        frames: FrameFormat,
        codec: Codec,
        *,
        datagram_bytes: int,
        message_bytes: int,
        incarnation: int | None = None,
        clock_s: Callable[[], float] = time.monotonic,
    ) -> None:
        self._identity, self._frames, self._codec = identity, frames, codec
        self._incarnation = time.time_ns() if incarnation is None else incarnation
        self._clock_s = clock_s
        self._message_bytes = message_bytes
        self._pacing = threading.Lock()  # guards each `Pacer`, the only state that both threads change
        self._datagram_bytes = datagram_bytes
        self.accepts_strangers = False
        self._peers: Mapping[ServerId, Peer] = {}  # replaced as a whole, so that any thread may read it
        for name in peers:
            self.add_peer(name)

    def add_peer(self, name: ServerId) -> None:
        """Exchange messages with *name* from now on. No call of `incoming` may run at the same time."""
        if name != self._identity and name not in self._peers:
            pacer = Pacer(self._datagram_bytes - overhead_bytes(self._identity, name), self._message_bytes)
            self._peers = {**self._peers, name: Peer(name, pacer, Reassembly(self._message_bytes))}

    @property
    def incarnation(self) -> int:
        """Return the incarnation number of this server."""
        return self._incarnation

    @property
    def expired_messages(self) -> int:
        """Return how many messages were dropped because some of their fragments did not arrive in time."""
        return sum(peer.reassembly.expired for peer in self._peers.values())

    @property
    def buffered_bytes(self) -> int:
        """Return the size of all fragments that wait for the rest of their messages."""
        return sum(peer.reassembly.size for peer in self._peers.values())

    def incarnation_of(self, peer: ServerId) -> int:
        """Return the latest known incarnation of *peer*; 0 before the first handshake."""
        return self._peers[peer].incarnation if peer in self._peers else 0

    def knows(self, peer: ServerId) -> bool:
        """Return whether the handshake with *peer* is done, so that messages can be sent there."""
        return self.incarnation_of(peer) > 0

    def handshakes(self) -> dict[ServerId, bytes]:
        """Return the handshake for each peer, to be sent when the server starts."""
        return {name: self._handshake(peer, peer.incarnation) for name, peer in self._peers.items()}

    def outgoing(self, message: Message) -> SendResult:
        """Encode *message* for its target. Before the handshake with the target, return a handshake instead."""
        peer = self._peers.get(message.target)
        if peer is None:
            return SendResult(drop=DropReason.UNKNOWN_SERVER)
        if message.source != self._identity:
            return SendResult(drop=DropReason.MISDIRECTED)
        if not peer.incarnation:
            permitted = peer.may_handshake(self._clock_s(), kept=1)  # the peer greets only once when it starts
            return SendResult((self._handshake(peer, 0),) if permitted else (), DropReason.NO_HANDSHAKE)
        with self._pacing:
            peer.backlog.keep_latest(peer.pacer.unsent_messages)
        substitute = peer.backlog.substitute(message)
        return SendResult(self._due_fragments(peer)) if substitute is None else self._encode(peer, substitute)

    def _encode(self, peer: Peer, message: Message) -> SendResult:
        """Return the datagrams of *message* that may leave now, with the waiting fragments that are due."""
        try:
            payload = self._codec.encode_message(message)
        except WireError:
            return SendResult(drop=DropReason.MALFORMED)
        chunk_bytes = peer.pacer.chunk_bytes
        if len(payload) > min(self._message_bytes, MAX_FRAGMENTS * chunk_bytes):
            return SendResult(drop=DropReason.TOO_LARGE)
        if len(payload) <= chunk_bytes and not peer.backlog.must_wait(message):
            return SendResult((self._seal(peer, FrameKind.MESSAGE, payload), *self._due_fragments(peer)))
        with self._pacing:
            taken = peer.pacer.add(payload)
        if taken:
            peer.backlog.add(message)
        return SendResult(self._due_fragments(peer), None if taken else DropReason.CONGESTED)

    def incoming(self, datagram: bytes) -> ReceiveResult:
        """Decode *datagram* and return its effect. Never raise, whatever the bytes are."""
        frame = self._frames.open(datagram)
        if isinstance(frame, DropReason):
            return ReceiveResult(drop=frame)
        if frame.receiver != self._identity:
            return ReceiveResult(drop=DropReason.MISDIRECTED)
        if self.accepts_strangers and len(self._peers) < MAX_PEERS and len(frame.sender.encode()) <= LONGEST_NAME_BYTES:
            self.add_peer(frame.sender)
        peer = self._peers.get(frame.sender)
        if peer is None:
            return ReceiveResult(drop=DropReason.UNKNOWN_SERVER)
        if frame.incarnation > peer.incarnation:
            return evolve(self._on_frame(peer, frame), locates=peer.name)
        return self._on_frame(peer, frame)

    def _on_frame(self, peer: Peer, frame: Frame) -> ReceiveResult:
        if frame.receiver_incarnation != self._incarnation or frame.incarnation < peer.incarnation:
            return self._on_outdated(peer, frame)
        if frame.incarnation > peer.incarnation:
            self._reset_peer(peer, frame)
        if not peer.window.accept(frame.sequence):
            return ReceiveResult(drop=DropReason.REPLAYED)
        match frame.kind:
            case FrameKind.HANDSHAKE:
                return self._on_handshake(peer, frame)
            case FrameKind.ACK:
                return self._on_ack(peer, frame)
            case FrameKind.MESSAGE_REQUESTING_ACK:
                return evolve(self._on_message(peer, frame), reply_to=peer.name, reply=self._ack(peer, frame))
        return self._on_message(peer, frame)

    def _on_outdated(self, peer: Peer, frame: Frame) -> ReceiveResult:
        """Drop *frame*, which names an earlier incarnation of its sender or receiver, and reply with a handshake."""
        # The first handshake of a starting peer cannot name this incarnation yet: it is answered, and no error.
        first_contact = frame.kind is FrameKind.HANDSHAKE and not frame.receiver_incarnation
        drop: DropReason | None = None if first_contact else DropReason.NO_HANDSHAKE
        if frame.receiver_incarnation == self._incarnation:
            drop = DropReason.REPLAYED
        if not peer.may_handshake(self._clock_s()):
            return ReceiveResult(drop=drop)
        return ReceiveResult(None, drop, peer.name, self._handshake(peer, frame.incarnation))

    def _reset_peer(self, peer: Peer, frame: Frame) -> None:
        peer.window = ReplayWindow()
        peer.reassembly.reset()
        with self._pacing:
            peer.pacer.reset()
        peer.incarnation = frame.incarnation

    def _on_handshake(self, peer: Peer, frame: Frame) -> ReceiveResult:
        """Read from a fresh handshake which incarnation of this server *peer* knows, and reply if it is wrong."""
        if len(frame.payload) != _HANDSHAKE.size or frame.fragments != 1:
            return ReceiveResult(drop=DropReason.MALFORMED)
        known: int = _HANDSHAKE.unpack(frame.payload)[0]
        if known == self._incarnation:
            return ReceiveResult()
        if self._incarnation < known < _MAX_INCARNATION:  # the clock went back since the last incarnation
            self._incarnation = known + 1
        return ReceiveResult(reply_to=peer.name, reply=self._handshake(peer, peer.incarnation))

    def _on_message(self, peer: Peer, frame: Frame) -> ReceiveResult:
        payload: bytes | DropReason | None = frame.payload
        if frame.fragments > 1:
            payload = peer.reassembly.add(frame, self._clock_s())
        if payload is None:
            return ReceiveResult()
        if isinstance(payload, DropReason):
            return ReceiveResult(drop=payload)
        if len(payload) > self._message_bytes:
            return ReceiveResult(drop=DropReason.TOO_LARGE)
        try:
            message = self._codec.decode_message(payload)
        except WireError:
            return ReceiveResult(drop=DropReason.MALFORMED)
        if (message.source, message.target) != (peer.name, self._identity):
            return ReceiveResult(drop=DropReason.MISDIRECTED)
        return ReceiveResult(message)

    def _ack(self, peer: Peer, frame: Frame) -> bytes:
        """Acknowledge *frame*, which was accepted and requests it."""
        missing = peer.reassembly.missing_before(frame)
        return self._seal(peer, FrameKind.ACK, _ACK.pack(frame.sequence, missing))

    def _on_ack(self, peer: Peer, frame: Frame) -> ReceiveResult:
        if len(frame.payload) != _ACK.size or frame.fragments != 1:
            return ReceiveResult(drop=DropReason.MALFORMED)
        sequence, missing = _ACK.unpack(frame.payload)
        with self._pacing:
            peer.pacer.on_ack(sequence & SEQUENCE_MASK, missing, self._clock_s())
        return ReceiveResult(reply_to=peer.name, fragments=self._due_fragments(peer))

    def _handshake(self, peer: Peer, receiver_incarnation: int) -> bytes:
        return self._seal(peer, FrameKind.HANDSHAKE, _HANDSHAKE.pack(peer.incarnation), receiver_incarnation)

    def _seal(self, peer: Peer, kind: FrameKind, payload: bytes, receiver_incarnation: int | None = None) -> bytes:
        """Return a single datagram for *peer*. *receiver_incarnation* replaces the known incarnation of the peer."""
        with self._pacing:
            sequence = peer.pacer.reserve_sequence_numbers(1)
        incarnation = peer.incarnation if receiver_incarnation is None else receiver_incarnation
        return self._frames.seal(
            Frame(kind, self._identity, peer.name, self._incarnation, incarnation, sequence, payload)
        )

    def _due_fragments(self, peer: Peer) -> tuple[bytes, ...]:
        """Return the fragments that the pacer of *peer* releases now."""
        with self._pacing:
            due = peer.pacer.due(self._clock_s())
        return tuple(
            self._frames.seal(
                Frame(
                    FrameKind.MESSAGE_REQUESTING_ACK if one.requests_ack else FrameKind.MESSAGE,
                    self._identity,
                    peer.name,
                    self._incarnation,
                    peer.incarnation,
                    one.sequence,
                    one.payload,
                    one.number,
                    one.count,
                )
            )
            for one in due
        )
