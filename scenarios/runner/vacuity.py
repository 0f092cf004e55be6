"""Warns of a negative check on something that never started, in a file about any system.

`never b.holds_lock == true` passes if `b` takes no step at all, or if `try acquire b` found nothing to act on. A file
with a `premise` gets no such warning, since it says itself what must have happened.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from checker.traces.trace import StepKind
from scenarios.language import terms, tree
from scenarios.runner.counterexamples.saved_steps import saved_lines
from scenarios.runner.run import AnyRun

_ACTIVE_STEPS: Final = (StepKind.LOCAL, StepKind.DELIVER, StepKind.CRASH, StepKind.RESTART)
_ABSENT_VALUES: Final = (terms.Number(0), terms.Word("false"), terms.Word("none"), terms.Items(()))


def atoms_of(node: terms.Node, *, must_hold: bool = True) -> Iterator[tuple[terms.Condition, bool]]:
    """Yield each atom of a check, and whether the check wants it to be true."""
    if isinstance(node, terms.Condition) and not isinstance(node, terms.And | terms.Or | terms.Not):
        yield node, must_hold
        return
    parts = node.conditions if isinstance(node, tree.Always | tree.Never) else terms.children(node)
    for part in parts:
        if isinstance(part, terms.Condition):
            yield from atoms_of(part, must_hold=must_hold != isinstance(node, tree.Never | terms.Not))


def warn_of_vacuous_checks(run: AnyRun) -> None:
    """Warn of each check of a finished *run* that only says what has not happened, if it had no chance to happen."""
    if run.handled_at_premise is not None or run.unmet_premise or run.failures:
        return
    if run.explorations or saved_lines(run.instance):
        return
    for check in run.checks:
        atoms = list(atoms_of(check))
        is_negative = all(_denies(atom) == must_hold for atom, must_hold in atoms)
        is_about_clients = any(any(run.setup.operations_in(atom)) for atom, _ in atoms)  # the dialect warns of those
        if not is_negative or is_about_clients or any(warning.span == check.span for warning in run.warnings):
            continue
        servers = {name for atom, _ in atoms for name in _named_servers(atom) or run.cluster.names}
        if reason := _idle_line(run, check, servers) or _idle_servers(run, servers):
            run.warn(f"this check may be vacuous, since {reason}; add a `premise` that states the case", check)


def _denies(atom: terms.Condition) -> bool:
    """Check whether *atom* says that something is absent, like `a is not paused` and `count(Ack) == 0`."""
    match atom:
        case terms.Compare(operator=operator, right=value) | terms.MessageCount(operator=operator, value=value):
            return operator == ("==" if value in _ABSENT_VALUES else "!=")
        case terms.Unchanged():
            return True
    return getattr(atom, "negated", False) or getattr(atom, "quantity", None) == "no"  # also the atoms of dialects


def _named_servers(node: terms.Node) -> set[str]:
    """Return the servers that *node* names. The set is empty if it names none, or has a group, role or variable."""
    selectors = [part for part in terms.walk(node) if isinstance(part, terms.Selector) and part.kind != "client"]
    return {part.name for part in selectors} if all(part.kind == "server" for part in selectors) else set()


def _idle_line(run: AnyRun, check: tree.Statement, servers: Collection[str]) -> str | None:
    """Describe a `try` line about one of *servers* that never had an effect, and that *check* would have observed."""
    for span, (statement, problem) in run.tries.items():
        is_observed = isinstance(check, tree.Always | tree.Never) or span.line < check.span.line
        if problem is None or not is_observed or isinstance(statement, tree.Drop) or span.path != check.span.path:
            continue
        if not (_named_servers(statement) or {*servers}).isdisjoint(servers):
            return f"line {span.line} had no effect ({problem})"
    return None


def _idle_servers(run: AnyRun, servers: Collection[str]) -> str | None:
    """Describe *servers* if none of them has taken a step, and no message was sent to them."""
    involved = {step.actor for step in run.cluster.recorder.steps if step.kind in _ACTIVE_STEPS}
    involved |= {envelope.target for envelope in run.cluster.messages.everything}
    return f"{', '.join(sorted(servers))} took no step" if involved.isdisjoint(servers) else None
