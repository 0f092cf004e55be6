"""`sweep`: one fault point of a block. `execution.py` repeats the scenario for the others."""

from __future__ import annotations

from checker.model.abilities import abilities_of, innermost_system
from checker.model.faults.write_faults import POWER_FAILURE
from checker.model.system_info import LOSES_UNSYNCED, crash_effects_of
from scenarios.language import tree
from scenarios.runner.cluster.write_faults import ArmedFault, CrashPointReached, WriteFault
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError
from scenarios.runner.results import UnmetPremise
from scenarios.runner.run import AnyRun, StopRun
from scenarios.runner.verbs.acting import acting


def sweep(run: AnyRun, statement: tree.Sweep) -> None:
    """Run the block with a fault at one write. If it has no such write, the run ends as not exercised."""
    servers = acting(run, statement, (statement.server,))
    if len(servers) != 1:
        raise ActionError(f"a sweep is about one server, and this line selects {', '.join(servers)}")
    if statement.fault == POWER_FAILURE and not _can_lose_power_in_a_step(run):
        raise ActionError(
            "only an ObjectSystem without a `restart` or `power_failure` of its own, or Go nodes, can "
            "lose power at a write; write `sweep crash`"
        )
    fault = run.setup.write_fault_class(run.cluster, servers[0], statement.fault, _point(run, statement))
    if run.sweep_points is not None:
        fault.pick_loss = run.sweep_points.take
    line = run.outermost_line(statement)
    run.sweep_faults.append((statement, fault))
    _run_block(run, statement, fault)
    if fault.has_fired:
        return
    if fault.has_missed_steps:
        text = f"the graceful stop of {fault.server} has disarmed the sweep, so later writes get no fault"
        run.system_warnings.append(run.reporter.warning(text, statement.span))
    write = "write" + f" {fault.point}" * (fault.point > 1) + " that can fail" * (statement.fault == "fail")
    run.unmet_premise = run.unmet_premise or UnmetPremise(line, f"the block shows no {write} at {fault.server}")
    raise StopRun


def _can_lose_power_in_a_step(run: AnyRun) -> bool:
    system = innermost_system(run.setup.system)
    if abilities_of(system)._chooses_losses:
        return True
    return run.setup.write_fault_class is ArmedFault and crash_effects_of(system).get(POWER_FAILURE) == LOSES_UNSYNCED


def _point(run: AnyRun, statement: tree.Sweep) -> int:
    if statement.point is not None:
        if (point := run.resolver().number(statement.point)) < 1:
            raise ActionError("writes are counted from 1")
        return point
    if run.sweep_points is None:
        raise ActionError("a session cannot repeat its lines; select one write, as in `sweep crash s2 at 1`")
    return run.sweep_points.take()


def _run_block(run: AnyRun, statement: tree.Sweep, fault: WriteFault) -> None:
    cluster, depth = run.cluster, len(run.chain)
    cluster.write_fault = fault
    try:
        fault.begin()
        run.execute_all(statement.body)
        if not fault.has_fired:
            fault.end()
    except CrashPointReached:
        del run.chain[depth:]
        if cluster.is_up(fault.server):
            cluster.flush(fault.server)  # these messages left before the crash
            (cluster.crash_at_write if isinstance(fault, ArmedFault) else cluster.crash)(fault.server)
    finally:
        cluster.write_fault = None


HANDLERS: Handlers = {tree.Sweep: sweep}
