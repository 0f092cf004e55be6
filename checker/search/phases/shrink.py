"""Minimises a sampled run, on the table that knows most of its steps already."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from attrs import field, frozen

from checker.engine.watchdog import never_stop
from checker.model.state_space import Action
from checker.search.phases import RECOVERS
from checker.search.phases.guide import Guide, Inconclusive
from checker.search.phases.run import LOCAL, LOSS, Found, Move, SampledRun
from checker.search.phases.steps import StepMemo
from checker.traces.minimise import Attempt, minimise

MOST_WORK: Final = 600_000  # some seconds
MOST_S: Final = 20.0  # for systems whose steps are slow
NEAR: Final = 6  # moves that are removed in pairs are at most so far apart


@frozen
class Finding:
    """A run that violates the property *name*, or reaches the goal of this name.

    If the system does not recover, the faults end after the first `calm_from` of the `actions`.
    """

    name: str
    reason: str
    actions: tuple[Action, ...]
    calm_from: int | None = None
    seed: int = 0
    about: Mapping[str, str] = field(factory=dict)


def shrunk(
    guide: Guide, run: SampledRun, name: str, reason: str, ending: int | None, stop: Callable[[], bool]
) -> Finding:
    """Return *run* without needless moves. With an *ending*, the system does not recover after *run*."""
    table, muted = run.table, run.table.muted
    space, last_work = table.space, table.work + MOST_WORK
    table.must_end = never_stop
    last_s = time.perf_counter() + MOST_S
    others = {one.name for one in (*table.conditions, *space.monitors, *space.step_rules)}
    table.muted = others - {name, *(prune.name for prune in table.predicates.prune)}

    def attempt(moves: Sequence[Move]) -> tuple[Move, ...] | None:
        again = _replay(guide, table, moves, name, ending)
        return None if again is None else tuple(move for move in again[0].moves if move.verb != LOSS)

    def is_over() -> bool:
        return table.work > last_work or time.perf_counter() > last_s or stop()

    try:
        moves = attempt(run.moves)
        if moves is None:  # the step that was tested is not tested again
            return Finding(name, reason, tuple(run.actions()))
        smallest = _smallest(moves, attempt, is_over)
        result = _replay(guide, table, _smallest(_plainer(run, smallest, attempt), attempt, is_over), name, ending)
    finally:
        table.muted = muted
    assert result is not None, "the table gives the same answers again"
    start, whole, reason = result
    if ending is None:
        return Finding(name, reason, tuple(whole.actions()))
    return Finding(name, reason, tuple(whole.actions()), len(start.actions()), about=guide.about_recovery(whole))


def _plainer(run: SampledRun, moves: tuple[Move, ...], attempt: Attempt[Move]) -> tuple[Move, ...]:
    """Return *moves* with the guide's plainer events, wherever they fail too."""
    table = run.table
    for at in reversed(range(len(moves))):
        if at < len(moves) and moves[at].verb == LOCAL:
            actor, label = table.stimuli[moves[at].subject].target, table.stimuli[moves[at].subject].label
            for names in table.guide.plainer(label):
                plain = [Move(LOCAL, table.local(actor, run.rules.places[name], 0)) for name in names]
                if (again := attempt((*moves[:at], *plain, *moves[at + 1 :]))) is not None:
                    moves = again
                    break
    return moves


def _smallest(moves: tuple[Move, ...], attempt: Attempt[Move], stop: Callable[[], bool]) -> tuple[Move, ...]:
    """Remove chunks, then pairs, which a crash and its restart need, until neither helps."""
    while True:
        moves = minimise(moves, attempt, stop).events
        pairs = ((one, other) for one in range(len(moves)) for other in range(one + 2, min(len(moves), one + NEAR)))
        candidates = ((*moves[:one], *moves[one + 1 : other], *moves[other + 1 :]) for one, other in pairs)
        shorter = next(filter(None, (None if stop() else attempt(one) for one in candidates)), None)
        if shorter is None:
            return moves
        moves = shorter


def _replay(
    guide: Guide, table: StepMemo, moves: Sequence[Move], name: str, ending: int | None
) -> tuple[SampledRun, SampledRun, str] | None:
    """Return the run of *moves*, the same with its ending, and the reason; or None if it does not violate *name*."""
    run = SampledRun(table)
    run.is_patient = True
    try:
        run.check()
        for move in moves:
            run.repeat(move)
    except Found as found:
        return (run, run, found.reason) if found.name == name else None
    if ending is not None and name == RECOVERS:
        with suppress(Found, Inconclusive):
            whole = run.fork()
            reason = guide.recovery_problem(whole, ending)
            return None if reason is None else (run, whole, reason)
    return None
