"""Explores every interleaving of a system, within bounds.

    report = check(system, properties=[election_safety], bounds=Bounds({"timeouts": 2, "commands": 1}))
    print(report.verdict, report.states)

The search is breadth first, so a counterexample is as short as possible. It runs on tables and a compiled kernel (see
`engine/tables` and `engine/kernel.py`). Each counterexample is replayed with the system's own code before the search
reports it.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import nullcontext, suppress
from functools import partial
from importlib import import_module
from itertools import cycle
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from attrs import evolve, fields, frozen

from checker.engine.garbage import relaxed_gc
from checker.engine.search_clock import SearchClock
from checker.engine.watchdog import Limits, ProgressCallback, Watchdog, never_stop
from checker.errors import CannotCheckError, UsageError, expect, expect_at_most
from checker.model.abilities import abilities_of, innermost_system
from checker.model.caveats import split_caveats
from checker.model.describing.premises import PREMISES
from checker.model.exclusive import exclusive
from checker.model.late_threads import restarts_for_threads
from checker.model.preemption import JOB_THREADS, PREEMPT, PREEMPTIONS
from checker.model.properties import (
    AnyPredicate,
    AnyProperty,
    ExactProperties,
    Monitor,
    Predicate,
    Property,
    as_property,
    properties_for,
)
from checker.model.sample import Sample
from checker.model.state_space import Channel, EventFilter, GlobalState, StateSpace, default_network, validate_system
from checker.model.step_runner import DETERMINISTIC_STEP, NO_HANDLER_ERROR, UNCHANGED_INPUT
from checker.model.system import (
    ActorId,
    Bounds,
    State,
    System,
    expect_events,
)
from checker.model.temporal import Strength, TemporalProperty, split_properties
from checker.runs import CLOCK_BUDGETS
from checker.search.counterexample import search_bounds
from checker.search.known import KnownFindings, entry_of, without_known
from checker.search.problem import LivenessProblem, Predicates, SearchProblem
from checker.search.report import Counterexample, Report, SometimesResult, Witness
from checker.search.scope import warn_in_tests, with_scope
from checker.search.strategy import (
    Distributed,
    EveryTransition,
    ExactStates,
    Full,
    RandomWalks,
    Reduced,
    Strategy,
    Unbounded,
)
from checker.simulation.application import after_application
from checker.simulation.findings import with_settings_label
from checker.simulation.guide import guide_of
from checker.simulation.search import JOB_GAPS, explore_unbounded, report_if_too_slow, without_bounds
from checker.simulation.variants import SimulationConfig, Variation
from checker.traces.baseline import Baseline
from checker.traces.replay import Properties
from checker.traces.system_names import names_object
from raftframe.exports import lazy_getattr

if TYPE_CHECKING:
    from checker.engine.store.checkpoints import Checkpoint
else:
    __getattr__ = lazy_getattr(__name__)

MOST_WORKERS = 1_024  # on one machine
NO_LIMITS = Limits()
ALL_REDUCTIONS = Reduced()
TESTED_HISTORIES = 1_000  # steps that are repeated from another history before a sample is enough
_THREADED: Final = Variation(settings=((JOB_THREADS, True),))


@restarts_for_threads
def check(
    system: System,
    *,
    properties: Iterable[AnyProperty | TemporalProperty] | None = None,
    fairness: Mapping[str, Strength] | None = None,
    bounds: Bounds | None = None,
    network: str | None = None,
    initial: GlobalState | None = None,
    blocked: Iterable[Channel] = (),
    allow: EventFilter | None = None,
    state_constraint: Callable[[ActorId, State], bool] | None = None,
    goal: AnyPredicate | None = None,
    sometimes: Iterable[AnyPredicate] = (),
    prune: Iterable[AnyPredicate] = (),
    stop_at_first: bool = True,
    known_failures: Path | str | None = None,
    limits: Limits = NO_LIMITS,
    strategy: Strategy | None = None,
    test_every_step: bool = False,
    progress: ProgressCallback | None = None,
    stop: Callable[[], bool] = never_stop,
    clock: Callable[[], float] | None = None,
) -> Report:
    """Search the runs of *system* that *bounds* allow. Raises UsageError for arguments that do not fit.

    *properties* are checked in every state and on every step; a plain function of the actors' states will do. Temporal
    ones, such as `Eventually(...)`, are checked on every run that *fairness* allows (see checking.md). *bounds* say how
    often each budget may be spent, from *initial* on. *network*, *blocked*, *allow* and *state_constraint* restrict the
    state space. A `Service` or `RaftAdapter` adds its properties, and brings its network. A state in which *goal* holds
    ends the search. A pass needs a state for each *sometimes* predicate. The search stops at states in which a *prune*
    predicate holds. Unless *stop_at_first*, it continues after a violation. It always finishes a level before a
    violation or a goal ends it. *known_failures* names a baseline (docs/guides/ci.md). Its findings never end the
    search, and the report has them as `known` and not as `violations`.

    *limits* stop the search early. The limit on time does not count the time before JIT compilation ends. *strategy*
    is `Reduced(...)`, `Full(...)`, `RandomWalks(...)`, `Distributed(...)`, or `Unbounded(...)`, for which a budget that
    *bounds* do not name has no bound. Without *bounds* and *strategy*, the search is that of `raftframe check`: random
    simulation, unless no event has a budget, a property is temporal, or *limits* count states or depth. In an
    exhaustive search, the number of workers changes nothing in the report but its times. The checker runs a sample of
    the distinct steps twice, to test that they are deterministic, or all with *test_every_step*. *progress* gets a
    `SearchProgress` twice a second. *stop* ends the search when it returns True. *clock* replaces the real time.
    """
    _validate_limits(limits)
    network = default_network(system) if network is None else network
    known = _known_findings(known_failures, system)
    predicates, stop_at_first = Predicates.of(goal, sometimes, prune), stop_at_first and not known
    plain, liveness = _split_properties(() if properties is None else properties, fairness, predicates)
    if strategy is None:
        strategy = _default_strategy(system, limits, initial, is_bounded=bounds is not None or liveness is not None)
    limits, strategy = _with_pytest_options(limits, strategy)
    if isinstance(strategy, Unbounded):
        bounds = without_bounds(system, network, bounds, has_temporal=liveness is not None)
    plain = _with_own_properties(system, plain, properties, has_initial=initial is not None)
    strategy = _prepare(strategy, limits, liveness)
    checked = _validate_names(Properties.by_shape(plain, _monitors_read(predicates, liveness)), predicates)
    limited = partial(StateSpace, blocked=blocked, allow=allow or EventFilter(), state_constraint=state_constraint)
    observed = partial(limited, monitors=checked.monitors, step_rules=checked.step_rules)
    with exclusive() if abilities_of(system).hidden_difference else nullcontext():  # its steps borrow the process
        watchdog = Watchdog(limits, progress, stop, clock=SearchClock.of(clock))
        late = isinstance(strategy, Unbounded) and report_if_too_slow(system, network, bounds, watchdog, strategy)
        if late:
            return late
        space = observed(system=system, bounds=bounds or Bounds(), network=network, start=initial)
        space = space if isinstance(strategy, Unbounded) else _with_preemption(space)
        sample, workers = _sample_of(system, test_every_step=test_every_step), strategy.workers or 1
        problem = SearchProblem(space, checked, predicates, watchdog, stop_at_first, workers, sample, liveness=liveness)
        problem = evolve(problem, ignored=properties.ignored) if isinstance(properties, ExactProperties) else problem
        report = _solve_with_scope(problem, strategy, test_every_step=test_every_step)
    report = without_known(report, known, has_goal=goal is not None, is_interrupted=bool(known) and stop())
    return _flag_empty_pass(system, bounds, report)


def _solve_with_scope(problem: SearchProblem, strategy: Strategy, *, test_every_step: bool) -> Report:
    """Return the report of a search, with what its verdict covers, and with its bounds."""
    with PREMISES.recording():
        report = _solve(problem, strategy, test_every_step=test_every_step)
        test_isolation = abilities_of(innermost_system(problem.space.system))._test_isolation
        is_deterministic = all(found.property != DETERMINISTIC_STEP for found in report.violations)
        if test_isolation and is_deterministic and "interrupted" not in report.limits_hit:
            test_isolation(is_scenario=False)
        scoped = with_scope(report, problem, lambda: guide_of(problem.space.system).fatal_properties())
        return _with_search_bounds(scoped, problem.space, problem.predicates)


def _default_strategy(system: System, limits: Limits, initial: GlobalState | None, *, is_bounded: bool) -> Strategy:
    is_open = not is_bounded and limits.depth is None and limits.states is None
    return Unbounded() if is_open and needs_sampling(system, has_start=initial is not None) else ALL_REDUCTIONS


def needs_sampling(system: System, *, has_start: bool) -> bool:
    """Check whether a search without bounds is a random simulation.

    If no event of *system* spends a budget, it bounds itself, and is searched whole from its initial state.
    """
    validate_system(system)
    return has_start or any(kind.budget not in (None, *CLOCK_BUDGETS) for kind in system.local_kinds)


def _with_preemption(space: StateSpace) -> StateSpace:
    """Return *space* with one preemption, unless its bounds name another number. Real threads always have them."""
    system, budgets = space.system, space.bounds.budgets
    is_possible = PREEMPT in system.local_kinds and any(space.allow.allows(PREEMPT.name, one) for one in system.actors)
    if PREEMPTIONS in budgets or not is_possible:
        return space
    return evolve(space, bounds=Bounds({**budgets, PREEMPTIONS: 1}))


def _with_search_bounds(report: Report, space: StateSpace, predicates: Predicates) -> Report:
    """Return *report* with counterexamples that know the bounds to which their saved files must keep."""
    kept = search_bounds(space, is_pruned=bool(predicates.prune))
    return evolve(report, violations=tuple(evolve(found, search_bounds=kept) for found in report.violations))


def _flag_empty_pass(system: System, bounds: Bounds | None, report: Report) -> Report:
    """Return *report*, and warn if its pass says little. Raise UsageError if an adapter lacks *bounds* for any step."""
    is_empty = report.verdict == "pass" and not (report.transitions or report.reached)
    # `expect_events` would count the idle `timer` of such a system.
    if is_empty and bounds is None and abilities_of(system)._default_properties:
        raise UsageError('nothing may happen: allow something, as in bounds=Bounds({"timeouts": 2})')
    warn_in_tests(report)
    return report


def _with_own_properties(
    system: System, plain: tuple[AnyProperty, ...], argument: object, *, has_initial: bool
) -> tuple[AnyProperty, ...]:
    """Return the properties of *system*, and the *plain* ones of the caller's *argument*."""
    is_wanted = not isinstance(argument, ExactProperties)
    if is_wanted:
        names = {as_property(checked).name for checked in plain}
        plain = (*(own for own in abilities_of(system)._default_properties if own.name not in names), *plain)
    return properties_for(system, plain, adds_own=is_wanted or not has_initial)


def _with_pytest_options(limits: Limits, strategy: Strategy) -> tuple[Limits, Strategy]:
    """Validate *strategy*, and give a random simulation the seed and the length of pytest's options."""
    _validate_strategy(strategy)
    if not isinstance(strategy, Unbounded):
        return limits, strategy
    options = getattr(sys.modules.get("raftframe_entry"), "SEARCH_OPTIONS", {})
    seed, runs, time_s = map(options.get, ("seed", "runs", "time"))
    if runs or time_s:
        limits, strategy = evolve(limits, time_s=time_s), evolve(strategy, runs=runs)
    return limits, strategy if seed is None else evolve(strategy, seed=seed)


def _prepare(strategy: Strategy, limits: Limits, liveness: LivenessProblem | None) -> Strategy:
    """Return the strategy to use. Import the engine before a search's time begins, unless it may not be needed."""
    if not isinstance(strategy, Unbounded) or limits.time_s is not None:
        import_module("checker.search.exhaustive")
    if liveness is None:
        return strategy
    from checker.search.liveness import strategy_for_liveness

    return strategy_for_liveness(strategy)


def _known_findings(path: Path | str | None, system: System) -> Mapping[str, str]:
    if path is not None and not isinstance(path, str | os.PathLike):
        raise UsageError(f'known_failures is {path!r}; write the path of a baseline, such as "known.json"')
    if path is None:
        return {}
    return KnownFindings(Baseline.read(Path(path)), lambda name: names_object(name, system, Path(path).parent))


def _solve(problem: SearchProblem, strategy: Strategy, *, test_every_step: bool) -> Report:
    reductions, space = problem.reductions_for(strategy), problem.space
    if not space.initial().channels:  # else the messages in flight are events enough
        expect_events(space.system, space.bounds, lambda budget: f'bounds=Bounds({{"{budget}": 2}})')
    if abilities_of(space.system)._fault_model and not isinstance(strategy, Unbounded):
        raise UsageError("this system has a timed network, which only random simulation models: leave the bounds out")
    if abilities_of(space.system)._max_delay_ms and not isinstance(strategy, Unbounded):
        raise UsageError(
            "an exhaustive search has no shared time, so it cannot keep max_delay_s: leave the bounds out "
            "(in Python, pass strategy=Unbounded()), or remove max_delay_s"
        )
    with relaxed_gc():  # else each pause between two searches ends in a collection
        if isinstance(strategy, Unbounded):
            sample = partial(explore_unbounded, problem, strategy, _explore_reduced, tests_every_step=test_every_step)
            return after_application(problem, strategy, sample)
        from checker.search.exhaustive import explore_bounded

        report = explore_bounded(problem, strategy, reductions)
        if report.verdict != "pass" or (threaded := _with_job_threads(problem, strategy, report)) is None:
            return report
        with suppress(CannotCheckError):  # The first report warns that the jobs were atomic.
            report = explore_bounded(threaded, strategy, reductions)
        return evolve(report, violations=tuple(with_settings_label(found, _THREADED) for found in report.violations))


def _with_job_threads(problem: SearchProblem, strategy: Strategy, report: Report) -> SearchProblem | None:
    """Return *problem* with threads for the jobs that the search of *report* has run atomically, or None.

    That search comes first, because it has far fewer states. A checkpoint can belong to only one of the two.
    """
    from checker.engine.store.checkpoints import Checkpoint  # slow to import: the engine

    space = problem.space
    is_offered = len(abilities_of(space.system).settings.get(JOB_THREADS, ())) > 1 and space.start is None
    is_wanted = space.bounds.budgets.get(PREEMPTIONS) != 0 and problem.predicates.goal is None
    has_checkpoint = isinstance(strategy, Full) and isinstance(strategy.storage, Checkpoint)
    if has_checkpoint or not (is_offered and is_wanted and JOB_GAPS & {*split_caveats(report.not_explored)}):
        return None
    config = SimulationConfig(space=space, properties=problem.properties, predicates=problem.predicates).varied(
        _THREADED
    )
    watch = evolve(problem.watch, level_sizes=[])
    threaded = evolve(config.space, state_constraint=partial(_queues_no_event, space.state_constraint))
    return evolve(problem, space=threaded, properties=config.properties, watch=watch, tables=[], reports=[])


def _queues_no_event(within: Callable[[ActorId, State], bool] | None, actor: ActorId, state: State) -> bool:
    """Check that no event waits for its handler. It could as well happen later, and each queue multiplies states."""
    has_queue = getattr(type(state), "_has_queued_event", None)
    return not (has_queue and has_queue(state)) and (within is None or within(actor, state))


def _explore_reduced(problem: SearchProblem) -> Report:
    from checker.search.exhaustive import explore_by_default

    return explore_by_default(problem)


def _monitors_read(predicates: Predicates, liveness: LivenessProblem | None) -> Iterator[Monitor | None]:
    """Yield the monitors that the predicates and the temporal properties read."""
    conditions = () if liveness is None else liveness.conditions
    return (predicate.monitor for predicate in (*predicates.all, *conditions))


def _sample_of(system: System, *, test_every_step: bool) -> Sample:
    """Return the steps to test. A mutable state can hide something, so each of its steps is tested."""
    abilities = abilities_of(system)
    has_histories, is_mutable = bool(abilities.hidden_difference), bool(abilities.read)
    return Sample(
        every=test_every_step or (is_mutable and not has_histories), least=TESTED_HISTORIES if has_histories else 0
    )


def _split_properties(
    properties: Iterable[AnyProperty | TemporalProperty],
    fairness: Mapping[str, Strength] | None,
    predicates: Predicates,
) -> tuple[tuple[AnyProperty, ...], LivenessProblem | None]:
    """Return the properties of states and steps, and the problem that the temporal ones pose, if there are any."""
    plain, temporal = split_properties(properties)
    if not temporal:
        if fairness:
            raise UsageError("fairness is for temporal properties, such as Eventually(...), and there are none")
        return plain, None
    if predicates.goal is not None or predicates.prune:
        raise UsageError("goal and prune hide transitions that a temporal property needs: leave them out")
    return plain, LivenessProblem(temporal, fairness or {})


def _validate_limits(limits: Limits) -> None:
    expect("limits", limits, Limits)
    for limit in fields(Limits):
        value = getattr(limits, limit.name)
        if value is not None and (not isinstance(value, int | float) or isinstance(value, bool) or value <= 0):
            raise UsageError(f"the limit {limit.name} is {value!r}; write a number above 0, or None for no limit")


def _validate_strategy(strategy: Strategy) -> None:
    if not isinstance(strategy, Reduced | Full | RandomWalks | Distributed | Unbounded):
        known = "Reduced(...), Full(...), RandomWalks(...), Distributed(...) or Unbounded(...), from checker"
        raise UsageError(f"strategy is {strategy!r}; write {known}")
    if isinstance(strategy, Full) and not isinstance(strategy.storage, ExactStates | EveryTransition | None):
        from checker.engine.spilling import Spill
        from checker.engine.store.checkpoints import Checkpoint

        if not isinstance(strategy.storage, Checkpoint | Spill):
            known = "ExactStates(...), Spill(...) or Checkpoint(...)"
            raise UsageError(f"storage is {strategy.storage!r}; write {known}")
    if not isinstance(strategy, Distributed) and not (isinstance(strategy, Unbounded) and strategy.ray):
        expect_at_most("workers", strategy.workers or 1, MOST_WORKERS)
    if isinstance(strategy, Distributed):
        from checker.engine.distributed.exchange import MOST_OWNERS

        if strategy.workers > MOST_OWNERS:
            raise UsageError(f"workers is {strategy.workers}; a distributed search has {MOST_OWNERS} at most")


def _validate_names(properties: Properties, predicates: Predicates) -> Properties:
    """Return *properties*. Raise UsageError if two properties or predicates have the same name."""
    own = [DETERMINISTIC_STEP, NO_HANDLER_ERROR, UNCHANGED_INPUT]
    checked: tuple[Property | Predicate, ...] = (*properties.all, *predicates.watched)
    seen: set[str] = set()
    for name in [*own, *(item.name for item in checked)]:
        if name in seen:
            raise UsageError(f"two properties or predicates are named {name!r}; give each a name of its own")
        seen.add(name)
    return properties


# --- iterative deepening ---------------------------------------------------------------------------------------------


@frozen
class DeepeningRound:
    """One search of several, each with larger bounds than the one before."""

    bounds: Bounds
    report: Report


def check_deepening(
    system: System, *, bounds: Bounds, limits: Limits, known: Collection[str] = (), **options: Any
) -> Iterator[DeepeningRound]:
    """Search *system* repeatedly, starting with *bounds* and raising them, until `limits.time_s` has passed.

    A violation is found in the smallest space that has it. *options* are those of `check`. The last round is the one
    that failed, reached the goal, or was stopped by a limit. Violations with *known* signatures do not end it.
    Raises UsageError without a limit on time.
    """
    if limits.time_s is None:
        raise UsageError("deepening continues until the time is up: give limits=Limits(time_s=...)")
    clock = SearchClock.of(options.get("clock"))
    end_s = clock.warm() + limits.time_s
    for now in _larger_bounds(bounds):
        left_s = end_s - clock.warm()
        if left_s <= 0:
            return
        report = check(system, bounds=now, limits=evolve(limits, time_s=left_s), **options)
        yield DeepeningRound(now, report)
        if _has_news(report, known) or not report.complete:
            return


def _has_news(report: Report, known: Collection[str]) -> bool:
    return report.reached is not None or any(entry_of(found, known) is None for found in report.violations)


def _larger_bounds(bounds: Bounds) -> Iterator[Bounds]:
    """Yield *bounds*, then raise one budget after the other by one. Budgets of 0 stay 0."""
    raised = sorted(name for name, amount in bounds.budgets.items() if amount)
    if not raised:
        raise UsageError("bounds that are all 0 cannot rise: allow something to begin with")
    now = dict(bounds.budgets)
    yield bounds
    for name in cycle(raised):
        now[name] += 1
        yield Bounds(dict(now))


def conclusive_round(rounds: list[DeepeningRound], known: Collection[str] = ()) -> DeepeningRound:
    """Return the last round; if a limit stopped it without a result, return the last complete one, if there is one."""
    complete = [deepening for deepening in rounds if deepening.report.complete]
    return complete[-1] if complete and not _has_news(rounds[-1].report, known) else rounds[-1]


__all__ = [
    "Checkpoint",
    "Counterexample",
    "Distributed",
    "ExactStates",
    "Full",
    "Limits",
    "RandomWalks",
    "Reduced",
    "Report",
    "SometimesResult",
    "Unbounded",
    "Witness",
    "check",
    "check_deepening",
]
