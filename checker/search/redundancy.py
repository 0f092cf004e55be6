"""Estimates how many states of a full search differ only in their messages.

The proof and the reductions merge such states. So this number predicts whether they are faster than the full search.
"""

from __future__ import annotations

import math
from collections import Counter

import numpy as np

from checker.engine.layout import Int32s
from checker.engine.search import FullSearch
from checker.engine.tables.zobrist import zobrist_key

SAMPLED_ROWS = 1 << 13


def estimate_redundancy(search: FullSearch) -> float:
    """Return about how many states of *search* have the same local states, monitor states and budgets."""
    tables, (rows, _fingerprints, count) = search.tables, search.store.frontier
    in_level = copies_of_a_row(rows[:count, : tables.first_channel])
    # A message that is sent again and again makes states that are alike, but lie in different levels.
    by_owner = [Counter(owner for owner, _state in states) for states in (tables.states, tables.monitor_states)]
    combinations = len(tables.budgets) * math.prod(math.prod(sizes.values()) for sizes in by_owner)
    return max(in_level, search.states / combinations)


def copies_of_a_row(rows: Int32s) -> float:
    """Estimate the number of *rows* for each distinct one.

    The sample is chosen by a hash, so it has all copies of a row or none.
    """
    weights = np.array([zobrist_key("state", slot) >> 32 | 1 for slot in range(rows.shape[1])], np.uint32)
    hashes = rows.view(np.uint32) @ weights
    share = min(1, SAMPLED_ROWS / len(rows))
    distinct = len(set(hashes[hashes <= int(share * 0xFFFFFFFF)].tolist())) / share
    return len(rows) / max(distinct, 1)
