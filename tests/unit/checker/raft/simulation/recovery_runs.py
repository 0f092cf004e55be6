"""Runs the recovery check of a Raft."""

from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding

UNTIMED, FAILOVER, LONG_ABSENCE, ABSENCE = range(4)  # the seeds that select them


def recover_after_faults(raft, seed, *, deposes=False):
    """Commit a command, and restart the followers. With *deposes*, s1 then loses a command and its leadership."""
    run = Run.of(raft)
    try:
        for server, event in (0, "timeout"), (0, "command"), (1, "restart"), (2, "restart"):
            assert run.fire(server, event)
            while run.sent:
                run.deliver(run.pop_sent())
        if deposes:
            run.fire(0, "command")
            run.fire(1, "timeout")
            run.deliver(run.pop_sent(-1))
            run.deliver(run.pop_sent(-1))
        return AdapterGuide(raft).recovery_problem(run, FaultEnding(True, None, seed)), run.counts.times
    finally:
        run.nodes.close()
