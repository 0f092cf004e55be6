"""An encrypted byte stream between a client and a server. No sockets and no threads.

    server  ── hello   magic, version, cluster, the server's nonce ───────────────────────▶  client
    client  ── proof   magic, version, cluster, the client's nonce, HMAC of both nonces ──▶  server
    then, in both directions:   records of length (4 bytes), encrypted payload, tag (16 bytes)

The client may send its first record directly after its proof, which saves a round trip.

Each direction has its own key, derived from the cluster's key, the cluster's whole name and both nonces. Its records
are numbered from 0. An attacker can therefore neither replay a record, on this connection or another, nor send it back,
omit it or reorder it: the tag would be wrong, and the first wrong tag ends the stream.

Before the proof, a server trusts nothing and stores at most `PROOF_BYTES` of a client.
"""

from __future__ import annotations

import hashlib
import hmac
import secrets
import struct
from abc import ABC, abstractmethod
from typing import Final

from raftframe.comms.cipher import TAG_BYTES, Cipher
from raftframe.comms.keys import ClusterKey

MAGIC: Final = b"RFCL"
VERSION: Final = 2
NONCE_BYTES: Final = 16
MAC_BYTES: Final = 16
LARGEST_PAYLOAD_BYTES: Final = (1 << 20) + 4096  # the largest operation of `wire.Codec`, and the rest of a request

_HELLO = struct.Struct(f">4sB8s{NONCE_BYTES}s")
_LENGTH = struct.Struct(">I")
HELLO_BYTES: Final = _HELLO.size
PROOF_BYTES: Final = _HELLO.size + MAC_BYTES


class StreamError(Exception):
    """The other side breaks the protocol or has closed the connection. The message says what it did."""


class Credentials:
    """The cluster's name and key. `repr` shows neither."""

    def __init__(self, cluster: str, key: ClusterKey) -> None:
        self._cluster = hashlib.sha256(cluster.encode()).digest()[:8]
        if not cluster:
            raise ValueError("a cluster needs a name, which distinguishes its clients from those of other clusters")
        self._name, self._key = cluster, key

    def __repr__(self) -> str:
        return f"Credentials(cluster {self._cluster.hex()})"

    def header(self, nonce: bytes) -> bytes:
        """Return the beginning of hello and proof."""
        return _HELLO.pack(MAGIC, VERSION, self._cluster, nonce)

    def nonce_of(self, opening: bytes) -> bytes:
        """Return the nonce in *opening*. Raise StreamError if it belongs to another protocol, version or cluster."""
        magic, version, cluster, nonce = _HELLO.unpack(opening)
        if magic != MAGIC:
            raise StreamError("it does not use the protocol of raftframe's clients")
        if version != VERSION:
            raise StreamError(f"it uses version {version} of the protocol, not {VERSION}: upgrade the older side")
        if cluster != self._cluster:
            raise StreamError("it belongs to another cluster")
        return bytes(nonce)

    def proof(self, nonces: bytes) -> bytes:
        """Return an HMAC of *nonces*, which only a member of the cluster can compute."""
        return self._key.derived(self._purpose("proof", nonces))[:MAC_BYTES]

    def cipher(self, direction: str, nonces: bytes) -> Cipher:
        """Return the cipher for one *direction* of the connection with *nonces*."""
        return Cipher(self._key, self._purpose(direction, nonces))

    def _purpose(self, use: str, nonces: bytes) -> str:
        return f"raftframe clients {VERSION} {use} {nonces.hex()} {self._name}"


class Stream(ABC):
    """One side of a connection. `feed` it the bytes that arrive. After a StreamError it is unusable."""

    def __init__(self, credentials: Credentials) -> None:
        self._credentials = credentials
        self._nonce = secrets.token_bytes(NONCE_BYTES)
        self._arrived = bytearray()
        self._outgoing: Cipher | None = None
        self._incoming: Cipher | None = None

    @property
    def authenticated(self) -> bool:
        """Return whether the handshake is done, so that records can be sealed."""
        return self._outgoing is not None

    def feed(self, data: bytes) -> tuple[bytes, list[bytes]]:
        """Return the bytes to send back at once, and the payloads that *data* completes. Raise StreamError."""
        self._arrived += data
        reply = b""
        if not self.authenticated:
            reply = self._handshake()
        payloads: list[bytes] = []
        while self._incoming is not None and (payload := self._next_payload(self._incoming)) is not None:
            payloads.append(payload)
        return reply, payloads

    def seal(self, payload: bytes) -> bytes:
        """Return the record of *payload*. Records must be sent in the order in which they are sealed.

        Raise StreamError if *payload* is too large, or if the handshake is not done.
        """
        if len(payload) > LARGEST_PAYLOAD_BYTES:
            raise StreamError(f"a record has at most {LARGEST_PAYLOAD_BYTES} bytes, not {len(payload)}")
        if self._outgoing is None:
            raise StreamError("no record can be sent before the handshake")
        length = _LENGTH.pack(len(payload))
        return length + self._outgoing.encrypt(payload, length)

    @abstractmethod
    def _handshake(self) -> bytes:
        """Read hello or proof if it has arrived completely, and return the reply."""

    def _derive_keys(self, nonces: bytes, *, out: str, into: str) -> None:
        self._outgoing, self._incoming = self._credentials.cipher(out, nonces), self._credentials.cipher(into, nonces)

    def _consume(self, size: int) -> bytes:
        taken = bytes(self._arrived[:size])
        del self._arrived[:size]
        return taken

    def _next_payload(self, cipher: Cipher) -> bytes | None:
        """Return the payload of the next record if it has arrived completely."""
        if len(self._arrived) < _LENGTH.size:
            return None
        size: int = _LENGTH.unpack_from(self._arrived)[0]
        if size > LARGEST_PAYLOAD_BYTES:
            raise StreamError(f"it sent a record of {size} bytes, and only {LARGEST_PAYLOAD_BYTES} are allowed")
        if len(self._arrived) < _LENGTH.size + size + TAG_BYTES:
            return None
        length = self._consume(_LENGTH.size)
        payload = cipher.decrypt(self._consume(size + TAG_BYTES), length)
        if payload is None:
            raise StreamError("it sent a record that was not made with the cluster's key")
        return payload


class ServerStream(Stream):
    """The server's side of a connection."""

    def hello(self) -> bytes:
        """Return the first bytes to send."""
        return self._credentials.header(self._nonce)

    def _handshake(self) -> bytes:
        if len(self._arrived) >= HELLO_BYTES:
            self._credentials.nonce_of(bytes(self._arrived[:HELLO_BYTES]))  # the cheap checks, as early as possible
        if len(self._arrived) < PROOF_BYTES:
            return b""
        proof = self._consume(PROOF_BYTES)
        nonces = self._nonce + self._credentials.nonce_of(proof[:HELLO_BYTES])
        if not hmac.compare_digest(self._credentials.proof(nonces), proof[HELLO_BYTES:]):
            raise StreamError("it does not know the cluster's key")
        self._derive_keys(nonces, out="to client", into="to server")
        return b""


class ClientStream(Stream):
    """The client's side of a connection."""

    def _handshake(self) -> bytes:
        if len(self._arrived) < HELLO_BYTES:
            return b""
        nonces = self._credentials.nonce_of(self._consume(HELLO_BYTES)) + self._nonce
        self._derive_keys(nonces, out="to server", into="to client")
        return self._credentials.header(self._nonce) + self._credentials.proof(nonces)
