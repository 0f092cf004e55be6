"""Encrypts and authenticates payloads with ChaCha20-Poly1305 (RFC 8439), under keys derived from the cluster's key."""

from __future__ import annotations

from typing import Final

from raftframe.comms.keys import ClusterKey

TAG_BYTES: Final = 16
_NONCE_BYTES: Final = 12


class Cipher:
    """One end of a sequence of payloads. The sender only calls `encrypt`, and the receiver only `decrypt`.

    The nonce of a payload is its position in the sequence. Two senders with the same *purpose* would therefore repeat a
    nonce, which reveals their payloads and permits forgeries. So *purpose* must contain fresh random bytes of the
    sender.
    """

    def __init__(self, key: ClusterKey, purpose: str) -> None:
        from cryptography.exceptions import InvalidTag
        from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

        self._aead, self._invalid_tag = ChaCha20Poly1305(key.derived(purpose)), InvalidTag
        self._position = 0

    def encrypt(self, payload: bytes, header: bytes) -> bytes:
        """Return the next *payload* encrypted, with a tag that also covers the unencrypted *header*."""
        return self._aead.encrypt(self._next_nonce(), payload, header)

    def decrypt(self, encrypted: bytes, header: bytes) -> bytes | None:
        """Return the next payload, or None if its tag is wrong."""
        try:
            return self._aead.decrypt(self._next_nonce(), encrypted, header)
        except self._invalid_tag:
            return None

    def _next_nonce(self) -> bytes:
        self._position += 1
        return self._position.to_bytes(_NONCE_BYTES, "big")
