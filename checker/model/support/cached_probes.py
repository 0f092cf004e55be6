"""The part of the cache of probes that concerns a whole command: its inputs, and the results that it has not confirmed.

`checker/raft/probe_cache.py` has the cache and its rules.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from contextlib import AbstractContextManager, nullcontext
from typing import Final, TypeAlias

from checker.errors import UsageError

PROBE_CACHE: Final = "RAFTFRAME_PROBE_CACHE"  # environment variable: `on` or `off`
Imports: TypeAlias = Callable[[], AbstractContextManager[object]]
IMPORTS: Final[list[Imports]] = [nullcontext]
"""The last item makes the user's present modules importable again. A scenario unloads them when it ends, and a probe
without them could not even pickle a message."""
DATA_FILES: Final = set[str]()  # that were read while the user's code was loaded
_UNCONFIRMED: Final[dict[Hashable, Callable[[], bool]]] = {}


def confirm_later(key: Hashable, is_same: Callable[[], bool]) -> None:
    """Note that the probe *key* has a result of an earlier command. *is_same* repeats the probe."""
    _UNCONFIRMED.setdefault(key, is_same)


def confirm_probes() -> None:
    """Repeat each probe whose result has come from an earlier command. Raise UsageError if a result differs."""
    while _UNCONFIRMED:
        is_same = _UNCONFIRMED.pop(next(iter(_UNCONFIRMED)))  # later probes rest on earlier ones
        if not is_same():
            _UNCONFIRMED.clear()
            raise UsageError(
                "the Raft behaves differently than in an earlier command, although its code is the same. That "
                f"command's probes are no longer cached, so run this one again; {PROBE_CACHE}=off avoids the cache"
            )
