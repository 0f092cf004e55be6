"""Structure: section, note, let, repeat, for, when, case, call, try."""

from __future__ import annotations

from scenarios.language import tree
from scenarios.language.diagnostics import Via
from scenarios.language.terms import Selector
from scenarios.runner.cluster.values import Plain
from scenarios.runner.dialect import Handlers
from scenarios.runner.endless import repeat_forever
from scenarios.runner.errors import NothingToActOn
from scenarios.runner.run import AnyRun


def section(run: AnyRun, statement: tree.Section) -> None:
    """Add a heading to the trace."""
    run.cluster.note(f"section: {statement.title}")


def note(run: AnyRun, statement: tree.Note) -> None:
    """Add a note to the trace."""
    run.cluster.note(statement.text)


def let(run: AnyRun, statement: tree.Let) -> None:
    """Bind a variable to the current value."""
    run.variables[statement.name] = run.resolver(statement).value(statement.value)


def repeat(run: AnyRun, statement: tree.Repeat) -> None:
    """Execute the body several times, or for ever."""
    if statement.count is None:
        repeat_forever(run, statement.body)
        return
    for _ in range(run.resolver().number(statement.count)):
        run.execute_all(statement.body)


def for_each(run: AnyRun, statement: tree.For) -> None:
    """Execute the body once for each item."""
    resolver = run.resolver()
    items: list[Plain] = []
    for item in statement.items:
        if isinstance(item, Selector) and item.kind in ("role", "group"):
            items += resolver.select(item)
        else:
            items.append(resolver.value(item))
    for value in items:
        run.variables[statement.name] = value
        run.execute_all(statement.body)


def when(run: AnyRun, statement: tree.When) -> None:
    """Execute the body if the condition holds now."""
    if run.test(statement.condition)():
        run.execute_all(statement.body)


def case(run: AnyRun, statement: tree.Case) -> None:
    """Execute the case that this instance has selected."""
    run.cluster.note(f"case: {statement.title}")
    run.execute_all(statement.body)


def call(run: AnyRun, statement: tree.Call) -> None:
    """Execute the body of a `define`. Errors inside name the lines that called it."""
    run.chain.append(Via(statement.span, run.text_of(statement)))
    run.execute_all(statement.body)
    run.chain.pop()


def try_(run: AnyRun, statement: tree.Try) -> None:
    """Execute the statement, and accept that it finds nothing to act on."""
    try:
        run.handlers[type(statement.statement)](run, statement.statement)
    except NothingToActOn as error:
        run.cluster.note(f"had no effect: {error}")
        run.tries.setdefault(statement.span, (statement.statement, str(error)))
    else:
        run.tries[statement.span] = statement.statement, None


HANDLERS: Handlers = {
    tree.Section: section,
    tree.Note: note,
    tree.Let: let,
    tree.Repeat: repeat,
    tree.For: for_each,
    tree.When: when,
    tree.Case: case,
    tree.Call: call,
    tree.Try: try_,
}
