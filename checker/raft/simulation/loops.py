"""Finds the loop in the moves of a stuck cluster: moves that repeat, and after which the servers are as before.

Servers are compared by their views. Terms may rise, as long as their order stays the same, because Raft only compares
them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from attrs import evolve

from checker.model.system import Event, State, Step
from checker.raft.view import ServerView
from checker.runs.moves import LOCAL, Move
from checker.runs.run import Run


class LoopFinder:
    """Records the states of the servers in *run*, whose fields *view* reads."""

    def __init__(self, run: Run, view: Callable[[State], ServerView]) -> None:
        self._run, self._view = run, view
        self._first, self._start = len(run.moves), [*run.states]
        self._steps: dict[int, tuple[int, State]] = {}  # the server and its new state, by the moves up to then

    def record(self, server: int, _before: State, _event: Event, step: Step) -> None:
        """Note a step that the run has just taken."""
        self._steps[len(self._run.moves)] = server, step.state

    def loop(self, first: int, last: int, last_round: int) -> tuple[int, int] | None:
        """Return the earliest loop in the moves from *first* up to *last*, or None.

        If the moves show no period, those from *last_round* on are the only candidate.
        """
        signs, clusters = [*map(self._sign, self._run.moves[first:last])], self._clusters(first, last)
        loops = [(last_round - first, len(signs))] if clusters[last_round - first] == clusters[-1] else []
        steps = [*zip(signs, clusters, strict=False)]  # each move with the cluster before it
        for period in range(1, len(signs) // 2 + 1):
            start = len(signs) - period
            while start > 0 and steps[start - 1] == steps[start - 1 + period]:
                start -= 1
            if len(signs) - start >= max(2 * period, len(signs) // 2):
                loops.append((start, start + period))
        best = min(loops, key=lambda loop: loop[1], default=None)
        return None if best is None else (first + best[0], first + best[1])

    def _sign(self, move: Move) -> tuple[object, ...]:
        if move.verb == LOCAL:
            return move.actor, move.kind
        return move.actor, move.peer, self._run.rules.label(move)

    def _clusters(self, first: int, last: int) -> list[object]:
        """Return the comparable state of the cluster before each move from *first* on, and after the last one."""
        views, clusters = [*map(self._view, self._start)], []
        for place in range(self._first, last + 1):
            if place in self._steps:
                server, state = self._steps[place]
                views[server] = self._view(state)
            if place >= first:
                clusters.append(_with_ranked_terms(views))
        return clusters


def _with_ranked_terms(views: Sequence[ServerView]) -> object:
    terms = sorted({view.term for view in views})
    return [evolve(view, term=terms.index(view.term)) for view in views]
