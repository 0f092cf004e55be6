"""Runs the search that the flags of `raftframe check` ask for."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, Final

import click
from attrs import evolve

from checker.engine.watchdog import Limits
from checker.errors import UsageError, did_you_mean
from checker.explore import (
    Distributed,
    ExactStates,
    Full,
    Reduced,
    Report,
    Unbounded,
    check,
    check_deepening,
    conclusive_round,
    needs_sampling,
)
from checker.model.describing.description import assignments
from checker.model.faults.without import budgets_of, event_hint, require_known
from checker.model.late_threads import request_if_named
from checker.model.preemption import PREEMPTIONS
from checker.model.properties import ExactProperties, Predicate, as_predicate
from checker.model.state_space import FAULTS
from checker.model.system import Bounds, expect_events
from checker.model.temporal import AlwaysEventually, Eventually
from checker.runs import NO_BOUND, RECOVERS
from checker.search.facts import GapKind
from checker.search.strategy import RandomWalks, Strategy
from scenarios.commands.check.deadlines import CommandClock
from scenarios.commands.check.flags import CheckOptions, SearchKind, Source
from scenarios.commands.check.progress import PartialResults
from scenarios.commands.check.subject import Subject
from scenarios.commands.common import pairs
from scenarios.dialects import dialect_reference
from scenarios.runner.crashed import WithCrashed, seeing_through
from scenarios.runner.user_code import load_name

BUDGETS: Final = ("timeouts", "heartbeats", "commands", "crashes", "restarts", "drops", "duplicates", "disconnects")
SIZES: Final = ("terms", "log")
LIMITS: Final = {
    "depth": ("depth", 1),
    "states": ("states", 1),
    "time": ("time_s", 1),
    "memory": ("memory_bytes", 1 << 20),
}
"""The field of `Limits` for each name, and its unit."""
MOST_DIGITS: Final = 300  # more do not fit into a float
RECOVERY_LOG: Final = 3  # entries: a new leader appends one, and the storm before may leave others


def search(
    options: CheckOptions, subject: Subject, so_far: PartialResults, stop: Callable[[], bool], clock: CommandClock
) -> tuple[CheckOptions, Report]:
    """Search until *stop* returns True. Return the options with which one worker repeats the search, and its report."""
    kind = _kind_of(options, subject)
    bounds, sizes, limits = bounds_and_limits(options, subject)
    time_s = clock.begin_search(options, is_sampled=kind is SearchKind.SAMPLED)
    limits = evolve(limits, time_s=time_s or limits.time_s)
    if kind is SearchKind.RECOVERY:
        return options, _search_recovery(options, subject, bounds, sizes, limits, stop)
    strategy = _strategy(options, kind)
    if isinstance(strategy, Unbounded):
        strategy = evolve(strategy, on_finding=so_far.on_finding, _on_draft=so_far.on_draft)
        strategy = options.saved_run.strategy(strategy, subject) if options.saved_run else strategy
    arguments: dict[str, Any] = {
        **subject.start,
        "system": subject.system,
        "properties": ExactProperties(subject.properties, (*options.ignore, *subject.ignored)),
        "network": subject.network,
        "fairness": None if options.recovered else pairs(options.fairness, "--fairness", "timeout=weak"),
        "bounds": bounds,
        "goal": _goal(options, subject),
        "stop_at_first": not options.keep_going,
        "limits": limits,
        "strategy": strategy,
        "test_every_step": options.test_every_step,
        "progress": so_far.on_progress,
        "stop": stop,
    }
    if sizes:
        from checker.raft.builtin.system import no_larger_than

        arguments["state_constraint"] = no_larger_than(**sizes)
    if kind is not SearchKind.SAMPLED and not subject.start:
        expect_events(subject.system, bounds, lambda budget: f"--bound {budget}=2")
    if options.deepen:
        return _deepen(options, arguments, so_far.known)
    report = check(**arguments)
    if options.saved_run:
        options.saved_run.require_failure(report)
    report = evolve(report, missed=(*report.missed, *subject.missed))
    if isinstance(strategy, RandomWalks):  # a later release may have other defaults
        return evolve(options, walk_length=strategy.length, walk_seed=strategy.seed), report
    return options if report.sampling is None else evolve(options, seed=report.sampling.seed), report


def instead_of_liveness(options: CheckOptions, subject: Subject, report: Report | None = None) -> CheckOptions | None:
    """Return the options that check one `--eventually` as recovery, if nothing can happen for lack of bounds.

    If some events need no budget, only the *report* of the exhaustive search can tell.
    """
    if report is None:
        is_void = {kind.budget is None for kind in subject.system.local_kinds} == {False}
    else:
        is_void = report.verdict == "unknown" and any(gap.kind is GapKind.NOTHING_HAPPENED for gap in report.gaps)
    if not is_void or len(options.eventually) != 1 or dialect_reference(subject.system) is not None:
        return None
    if not isinstance(subject.properties[-1], Eventually | AlwaysEventually):  # the others demand more than that
        return None
    try:
        sampled = evolve(options, eventually=(), recovered=options.eventually[0]).validated()
    except UsageError:  # another flag asks for a bounded search
        return None
    click.echo(f"without --bound, random simulation checks --recovered {sampled.recovered}", err=True)
    return sampled


def _goal(options: CheckOptions, subject: Subject) -> Predicate | None:
    if options.goal is None:
        return None
    goal = as_predicate(load_name(options.goal, "a predicate"))
    return seeing_through([goal])[0] if isinstance(subject.system, WithCrashed) else goal


def _kind_of(options: CheckOptions, subject: Subject) -> SearchKind:
    """Return the first search that takes the flags and suits the system."""
    possible, may_sample = list(options.searches), needs_sampling(subject.system, has_start=bool(subject.start))
    return next((one for one in possible if may_sample or one is not SearchKind.SAMPLED), possible[0])


def bounds_and_limits(options: CheckOptions, subject: Subject) -> tuple[Bounds, dict[str, int], Limits]:
    """Return the budgets and the sizes, which define the space, and the limits, which stop the search early."""
    named = (*options.bounds, *options.with_faults, *options.without, *options.ruled_out)
    request_if_named(subject.system, (bound.partition("=")[0] for bound in named))
    own = [kind.budget for kind in subject.system.local_kinds if kind.budget is not None]
    free = {kind.name for kind in subject.system.local_kinds if kind.budget is None} - {*own}
    for name in free & pairs(options.bounds, "--bound", "timeouts=2").keys():
        raise UsageError(
            f"--bound {name} has no effect: the system gives this event no budget, so it can always happen"
        )
    names = tuple(dict.fromkeys((*BUDGETS, *own, *SIZES)))
    numbers = _numbers("bound", options.bounds, names, other=("limit", tuple(LIMITS)))
    cuts = _numbers("limit", options.limits, tuple(LIMITS), other=("bound", names))
    sizes = {name: n for name, n in numbers.items() if name in SIZES and name not in own}
    if sizes and options.source is Source.SYSTEM:
        raise UsageError(f"--bound {', '.join(sizes)} is for Raft; bound your own system in its steps")
    if sizes and options.source is Source.SCENARIO:
        raise UsageError(f"--bound {', '.join(sizes)} does not go with a scenario; write `limit` in an `explore`")
    budgets = {name: n for name, n in numbers.items() if name not in sizes and (n or name in own)}
    if "crashes" in numbers and "restarts" in own:
        budgets.setdefault("restarts", numbers["crashes"])
    spent = list(dict.fromkeys((*own, *FAULTS[subject.network])))
    for name in (name for name in options.without if "," in name and name not in spent):
        flags = " ".join(f"--without {one.strip()}" for one in name.split(","))
        raise UsageError(f"--without takes one name: write {flags}, or list them as `without` in the settings")
    require_known(subject.system, options.without, "--without")
    require_known(subject.system, (*options.ruled_out, *subject.ruled_out), "[tool.raftframe]: without")
    for name in (name for name in budgets_of(options.without) if budgets.get(name) or name in options.with_faults):
        raise UsageError(f"--without leaves out {name}, and another flag asks for it: remove one of them")
    for name in options.with_faults:
        if name not in own:
            raise UsageError(f"--with {name}: no event has this budget; {event_hint(name) or did_you_mean(name, own)}")
        budgets[name] = NO_BOUND
    # An exhaustive search spends only the budgets that it names. Preemptions are the exception.
    unwanted = {*options.ruled_out, *subject.ruled_out, *options.without}
    zero = spent if _kind_of(options, subject) is SearchKind.SAMPLED else {*spent} & {PREEMPTIONS}
    budgets = {name: 0 for name in zero if name in budgets_of(unwanted)} | budgets
    limits = Limits(**{LIMITS[name][0]: n * LIMITS[name][1] for name, n in cuts.items()})
    return Bounds(budgets), sizes, limits


def _numbers(
    option: str, texts: Iterable[str], names: Sequence[str], *, other: tuple[str, Sequence[str]]
) -> dict[str, int]:
    """Parse the `NAME=N` values of `--bound` or `--limit`. Raise UsageError, also for a name of the *other* option."""
    numbers = {}
    other_option, other_names = other
    for name, text in pairs(texts, f"--{option}", "timeouts=2" if option == "bound" else "time=60").items():
        if name not in names:
            if name in other_names:
                raise UsageError(f"{name} is a {other_option}, not a {option}: write --{other_option} {name}={text}")
            if option == "bound" and (hint := event_hint(name)):
                raise UsageError(f"no event of this system spends the bound {name!r}; {hint}")
            raise UsageError(f"there is no {option} {name!r}; {did_you_mean(name, (*names, *other_names))}")
        if not text.isdecimal():
            raise UsageError(f"the {option} {name} is {text!r}; write a whole number, 0 or more, as in {name}=2")
        if len(text.lstrip("0")) > MOST_DIGITS:
            raise UsageError(f"the {option} {name} has more than {MOST_DIGITS} digits, which is the limit")
        numbers[name] = int(text)
    return numbers


def _strategy(options: CheckOptions, kind: SearchKind) -> Strategy:
    workers = options.workers or 1
    match kind:
        case SearchKind.SAMPLED:
            ray = options.ray_address or options.engine == "ray"
            count = workers if ray or options.runs else options.workers  # the result of --runs depends on no machine
            recovery = RECOVERS not in options.ignore
            given = _given(seed=options.seed, runs=options.runs, shrink_time_s=options.shrink_time_s)
            return Unbounded(recovery=recovery, workers=count, ray=ray, **given)
        case SearchKind.RAY:
            return Distributed(workers, options.ray_address)
        case SearchKind.WALKS:
            given = _given(count=options.walks, length=options.walk_length, seed=options.walk_seed)
            return RandomWalks(swarm=options.swarm, workers=workers, **given)
        case SearchKind.CHECKPOINT:
            from checker.engine.store.checkpoints import Checkpoint

            given = _given(folder=options.checkpoint_folder, every_s=options.checkpoint_every_s)
            return Full(Checkpoint(resume=options.resume, **given), workers)
        case SearchKind.SPILL:
            from checker.engine.spilling import Spill

            memory_bytes = options.spill_above_mib and options.spill_above_mib << 20
            return Full(Spill(**_given(folder=options.spill_folder, memory_bytes=memory_bytes)), workers)
        case SearchKind.EXACT:
            return Full(ExactStates(graph=options.graph_file is not None), workers)
    if options.reduce in (None, "all", "none"):
        return Reduced(() if options.reduce == "none" else None, workers)
    names = tuple(name.strip() for name in str(options.reduce).split(","))
    if alone := {"none", "all"} & {*names}:
        raise UsageError(f"--reduce {options.reduce}: {alone.pop()} cannot be combined; leave the rest out")
    return Reduced(names, workers)


def _given(**values: Any) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}


def _deepen(options: CheckOptions, arguments: dict[str, Any], known: Collection[str]) -> tuple[CheckOptions, Report]:
    """Search with ever larger bounds, and print each verdict. Return the conclusive report and its options."""
    if arguments["limits"].time_s is None:
        raise UsageError("--deepen goes on until the time is up: add --limit time=SECONDS")
    rounds = []
    for round_ in check_deepening(**arguments, known=known):
        rounds.append(round_)
        within = assignments(round_.bounds.budgets.items())
        click.echo(f"{round_.report.verdict} within {within}: {round_.report.states:,} states", err=True)
    result = conclusive_round(rounds, known)
    budgets = result.bounds.budgets
    sizes = [bound for bound in options.bounds if bound.partition("=")[0] in {*SIZES} - budgets.keys()]
    bounds = (*(f"{name}={n}" for name, n in budgets.items()), *sizes)
    return evolve(options, bounds=bounds, limits=(), deepen=False), result.report


def _search_recovery(
    options: CheckOptions,
    subject: Subject,
    bounds: Bounds,
    sizes: dict[str, int],
    limits: Limits,
    stop: Callable[[], bool],
) -> Report:
    """Check that the built-in Raft recovers after any faults, as `--eventually leader` asks."""
    from checker.raft.builtin.recovery import EQUAL_LOGS, RECOVERY_PROPERTIES, check_recovery
    from checker.raft.builtin.synchronous import SynchronousRaft
    from checker.raft.builtin.system import RaftSystem

    for name in options.eventually:
        if name not in RECOVERY_PROPERTIES:
            raise UsageError(f"--eventually {name}: for Raft, {did_you_mean(name, sorted(RECOVERY_PROPERTIES))}")
    if other := sorted({*bounds.budgets, *sizes} - {"crashes", "restarts", "log"}):
        raise UsageError(f"--bound {other[0]} has no use beside --eventually: all timers fire repeatedly")
    assert isinstance(subject.system, RaftSystem)
    properties = tuple(RECOVERY_PROPERTIES[name] for name in options.eventually)
    log = sizes.get("log", RECOVERY_LOG if EQUAL_LOGS in properties else 0)
    space = SynchronousRaft(subject.system, crashes=bounds.of("crashes") > 0, log=log)
    return check_recovery(space, properties, limits=limits, stop_at_first=not options.keep_going, stop=stop)
