"""The frame format: the content of one datagram, authenticated by the cluster's key.

    offset  size
       0      4   magic "RFRM"
       4      1   format version, 1
       5      1   kind: 1 handshake, 2 message, 3 message that requests an acknowledgement, 4 acknowledgement
       6      8   cluster: the first bytes of SHA-256 of its name
      14      8   incarnation of the sender
      22      8   incarnation of the receiver that the sender knows; 0 if it knows none
      30      1   protocol of the sender, 3; protocols 1 and 2 both send 0
      31      7   sequence number, from 1, never reused within one incarnation
      38      2   index of this fragment within its message, from 0
      40      2   number of fragments of the message, from 1
      42      1   length of the sender's name, n
      43      1   length of the receiver's name, m
      44      n   sender, UTF-8
    44+n      m   receiver, UTF-8
    44+n+m    p   payload, up to the two checks
      -20     4   CRC-32 of everything before it
      -16    16   HMAC-SHA256 of everything before it, its first 16 bytes

All numbers are big-endian. `peers` explains handshakes and incarnations, `pacing` explains acknowledgements.

The *format version* names this layout, and the *protocol* names the meaning of payloads.

The checks run from cheap to expensive. Magic, version, cluster and CRC only classify a bad datagram for the counters:
noise, another program, another cluster. The HMAC alone decides whether a frame is accepted. It is compared in constant
time, and nothing behind the first 14 bytes is interpreted before it is verified. Its key is derived from the cluster's
key *and* the cluster's whole name, so two clusters that use the same key by mistake still reject each other's frames.

All members share one key and trust each other: a member can send frames under another member's name. Frames are not
encrypted, so everybody on the network path can read them.
"""

from __future__ import annotations

import hashlib
import hmac
import struct
import zlib
from enum import IntEnum, StrEnum
from typing import Final

from attrs import frozen

from raftframe.comms.keys import ClusterKey
from raftframe.ids import ServerId

MAGIC: Final = b"RFRM"
VERSION: Final = 1
PROTOCOL: Final = 3
SEQUENCE_MASK: Final = (1 << 56) - 1
LONGEST_NAME_BYTES: Final = 64
LARGEST_DATAGRAM_BYTES: Final = 65_507  # UDP over IPv4
MAX_FRAGMENTS: Final = 0xFFFF
CHECKS_BYTES: Final = 20

_PREFIX = struct.Struct(">4sBB8s")
_HEADER = struct.Struct(">4sBB8sQQQHHBB")
_CRC = struct.Struct(">I")
_MAC_BYTES: Final = 16
MIN_FRAME_BYTES: Final = _HEADER.size + CHECKS_BYTES


class DropReason(StrEnum):
    """Reasons why a message was not sent, or a datagram not accepted."""

    MALFORMED = "malformed"  # no frame, a frame with impossible fields, or a message that the codec refuses
    OTHER_VERSION = "other version"
    OTHER_CLUSTER = "other cluster"
    CORRUPTED = "corrupted"  # the CRC is wrong: a transmission error
    UNAUTHENTICATED = "unauthenticated"  # the HMAC is wrong: the sender does not have the key
    MISDIRECTED = "misdirected"  # the source or the target is wrong
    UNKNOWN_SERVER = "unknown server"
    REPLAYED = "replayed"  # the sequence number was seen before, or belongs to an earlier incarnation of the sender
    NO_HANDSHAKE = "no handshake"  # the two servers do not know each other's current incarnations yet
    TOO_LARGE = "too large"
    INCOMPLETE = "incomplete"  # some fragments of the message did not arrive in time
    CONGESTED = "congested"  # the operating system's buffer is full
    UNREACHABLE = "unreachable"  # the operating system has no route
    STOPPED = "stopped"  # the sender is not started, or is stopped


class FrameKind(IntEnum):
    """Kinds of payload."""

    HANDSHAKE = 1
    MESSAGE = 2
    MESSAGE_REQUESTING_ACK = 3
    ACK = 4


@frozen
class Frame:
    """One frame. The module's docstring explains the fields."""

    kind: FrameKind
    sender: ServerId
    receiver: ServerId
    incarnation: int
    receiver_incarnation: int
    sequence: int
    payload: bytes
    fragment: int = 0
    fragments: int = 1
    protocol: int = PROTOCOL


class FrameFormat:
    """Encodes and decodes the frames of one cluster. Stateless, so threads may share it.

    Raise ValueError if the cluster has no name.
    """

    def __init__(self, cluster: str, key: ClusterKey) -> None:
        self._cluster = hashlib.sha256(cluster.encode()).digest()[:8]
        if not cluster:
            raise ValueError("a cluster needs a name, which distinguishes its frames from those of other clusters")
        self._key = key.derived(f"raftframe frames 1 {cluster}")

    def __repr__(self) -> str:
        return f"FrameFormat(cluster {self._cluster.hex()})"

    def seal(self, frame: Frame) -> bytes:
        """Return the datagram for *frame*."""
        sender, receiver = frame.sender.encode(), frame.receiver.encode()
        header = _HEADER.pack(
            MAGIC,
            VERSION,
            frame.kind,
            self._cluster,
            frame.incarnation,
            frame.receiver_incarnation,
            frame.protocol << 56 | frame.sequence,
            frame.fragment,
            frame.fragments,
            len(sender),
            len(receiver),
        )
        body = b"".join((header, sender, receiver, frame.payload))
        checked = body + _CRC.pack(zlib.crc32(body))
        return checked + hmac.digest(self._key, checked, "sha256")[:_MAC_BYTES]

    def open(self, datagram: bytes) -> Frame | DropReason:
        """Return the frame in *datagram*, or why it is dropped. Never raise, whatever the bytes are."""
        if len(datagram) < MIN_FRAME_BYTES:
            return DropReason.MALFORMED
        magic, version, _, cluster = _PREFIX.unpack_from(datagram)
        if magic != MAGIC:
            return DropReason.MALFORMED
        if version != VERSION:
            return DropReason.OTHER_VERSION
        if cluster != self._cluster:
            return DropReason.OTHER_CLUSTER
        if zlib.crc32(datagram[:-CHECKS_BYTES]) != _CRC.unpack_from(datagram, len(datagram) - CHECKS_BYTES)[0]:
            return DropReason.CORRUPTED
        expected = hmac.digest(self._key, datagram[:-_MAC_BYTES], "sha256")[:_MAC_BYTES]
        if not hmac.compare_digest(expected, datagram[-_MAC_BYTES:]):
            return DropReason.UNAUTHENTICATED
        return _frame(datagram)


def overhead_bytes(sender: ServerId, receiver: ServerId) -> int:
    """Return how many bytes a frame from *sender* to *receiver* adds to its payload."""
    return MIN_FRAME_BYTES + len(sender.encode()) + len(receiver.encode())


def _frame(datagram: bytes) -> Frame | DropReason:
    """Parse *datagram*, whose HMAC is valid. A member with a bug may still have sent impossible fields."""
    header = _HEADER.unpack_from(datagram)
    _, _, kind, _, incarnation, receiver_incarnation, sequence, fragment, fragments, sender_bytes, receiver_bytes = (
        header
    )
    protocol, sequence = sequence >> 56, sequence & SEQUENCE_MASK
    begin = _HEADER.size + sender_bytes
    end = begin + receiver_bytes
    if end > len(datagram) - CHECKS_BYTES or not (sequence > fragment < fragments) or not incarnation:
        return DropReason.MALFORMED
    try:
        sender, receiver = datagram[_HEADER.size : begin].decode(), datagram[begin:end].decode()
        kind = FrameKind(kind)
    except ValueError:
        return DropReason.MALFORMED
    payload = datagram[end:-CHECKS_BYTES]
    return Frame(
        kind, sender, receiver, incarnation, receiver_incarnation, sequence, payload, fragment, fragments, protocol
    )
