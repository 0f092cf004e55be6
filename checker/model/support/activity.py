"""Says what a command is working on, for the progress lines that another thread prints, and where its time has gone."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from time import perf_counter
from typing import Final


class CommandPhase(StrEnum):
    """A part of a check. A phase within another one does not count for that."""

    LOADING = "loading"
    BUILDING = "building a program"
    INFERENCE = "inferring the adapter"
    VALIDATION = "validating the adapter"
    SEARCHING = "searching"
    EXHAUSTIVE = "searching exhaustively"
    AUDITS = "testing determinism"
    SHRINKING = "shrinking a failing run"
    CONFIRMING = "confirming a finding"
    WRITING = "writing the report"


class Activity:
    """The current task of this process. No text may come from the user's files: nothing escapes it."""

    def __init__(self) -> None:
        self.status = "working"  # of the whole command
        self._tasks: list[str] = []
        self._phases: list[CommandPhase] = []
        self.restart()

    def restart(self) -> None:
        """Forget the time so far."""
        self._seconds, self._since_s = defaultdict[CommandPhase, float](float), perf_counter()

    @property
    def text(self) -> str:
        """The innermost task, or else the status. Any thread may read it."""
        return [self.status, *self._tasks][-1]

    @property
    def phase(self) -> CommandPhase:
        """The innermost phase."""
        return [CommandPhase.LOADING, *self._phases][-1]

    def seconds(self, phase: CommandPhase) -> float:
        """Return the wall time of *phase* so far. Any thread may call this."""
        return self._seconds.get(phase, 0.0) + (perf_counter() - self._since_s) * (phase is self.phase)

    @contextmanager
    def task(self, text: str) -> Iterator[None]:
        """Show *text* in place of the status within this context."""
        self._tasks.append(text)
        try:
            yield
        finally:
            self._tasks.remove(text)

    @contextmanager
    def during(self, phase: CommandPhase) -> Iterator[None]:
        """Count the time within this context for *phase*, and show its name. A search shows its status instead."""
        self._charge()
        self._phases.append(phase)
        self._tasks += [] if phase is CommandPhase.SEARCHING else [phase]
        try:
            yield
        finally:
            self._charge()
            _remove_last(self._phases, phase)
            if phase is not CommandPhase.SEARCHING:
                _remove_last(self._tasks, phase)

    def _charge(self) -> None:
        since_s, self._since_s = self._since_s, perf_counter()
        self._seconds[self.phase] += self._since_s - since_s


def _remove_last(stack: list[CommandPhase] | list[str], phase: CommandPhase) -> None:
    """Remove the latest *phase*. It need not be on top, since several threads may search at a time."""
    del stack[len(stack) - 1 - stack[::-1].index(phase)]


ACTIVITY: Final = Activity()
