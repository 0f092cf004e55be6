"""Repeats the recovery check of a random simulation after saved steps: those of a scenario, or of a trace."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, nullcontext, suppress
from random import Random
from typing import Final, cast

from attrs import evolve, field, frozen

from checker.errors import UsageError
from checker.model.describing.tracebacks import condition_of, with_condition
from checker.model.live import StaleState
from checker.model.properties import Property
from checker.model.state_space import GlobalState, StateSpace
from checker.model.system import Bounds, System
from checker.raft.simulation.hints import RaftHints
from checker.runs.run import Found, MoveCounts, Run, RunEnds
from checker.search.report import Counterexample
from checker.simulation import RECOVERS
from checker.simulation.findings import counterexample_of
from checker.simulation.guide import Inconclusive
from checker.simulation.nearby import NearbyEffort, NearbySearch
from checker.simulation.recovery import FaultEnding
from checker.simulation.search import without_bounds
from checker.simulation.shrink import FailedRun, Finding, confirming
from checker.simulation.variants import Mode, SimulationConfig, Variant, Variation
from checker.stored.traces import gone_server
from checker.traces.matching import SavedStep, StepMatcher
from checker.traces.replay import Properties
from checker.traces.signature import is_other_bug
from checker.traces.trace import Trace

RECOVERY_CHECK: Final = "recovery check"  # in `Trace.about`
NEARBY_RUNS: Final = 8  # if the saved steps no longer apply
SEEDS: Final = 4  # that a check tries: after an edit, the saved one may choose other requests


@frozen(kw_only=True)
class RecoveryCheck:
    """The options of the scenario line `recovers`.

    gone: a server that never comes back.
    keeps_faults: only a majority heals.
    reads_at_followers: followers must answer reads. Otherwise they must only after one has.
    is_strict: a warning counts as a failure.
    skipped: the conditions of failures that are reported already. No line has these.
    signature: that of a saved counterexample. A failure with another one counts only if no attempt has this one.
    other_bugs: the conditions of those other failures. All copies of a check share this list.
    """

    gone: str | None = None
    keeps_faults: bool = False
    loses_messages: bool = False
    reads_at_followers: bool = False
    is_strict: bool = False
    seed: int = 0
    skipped: tuple[str, ...] = ()
    signature: str = ""
    other_bugs: list[str] = field(factory=list)

    @classmethod
    def of(cls, trace: Trace) -> RecoveryCheck:
        """Return the check that has failed in *trace*. One of an earlier release names only the server that is gone."""
        words = trace.about.get(RECOVERY_CHECK, "losing messages")
        gone = re.search(r"without (\w+)", words)
        seed = re.search(r"seed ([0-9]{1,20})", words)
        return cls(
            gone=gone[1] if gone else gone_server(trace.title),
            keeps_faults="keeping faults" in words,
            loses_messages="losing messages" in words,
            reads_at_followers="reading anywhere" in words,
            is_strict="strictly" in words,
            seed=int(seed[1]) if seed else 0,
            signature=trace.about.get("signature", ""),
        )

    def __str__(self) -> str:
        words = (
            self.gone and f"without {self.gone}",
            "keeping faults" if self.keeps_faults else "",
            "losing messages" * self.loses_messages,
            "reading anywhere" * self.reads_at_followers,
            "strictly" * self.is_strict,
        )
        return " ".join(filter(None, (RECOVERS, *words, f"seed {self.seed}")))

    def attempts(self) -> Iterator[RecoveryCheck]:
        """Yield this check with its own seed, and with the next ones."""
        for offset in range(SEEDS):
            # Another bug can end the check before the saved demand. The same seed is then tried without its demand.
            known = -1
            while known < (known := len(self.other_bugs)):
                yield evolve(self, seed=self.seed + offset)
        if self.other_bugs:
            yield from self.for_any_bug().attempts()

    def for_any_bug(self) -> RecoveryCheck:
        """Return this check without its signature."""
        return evolve(self, signature="", other_bugs=[])

    def failure_after(self, run: Run) -> FailedRun | None:
        """Continue *run*, and return how it is stuck, or None if it recovers. Raise Inconclusive or Found."""
        guide, length = cast(RaftHints, run.rules.guide), len(run.moves)
        if self.reads_at_followers:  # the guide of a `Service` has no such attribute
            guide.followers_answer_reads = True
        gone = None if self.gone is None else run.rules.indexes.get(self.gone)
        ending = guide.without_demands(
            FaultEnding(self.loses_messages, gone, self.seed, keeps_faults=self.keeps_faults),
            (*self.skipped, *self.other_bugs),
        )
        try:
            stuck = guide.recovery_problem(run, ending)
        except RunEnds:
            raise Inconclusive from None
        if stuck is None:
            return None
        condition = condition_of(stuck.reason) or f"waits for {stuck.demand}"  # as a signature has it
        if is_other_bug(with_condition(stuck.reason, condition), self.signature):
            self.other_bugs.extend({condition} - {*self.other_bugs})
            return None
        return FailedRun(run, stuck.reason, length, evolve(stuck, is_excused=stuck.is_excused and not self.is_strict))


def recovery_config(
    system: System, properties: Iterable[Property], *, network: str, bounds: Bounds, start: GlobalState | None
) -> SimulationConfig:
    """Return the runs from *start* in which every link works, and only the budgets in *bounds* are limited."""
    checked, bounds = Properties.by_shape(properties), without_bounds(system, network, bounds, has_temporal=False)
    space = StateSpace(system=system, network=network, start=start, bounds=bounds, monitors=checked.monitors)
    return SimulationConfig(space=space, properties=checked)


def stuck_after(
    steps: Sequence[SavedStep], check: RecoveryCheck, config: SimulationConfig, effort: NearbyEffort
) -> Counterexample | None:
    """Return a run near the saved *steps* that fails *check*, or None. Raise Inconclusive if no run has a result.

    *effort* limits all runs but those of the saved steps themselves.
    """
    space, has_result = config.space, False
    matcher = StepMatcher(space.system)
    search = NearbySearch(space=space, properties=config.properties, steps=steps, matcher=matcher, effort=effort)

    def first_failure(attempts: Iterable[tuple[Run, RecoveryCheck]]) -> Finding | None:
        nonlocal has_result
        try:
            for run, attempt in attempts:
                with suppress(Inconclusive):
                    failure, has_result = attempt.failure_after(run), True
                    effort.runs += 1
                    if failure is not None and not (finding := failure.finding(RECOVERS)).is_warning:
                        return finding
        except Found as found:
            return FailedRun(found.run, found.reason, len(found.run.moves)).finding(found.name)
        return None

    def nearby() -> Iterator[tuple[Run, RecoveryCheck]]:
        if not next(search.closest_runs(1))[1]:
            yield from ((run, check) for run, _ in search.closest_runs(NEARBY_RUNS))
        yield from ((run, check) for run in search.runs_with_other_counts())

    saved = ((next(search.closest_runs(1))[0], attempt) for attempt in check.attempts())
    if finding := first_failure(saved) or effort.limited(lambda: first_failure(nearby())):
        return counterexample_of(config, finding)
    if check.other_bugs:
        return stuck_after(steps, check.for_any_bug(), config, NearbyEffort())
    if not has_result:
        raise Inconclusive
    return None


class Recheck:
    """Runs *check* from the start of *config*. It calls *on_failure* before it confirms a run that is stuck."""

    def __init__(self, check: RecoveryCheck, config: SimulationConfig, on_failure: Callable[[], object]) -> None:
        self._check, self._config, self._on_failure = check, config, on_failure
        self.warnings: dict[str, str] = {}  # by their cause
        self.measured: set[str] = set()  # the names of the times
        self.move_count = 0

    def counterexample(self) -> Counterexample | None:
        """Return a run that does not recover, or None. Raise Inconclusive if no attempt has a result."""
        has_result = False
        with closing(Variant(self._config, Variation(), may_be_live=True)) as variant:
            if not variant.guide.can_recover_in(self._config.space):
                raise UsageError("the recovery check needs timers and commands: remove them from `without`")
            for check in self._check.attempts():
                with suppress(Inconclusive):
                    if (finding := self._attempt(check, variant)) is not None:
                        return counterexample_of(self._config, finding)
                    has_result = True
        if not has_result:
            raise Inconclusive
        return None

    def _attempt(self, check: RecoveryCheck, variant: Variant) -> Finding | None:
        """Try live nodes first, which are faster. A counterexample needs the states of `System.step`."""
        with suppress(StaleState, Found):
            if variant.is_live:
                if (live := self._failure(check, variant, Mode.LIVE)) is None:
                    return None
                with confirming(RECOVERS):
                    if (repeated := live.repeated_in(self._new_run(variant, Mode.STEPPED))) is not None:
                        return repeated.finding(RECOVERS)
        try:
            with confirming(RECOVERS) if variant.is_live else nullcontext():
                failure = self._failure(check, variant, Mode.STEPPED)
        except Found as found:
            return FailedRun(found.run, found.reason, len(found.run.moves)).finding(found.name)
        return None if failure is None else failure.finding(RECOVERS)

    def _new_run(self, variant: Variant, mode: Mode) -> Run:
        return variant.new_run(mode, 0, Random(0), self._config.properties.names, MoveCounts())

    def _failure(self, check: RecoveryCheck, variant: Variant, mode: Mode) -> FailedRun | None:
        run = self._new_run(variant, mode)
        run.begin()
        failure = check.failure_after(run)
        self.move_count += len(run.moves)
        self.measured.update(name for name, _ in run.counts.times)
        gone = run.rules.indexes.get(check.gone)
        steps = (move for move in run.moves if move.is_step and move.kind != "crash")
        if not check.keeps_faults and any(move.actor == gone for move in steps):
            self.warnings["gone"] = f"{check.gone} has taken part: without it, the others may lack a majority"
        if failure is not None and failure.stuck is not None and failure.stuck.is_excused:
            self.warnings.setdefault(failure.stuck.demand, f"{failure.reason}; `strictly` makes this a failure")
            return None
        if failure is not None:
            self._on_failure()
        return failure
