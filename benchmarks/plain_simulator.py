"""The baseline of random simulation: only plain random runs, on uniformly sampled sizes and settings.

It has the same nodes, properties and recovery check as the portfolio, so only the choice of events differs.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from checker.raft.unbounded.guide import RaftGuide
from checker.raft.unbounded.plain import PlainStyle


@contextmanager
def plain_simulator() -> Iterator[None]:
    """Let the searches of this process take only plain random runs."""
    with patch.multiple(RaftGuide, portfolio="", style=lambda guide, run: PlainStyle(guide, run)):
        yield
