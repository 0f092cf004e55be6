"""Shrinks the script of a failing run. Leaving out a single delivery or timer would be a fault that Maelstrom lacks.

With such a fault, the saved test would still fail after the fix.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from attrs import evolve

from checker.runs.moves import ACT, Move
from checker.runs.run import Run
from checker.simulation.costs import STEPPED_FACTOR_ON_THREADS
from checker.simulation.recovery import FaultEnding
from checker.simulation.shrink import FailedRun, Finding, PendingFailure, Shrinker
from checker.simulation.variants import Mode
from checker.traces.minimise import minimise
from checker.workloads.clients import OperationRequest
from checker.workloads.maelstrom.recovery import FinalReads
from checker.workloads.maelstrom.script import BeginStep, CallStep, FinalStep, PartitionStep, ScriptPlayer, WaitStep
from checker.workloads.operations import operation_text

BUDGET_FACTOR: Final = 2  # most moves are cheap ones of clients and clocks
LONG_SCRIPT: Final = 100  # steps
ROUND_WAITS_MS: Final = (1, 10, 100, 500, 1_000, 2_000, 5_000, 10_000)


class ScriptShrinker(Shrinker):
    """A shrinker whose moves are the steps of a script."""

    _player: ScriptPlayer

    def __init__(self, pending: PendingFailure, *others: Any) -> None:
        super().__init__(evolve(pending, moves=_as_moves(_script_in(pending.moves))), *others)
        self._budget *= BUDGET_FACTOR
        self._passing: set[object] = set()
        self._move_count, self._sampled = len(pending.moves), pending.moves

    @property
    def _is_cheaper_than_confirming(self) -> bool:
        """True while attempts beyond the budget and the time take less than confirming and drawing a long run."""
        return self._move_count > LONG_SCRIPT and self._spent <= STEPPED_FACTOR_ON_THREADS * self._move_count

    def _has_no_time(self) -> bool:
        return not self._is_cheaper_than_confirming and super()._has_no_time()

    def _is_over(self) -> bool:
        return super()._is_over() and not self._is_cheaper_than_confirming

    def _apply(self, run: Run, move: Move, mode: Mode) -> None:
        step = move.wording
        if isinstance(step, BeginStep):
            self._player = ScriptPlayer(run, step.seed)
        if isinstance(step, FinalStep):
            FinalReads(run, FaultEnding(loses_messages=False, gone=None, seed=step.seed)).problem()
        else:
            self._player.play(step)

    def _try(self, script: Sequence[Any]) -> bool:
        """Replay *script*, and keep it if it fails."""
        moves = _as_moves(_script_in(_as_moves(script)))
        if self._is_over() or (moves, self._ending) in self._passing:
            return False
        if (failure := self._replay(moves, self.pending.mode)[1]) is None:
            self._passing.add((moves, self._ending))
        else:
            self._best = _as_moves(_script_in(failure.run.moves[: failure.length]))
            self._move_count = failure.length
            self._accept()
        return failure is not None

    @property
    def _script(self) -> list[Any]:
        return [move.wording for move in self._best]

    def repeats(self) -> bool:
        """Check whether the run fails again."""
        return self._try(self._script)

    def _minimise(self) -> None:
        def attempt(steps: Sequence[Any]) -> tuple[Any, ...] | None:
            script = [self._script[0], *steps]
            return tuple(self._script[1:]) if script == self._script or self._try(script) else None

        if self._ending is not None and self._ending.seed:
            self._use_plainer_ending()
        self._remove_groups()
        before = None
        while before != self._best and not self._is_over():
            before = self._best
            if self._script[0].seed:
                self._try([BeginStep(0), *self._script[1:]])
            self._remove_calls()
            minimise(self._script[1:], attempt, self._is_over)
            for index in reversed(range(len(self._best))):
                self._shorten_wait(index)
        self._is_cut_short = self._is_over()

    def _remove_groups(self) -> None:
        """Leave out all waits, and all calls to a node. If a bug needs hundreds of calls, no chunk can go."""
        if len(self._best) <= LONG_SCRIPT:
            return
        self._try([step for step in self._script if not isinstance(step, WaitStep | PartitionStep)])
        for node in sorted({step.node for step in self._script if isinstance(step, CallStep)}):
            self._try([step for step in self._script if not isinstance(step, CallStep) or step.node != node])

    def _remove_calls(self) -> None:
        """Leave out calls while the waits stay, since elections and timeouts need their time."""
        script = self._script
        calls = tuple(index for index, step in enumerate(script) if isinstance(step, CallStep))

        def attempt(kept: Sequence[int]) -> tuple[int, ...] | None:
            removed = set(calls).difference(kept)
            fails = not removed or self._try([step for index, step in enumerate(script) if index not in removed])
            return tuple(kept) if fails else None

        minimise(calls, attempt, self._is_over)

    def _shorten_wait(self, index: int) -> None:
        script = self._script
        if index < len(script) and isinstance(script[index], WaitStep):
            shorter = (WaitStep(wait_ms) for wait_ms in ROUND_WAITS_MS if wait_ms < script[index].duration_ms)
            any(self._try([*script[:index], wait, *script[index + 1 :]]) for wait in shorter)

    def draft(self) -> Finding:
        """Return the script of the run as it was sampled."""
        pending = self.pending
        moves = *self._sampled, *_as_moves([FinalStep(pending.ending.seed)] if pending.stuck else ())
        lines = tuple(_lines_of(self._variant.rules.actors, moves))
        return Finding(
            name=pending.name, reason=pending.reason, actions=(), variation=self._variant.variation, script=lines
        )

    def _finding(self, failure: FailedRun) -> Finding:
        lines = tuple(_lines_of(failure.run.rules.actors, failure.run.moves))
        return evolve(super()._finding(failure), script=lines)


def _script_in(moves: Iterable[Move]) -> list[Any]:
    """Return the steps that *moves* have recorded, with one wait for each series of them."""
    script: list[Any] = []
    for step in (move.wording for move in moves if move.verb == ACT):
        if isinstance(step, WaitStep) and isinstance(script[-1], WaitStep):
            script[-1] = WaitStep(script[-1].duration_ms + step.duration_ms)
        else:
            script.append(step)
    return script


def _as_moves(script: Iterable[Any]) -> tuple[Move, ...]:
    return tuple(Move(ACT, 0, -1, wording=step) for step in script)


def _name_in_line(actor: object) -> str:
    """Quote any name that is not like n1. The user may have chosen an address, or a keyword of scenarios."""
    return str(actor) if re.fullmatch(r"[a-z]+[0-9]+", str(actor)) else f'"{actor}"'


def _lines_of(actors: Iterable[object], moves: Sequence[Move]) -> Iterator[str]:
    """Yield the script of *moves* as the lines of a scenario. The first one is a header."""
    names, is_cut = [*map(_name_in_line, actors)], False
    requests = (move.message for move in moves if isinstance(move.message, OperationRequest))
    for step in _script_in(moves):
        match step:
            case BeginStep(seed):
                yield f"seed: {seed}"
            case CallStep(client, _, node) if (request := next(requests, None)) is not None:
                yield f"client {names[client]} {operation_text(request.operation)} to {_name_in_line(node)}"
            case CallStep(client):  # the run has failed while this client was still busy
                yield f"await {names[client]}"
            case WaitStep(duration_ms):
                yield f"elapse for {duration_ms}ms"
            case PartitionStep(cuts):
                if is_cut and len(cuts) != 1:
                    yield "heal"
                verb, is_cut = "partition" if len(cuts) == 1 else "cut", bool(cuts)
                for cut in cuts:
                    yield f"{verb} {' | '.join(' '.join(names[node] for node in side) for side in cut)}"
            case FinalStep(seed):
                yield f"recovers seed {seed}" if seed else "recovers"
