"""Executes `recovers`: the recovery check of a random simulation, from the state of the scenario."""

from __future__ import annotations

from typing import cast

from attrs import evolve

from checker.raft.simulation.recheck import Recheck, RecoveryCheck, recovery_config
from checker.search.report import Counterexample
from checker.simulation.guide import Inconclusive
from checker.simulation.variants import SimulationConfig
from scenarios.raft import tree as raft
from scenarios.raft.plan import RaftPlan
from scenarios.runner.counterexamples.saved_steps import is_about_recovery
from scenarios.runner.errors import as_action_error
from scenarios.runner.exploration import Plan, fail_with, plan_of
from scenarios.runner.run import AnyRun
from scenarios.runner.unbounded import open_arguments


def check_recovery(run: AnyRun, statement: raft.Recovers) -> None:
    """Check that the cluster would recover if all faults ended now. The scenario continues from the same state."""
    check = RecoveryCheck(
        gone=None if statement.gone is None else run.resolver().server(statement.gone),
        loses_messages=statement.loses_messages,
        reads_at_followers=statement.reads_at_followers,
        keeps_faults=statement.keeps_faults,
        is_strict=statement.is_strict,
        seed=statement.seed,
        signature=run.instance.header.signature if is_about_recovery(run.instance) else "",
    )
    plan = plan_of(run, (), ())
    if statement.commands:
        cast(RaftPlan, plan).send_only(statement.commands)
    while (found := _failure_of(run, statement, plan, check)) is not None:
        fail_with(run, statement, plan, found)
        condition = found.signature().condition
        if not run.keep_going or not condition or condition in check.skipped:
            break
        check = evolve(check, skipped=(*check.skipped, condition))  # a baseline may accept this failure


def _failure_of(run: AnyRun, statement: raft.Recovers, plan: Plan, check: RecoveryCheck) -> Counterexample | None:
    try:
        with as_action_error():
            recheck = Recheck(check, _config(plan), run.on_failure)
            found = recheck.counterexample()
    except Inconclusive:
        cause = "a membership change may need a faulty server, or " if check.keeps_faults else ""
        run.undecided = (
            f"`recovers` (line {statement.span.line}) has no result: {cause}the cluster never settles; try another seed"
        )
        return None
    run.measured |= recheck.measured
    run.recovery_moves += recheck.move_count
    for warning in recheck.warnings.values():
        run.warn(warning, statement)
    if found is None and not check.skipped:
        run.record_pass()
    return found


def _config(plan: Plan) -> SimulationConfig:
    """Return the runs from the state of *plan*, with every link healed and no server paused."""
    cluster = plan.run.cluster
    has_lost_disk = any(event.verb == "wipe" for event in cluster.recorder.replayable_events)
    plan.kinds |= {"wipe"} if has_lost_disk else set()
    plan.temporal.clear()
    if (saved := plan.run.instance.header.bounds) != "saved":  # these bounds count from the first line of the file
        plan.limits |= {name: max(0, most - cluster.run.used.get(name, 0)) for name, most in saved.items()}
    given = open_arguments(plan)
    system, network, start = given["system"], given["network"], given["initial"]
    if has_lost_disk:
        start = evolve(start, used=tuple(sorted((dict(start.used) | {"wipes": 1}).items())))
    return recovery_config(system, given["properties"], network=network, bounds=given["bounds"], start=start)
