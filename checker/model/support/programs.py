"""Ends the programs of a scenario with that scenario. A system starts its program again if it needs it later.

Some programs take a second to start, and a suite runs hundreds of files on one system. So a program that a second
scenario has to start is *shared*, and stays.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Protocol
from weakref import WeakKeyDictionary, WeakSet

MAX_SHARED: Final = 8  # one Raft in all its sizes; each program takes four file descriptors


class ProgramOwner(Protocol):
    """Something that runs a program."""

    def close(self) -> None:
        """End the program."""


class Stopping:
    """`is_wanted` is true after Ctrl-C, and nobody waits long for a program then. `is_saving` delays a forced stop."""

    is_wanted = False
    is_saving = False


_SCENARIOS: Final[list[tuple[str, WeakSet[ProgramOwner]]]] = []  # those that run now, each with what it has started
_FIRST_USERS: Final[WeakKeyDictionary[ProgramOwner, str]] = WeakKeyDictionary()
_SHARED: Final[WeakKeyDictionary[ProgramOwner, None]] = WeakKeyDictionary()  # the oldest first


def note_start(owner: ProgramOwner) -> None:
    """Note that *owner* starts its program."""
    if not _SCENARIOS:
        return
    scenario, started = _SCENARIOS[-1]
    if _FIRST_USERS.setdefault(owner, scenario) == scenario:
        started.add(owner)
        return
    _SHARED.pop(owner, None)
    _SHARED[owner] = None
    for oldest in list(_SHARED)[:-MAX_SHARED]:
        del _SHARED[oldest]
        oldest.close()


@contextmanager
def programs_of(scenario: str) -> Iterator[None]:
    """End the programs that the block starts, unless they are shared. *scenario* is the path of its file."""
    started: WeakSet[ProgramOwner] = WeakSet()
    _SCENARIOS.append((scenario, started))
    try:
        yield
    finally:
        _SCENARIOS[:] = [entry for entry in _SCENARIOS if entry[1] is not started]  # sessions end in any order
        for owner in list(started):
            owner.close()
