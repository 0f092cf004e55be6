"""Zobrist keys: pseudo-random 64-bit words that stand for interned values. Fingerprints are sums of them.

With a sum, a transition updates only the parts of a state that it changes, and never hashes the whole state.
"""

from __future__ import annotations

WORD = (1 << 64) - 1

_SPACES = {"state": 1, "content": 2, "budget": 3, "monitor": 4, "message": 5}


def zobrist_key(space: str, number: int) -> int:
    """Return the key of an interned value: a bijection of (space, number), never 0.

    It is the finalizer of splitmix64.
    """
    word = (_SPACES[space] << 32 | number) * 0x9E3779B97F4A7C15 & WORD
    word = (word ^ word >> 30) * 0xBF58476D1CE4E5B9 & WORD
    word = (word ^ word >> 27) * 0x94D049BB133111EB & WORD
    return word ^ word >> 31
