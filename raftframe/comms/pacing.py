"""Flow control for large messages: limits how many fragments to one peer are in flight.

A message that needs several datagrams may be larger than the buffer of the receiving socket. The operating system then
silently drops the datagrams that do not fit, and the message is lost however often it is sent again. A `Pacer`
therefore sends only a *window* of fragments at a time. Some fragments request an acknowledgement (ack), and each ack
releases more fragments:

    window 4      ── 1, 2 (requests ack), 3, 4 (requests ack) ──▶
                  ◀─ ack of 2 ───────────────────────────────────
                  ── 5, 6 (requests ack) ────────────────────────▶

If an ack reports missing fragments, or does not arrive, the window shrinks by half. After each message that arrived
completely it grows by one. A window of one fragment is the minimum, which any buffer can take.

Lost fragments are not sent again. Only the protocol knows whether a message is still wanted, and it sends a new one if
so. A message that fits into one datagram is paced only if it must not overtake a large one (`backlog`).
"""

from __future__ import annotations

from collections import deque
from typing import Final

from attrs import define, field, frozen

WINDOW_BYTES: Final = 128 << 10  # fits into the smallest default buffer of any system
ACK_TIMEOUT_S: Final = 0.5


@frozen
class Fragment:
    """A part of a message, to be sent now. If `requests_ack` is set, the receiver acknowledges it."""

    sequence: int
    number: int
    count: int
    payload: bytes
    requests_ack: bool


@define
class Pacer:
    """The queue of large messages to one peer. Only one thread at a time may call it.

    Each fragment has *chunk_bytes* of payload. While more than *max_queued_bytes* wait, no message is accepted.
    """

    chunk_bytes: int
    max_queued_bytes: int
    last_sequence: int = 0
    window: int = field()  # in fragments
    _waiting: deque[bytes] = field(factory=deque)
    _message: bytes = b""  # the message that is being sent
    _at: int = 0  # the offset of its next fragment
    _first: int = 0  # the sequence number of its first fragment
    _sent: int = 0  # fragments of all messages
    _completed: int = 0  # fragments that were received, or are considered lost
    # For the sequence number of each fragment that requested an ack: `_sent` at that time, and whether it was the last
    # fragment of its message.
    _requested_acks: dict[int, tuple[int, bool]] = field(factory=dict)
    _last_ack_s: float = 0.0

    @window.default
    def _widest(self) -> int:
        return max(2, WINDOW_BYTES // self.chunk_bytes)

    @property
    def unsent_messages(self) -> int:
        """The number of messages whose last fragment is not released."""
        return len(self._waiting) + (self._at < len(self._message))

    def reserve_sequence_numbers(self, count: int) -> int:
        """Reserve *count* consecutive sequence numbers and return the first."""
        first = self.last_sequence + 1
        self.last_sequence += count
        return first

    def add(self, message: bytes) -> bool:
        """Queue *message*. Return whether there was room."""
        if self._waiting and sum(map(len, self._waiting)) > self.max_queued_bytes:
            return False
        self._waiting.append(message)
        return True

    def due(self, now_s: float) -> list[Fragment]:
        """Return the fragments to send now."""
        if self._sent > self._completed and now_s - self._last_ack_s > ACK_TIMEOUT_S:
            self._on_ack_timeout()
        if self._sent == self._completed:
            self._last_ack_s = now_s
        fragments = []
        while self._sent - self._completed < self.window and (self._at < len(self._message) or self._waiting):
            fragments.append(self._next())
        return fragments

    def on_ack(self, sequence: int, missing: int, now_s: float) -> None:
        """Note that the fragment *sequence* has arrived, and that *missing* fragments before it have not."""
        sent, is_last = self._requested_acks.pop(sequence, (0, False))
        if sent <= self._completed:
            return  # a late or repeated ack
        self._completed, self._last_ack_s = sent, now_s
        if missing:
            self.window = max(1, self.window // 2)
        elif is_last:
            self.window = min(self.window + 1, self._widest())

    def reset(self) -> None:
        """Drop everything that is queued, because the peer has restarted."""
        self._waiting.clear()
        self._abandon_message()

    def _next(self) -> Fragment:
        """Return the next fragment of the current message, or the first one of the next message."""
        if self._at >= len(self._message):
            self._message, self._at = self._waiting.popleft(), 0
        number, count = self._at // self.chunk_bytes, -(-len(self._message) // self.chunk_bytes)
        if number == 0:
            self._first = self.reserve_sequence_numbers(count)
        payload = self._message[self._at : self._at + self.chunk_bytes]
        self._at += self.chunk_bytes
        self._sent += 1
        # Two acks for each window: the first one arrives while the second half is still in flight.
        asks = number == count - 1 or (self._sent - self._completed) % max(1, self.window // 2) == 0
        if asks:
            self._requested_acks[self._first + number] = self._sent, number == count - 1
        return Fragment(self._first + number, number, count, payload, asks)

    def _on_ack_timeout(self) -> None:
        """Consider all fragments in flight lost, and with them the current message."""
        self._abandon_message()
        self.window = max(1, self.window // 2)

    def _abandon_message(self) -> None:
        self._message, self._at, self._completed = b"", 0, self._sent
        self._requested_acks.clear()
