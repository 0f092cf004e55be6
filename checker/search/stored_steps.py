"""Keeps distinct steps on disk, so that the next search of the same system need not run its code again.

A file has the steps of one system, with all its options. Its name is a hash of everything that they depend on (see
`checker/model/determinism/source_digest.py`). The steps are kept as the system returned them, so properties and bounds
may change: step rules and monitors see each step again. Steps that violated a property, or that a step could change in
place, are not kept.

As a second line of defence, a sample of the steps runs again when a file is loaded.
If one has another result, all files of the system are deleted.

The steps of a question are not compared with another process again if an earlier run has done that.
"""

from __future__ import annotations

import os
import pickle
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from attrs import define, field, frozen

from checker.engine.garbage import relaxed_gc

# The rules for the folder are those of machine code. They stay there, because a change there compiles all kernels anew.
from checker.engine.tables.tables import Tables
from checker.errors import USER_ERRORS
from checker.model.determinism.source_digest import digest_of_question
from checker.model.identity import MUTABLE, Interner, is_same
from checker.model.step_runner import Outcomes, StepObservers, observe_steps, run_step
from checker.model.support.disk_cache import cache_folders, delete_oldest, read_cached, write_cached
from checker.model.system import Event, State, Steps, System

MOST_BYTES: Final = 256 << 20  # of all files together
SAMPLE: Final = 100  # steps that run again when a file is loaded
PREFIX: Final = "steps-"
ALL_STEPS: Final = "all"  # the name of the file with the steps; the other files of a system are certificates

StepKey = tuple[int, int, int]  # the actor's index, and the interner's numbers of the state and the event


class StoredStep(NamedTuple):
    """The steps of one actor, given by its index, on one event: none if the event was impossible."""

    actor: int
    state: State
    event: Event
    steps: Steps


@frozen
class SystemCache:
    """The files of one system in the cache folder. `digest` is the hash of its sources."""

    system: System
    digest: str

    def read(self, name: str) -> bytes | None:
        """Return the content of the file *name*, or None if it is missing or cannot be trusted."""
        for path in (folder / self._file(name) for folder in cache_folders()):
            packed = read_cached(path)
            if packed is not None:
                with suppress(OSError):
                    os.utime(path)  # the oldest files are deleted first
                return packed
        return None

    def write(self, name: str, content: object) -> None:
        """Pickle *content* into the file *name*. Do nothing if it cannot be pickled, or is too large."""
        try:
            packed = pickle.dumps(content, pickle.HIGHEST_PROTOCOL)
        except USER_ERRORS:
            return
        if len(packed) <= MOST_BYTES and (folder := write_cached(cache_folders(), self._file(name), packed)):
            delete_oldest(folder, PREFIX, MOST_BYTES)

    def is_current(self, steps: Sequence[StoredStep]) -> bool:
        """Check whether a sample of *steps* has the same results now. If not, delete all files of the system."""
        if all(map(self._is_same_again, steps[:: max(1, len(steps) // SAMPLE)])):
            return True
        for folder in cache_folders():
            with suppress(OSError):
                for path in folder.glob(self._file("*")):
                    path.unlink(missing_ok=True)
        return False

    def _is_same_again(self, stored: StoredStep) -> bool:
        outcomes = run_step(self.system, self.system.actors[stored.actor], stored.state, stored.event, StepObservers())
        is_fine = not any(outcome.violations for outcome in outcomes)
        return is_fine and is_same(tuple([outcome.step for outcome in outcomes]), stored.steps)

    def _file(self, name: str) -> str:
        return f"{PREFIX}{self.digest}-{name}.bin"


@define(eq=False)
class StoredSteps:
    """The steps of one system, from earlier searches and for later ones. `recalled` counts those that were used."""

    _cache: SystemCache
    _question: str
    interner: Interner = field(factory=Interner)  # of all tables that look steps up here
    tested_all: bool = True  # every step in the file was tested when it ran
    recalled: int = 0
    _kept: list[StoredStep] = field(factory=list)
    _compared: dict[str, int] = field(factory=dict)  # by question: the steps that were the same in another process
    _steps: dict[StepKey, Steps] = field(factory=dict)
    _has_missed: bool = False  # a step was not here
    _has_news: bool = False

    @classmethod
    def load(cls, cache: SystemCache, question: str) -> StoredSteps:
        """Return the steps that are in *cache*.

        *question* is the text of everything that the search is asked, but for the source of properties.
        """
        digest, packed = digest_of_question(question), cache.read(ALL_STEPS)
        stored = cls(cache, digest)
        with relaxed_gc():
            return stored if packed is None or stored._unpack(packed) else cls(cache, digest)

    def _unpack(self, packed: bytes) -> bool:
        """Read the content of a file. Return False if it is of no use, or if a step has another result now."""
        try:
            self._kept, self._compared, self.tested_all = pickle.loads(packed)
            number = self.interner.number
            self._steps = {(one.actor, number(one.state), number(one.event)): one.steps for one in self._kept}
            return self._cache.is_current(self._kept)
        except USER_ERRORS:
            return False

    def find(self, tables: Tables, state: int, column: int) -> Outcomes | None:
        """Return the outcomes of the event in *column* in *state* of *tables*, or None if they are not known."""
        assert tables.interner is self.interner  # else the numbers mean something else
        steps = self._steps.get(self._key(tables, state, column))
        if steps is None:
            self._has_missed = True
            return None
        self.recalled += 1
        actor, value, event = tables.input_of(state, column)
        return observe_steps(tables.actors[actor], value, event, steps, tables.space.observers)

    def _key(self, tables: Tables, state: int, column: int) -> StepKey:
        actor, number = tables.state_keys[state]
        return actor, number, self.interner.number(tables.columns[actor][column])

    @property
    def compared(self) -> int | None:
        """The number of steps that another process has repeated for the same question, or None if any step is new."""
        return None if self._has_missed else self._compared.get(self._question)

    @compared.setter
    def compared(self, steps: int) -> None:
        self._compared[self._question] = steps
        self._has_news = True

    def save(self, searches: Sequence[Tables], *, tested_all: bool) -> None:
        """Write the steps of *searches* to disk, with those that were there, unless nothing is new."""
        if self._has_missed:
            for tables in searches:
                self._add_steps(tables)
        if self._has_news:
            self._cache.write(ALL_STEPS, (self._kept, self._compared, self.tested_all and tested_all))

    def _add_steps(self, tables: Tables) -> None:
        for state, column, number in tables.steps.items():
            key = self._key(tables, state, column)
            if key in self._steps or (key[1] | key[2]) & MUTABLE:
                continue
            if any(one in tables.violations for one in tables.outcomes(number)):
                continue
            steps = self._steps[key] = tables.rebuild_steps(number)
            self._kept.append(StoredStep(*tables.input_of(state, column), steps))
            self._has_news = True
