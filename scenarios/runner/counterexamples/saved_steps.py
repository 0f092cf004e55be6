"""Finds the steps of a saved counterexample among its lines, and hands those that fail to the tolerant replay.

A file is a saved counterexample if a search has written its header. Its steps are the lines before its check.
Lines that a user has added, and all other files, mean exactly what they say.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import takewhile
from typing import Any, Final

from attrs import evolve

from checker.model.faults.write_faults import POWER_FAILURE
from checker.model.forward import FORWARD, is_long_run, named_first, only_choice
from checker.model.step_runner import DETERMINISTIC_STEP, NO_HANDLER_ERROR, UNCHANGED_INPUT
from checker.simulation import RECOVERS
from checker.traces.matching import DELIVER, DISCONNECT, DROP, DUPLICATE, EVENT, SavedStep
from scenarios.language import tree
from scenarios.language.header import property_name
from scenarios.language.loaded import Instance
from scenarios.language.terms import InvariantHolds, Pattern, Selector
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import NothingToActOn, OpenChoice
from scenarios.runner.run import AnyRun

_VERBS: Final = {tree.Deliver: DELIVER, tree.Drop: DROP, tree.Duplicate: DUPLICATE}
_STEP_NUMBER: Final = re.compile(r" # +[0-9]+\b")
_CHECKS: Final = (tree.Expect, tree.Eventually, tree.Explore, tree.Reach, tree.Settle, tree.Show)


def without_try(statement: tree.Statement) -> tree.Statement:
    """Return the statement after `try`, or *statement* itself."""
    return statement.statement if isinstance(statement, tree.Try) else statement


def saved_lines(instance: Instance) -> list[tree.Statement]:
    """Return the lines of a saved counterexample before its check or its loop. Any other file has none."""
    header = instance.header
    if not header.minimised and not ("counterexample" in header.tags and (header.generated or header.origin)):
        return []
    for index, statement in enumerate(instance.statements):  # a user may have added other checks before this one
        if (name := expected_property(statement)) and f" - {name} - " in header.title:
            return list(instance.statements[:index])
    return list(takewhile(_is_step, instance.statements))


def expected_property(statement: tree.Statement) -> str | None:
    """Return the name in a line such as `expect election_safety`, or None for any other line."""
    match statement:
        case tree.Expect(condition=InvariantHolds(name=name)):
            return name
    return None


def is_watched(lines: Sequence[tree.Statement]) -> bool:
    """Check whether the saved *lines* begin with their check, an `always` or a `never`."""
    return isinstance(lines[0], tree.Always | tree.Never)


def is_about_recovery(instance: Instance) -> bool:
    """Check whether the saved counterexample *instance* is a run after which its system has not recovered."""
    return f" - {RECOVERS} - " in instance.header.title


def _is_about_liveness(instance: Instance) -> bool:
    """Check whether *instance* ends as the counterexample of an `eventually` or a `whenever` does."""
    match instance.statements:
        case [*_, tree.Eventually()] | [*_, tree.Settle(), tree.Expect()]:
            return True
    return False


def left_out_invariants(instance: Instance) -> Sequence[str]:
    """Return the invariants that must not end a saved search for liveness or determinism. Other files have none."""
    header = instance.header
    if header.signature not in (DETERMINISTIC_STEP, UNCHANGED_INPUT, *map(property_name, header.temporal)):
        return ()
    return sorted(
        instance.vocabulary.ignorable - {NO_HANDLER_ERROR, header.signature, *header.ignored, *instance.ignored}
    )


def needs_search(run: AnyRun) -> bool:
    """Check whether the finished *run* is that of a saved counterexample, and may have missed its bug."""
    lines = saved_lines(run.instance)
    if not lines or run.has_stopped:
        return False
    name = next(map(expected_property, run.instance.statements[len(lines) :]), None)
    if name is None:
        has_check = _is_about_liveness(run.instance) or is_watched(lines) or is_about_recovery(run.instance)
        return (run.divergence is not None or has_check) and not run.failures
    # A baseline may excuse the failures of other properties.
    return all(failure.check != name for failure in run.failures)


def _is_added(run: AnyRun, statement: tree.Statement, steps: Iterable[tree.Statement]) -> bool:
    """Check whether a user has added *statement*: it lacks the comment with a step number that other *steps* have."""
    numbered = [step.span for step in steps if _STEP_NUMBER.search(run.reporter.sources.line(step.span))]
    return bool(numbered) and statement.span not in numbered


def _is_step(line: tree.Statement) -> bool:
    statement = without_try(line)
    if isinstance(statement, tree.Deliver | tree.Drop | tree.Duplicate):
        return _names_one_message(statement.pattern) and not getattr(statement, "every", False)
    return not (isinstance(statement, _CHECKS) or hasattr(statement, "body") or getattr(statement, "is_check", False))


def _names_one_message(pattern: Pattern) -> bool:
    has_ends = all(end is not None and end.kind == "server" for end in (pattern.source, pattern.target))
    return has_ends and all(test.operator == "==" for test in pattern.tests)


def _loop_lines(instance: Instance, steps: int) -> Iterator[tree.Statement]:
    for statement in map(without_try, instance.statements[steps : steps + 1]):
        if steps and isinstance(statement, tree.Repeat) and statement.count is None:
            yield from filter(_is_step, statement.body)


def saved_step(run: AnyRun, statement: tree.Statement) -> SavedStep | None:
    """Return *statement* for the matcher, or None if it is no single step or has a verb of a dialect."""
    if not _is_step(statement):
        return None
    choice = getattr(statement, "choice", None) or ""
    match statement:
        case tree.Deliver(pattern) | tree.Drop(pattern) | tree.Duplicate(pattern):
            assert pattern.source is not None and pattern.target is not None, "`_is_step` has checked that"
            words = (*(f"{test.name}={test.text}" for test in pattern.tests), *pattern.words)
            nth = 1 if pattern.nth is None else run.resolver().number(pattern.nth)
            kind, ends = "" if pattern.type == "any" else pattern.type, (pattern.source.name, pattern.target.name)
            return SavedStep(_VERBS[type(statement)], *ends, kind, words, nth, choice)
        case tree.Disconnect(Selector(first, "server"), Selector(second, "server")):
            return SavedStep(DISCONNECT, first, second)
        case tree.Event(servers) | tree.Crash(servers) | tree.Restart(servers, False):
            kind = statement.kind if isinstance(statement, tree.Event) else type(statement).__name__.lower()
            if len(servers) == 1 and servers[0].kind == "server" and run.setup.kind(kind):
                return SavedStep(EVENT, servers[0].name, servers[0].name, kind, choice=choice)
    return None


def _is_drawn(statement: tree.Statement) -> bool:
    """Check whether the seed selects the outcome of *statement*, for which it needs them all."""
    is_fault = isinstance(statement, tree.Crash | tree.Restart) or getattr(statement, "kind", "") == POWER_FAILURE
    return is_fault and getattr(statement, "choice", None) is None


def _take_named_outcome(handler: Callable[[tree.Statement], None], statement: tree.Statement) -> None:
    """Carry out *statement*, and compute no other outcome than its own, if that exists."""

    def take() -> bool:
        try:
            handler(statement)
        except NothingToActOn, OpenChoice:
            if only_choice() is None:
                raise
            return False
        return True

    with FORWARD:
        named_first(getattr(statement, "choice", None) or "", take, bool)


def with_matcher(instance: Instance, handlers: Handlers) -> Handlers:
    """Return *handlers*, changed so that the saved steps of *instance* tolerate edits of the code."""
    lines = saved_lines(instance)
    steps = {
        id(step): step for step in map(without_try, (*filter(_is_step, lines), *_loop_lines(instance, len(lines))))
    }
    # A step that has raised names no choice, so the last one needs all outcomes.
    named = {id(one) for one in [*steps.values()][:-1] if not _is_drawn(one)} if is_long_run(steps) else ()

    def execute(run: AnyRun, statement: tree.Statement) -> None:
        handler = partial(handlers[type(statement)], run)
        try:
            if id(statement) in named:
                _take_named_outcome(handler, statement)
            else:
                handler(statement)
        except (NothingToActOn, OpenChoice) as error:
            if id(statement) not in steps or _is_added(run, statement, steps.values()):
                raise
            run.divergence = run.divergence or (statement, str(error))
            step, replayer = saved_step(run, statement), run.setup.replayer_class(run.cluster)
            line: Any = statement  # Any: that of an event has a `choice`
            if step is None or not replayer.take_similar(step, lambda choice: handler(evolve(line, choice=choice))):
                run.cluster.note(f"had no effect: {error}")

    return {**handlers, **{type(step): execute for step in steps.values()}}
