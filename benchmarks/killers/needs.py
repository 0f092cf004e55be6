"""Checks that the suite detects each recorded mutant on a Raft that has only the features that its bug needs.

A file that requires a further feature, if only to reach its state, is skipped on most Rafts. `needs.txt` lists the
features of each bug. A mutant without a line there needs none.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from attrs import evolve, frozen

from benchmarks.killers.verify import (
    FILES,
    OPTION_OF_NEED,
    Killer,
    NoKillError,
    check_controls,
    instance_of,
    own_failure,
)
from checker.model.faults.table import FAULTS_AND_DEMANDS
from checker.raft.features import PORTABLE_FEATURES

NEEDS: Final = Path(__file__).with_name("needs.txt")
OPTIONAL: Final = frozenset(
    {*PORTABLE_FEATURES, *FAULTS_AND_DEMANDS}
    | {"guarded_commands", "ticks", "slow_disks", "outsiders", "failing_calls", "forgetting"}
)
"""The words of `requires:` that a textbook Raft does not meet."""


@frozen
class Bug:
    """A mutant, the optional features without which it does no harm, and the files that are known to detect it."""

    mutant: str
    needs: frozenset[str]
    killers: Mapping[str, Killer]  # by file

    def runs(self, file: str) -> bool:
        """Check whether a Raft with only the needed features meets the `requires:` of *file*."""
        return OPTIONAL.intersection(instance_of(file).needs) <= self.needs

    def files(self) -> list[str]:
        """Return the known files that such a Raft does not skip."""
        return [file for file in self.killers if self.runs(file)]

    def detecting_file(self) -> str:
        """Return a known file that fails on such a Raft. Raise NoKillError if there is none."""
        for file in self.files():
            with suppress(NoKillError):
                own_failure(file, self._reduced(self.killers[file]))
                return file
        raise NoKillError("no known file fails" if self.files() else f"it skips {', '.join(self.killers)}")

    def search(self, files: Iterable[str] = FILES) -> Iterator[str]:
        """Yield those of *files* that detect the bug on such a Raft."""
        killer = self._reduced(Killer(self.mutant))
        for file in filter(self.runs, files):
            with suppress(NoKillError):
                own_failure(file, killer)
                check_controls(file, killer)
                yield file

    def _reduced(self, killer: Killer) -> Killer:
        """Return *killer* without the options of features that the bug does not need. A mutant may have them on."""
        options = {need: OPTION_OF_NEED[need] for need in OPTIONAL if need in OPTION_OF_NEED}
        needless = {*options.values()} - {options.get(need) for need in self.needs}
        return evolve(killer, options=(*killer.options, *(f"{option}=0" for option in sorted(needless))))


def read_bugs(record: Mapping[str, Killer]) -> dict[str, Bug]:
    """Return the bug of each mutant in *record*, which has the killer of each file."""
    lines = (line.partition("#")[0].split() for line in NEEDS.read_text(encoding="utf-8").splitlines())
    rows = {words[0]: words[1:] for words in lines if words}
    bugs = {}
    for mutant in dict.fromkeys((*(killer.mutant for killer in record.values()), *rows)):
        words = rows.get(mutant, [])
        killers = {word: Killer(mutant) for word in words if "/" in word}
        killers |= {file: killer for file, killer in record.items() if killer.mutant == mutant}
        bugs[mutant] = Bug(mutant, frozenset(words).difference(killers), killers)
    return bugs
