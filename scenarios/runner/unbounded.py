"""Searches without bounds from the state of a scenario."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from attrs import evolve

from checker.engine.watchdog import ProgressCallback, never_stop
from checker.explore import Counterexample, Unbounded, check
from checker.model.properties import Predicate
from checker.model.scripted_events import replayable_kinds
from checker.model.state_space import FAULTS, Disconnect, Drop, Duplication, EventFilter, LocalEvent
from checker.model.system import Bounds, Step
from checker.runs.moves import LOCAL, Move
from checker.search import wording
from checker.simulation import RECOVERS
from checker.simulation.report import SampledReport
from scenarios.language import tree
from scenarios.language.text import name_in_line
from scenarios.language.vocabulary import SEARCH_LIMITS
from scenarios.runner import exploration
from scenarios.runner.crashed import CRASH
from scenarios.runner.errors import ActionError, as_action_error
from scenarios.runner.run import AnyRun

_FAULTS: Final[Mapping[type, str]] = {Drop: "drops", Duplication: "duplicates", Disconnect: "disconnects"}


def open_arguments(plan: exploration.Plan) -> dict[str, Any]:
    """Return the arguments of `check` with which every event may happen. The block's limits bound single budgets."""
    run, cluster = plan.run, plan.run.cluster
    if "restart" in run.setup.kinds and "crash" not in run.setup.kinds:
        plan.local |= {("restart", name) for name in cluster.down}
    arguments = plan.arguments()
    plan.notes.clear()  # they are about the default budgets of `vary`
    opened = getattr(plan, "with_every_event", None)
    arguments |= {} if opened is None else opened(arguments)
    system, stopped = arguments["system"], plan.stopped()
    down = sorted(cluster.indexes[name] for name in plan.restarting())  # no step has crashed these
    crashes = [Move(LOCAL, actor, cluster.step_count, CRASH, result=Step(None)) for actor in down]
    movable = [envelope.packet for envelope in plan.messages() if envelope.live]
    arguments["initial"] = cluster.run.as_prefix(arguments["initial"], movable, crashes)
    running = [actor for name, actor in run.setup.actors.items() if name not in stopped]
    local = [(kind.name, actor) for kind in system.local_kinds for actor in running] if stopped else None
    others = (*SEARCH_LIMITS, *run.instance.vocabulary.limits)
    budgets = {kind.budget for kind in system.local_kinds}
    bounds = {name: count for name, count in plan.limits.items() if name in budgets or name not in others}
    known = {*budgets, *FAULTS[run.setup.network]}  # the file may have another network than the settings
    ruled_out = {name: 0 for name in run.instance.header.without if name in known}
    return arguments | {"allow": EventFilter(local), "bounds": Bounds(ruled_out | bounds)}


def budgets_spent(violated: Counterexample) -> list[str]:
    """Return the budgets of the events in the run *violated*, each once."""
    budgets = {kind.name: kind.budget for kind in replayable_kinds(violated.space.system)}
    spent = (
        budgets.get(action.kind) if isinstance(action, LocalEvent) else _FAULTS.get(type(action))
        for action in violated.schedule
    )
    return list(dict.fromkeys(filter(None, spent)))


def _ways_to_leave_out(plan: exploration.Plan, violated: Counterexample) -> list[str]:
    """Return how to rule out the events of *violated*, since the block has not asked for them."""
    known = plan.run.instance.vocabulary.budgets.values()
    limits = " or ".join(f"`limit {name_in_line(name)} 0`" for name in budgets_spent(violated) if name in known)
    ways = f"leave some out with {limits}, or choose them" if limits else "choose them"
    return [f"without `vary`, every event may happen; {ways} with `vary`"] if violated.schedule else []


def simulate(
    plan: exploration.Plan,
    goal: Predicate | None = None,
    progress: ProgressCallback | None = None,
    stop: Callable[[], bool] = never_stop,
) -> SampledReport:
    """Return the report of a random simulation of *plan*. The other arguments are those of `Plan.search`."""
    plan.temporal.clear()
    milliseconds = plan.limits.get("time")
    limits = evolve(plan.cuts(), states=plan.limits.get("states"), time_s=milliseconds and milliseconds / 1000)
    if plan.runs() == 0:
        raise ActionError("`limit runs 0` would check nothing: write a number above 0")
    strategy = Unbounded(seed=plan.run.setup.header.seed or 0, runs=plan.runs())
    if RECOVERS in plan.run.instance.ignored:
        strategy = evolve(strategy, recovery=False)
    with as_action_error():
        arguments = open_arguments(plan)
        report = check(**arguments, goal=goal, limits=limits, strategy=strategy, progress=progress, stop=stop)
    assert isinstance(report, SampledReport), "its strategy decides the kind of a report"
    return report


def explore(run: AnyRun, statement: tree.Explore) -> None:
    """Search from the current state, with every event that the system has. The run continues from the same state."""
    if exploration.is_temporal(statement.options):
        raise ActionError("`eventually` needs an exhaustive search: choose its events, as in `vary deliver, timeout`")
    plan = exploration.plan_of(run, statement.options, [])
    report = simulate(plan)
    plan.notes += [f"seed {report.sampling.seed}"] if report.violations else report.coverage_lines()
    exploration.note_search(run, statement, statement.name or "explore", plan, report, complete=report.complete)
    run.measured.update(time.name for time in report.sampling.times if time.count)
    has_stopped, is_short = exploration.has_stopped(run, report), report.sampling.shortfall is not None
    if report.verdict != "unknown" and (has_stopped or not is_short):
        run.explorations[-1] = evolve(run.explorations[-1], cut_by=None, sampled_runs=report.sampling.runs)
    elif is_short:
        step = wording.next_without_bounds(report, report.sampling, "`limit time` or `limit runs`")
        doubt = f"has not passed: {wording.shortfall(report.sampling)}; {step}"
        run.explorations[-1] = evolve(run.explorations[-1], doubt=doubt)
    for violated in report.violations:
        advice = *_ways_to_leave_out(plan, violated), *wording.unfinished_shrink([violated])
        exploration.fail_with(run, statement, plan, violated, *advice)
    exploration.note_gaps(run, statement, report)
    for condition in report.unmet_sometimes if not has_stopped else ():
        run.fail("vacuous", f"this never held in {report.sampling.runs:,} random runs: {condition}", statement)
