"""Two other ways to answer the question of a reduced search.

One is a search of the full space, the other a proof. All take turns with the reduced search. The length of a turn is
measured in work, not in time, so the report does not depend on the machine. All share the results of steps.

The proof and the reduced search have an *allowance*: a part of the work that the full search is expected to need. If
they have used it up, the full search *leads*, until it ends or its expected work has grown. So little time is lost on
methods that do not help. docs/reductions.md lists the rules.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from functools import cached_property, partial
from itertools import pairwise

from attrs import Factory, define, evolve, field

from checker.engine.garbage import relaxed_gc
from checker.engine.search import FullSearch
from checker.engine.tables.memory_estimate import bytes_of_tables
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Watchdog, expected_states
from checker.model.state_space import Action, StateSpace
from checker.model.system import SupportsStepCost
from checker.proofs.network_abstraction import NetworkAbstraction, why_not_abstract
from checker.reductions.choice import ReductionChoice
from checker.reductions.normal import SYMMETRY
from checker.reductions.search import WORK_OF_A_STEP
from checker.reductions.symmetry import NotSymmetric, Symmetry, reduced_state
from checker.search.problem import SearchProblem
from checker.search.redundancy import estimate_redundancy
from checker.search.report import Report
from checker.search.run_search import run_search
from checker.search.slices import search_slice
from checker.traces.replay import Execution, replay_rules

STATES_PER_STEP = 96  # expanding so many states of the full space takes about as long as one step of the system's code
STEPS_PER_LEVEL = 8  # even a level of one state takes as long as so many steps
FIRST_WORK = 500 * WORK_OF_A_STEP  # of the full search, before the others may begin
WORK_OF_A_PERMUTATION = 10 * WORK_OF_A_STEP  # the cost of preparing one permutation for the other searches
WORK_AFTER_ALARM = 3 * FIRST_WORK  # of the full search, before a proof settles an alarm
SATURATED_GROWTH = 1.35  # of the local states in one level, below which the full search counts as saturated
SATURATED_WORK = 5 * FIRST_WORK  # that a saturated full search does alone: the others would have few steps to save
FULL_SHARE = 2  # the work of the full search, in all, for each unit of work of the reduced search
SMALL_SHARE = 0.5  # the same beside a proof, or if most of the work is expanding states; also that of a slow proof
PROOF_SHARE = 12  # the work of a proof, in all, for each unit of work of the reduced search
# The others may do these parts of the work that the full search is expected to need. A unit of their work takes about
# three times as long as one of the full search, and the estimate may be too high. So the small part costs up to a tenth
# of its time. The large part applies early in a symmetric space: the estimate leaves out the steps yet to run.
SMALL_ALLOWANCE, LARGE_ALLOWANCE = 1 / 50, 1 / 15
GROWTH_FACTOR = 1.5  # a proof whose sweeps still grow needs at least so many times its work to end
LEAD_FACTOR = 6  # one of the others is ahead if the full search needs so many times its work for the same depth
DEPTH_FACTOR = 3  # it is no longer ahead at so many times the depth that the full search reached alone
EARLY_FALL = 0.93  # the growth of the levels is expected to fall by this factor, early in a symmetric space
LATE_FALL = 0.89  # the same otherwise
WORK_PER_SECOND = 30_000 * WORK_OF_A_STEP  # of the full search; fixed, so that a report does not depend on the machine
TRIAL_WORK = 20 * FIRST_WORK  # of the reduced search, before it counts as slow: claims make its first levels expensive
LONGEST_ALONE = 200 * FIRST_WORK  # of the full search, before the others are tried although they promise nothing
LAG_FACTOR = 2  # a search lags if it needs so many times the work of another one for the same depth
# The other searches take much longer for a state, so they begin only at this redundancy. Queues need more, because
# they allow neither a proof nor subsumption.
LEAST_REDUNDANCY, LEAST_REDUNDANCY_OF_QUEUES = 8, 2_000
LEAST_MERGED = 2  # the redundancy at which the others go on after the full search has hit the limit on states
LIMITS_FOR_ALL = frozenset({"max_time_s", "interrupted"})  # these end all searches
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
    _full: FullSpaceSearch = field(init=False)
    _attempt: ProofAttempt | None = None
    _reduced_work: int = 0
    _reduced_by_depth: list[int] = Factory(list)  # its work in the first turn in which it had reached each depth

    def __attrs_post_init__(self) -> None:
        self._full = FullSpaceSearch(self.problem, self.chosen.used)

    @property
    def bytes(self) -> int:
        """Return the memory of the rivals."""
        return self._full.bytes + (0 if self._attempt is None else self._attempt.bytes)

    def restart(self, chosen: ReductionChoice) -> None:
        """Continue beside another reduced search. Drop the proof, which relied on the reductions of the last one."""
        self.chosen, self._attempt, self._reduced_by_depth = chosen, None, []

    def look_first(self) -> bool:
        """Search the full space before the others begin, as long as that is cheap. Return True if it has the answer.

        Most violations are found here, by a shortest run, and without the preparations of a reduced search.
        """
        self.report = self._full.search_alone()
        return self.report is not None

    def run(self, work: int, depth: int) -> bool:
        """Give each rival a turn after the reduced search has reached *depth* events with *work*.

        Return True if one has the answer.
        """
        if self._attempt is None:
            self._attempt = ProofAttempt(self.problem, self.chosen.used, before_alarm=self._look_further)
        self._reduced_by_depth += [work] * (depth + 1 - len(self._reduced_by_depth))
        self._reduced_work = work
        share = FULL_SHARE if self._full.runs_mostly_steps and not self._attempt.is_open else SMALL_SHARE
        self.report = self._full.advance(FIRST_WORK + int(share * work))
        with suppress(FoundInTheFullSpaceError):
            self._run_proof(self._attempt, max(work, FIRST_WORK))
        self._lead(max(2 * work, FIRST_WORK) + self._attempt.work)  # the reduced search doubles its size now
        return self.report is not None

    def _run_proof(self, attempt: ProofAttempt, work: int) -> None:
        """Continue the proof up to its share of *work*. End its turn as soon as it lags."""
        share = SMALL_SHARE
        while share <= PROOF_SHARE and attempt.is_open and self.report is None:
            self._lead(self._reduced_work + share * work * (GROWTH_FACTOR if attempt.is_growing else 1))
            if self.report is None:
                self.report = attempt.run(int(share * work))
            share += SMALL_SHARE
            others = self._full.work_by_depth, self._reduced_by_depth
            if any(_lags(attempt.work_by_depth, other) for other in others):
                return

    def _lead(self, work: float) -> None:
        """Continue the full search until the two others are allowed *work* in all, unless there is an answer."""
        if self.report is None and self._allowance() < work:
            self.report = self._full.lead(lambda: self._allowance() < work)

    def _allowance(self) -> float:
        """Return the work that the proof and the reduced search may do in all, by what is known now."""
        full = self._full
        if full.is_over:
            return math.inf
        others = [self._reduced_by_depth]
        if self._attempt is not None and self._attempt.is_open:
            others.append(self._attempt.work_by_depth)
        do_all_lag = all(_lags(other, full.work_by_depth) for other in others)
        # A very deep proof probably follows a counter that only the abstraction raises, by one message again and again.
        plausible = [other for other in others if len(other) <= DEPTH_FACTOR * full.events_alone]
        is_one_ahead = any(_lags(full.work_by_depth, other, LEAD_FACTOR) for other in plausible)
        if is_one_ahead or (full.is_symmetric and full.is_redundant and not do_all_lag):
            return full.allowance
        is_on_trial = full.is_redundant and not (do_all_lag and self._reduced_work > TRIAL_WORK)
        in_time = WORK_PER_SECOND * (self.problem.watch.limits.time_s or math.inf)
        return SMALL_ALLOWANCE * max(full.work, min(full.expected_work, in_time) if is_on_trial else 0)

    def _look_further(self) -> None:
        """Continue the full search a little, since an alarm may be a violation that is near.

        Raise FoundInTheFullSpaceError if it has the answer.
        """
        self.report = self._full.advance(WORK_AFTER_ALARM)
        if self.report is not None:
            raise FoundInTheFullSpaceError

    def finish_full_search(self) -> None:
        """Continue the full search to its limit on states. `report` then has its answer, if any.

        So a default search with this limit reaches at least what the full search reaches.
        """
        self.report = self._full.lead(lambda: True)

    def final_report(self, whole: Report | None) -> Report:
        """Return the report of the rival that has the answer, with the times of *whole*, the reduced search."""
        assert self.report is not None
        why = {} if self.report.decided_by else dict.fromkeys(self.chosen.used, _why_not_reduced(self.report))
        report = evolve(self.report, not_reduced={**self.chosen.refused, **why})
        if whole is None:
            return report
        if report.verdict == "unknown":
            report = self.with_furthest(report, whole)
        return evolve(
            report,
            seconds=whole.seconds - report.compile_seconds,
            compile_seconds=whole.compile_seconds + report.compile_seconds,
        )

    def with_furthest(self, report: Report, reduced: Report) -> Report:
        """Return *report* with the most events of which a rival, or the *reduced* search, has covered every run."""
        events = {
            "the full search": self._full.searched_events,
            "the reduced search": reduced.searched_events or 0,
            NETWORK_ABSTRACTION: 0 if self._attempt is None else self._attempt.searched_events,
        }
        method = max(events, key=events.__getitem__)
        if events[method] <= (report.searched_events or 0):
            return report
        return evolve(report, searched_events=events[method], searched_by=method)

    def close(self) -> None:
        """Release the memory of the full search."""
        self._full.close()


def _lags(one: Sequence[float], other: Sequence[float], factor: int = LAG_FACTOR) -> bool:
    """Check whether *one* search needed *factor* times the work of the *other* for the last depth that both reached."""
    depth = min(len(one), len(other)) - 1
    return depth > 0 and one[depth] > factor * max(other[depth], FIRST_WORK)


def _states_to_come(levels: Sequence[int], fall: float) -> float:
    """Estimate the states behind the *levels*, whose growth is assumed to fall by the factor *fall* from now on.

    `expected_states` follows the observed fall instead. In the first levels, its result may be far too high.
    """
    size, total = float(levels[-1]), 0.0
    growth = math.sqrt(size / levels[-3]) if len(levels) > 2 else math.inf  # large and small levels may alternate
    while 1 <= size < math.inf:
        growth *= fall
        size *= growth
        total += size
    return total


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

    def __init__(self, problem: SearchProblem, reductions: Collection[str]) -> None:
        self._problem, self._reductions = problem, reductions
        self._compile_seconds = self._seconds = 0.0
        self._search: FullSearch | None = None
        self._next_estimate = 0  # the number of states at which the redundancy is estimated again
        self._local_states = 0  # that were known before the last level
        self._is_saturated = False  # the last level found few new local states, so the next one runs little code
        self._table_bytes = 0
        self.is_over = False
        self.is_redundant = False  # so much that the other searches promise to be faster
        self.searched_events = 0
        self.events_alone = 0  # that it had searched when the others began
        self.work_by_depth: list[float] = []  # when it had searched every run of so many events
        system = problem.space.system
        self._states_per_step = system.states_per_step if isinstance(system, SupportsStepCost) else STATES_PER_STEP

    def search_alone(self) -> Report | None:
        """Search as long as the others would hardly be faster. Return the report if that answers the problem."""
        shared = _watch_beside(self._problem).limits
        search = self._search = self._begin()
        report = self._advance(self._stays_alone, shows_progress=True)
        search.watch.limits = shared  # it had all the memory so far
        self.events_alone = self.searched_events
        return report

    def lead(self, goes_on: Callable[[], bool]) -> Report | None:
        """Continue as long as *goes_on* says so before a level. Report progress, because this turn may be long."""
        return self._advance(lambda _search: goes_on(), shows_progress=True)

    def advance(self, work: float) -> Report | None:
        """Continue until *work* is done in all, in look-ups. Return the report if that answers the problem."""
        return self._advance(lambda _search: self.work < work, shows_progress=False)

    def _stays_alone(self, search: FullSearch) -> bool:
        """Check whether the next level should be searched before any other search begins."""
        if self.work < FIRST_WORK:
            return True
        is_cheap = self._is_saturated and self.work < SATURATED_WORK and not self._has_tiny_levels(search)
        if is_cheap or (self.runs_mostly_steps and self._permutations == 1):
            return True
        if search.states >= self._next_estimate:
            self._next_estimate = search.states + search.states // 2
            least = LEAST_REDUNDANCY_OF_QUEUES if search.tables.has_queues else LEAST_REDUNDANCY
            self.is_redundant = self._permutations * estimate_redundancy(search) >= least
        if not self.is_redundant:
            return self.work < LONGEST_ALONE
        # Early steps cost the others most, because of their images. So they wait until a whole turn is allowed.
        first_turn = FIRST_WORK * (PROOF_SHARE if self._is_early else 1)
        return self.allowance < first_turn + WORK_OF_A_PERMUTATION * (self._permutations - 1)

    @property
    def allowance(self) -> float:
        """Return the work that the other searches may do if they promise a gain."""
        return (LARGE_ALLOWANCE if self._is_early else SMALL_ALLOWANCE) * self.expected_work

    @property
    def _is_early(self) -> bool:
        """Check whether the space is symmetric, and each distinct step has fewer states than there are permutations.

        Most steps are then yet to run, and symmetry would save them.
        """
        search = self._search
        if search is None or not self.is_symmetric or not self.runs_mostly_steps:
            return False
        return search.states <= self._permutations * search.tables.distinct_steps

    def _has_tiny_levels(self, search: FullSearch) -> bool:
        """Check whether the levels are too small to estimate anything from their sizes."""
        return self.work == WORK_OF_A_STEP * STEPS_PER_LEVEL * search.store.depth

    @property
    def is_symmetric(self) -> bool:
        """Check whether symmetry promises a clear gain. Two permutations do not pay for the slower searches."""
        return self._permutations > 2

    @cached_property
    def _permutations(self) -> int:
        return _count_permutations(self._problem.space) if SYMMETRY in self._reductions else 1

    def _advance(self, may_begin_level: Callable[[FullSearch], bool], *, shows_progress: bool) -> Report | None:
        search = self._search
        if search is None:
            return None
        search.watch.on_progress = self._problem.watch.on_progress if shows_progress else None

        def before_level() -> bool:
            if len(self.work_by_depth) < search.store.depth:
                self._is_saturated = len(search.tables.states) < SATURATED_GROWTH * self._local_states
                self._local_states = len(search.tables.states)
                self.work_by_depth.append(self.work)
            return may_begin_level(search)

        begin_s = time.perf_counter()
        with relaxed_gc():
            search.advance(before_level)
        self._seconds += time.perf_counter() - begin_s
        self.searched_events = search.searched_events or 0
        if self._is_final(search):
            report = run_search(search, self._problem)
            return evolve(report, seconds=self._seconds, compile_seconds=self._compile_seconds)
        self._table_bytes = bytes_of_tables(search.tables)
        if search.counts.limits_hit:
            self.close()
        return None

    def _is_final(self, search: FullSearch) -> bool:
        """Check whether *search* has the answer, or has hit a limit within which no other search would know more."""
        if search.discoveries.has_answer or search.complete:
            return True
        if "max_depth" in search.counts.limits_hit:
            # The reduced space may end within the limit, but not if the last level has a new local state.
            return len(search.tables.states) > self._local_states
        if "max_states" in search.counts.limits_hit:
            return self._is_out_of_reach(search)
        return not LIMITS_FOR_ALL.isdisjoint(search.counts.limits_hit)

    def _is_out_of_reach(self, search: FullSearch) -> bool:
        """Check whether the others would hit the limit on states about where *search* did, and not at its end."""
        expected = expected_states(search.watch.level_sizes)
        is_far = expected is None or expected > LEAST_MERGED * search.states
        return is_far and self._permutations * estimate_redundancy(search) < LEAST_MERGED

    @property
    def work(self) -> float:
        """Return the work done so far and that of the next level, in look-ups, without the steps of that level."""
        search = self._search
        if search is None:
            return 0
        steps = search.tables.distinct_steps + search.states / self._states_per_step
        return WORK_OF_A_STEP * max(steps, STEPS_PER_LEVEL * search.store.depth)

    @property
    def expected_work(self) -> float:
        """Return a cautious estimate of the work of the whole search, without the steps that it has yet to run."""
        search = self._search
        if search is None or self._has_tiny_levels(search):
            return math.inf
        levels = [*search.watch.level_sizes, search.store.frontier[2]]
        to_come = _states_to_come(levels, EARLY_FALL if self._is_early else LATE_FALL)
        return self.work + WORK_OF_A_STEP * to_come / self._states_per_step

    @property
    def runs_mostly_steps(self) -> bool:
        """Check whether running the system's code has taken longer than expanding states."""
        search = self._search
        return search is not None and search.states <= self._states_per_step * search.tables.distinct_steps

    @property
    def bytes(self) -> int:
        """Return the memory of the states and the tables. The tables outlive the search."""
        return self._table_bytes + (0 if self._search is None else self._search.store.memory)

    def _begin(self) -> FullSearch:
        tables, property_checker = self._problem.make_tables()
        watch = evolve(self._problem.watch, level_sizes=[])
        search = evolve(self._problem, watch=watch).search(tables, property_checker)
        self._compile_seconds = _compile(search, self._problem.watch)
        return search

    def close(self) -> None:
        """End the search, and release its memory."""
        self.is_over = True
        if self._search is not None:
            self._search.close()
            self._search = None


class ProofAttempt:
    """Attempts a proof by network abstraction in several turns, if the question allows one."""

    def __init__(self, problem: SearchProblem, reductions: Collection[str], before_alarm: Callable[[], None]) -> None:
        self._problem, self._compile_seconds = problem, 0.0
        self._proof: NetworkAbstraction | None = None
        self.work_by_depth = [0]  # the proof appends to this list; it is still needed after the proof has ended
        if not _may_be_proven(problem):
            return

        def replay(actions: list[Action]) -> Execution:
            before_alarm()
            return replay_rules(problem.space, problem.properties, actions, tolerant=True)

        tables, property_checker = problem.make_tables()
        self._proof = NetworkAbstraction(
            tables=tables,
            property_checker=property_checker,
            watch=_watch_beside(problem),
            with_symmetry=SYMMETRY in reductions,
            discoveries=problem.new_discoveries(),
            work_by_depth=self.work_by_depth,
            replay=replay,
            search_slice=partial(search_slice, problem, reductions),
        )
        self._compile_seconds = _compile(self._proof, problem.watch)

    @property
    def searched_events(self) -> int:
        """Return the largest number of events within which the proof has excluded a violation."""
        return len(self.work_by_depth) - 1

    @property
    def work(self) -> int:
        """Return the work done so far."""
        return self.work_by_depth[-1] if self._proof is None else self._proof.work

    @property
    def is_growing(self) -> bool:
        """Check whether the last sweep of the proof took the most work so far."""
        sweeps = [after - before for before, after in pairwise(self.work_by_depth)]
        return not sweeps or sweeps[-1] == max(sweeps)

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
        if self._proof.discoveries.has_answer or self._proof.complete:
            report = run_search(self._proof, self._problem)
            return evolve(report, decided_by=NETWORK_ABSTRACTION, compile_seconds=self._compile_seconds)
        if self._proof.why_open is not None:
            self._proof = None
        return None


def _count_permutations(space: StateSpace) -> int:
    """Return the number of permutations of the actors that leave the initial state and the rules as they are."""
    tables = Tables(space)
    try:
        return len(Symmetry(tables, reduced_state(tables, space.initial())).group)
    except NotSymmetric:
        return 1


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
    limits = problem.watch.limits
    if limits.memory_bytes is not None:
        taken = sum(map(bytes_of_tables, problem.tables))
        limits = evolve(limits, memory_bytes=max((limits.memory_bytes - taken) // 2, 1))
    return evolve(problem.watch, limits=limits, level_sizes=[], on_progress=None)
