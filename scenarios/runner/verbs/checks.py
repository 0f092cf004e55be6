"""Checks: expect, eventually, always, never, ignore invariant, show."""

from __future__ import annotations

from collections.abc import Callable

from scenarios.language import terms, tree
from scenarios.runner.cluster.scheduler import LASTING_MS
from scenarios.runner.cluster_state import capture_state
from scenarios.runner.conditions import FailedCondition
from scenarios.runner.dialect import Handlers
from scenarios.runner.endless import check_loop
from scenarios.runner.errors import NotReached
from scenarios.runner.results import UnmetPremise
from scenarios.runner.run import AnyRun, Recording, Watcher
from scenarios.runner.verbs.acting import wait_within


def premise(run: AnyRun, statement: tree.Premise) -> None:
    """Record the first premise that is false. The run continues, because it may still violate a property."""
    try:
        failed = run.failed_part(statement.condition)
    except NotReached as error:
        failed = FailedCondition(statement.condition, str(error))
    run.handled_at_premise = len(run.cluster.messages.handled)
    if failed is None or run.unmet_premise is not None:
        return
    is_negation = isinstance(failed.part, terms.Not)
    reason = f"`{run.text_of(failed.part)}` is false" if is_negation else failed.label
    reason += f" (because: {statement.because})" if statement.because else ""
    run.unmet_premise = UnmetPremise(run.outermost_line(statement), reason)
    run.cluster.note(str(run.unmet_premise))


def expect(run: AnyRun, statement: tree.Expect) -> None:
    """Check that the condition holds now."""
    judge(run, statement, "expect")


def eventually(run: AnyRun, statement: tree.Eventually) -> None:
    """Check that the fair scheduler reaches the condition in time, and if it must last, that it does.

    After `repeat forever`, check the steps that repeat.
    """
    if run.loop is not None:
        check_loop(run, run.loop, statement)
        return
    test = run.test(statement.condition)
    condition, is_timing = (_lasting(run, test), test) if statement.lasting else (test, None)
    lasts = wait_within(run, statement.within, condition, is_timing)
    if statement.lasting and not lasts and test():
        label = f"it holds now, and did not hold for {LASTING_MS} ms without a break"
        run.fail("eventually", label, statement, part=statement.condition, because=statement.because)
    else:
        judge(run, statement, "eventually")


def _lasting(run: AnyRun, test: Callable[[], bool]) -> Callable[[], bool]:
    """Return a function that checks whether *test* has held in each of its calls for a while."""
    since: int | None = None

    def has_lasted() -> bool:
        nonlocal since
        if not test():
            since = None
            return False
        since = run.cluster.clock.now if since is None else since
        return run.cluster.clock.now - since >= LASTING_MS

    return has_lasted


def judge(run: AnyRun, statement: tree.Expect | tree.Eventually, check: str) -> None:
    """Record whether the condition of *statement* holds now."""
    failed = run.failed_part(statement.condition)
    if failed is None:
        run.checks.append(statement)
        run.started_at.setdefault(statement.span, set()).update(run.cluster.started_operations())
        run.record_pass()
        return
    name = statement.condition.name if isinstance(statement.condition, terms.InvariantHolds) else check
    step = found.step if (found := run.cluster.violation_of(name)) else None
    run.fail(name, failed.label, statement, part=failed.part, because=statement.because, step=step)


def watch(run: AnyRun, statement: tree.Always | tree.Never) -> None:
    """Check a condition after every step from here on, unless a premise was false."""
    if run.unmet_premise is None:
        run.checks.append(statement)
        state, is_first = capture_state(run.cluster), run.cluster.step_count == 0
        run.watchers.append(Watcher(statement, state, dict(run.variables), is_from_start=is_first))


def ignore(run: AnyRun, statement: tree.IgnoreInvariant) -> None:
    """Do not report this invariant from here on. The result lists it as ignored."""
    run.cluster.ignored.setdefault(statement.name, run.cluster.recorder.line or statement.span.line)


def show(run: AnyRun, statement: tree.Show) -> None:
    """Print servers, and compare the lines with the recorded ones."""
    names = run.servers_or_all(statement.servers)
    lines = tuple(run.setup.show(run.cluster, names, statement.facets or run.instance.vocabulary.facets))
    run.recordings.append(Recording(statement, lines))
    if statement.golden is not None and tuple(line.rstrip() for line in statement.golden) != lines:
        changes = [f"- {line}" for line in statement.golden if line.rstrip() not in lines]
        changes += [f"+ {line}" for line in lines if line not in statement.golden]
        run.fail("golden", "what is shown is not what was recorded", statement, extra=changes or ["the order differs"])


HANDLERS: Handlers = {
    tree.Show: show,
    tree.Premise: premise,
    tree.Expect: expect,
    tree.Eventually: eventually,
    tree.Always: watch,
    tree.Never: watch,
    tree.IgnoreInvariant: ignore,
}
