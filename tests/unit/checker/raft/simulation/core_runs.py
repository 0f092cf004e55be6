"""Runs single plans of the core with their witnesses, and nothing else."""

from contextlib import closing
from unittest.mock import patch

from checker.raft.simulation import portfolio
from checker.raft.simulation.plans.plan import conformance_plans
from checker.simulation import sampler
from checker.simulation.portfolio import CORE
from tests.differential.sampling import open_variant


def failures_of(raft, plans):
    """Return the failing runs and the warnings of *plans*, each of which is a `RunPlan` or the name of one."""
    known = {plan.name: plan for plan in reversed(conformance_plans())}
    chosen = [known[plan] if isinstance(plan, str) else plan for plan in plans]
    task = sampler.Task(config=open_variant(raft, raft.properties, raft.network).config)
    with (
        patch.object(portfolio, "core_plans", lambda _: chosen),
        patch.object(portfolio.RaftPortfolio, "_next_strategy", lambda _: CORE),
        patch.object(sampler, "_is_audited", lambda _: False),
        closing(sampler.Sampler(task, 0)) as worker,
    ):
        turns = worker._portfolio
        assert turns.core, "no plan applies to this Raft"
        while turns._witnesses or turns._core_begun < len(turns.core):
            worker._take_run(0)
        return worker._pending


def violations_of(raft, plans):
    """Return the violated properties, each with the label of the first run that violates it."""
    return {one.name: one.strategy for one in reversed(failures_of(raft, plans)) if not one.is_warning}
