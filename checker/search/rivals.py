"""Two other ways to answer the question of a reduced search.

One is a search of the full space, the other a proof. All take turns with the reduced search. The length of a turn is
measured in work, not in time, so the report does not depend on the machine. All share the results of steps.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from functools import cache, partial

from attrs import define, evolve, field

from checker.engine.garbage import relaxed_gc
from checker.engine.search import FullSearch
from checker.engine.tables.memory_estimate import bytes_of_tables
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Limits, Watchdog, expected_states
from checker.model.sample import RecordedSample
from checker.model.state_space import Action, StateSpace
from checker.model.system import SupportsStepCost
from checker.proofs.network_abstraction import NetworkAbstraction, why_not_abstract
from checker.reductions.choice import ReductionChoice
from checker.reductions.normal import SYMMETRY
from checker.reductions.search import WORK_OF_A_STEP
from checker.reductions.symmetry import NotSymmetric, Symmetry, reduced_state
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.search.run_search import run_search
from checker.search.slices import search_slice
from checker.search.stored_steps import StoredProof
from checker.traces.replay import Execution, replay_rules

STATES_PER_STEP = 96  # expanding so many states of the full space takes about as long as one step of the system's code
FIRST_WORK = 500 * WORK_OF_A_STEP  # of the full search, before the others may begin
WORK_AFTER_ALARM = 3 * FIRST_WORK  # of the full search, before a proof settles an alarm
SMALL_SPACE = 100_000  # states: expanding these takes less time than starting the others
FULL_SHARE = 2  # the work of the full search, in all, for each unit of work of the reduced search
SMALL_SHARE = 0.5  # the same, while there may be a proof, or if most of the work is expanding states
PROOF_SHARE = 8  # the work of a proof, in all, for each unit of work of the reduced search
# These limits end all searches. The reduced space may be less deep, but searching it too would take longer.
LIMITS_FOR_ALL = frozenset({"max_depth", "max_time_s", "interrupted"})
FOUND_IN_THE_FULL_SPACE = "the violation was found without them"
FULL_SPACE_IS_SMALL = "the full space was searched whole"
ENDED_IN_THE_FULL_SPACE = "a limit ended the search before they were needed"
NETWORK_ABSTRACTION = "network abstraction"


class FoundInTheFullSpaceError(Exception):
    """Ends an attempt to settle an alarm, because the full search has the answer."""


@define
class Rivals:
    """The rivals of a reduced search. `report` is that of the one that has the answer. `chosen` are the reductions."""

    problem: SearchProblem
    chosen: ReductionChoice
    report: Report | None = None
    proof: StoredProof | None = None  # how `report` was proven
    _full: FullSpaceSearch = field(init=False)
    _attempt: ProofAttempt | None = None

    def __attrs_post_init__(self) -> None:
        self._full = FullSpaceSearch(self.problem)

    @property
    def bytes(self) -> int:
        """Return the memory of the rivals."""
        return self._full.bytes + (0 if self._attempt is None else self._attempt.bytes)

    def repeat_proof(self) -> bool:
        """Make the proof that answered the same question in an earlier run. Return True if it passes again."""
        earlier = None if self.problem.stored is None else self.problem.stored.proof
        if earlier is None:
            return False
        begin_s = time.perf_counter()
        with suppress(NotSymmetric), relaxed_gc():
            attempt = ProofAttempt(self.problem, self.chosen.used, earlier.chosen)
            report = attempt.run(earlier.work)
            if report is not None and report.verdict == "pass":
                seconds = time.perf_counter() - begin_s - report.compile_seconds
                self.report = evolve(report, seconds=seconds)
        return self.report is not None

    def restart(self, chosen: ReductionChoice) -> None:
        """Continue beside another reduced search. Drop the proof, which relied on the reductions of the last one."""
        self.chosen, self._attempt = chosen, None

    def look_first(self) -> bool:
        """Search the full space before the others begin, as long as that is cheap. Return True if it has the answer.

        Most violations are found here, by a shortest run, and without the preparations of a reduced search.
        """
        self.report = self._full.search_alone(self.chosen.used)
        return self.report is not None

    def run(self, work: int) -> bool:
        """Continue each rival until it has done its share of *work*. Return True if one has the answer."""
        if self._attempt is None:
            self._attempt = ProofAttempt(self.problem, self.chosen.used, before_alarm=self._look_further)
        share = FULL_SHARE if self._full.runs_mostly_steps and not self._attempt.is_open else SMALL_SHARE
        self.report = self._full.advance(FIRST_WORK + int(share * work))
        if self.report is None:
            proof_work = PROOF_SHARE * max(work, FIRST_WORK)
            with suppress(FoundInTheFullSpaceError):
                self.report = self._attempt.run(proof_work)
                if self.report is not None:
                    self.proof = StoredProof(proof_work, self._attempt.sample.chosen)
        return self.report is not None

    def _look_further(self) -> None:
        """Continue the full search a little, since an alarm may be a violation that is near.

        Raise FoundInTheFullSpaceError if it has the answer.
        """
        self.report = self._full.advance(WORK_AFTER_ALARM)
        if self.report is not None:
            raise FoundInTheFullSpaceError

    def finish_full_search(self) -> bool:
        """Continue the full search to its limit on states. Return True if it has the answer.

        So a default search with this limit reaches at least what the full search reaches.
        """
        self.report = self._full.advance(math.inf)
        return self.report is not None

    def final_report(self, whole: Report | None) -> Report:
        """Return the report of the rival that has the answer, with the times of *whole*, the reduced search."""
        assert self.report is not None
        why = {} if self.report.decided_by else dict.fromkeys(self.chosen.used, _why_not_reduced(self.report))
        report = evolve(self.report, not_reduced={**self.chosen.refused, **why})
        if whole is None:
            return report
        return evolve(
            report,
            seconds=whole.seconds - report.compile_seconds,
            compile_seconds=whole.compile_seconds + report.compile_seconds,
        )

    @property
    def searched_events(self) -> int:
        """Return the largest number of events of which the full search has searched every run."""
        return self._full.searched_events

    def close(self) -> None:
        """Release the memory of the full search."""
        self._full.close()


def _why_not_reduced(report: Report) -> str:
    """Return the reason why the full search needed no reductions for *report*."""
    if report.violations or report.reached is not None:
        return FOUND_IN_THE_FULL_SPACE
    return FULL_SPACE_IS_SMALL if report.complete else ENDED_IN_THE_FULL_SPACE


class FullSpaceSearch:
    """Searches the full space, first alone and then in turns.

    All searches share the results of steps, so what the full search does alone is lost only as far as it expands states
    or runs steps that no other search needs. Only symmetry saves many steps.
    """

    def __init__(self, problem: SearchProblem) -> None:
        self._problem, self._compile_seconds, self._seconds = problem, 0.0, 0.0
        self._search: FullSearch | None = None
        self._is_over = False
        self.searched_events = 0
        system = problem.space.system
        self._states_per_step = system.states_per_step if isinstance(system, SupportsStepCost) else STATES_PER_STEP

    def search_alone(self, reductions: Collection[str]) -> Report | None:
        """Search as long as the other searches, with *reductions*, would hardly be faster.

        Return the report if that answers the problem.
        """
        search = self._search = self._begin()
        search.watch.on_progress = self._problem.watch.on_progress

        @cache
        def has_symmetry() -> bool:
            return SYMMETRY in reductions and _is_symmetric(self._problem.space)

        def is_cheap() -> bool:
            if self.work < FIRST_WORK:
                return True
            expected = expected_states([*search.watch.level_sizes, search.store.frontier[2]])
            is_small = expected is not None and expected <= SMALL_SPACE
            return is_small or (self.runs_mostly_steps and not has_symmetry())

        report = self._advance(is_cheap)
        search.watch.on_progress = None  # the reduced search reports its own
        return report

    def advance(self, work: float) -> Report | None:
        """Continue until *work* is done in all, in look-ups. Return the report if that answers the problem."""
        return None if self._is_over else self._advance(lambda: self.work < work)

    def _advance(self, may_begin_level: Callable[[], bool]) -> Report | None:
        search = self._search
        assert search is not None
        begin_s = time.perf_counter()
        with relaxed_gc():
            search.advance(may_begin_level)
        self._seconds += time.perf_counter() - begin_s
        self.searched_events = search.searched_events or 0
        limits_hit = set(search.counts.limits_hit)
        if search.discoveries.has_answer or search.complete or limits_hit & LIMITS_FOR_ALL:
            report = run_search(search, self._problem)
            return evolve(report, seconds=self._seconds, compile_seconds=self._compile_seconds)
        if limits_hit:
            self.close()
        return None

    @property
    def work(self) -> float:
        """Return the work done so far and that of the next level, in look-ups, without the steps of that level."""
        if self._search is None:
            return 0
        return WORK_OF_A_STEP * (self._search.tables.distinct_steps + self._search.states / self._states_per_step)

    @property
    def runs_mostly_steps(self) -> bool:
        """Check whether running the system's code has taken longer than expanding states."""
        search = self._search
        return search is not None and search.states <= self._states_per_step * search.tables.distinct_steps

    @property
    def bytes(self) -> int:
        """Return the memory of the states."""
        return 0 if self._search is None else self._search.store.memory

    def _begin(self) -> FullSearch:
        tables, property_checker = self._problem.make_tables()
        search = evolve(self._problem, watch=_watch_beside(self._problem)).search(tables, property_checker)
        self._compile_seconds = _compile(search, self._problem.watch)
        return search

    def close(self) -> None:
        """End the search, and release its memory."""
        self._is_over = True
        if self._search is not None:
            self._search.close()
            self._search = None


class ProofAttempt:
    """Attempts a proof by network abstraction in several turns, if the question allows one."""

    def __init__(
        self,
        problem: SearchProblem,
        reductions: Collection[str],
        chosen_before: Iterable[bool] = (),
        *,
        before_alarm: Callable[[], None] = lambda: None,
    ) -> None:
        self._problem, self._compile_seconds = problem, 0.0
        self.sample = RecordedSample(problem.sample, chosen_before)
        self._proof: NetworkAbstraction | None = None
        if not _may_be_proven(problem):
            return

        def replay(actions: list[Action]) -> Execution:
            before_alarm()
            return replay_rules(problem.space, problem.properties, actions, tolerant=True)

        tables, property_checker = problem.make_tables(sample=self.sample)
        self._proof = NetworkAbstraction(
            tables=tables,
            property_checker=property_checker,
            watch=_watch_beside(problem),
            with_symmetry=SYMMETRY in reductions,
            discoveries=problem.new_discoveries(),
            replay=replay,
            search_slice=partial(search_slice, problem, reductions),
        )
        self._compile_seconds = _compile(self._proof, problem.watch)

    @property
    def is_open(self) -> bool:
        """Check whether the proof may still succeed."""
        return self._proof is not None

    @property
    def bytes(self) -> int:
        """Return the memory of the abstract states."""
        return 0 if self._proof is None else self._proof.visited_bytes

    def run(self, work: int) -> Report | None:
        """Continue until *work* is done in all. Return the report if everything is proven, or a violation was found."""
        if self._proof is None:
            return None
        self._proof.advance(work)
        most = self._problem.watch.limits.states
        is_too_large = most is not None and self._proof.states > most  # the proof looks at the limit between rounds
        if not is_too_large and (self._proof.discoveries.has_answer or self._proof.complete):
            report = run_search(self._proof, self._problem)
            return evolve(report, decided_by=NETWORK_ABSTRACTION, compile_seconds=self._compile_seconds)
        if is_too_large or self._proof.why_open is not None:
            self._proof = None
        return None


def _is_symmetric(space: StateSpace) -> bool:
    """Check whether some actors are alike in the initial state and the rules."""
    tables = Tables(space)
    try:
        Symmetry(tables, reduced_state(tables, space.initial()))
    except NotSymmetric:
        return False
    return True


def _may_be_proven(problem: SearchProblem) -> bool:
    """Check whether only the verdict matters, and the network can be abstracted.

    A proof finds no states in which a predicate holds, and it does not count events.
    """
    only_verdict = not problem.predicates.all and problem.watch.limits.depth is None
    return only_verdict and why_not_abstract(problem.space) is None


def _compile(search: FullSearch | NetworkAbstraction, watch: Watchdog) -> float:
    """Compile the kernels of *search*, and return the seconds that it took. The limit on time does not count them."""
    begin_s = time.perf_counter()
    search.compile()
    seconds = time.perf_counter() - begin_s
    watch.call_time += seconds
    search.watch.call_time += seconds
    return seconds


def _watch_beside(problem: SearchProblem) -> Watchdog:
    """Return a watchdog for a rival. It may use half of the memory that the tables of the other searches leave."""
    limits: Limits = problem.watch.limits
    if limits.memory_bytes is not None:
        taken = sum(map(bytes_of_tables, problem.tables))
        limits = evolve(limits, memory_bytes=max((limits.memory_bytes - taken) // 2, 1))
    return evolve(problem.watch, limits=limits, level_sizes=[], on_progress=None)
