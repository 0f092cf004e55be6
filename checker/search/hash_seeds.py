"""Finds a step whose result depends on the hash seed, whichever seed this process has.

The other processes have fixed seeds, and the first two force opposite orders on sets. The first one reports whether the
code needs any of the others.

The first process starts when the first check begins, and imports the user's code while the search runs. It serves all
checks of this process. If a file that it may have imported changes, it is replaced. A difference can have other causes:
a test that patched the code, a global variable, a cache that an object fills when it is read, or a set in a library,
which has the same order in all other processes. So a difference counts only if new processes, which have done the same
work, also disagree with each other.

With hash seeds alone, it would take seven processes to see both orders of nearly every pair of strings.
"""

from __future__ import annotations

import atexit
import os
import threading
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.determinism import second_process
from checker.model.determinism.second_process import (
    SWITCH,
    SWITCHED_OFF,
    TIMEOUT_S,
    CannotCompare,
    Difference,
    RecordedStep,
    SecondProcess,
    pack,
)
from checker.model.system import System

SEEDS: Final = tuple(map(str, range(700_001, 700_008)))  # which nobody is likely to give this process
_SHARED: Final[dict[str, SecondProcess]] = {}  # by seed; they serve all checks of this process
_LOCK: Final = threading.Lock()


def begin(system: System) -> None:
    """Start the first process, unless it runs already, and let it import the code of *system*."""
    if os.environ.get(SWITCH) != "off":
        with _LOCK, suppress(OSError):  # the system has no room for one more
            _shared(SEEDS[0], system)


def _shared(seed: str, system: System) -> SecondProcess:
    if seed in _SHARED and not _SHARED[seed].is_current:
        _SHARED.pop(seed).end()
    if seed not in _SHARED:
        _SHARED[seed] = SecondProcess(seed, __name__)
    _SHARED[seed].prepare(system)
    return _SHARED[seed]


def comparable(system: System, steps: Sequence[RecordedStep]) -> list[RecordedStep]:
    """Return the *steps* that run Python code. So the other processes need no real server."""
    return [step for step in steps if step[0] not in abilities_of(system)._real_servers]


def find_difference(system: System, steps: Sequence[RecordedStep], time_s: float | None = None) -> Difference | None:
    """Return the first of *steps* whose result depends on the hash seed, or None.

    Raise CannotCompare if the steps cannot be compared. Each process gets the search's whole limit *time_s*, or more:
    with only the rest of it, the verdict would depend on the load of the machine.
    """
    if os.environ.get(SWITCH) == "off":
        raise CannotCompare(SWITCHED_OFF)
    try:
        return _find_in_new_processes(system, steps, max(TIMEOUT_S, time_s or 0))
    except OSError as error:
        raise CannotCompare("no other process could be started") from error
    except CannotCompare as error:
        from checker.search.forks import find_in_forks  # slow to import

        if type(error) is CannotCompare and hasattr(os, "fork") and (found := find_in_forks(system, steps)):
            return found
        raise


def _find_in_new_processes(system: System, steps: Sequence[RecordedStep], patience_s: float) -> Difference | None:
    packs, has_differed = [pack(system, steps)], False
    with _LOCK:
        for count, seed in enumerate(SEEDS, 1):
            if found := _shared(seed, system).compare(packs, patience_s):
                if confirmed := _confirm(system, [one.packed for one in found], patience_s):
                    # The shared process has run other steps too, and may have iterated over other sets.
                    return evolve(found[confirmed.place], set_lines=confirmed.set_lines)
                # These differences must not hide others, so the later processes are compared with this one.
                packs, has_differed = [pack(system, [step]) for step in steps], True
                for one in _shared(seed, system).compare(packs, patience_s, len(steps)):
                    packs[one.place] = one.packed
            if count == _SHARED[SEEDS[0]].needed:
                break
    if has_differed:
        raise CannotCompare(
            "steps give different results in any other process: they iterate over a set in a library, "
            "depend on a global, or were patched"
        )
    return None


def _confirm(system: System, packs: list[bytes], patience_s: float) -> Difference | None:
    """Return a step on which new processes with different seeds disagree, or None."""
    for number, seed in enumerate(SEEDS):
        other = SecondProcess(seed, __name__)
        try:
            other.prepare(system)
            disagreeing = other.compare(packs, patience_s)
        finally:
            other.end()
        if number and disagreeing:
            return disagreeing[0]
        for one in disagreeing:  # the others are compared with the first
            packs[one.place] = one.packed
    return None


@atexit.register
def _end() -> None:
    while _SHARED:
        _SHARED.popitem()[1].end()


def serve() -> None:
    """Answer requests. This runs in the other processes."""
    from checker.objects.audit.forced_order import ORDER

    ORDER.install(is_descending={SEEDS[0]: False, SEEDS[1]: True}.get(os.environ["PYTHONHASHSEED"]))
    second_process.serve(lambda: int(ORDER.use))
