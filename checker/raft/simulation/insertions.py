"""Inserts bursts of commands into the runs of another strategy."""

from __future__ import annotations

from typing import Final

from checker.raft.simulation.hints import RaftHints
from checker.runs.run import Run

MOST_BURSTS: Final = 3  # in one run
BURSTS: Final = (10, 100)


class BurstInserter:
    """Repeats the first command of each leader during a partition, so that logs differ by more than a batch."""

    def __init__(self, guide: RaftHints, run: Run) -> None:
        self._guide, self._run, self._length = guide, run, run.random.choice(BURSTS)
        self._terms: set[int] = set()

    def after_step(self, server: int) -> None:
        """Repeat the step of *server* if it is such a command. Only the messages of the last one are not delayed."""
        run, kind = self._run, self._run.moves[-1].kind
        if not run.cut or self._guide.meaning(kind) != "command":
            return
        term, waiting = self._guide.view(run.states[server]).term, len(run.sent)
        if term not in self._terms and len(self._terms) < MOST_BURSTS:
            self._terms.add(term)
            for _ in range(self._length - 1):
                run.take_sent(waiting)
                if not run.fire(server, kind):
                    return
