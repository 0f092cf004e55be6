"""The frame format: the content of one datagram, encrypted and authenticated with the cluster's key.

    offset  size
       0      4   magic "RFRM"
       4      1   format version, 2
       5      8   cluster: the first bytes of SHA-256 of its name
      13     16   salt: random bytes
      29          the body, encrypted
     -20     16   the tag of the body and of the 29 bytes before it
      -4      4   CRC-32 of everything before it

The body:

       0      1   kind: 1 handshake, 2 message, 3 message that requests an acknowledgement, 4 acknowledgement
       1      8   incarnation of the sender
       9      8   incarnation of the receiver that the sender knows; 0 if it knows none
      17      1   protocol of the sender, 3
      18      7   sequence number, from 1, never reused within one incarnation
      25      2   index of this fragment within its message, from 0
      27      2   number of fragments of the message, from 1
      29      1   length of the sender's name, n
      30      1   length of the receiver's name, m
      31      n   sender, UTF-8
    31+n      m   receiver, UTF-8
    31+n+m        payload

All numbers are big-endian. `peers` explains handshakes and incarnations, `pacing` explains acknowledgements.

The *format version* names this layout, and the *protocol* names the meaning of payloads.

Each frame has its own key, derived from the cluster's key, the salt and the cluster's whole name. So two clusters that
use the same key by mistake still reject each other's frames. Do not replace the salt by incarnation and sequence
number: they repeat if a clock is set back. Random nonces under one key would not do either, because a busy cluster
sends more frames than 96 bits can safely tell apart.

The checks run from cheap to expensive. Magic, version, cluster and CRC only classify a bad datagram for the counters:
noise, another program, another cluster. The tag alone decides whether a frame is accepted.

All members share one key and trust each other: a member can send frames under another member's name.
"""

from __future__ import annotations

import hashlib
import secrets
import struct
import zlib
from enum import IntEnum, StrEnum
from typing import Final

from attrs import frozen

from raftframe.comms.cipher import TAG_BYTES, Cipher
from raftframe.comms.keys import ClusterKey
from raftframe.ids import ServerId

MAGIC: Final = b"RFRM"
VERSION: Final = 2
PROTOCOL: Final = 3
SEQUENCE_MASK: Final = (1 << 56) - 1
LONGEST_NAME_BYTES: Final = 64
LARGEST_DATAGRAM_BYTES: Final = 65_507  # UDP over IPv4
MAX_FRAGMENTS: Final = 0xFFFF

_SALT_BYTES: Final = 16
_PREFIX = struct.Struct(f">4sB8s{_SALT_BYTES}s")
_HEADER = struct.Struct(">BQQQHHBB")
_CRC = struct.Struct(">I")
MIN_FRAME_BYTES: Final = _PREFIX.size + _HEADER.size + TAG_BYTES + _CRC.size


class DropReason(StrEnum):
    """Reasons why a message was not sent, or a datagram not accepted."""

    MALFORMED = "malformed"  # no frame, a frame with impossible fields, or a message that the codec refuses
    OTHER_VERSION = "other version"
    OTHER_CLUSTER = "other cluster"
    CORRUPTED = "corrupted"  # the CRC is wrong: a transmission error
    UNAUTHENTICATED = "unauthenticated"  # the tag is wrong: the sender does not have the key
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
        self._name, self._key = cluster, key

    def __repr__(self) -> str:
        return f"FrameFormat(cluster {self._cluster.hex()})"

    def seal(self, frame: Frame) -> bytes:
        """Return the datagram for *frame*."""
        sender, receiver = frame.sender.encode(), frame.receiver.encode()
        header = _HEADER.pack(
            frame.kind,
            frame.incarnation,
            frame.receiver_incarnation,
            frame.protocol << 56 | frame.sequence,
            frame.fragment,
            frame.fragments,
            len(sender),
            len(receiver),
        )
        salt = secrets.token_bytes(_SALT_BYTES)
        prefix = _PREFIX.pack(MAGIC, VERSION, self._cluster, salt)
        checked = prefix + self._cipher(salt).encrypt(b"".join((header, sender, receiver, frame.payload)), prefix)
        return checked + _CRC.pack(zlib.crc32(checked))

    def open(self, datagram: bytes) -> Frame | DropReason:
        """Return the frame in *datagram*, or why it is dropped. Never raise, whatever the bytes are."""
        if len(datagram) < _PREFIX.size:
            return DropReason.MALFORMED
        magic, version, cluster, salt = _PREFIX.unpack_from(datagram)
        if magic != MAGIC:
            return DropReason.MALFORMED
        if version != VERSION:
            return DropReason.OTHER_VERSION
        if cluster != self._cluster:
            return DropReason.OTHER_CLUSTER
        checked = datagram[: -_CRC.size]
        if _CRC.pack(zlib.crc32(checked)) != datagram[-_CRC.size :]:
            return DropReason.CORRUPTED
        body = self._cipher(salt).decrypt(checked[_PREFIX.size :], checked[: _PREFIX.size])
        return DropReason.UNAUTHENTICATED if body is None else _frame(body)

    def _cipher(self, salt: bytes) -> Cipher:
        return Cipher(self._key, f"raftframe frames {VERSION} {salt.hex()} {self._name}")


def overhead_bytes(sender: ServerId, receiver: ServerId) -> int:
    """Return how many bytes a frame from *sender* to *receiver* adds to its payload."""
    return MIN_FRAME_BYTES + len(sender.encode()) + len(receiver.encode())


def _frame(body: bytes) -> Frame | DropReason:
    """Parse a decrypted *body*. A member with a bug may still have sent impossible fields."""
    if len(body) < _HEADER.size:
        return DropReason.MALFORMED
    header = _HEADER.unpack_from(body)
    kind, incarnation, receiver_incarnation, sequence, fragment, fragments, sender_bytes, receiver_bytes = header
    protocol, sequence = sequence >> 56, sequence & SEQUENCE_MASK
    begin = _HEADER.size + sender_bytes
    end = begin + receiver_bytes
    if end > len(body) or not (sequence > fragment < fragments) or not incarnation:
        return DropReason.MALFORMED
    try:
        sender, receiver = body[_HEADER.size : begin].decode(), body[begin:end].decode()
        kind = FrameKind(kind)
    except ValueError:
        return DropReason.MALFORMED
    payload = body[end:]
    return Frame(
        kind, sender, receiver, incarnation, receiver_incarnation, sequence, payload, fragment, fragments, protocol
    )
